"""Whose documents take long gets one turn at a time; nobody else notices."""

from __future__ import annotations

import pytest

from actors.parser_bulkhead import SLOW_FOR_S, SLOW_S, FairTurns
from domain.errors import Waiting


class Time:
    now = 1000.0

    def __call__(self) -> float:
        return self.now


def test_a_tenant_whose_documents_are_slow_has_one_turn_at_a_time() -> None:
    time = Time()
    turns = FairTurns(time)
    with turns.of("slow"), turns.of("slow"):
        time.now += SLOW_S + 1
    with turns.of("slow"), turns.of("quick"), turns.of("quick"), pytest.raises(Waiting), turns.of("slow"):
        pass
    with turns.of("slow"):
        time.now += SLOW_FOR_S
        with turns.of("slow"):
            pass


def test_who_is_quick_reads_as_many_as_it_likes() -> None:
    turns = FairTurns(Time())
    with turns.of("quick"), turns.of("quick"), turns.of("quick"):
        pass
    with turns.of("quick"), turns.of("quick"):
        pass
