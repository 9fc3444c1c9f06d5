"""The bulkhead limits concurrent calls. A caller without a permit is woken on release, or retries later."""

from uuid import uuid4

import pytest

from domain.ratelimit import bulkhead
from domain.ratelimit.bulkhead import RETRY_S, Bulkhead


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
