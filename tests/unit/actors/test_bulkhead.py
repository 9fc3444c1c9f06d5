"""Places for calls to servers that strangers name: who finds none is called when one is free, or looks by itself."""

from __future__ import annotations

from uuid import uuid4

import pytest

from actors import bulkhead
from actors.bulkhead import BUSY_S, Places


def test_the_last_to_leave_calls_nobody() -> None:
    places = Places(1)
    assert places.take(uuid4(), "a")
    assert places.leave("a") is None


def test_no_more_are_remembered_than_there_is_room_for(monkeypatch: pytest.MonkeyPatch) -> None:
    """The others look again by themselves, and who is remembered already stays so."""
    monkeypatch.setattr(bulkhead, "MOST_WAITING", 1)
    places, first, second = Places(1), uuid4(), uuid4()
    assert places.take(uuid4(), "a")
    for who in (first, second, first):
        assert not places.take(who, "a")
    assert places.look_again_s() >= BUSY_S
    assert (places.leave("a"), places.take(first, "a"), places.leave("a")) == (first, True, None)
