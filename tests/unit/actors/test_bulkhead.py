"""Places for calls to servers that strangers name: who finds none is called when one is free, or looks by itself."""

from __future__ import annotations

from uuid import uuid4

import pytest

from actors import bulkhead
from actors.bulkhead import RETRY_S, Bulkhead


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
