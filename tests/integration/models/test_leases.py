"""Named leases have one holder at a time and expire by themselves."""

from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from threading import Barrier

import pytest

from models.db.database import close_connection
from models.leases import LEASE, Lease, renewing
from tests.support.database import KINDS, state_of

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)
SECOND = timedelta(seconds=1)


@pytest.fixture(params=KINDS)
def lease(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield Lease("test")


def test_a_lease_is_held_until_it_is_released_or_expires(lease):
    assert lease.acquire(NOW)
    assert Lease("another").acquire(NOW)
    assert not lease.acquire(NOW + LEASE - SECOND)
    assert lease.acquire(NOW + LEASE)
    lease.release()
    assert lease.acquire(NOW + LEASE)


def test_a_lease_survives_clock_skew_but_not_a_clock_that_was_set_back(lease):
    assert lease.acquire(NOW)
    assert not lease.acquire(NOW - SECOND)
    assert lease.acquire(NOW - timedelta(hours=1))


def test_a_lease_is_renewed_while_rows_arrive(lease):
    times = [NOW]
    assert lease.acquire(NOW)
    for _ in renewing(range(20), lambda: times[-1], lease.renew):
        times.append(times[-1] + LEASE / 5)
        assert not lease.acquire(times[-1])
    assert lease.acquire(times[-1] + LEASE)


@pytest.mark.both_databases
def test_only_one_concurrent_caller_acquires_a_lease(lease):
    barrier = Barrier(6)

    def acquire(number):
        barrier.wait()
        try:
            return lease.acquire(NOW + number * SECOND)
        finally:
            close_connection()

    for _ in ("new", "released"):
        with ThreadPoolExecutor(6) as pool:
            assert sum(pool.map(acquire, range(6))) == 1
        lease.release()
