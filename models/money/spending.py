"""Spending totals computed from attempts."""

from dataclasses import dataclass
from datetime import datetime

from peewee import fn

from domain.job.states import AttemptState
from domain.money.amounts import Millicredits
from domain.reach import Reach
from models.db.database import reading
from models.jobs.visibility import within
from models.tables import Attempt, Job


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


def reserved_within(reach: Reach) -> Millicredits:
    """Return what the unsettled attempts of the jobs in reach have reserved."""
    query = Attempt.select(fn.coalesce(fn.sum(Attempt.estimate), 0)).join(Job).where(Attempt.settled_at.is_null())
    with reading():
        return Millicredits(int(within(query, reach).scalar()))
