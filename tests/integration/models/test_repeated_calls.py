"""A retried request creates one job, even if the retry overlaps or overtakes the original."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from uuid import UUID

import pytest

from models.db.database import close_connection
from models.jobs import records
from models.jobs.idempotency import RETENTION, create_once, delete_expired_keys
from models.tables import CompatibleApiCall, Job
from tests.support.database import KINDS, make_submission, state_of

NOW = datetime(2026, 11, 28, 12, tzinfo=UTC)
CALL = "a" * 64


@pytest.fixture(params=KINDS, autouse=True)
def state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[None]:
    with state_of(request.param, tmp_path):
        yield


def make() -> UUID:
    return records.accept_submission(make_submission(), initiator="test", now=NOW, due_at=NOW).job.job_id


def called(repeats: int, *, arrived: float = 0.0, now: float = 0.0, call: str = CALL) -> tuple[UUID, bool]:
    at = [NOW + timedelta(seconds=seconds) for seconds in (arrived, now)]
    return create_once(call, make, is_repeat=repeats > 0, arrived_at=at[0], now=at[1])


def test_retry_returns_the_same_job_and_a_new_request_creates_one() -> None:
    first, made = called(0)
    assert made
    assert called(1) == called(2) == (first, False)
    second, made = called(0, arrived=5, now=5)
    assert (made, second != first) == (True, True)
    assert called(1, arrived=6, now=6) == (second, False)
    assert called(1, call="b" * 64)[1], "another call"
    assert Job.select().count() == 3


def test_stale_job_is_replaced_by_the_first_request() -> None:
    """The other request of the pair gets the replacement."""
    stale, _ = called(0)
    at = NOW + timedelta(hours=2)
    second, made = create_once(CALL, make, is_repeat=True, arrived_at=at, now=at, stale=stale)
    assert (made, second != stale) == (True, True)
    for is_repeat in (True, False):
        arrived_at = at if is_repeat else at - timedelta(seconds=30)
        assert create_once(CALL, make, is_repeat=is_repeat, arrived_at=arrived_at, now=at, stale=stale) == (
            second,
            False,
        )


def test_request_overtaken_by_its_retry_creates_no_job() -> None:
    """The original arrives first but stalls while its retry is answered."""
    made = called(1, arrived=60, now=61)
    assert called(0, arrived=0, now=70) == (made[0], False)
    assert called(0, arrived=80, now=81)[1], "a later one is meant"


def test_retry_creates_the_job_if_the_original_failed() -> None:
    def fail() -> UUID:
        raise LookupError

    with pytest.raises(LookupError):
        create_once(CALL, fail, is_repeat=False, arrived_at=NOW, now=NOW)
    assert not CompatibleApiCall.select().exists()
    assert called(1)[1]


@pytest.mark.both_databases
def test_concurrent_retries_create_one_job() -> None:
    barrier = threading.Barrier(6)

    def call(number: int) -> UUID:
        barrier.wait()
        try:
            return called(number, arrived=number, now=10)[0]
        finally:
            close_connection()

    with ThreadPoolExecutor(6) as pool:
        assert len(set(pool.map(call, range(6)))) == 1
    assert Job.select().count() == 1


def test_recorded_requests_expire_after_the_retention_period() -> None:
    called(0)
    assert delete_expired_keys(NOW + RETENTION) == 0
    assert delete_expired_keys(NOW + RETENTION + timedelta(seconds=1)) == 1
    assert called(1, arrived=1, now=1)[1]
