"""Whose documents take long gets one turn at a time; nobody else notices."""

from __future__ import annotations

import pytest

from actors.parser_bulkhead import SLOW_FOR_S, SLOW_S, ParserBulkhead
from domain.errors import Waiting


class Time:
    now = 1000.0

    def __call__(self) -> float:
        return self.now


def test_a_tenant_whose_documents_are_slow_has_one_turn_at_a_time() -> None:
    time = Time()
    turns = ParserBulkhead(time)
    with turns.permit("slow"), turns.permit("slow"):
        time.now += SLOW_S + 1
    with (
        turns.permit("slow"),
        turns.permit("quick"),
        turns.permit("quick"),
        pytest.raises(Waiting),
        turns.permit("slow"),
    ):
        pass
    with turns.permit("slow"):
        time.now += SLOW_FOR_S
        with turns.permit("slow"):
            pass


def test_who_is_quick_reads_as_many_as_it_likes() -> None:
    turns = ParserBulkhead(Time())
    with turns.permit("quick"), turns.permit("quick"), turns.permit("quick"):
        pass
    with turns.permit("quick"), turns.permit("quick"):
        pass
