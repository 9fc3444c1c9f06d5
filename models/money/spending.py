"""Spending totals computed from attempts."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from peewee import fn

from domain.job.states import AttemptState
from domain.money.amounts import Millicredits
from models.db.database import reading
from models.tables import Attempt


@dataclass(frozen=True)
class Spending:
    """Millicredits billed, and millicredits estimated for attempts that were sent but are not settled."""

    billed: Millicredits
    open: Millicredits


def spending_since(since: datetime) -> Spending:
    """Return the cost of the attempts created since the given time."""
    recent = Attempt.created_at >= since
    unsettled = Attempt.settled_at.is_null() & (Attempt.state != AttemptState.OPEN)
    with reading():
        billed = Attempt.select(fn.coalesce(fn.sum(Attempt.billed), 0)).where(recent).scalar()
        estimated = Attempt.select(fn.coalesce(fn.sum(Attempt.estimate), 0)).where(recent, unsettled).scalar()
    return Spending(Millicredits(int(billed)), Millicredits(int(estimated)))
