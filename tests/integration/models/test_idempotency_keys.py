"""An idempotency key is bound to its first request for one day."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from uuid import uuid4

import pytest

from domain.errors import RequestConflict
from models.db.database import close_connection, transaction
from models.jobs.idempotency import LEASE, RETENTION, acquire_key, bind_key, delete_expired_keys, release_key
from models.service_tables import IdempotencyKey
from tests.support.database import KINDS, state_of

NOW = datetime(2026, 11, 28, 12, tzinfo=UTC)


@pytest.fixture(params=KINDS, autouse=True)
def state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[None]:
    with state_of(request.param, tmp_path):
        yield


@pytest.mark.both_databases
def test_only_one_concurrent_request_binds_a_key() -> None:
    key_id, barrier = uuid4(), threading.Barrier(6)

    def try_bind(number: int) -> bool:
        barrier.wait()
        try:
            with transaction():
                bind_key(key_id, f"document {number}", NOW)
        except RequestConflict:
            return False
        finally:
            close_connection()
        return True

    with ThreadPoolExecutor(6) as pool:
        assert sum(pool.map(try_bind, range(6))) == 1


def test_one_process_at_a_time_works_on_a_key() -> None:
    key_id = uuid4()
    assert acquire_key(key_id, NOW)
    assert not acquire_key(key_id, NOW + LEASE)
    release_key(key_id)
    assert acquire_key(key_id, NOW), "it made nothing"
    assert acquire_key(key_id, NOW + LEASE + timedelta(seconds=1)), "whoever began has probably ended"
    bind_key(key_id, "document 1", NOW)
    release_key(key_id)
    assert acquire_key(key_id, NOW), "what it stands for is known"
    with pytest.raises(RequestConflict):
        bind_key(key_id, "document 2", NOW)


def test_key_expires_after_a_day() -> None:
    key_id = uuid4()
    bind_key(key_id, "document 1", NOW)
    assert delete_expired_keys(NOW + RETENTION) == 0
    with pytest.raises(RequestConflict):
        bind_key(key_id, "document 2", NOW)
    assert delete_expired_keys(NOW + RETENTION + timedelta(seconds=1)) == 1
    assert not IdempotencyKey.select().exists()
    bind_key(key_id, "document 2", NOW)
