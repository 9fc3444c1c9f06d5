"""Places for calls to servers that strangers name: who finds none is called when one is free, or looks by itself."""

from __future__ import annotations

from uuid import uuid4

import pytest

from actors import bulkhead
from actors.bulkhead import RETRY_S, SLOW_FOR_S, SLOW_S, Bulkhead
from domain.errors import Waiting


def test_the_last_to_leave_calls_nobody() -> None:
    places = Bulkhead(1)
    assert places.try_acquire(uuid4(), "a")
    assert places.release("a") is None


def test_no_more_are_remembered_than_there_is_room_for(monkeypatch: pytest.MonkeyPatch) -> None:
    """The others look again by themselves, and who is remembered already stays so."""
    monkeypatch.setattr(bulkhead, "MAX_WAITING", 1)
    places, first, second = Bulkhead(1), uuid4(), uuid4()
    assert places.try_acquire(uuid4(), "a")
    for who in (first, second, first):
        assert not places.try_acquire(who, "a")
    assert places.retry_after_s() >= RETRY_S
    assert (places.release("a"), places.try_acquire(first, "a"), places.release("a")) == (first, True, None)


class Time:
    now = 1000.0

    def __call__(self) -> float:
        return self.now


def test_a_tenant_with_slow_documents_gets_one_permit_at_a_time() -> None:
    time = Time()
    parsers = Bulkhead(monotonic=time)
    with parsers.permit("slow"), parsers.permit("slow"):
        time.now += SLOW_S + 1
    with (
        parsers.permit("slow"),
        parsers.permit("quick"),
        parsers.permit("quick"),
        pytest.raises(Waiting),
        parsers.permit("slow"),
    ):
        pass
    with parsers.permit("slow"):
        time.now += SLOW_FOR_S
        with parsers.permit("slow"):
            pass


def test_a_tenant_with_quick_documents_is_not_limited() -> None:
    parsers = Bulkhead(monotonic=Time())
    with parsers.permit("quick"), parsers.permit("quick"), parsers.permit("quick"):
        pass
    with parsers.permit("quick"), parsers.permit("quick"):
        pass
