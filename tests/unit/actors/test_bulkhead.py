"""The bulkhead limits concurrent calls. A caller without a permit is woken on release, or retries later."""

from uuid import uuid4

import pytest

from domain.ratelimit import bulkhead
from domain.ratelimit.bulkhead import KEEP_S, RETRY_S, Bulkhead


def test_release_without_waiters_wakes_no_job() -> None:
    permits = Bulkhead(1)
    assert permits.try_acquire(uuid4(), "a")
    assert permits.release("a") is None


def test_waiter_list_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    """Callers that don't fit retry later, and existing waiters keep their position."""
    monkeypatch.setattr(bulkhead, "MAX_WAITING", 1)
    permits, first, second = Bulkhead(1), uuid4(), uuid4()
    assert permits.try_acquire(uuid4(), "a")
    for initiator in (first, second, first):
        assert not permits.try_acquire(initiator, "a")
    assert permits.retry_after_s() >= RETRY_S
    assert (permits.release("a"), permits.try_acquire(first, "a"), permits.release("a")) == (first, True, None)


def woken_by_a_busy_tenant(clock, limit=3, tenant="small", priority=0):
    """Fill a bulkhead with one tenant, and release a permit to a waiter. Return the bulkhead and that waiter."""
    permits, waiter = Bulkhead(limit, lambda: clock[0], reserves=False), uuid4()
    assert all(permits.try_acquire(uuid4(), "busy") for _ in range(limit))
    assert not permits.try_acquire(waiter, tenant, priority=priority)
    assert permits.release("busy") == waiter
    return permits, waiter


@pytest.mark.parametrize("limit", [1, 3])
@pytest.mark.parametrize(("tenant", "priority"), [("small", 0), ("busy", 5)])
def test_a_released_permit_is_kept_for_the_woken_waiter(limit, tenant, priority):
    permits, waiter = woken_by_a_busy_tenant([0.0], limit, tenant, priority)
    overtaker = uuid4()

    assert not permits.try_acquire(overtaker, "busy")
    assert permits.try_acquire(waiter, tenant, priority=priority)
    assert permits.release(tenant) == overtaker
    assert permits.try_acquire(overtaker, "busy")


@pytest.mark.parametrize(("woken", "priority"), [("busy", 0), ("small", 5)])
def test_a_caller_that_ranks_as_well_takes_a_kept_permit(woken, priority):
    permits, _ = woken_by_a_busy_tenant([0.0], tenant=woken)
    assert permits.try_acquire(uuid4(), "busy", priority=priority)


def test_a_permit_is_free_again_if_the_woken_waiter_never_comes():
    clock = [0.0]
    permits, _ = woken_by_a_busy_tenant(clock, limit=1)
    refused = uuid4()
    assert not permits.try_acquire(refused, "busy")
    assert permits.retry_after_s() == KEEP_S

    clock[0] += KEEP_S
    assert permits.try_acquire(refused, "busy")


def test_waiters_that_never_come_leave_only_one_permit_idle():
    permits = Bulkhead(3, lambda: 0.0, reserves=False)
    assert all(permits.try_acquire(uuid4(), "busy") for _ in range(3))
    assert not any(permits.try_acquire(uuid4(), tenant) for tenant in "abc")
    assert all(permits.release("busy") for _ in range(3))

    assert [permits.try_acquire(uuid4(), "busy") for _ in range(3)] == [True, True, False]
