"""What one round of admissions found out: which budgets have no room, and who is held up by that."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Final
from uuid import UUID

from domain.money.amounts import Millicredits, format_credits, format_credits_with_unit
from domain.money.budgets import BudgetKey, applicable_budgets
from models.admin.runtime_settings import Exhausted
from models.jobs.queue import Blocked
from models.money.ledger import Refusal
from models.tables import Job

ACCOUNT: Final = "account"
"""What a job waits for while the provider's account has no credits left."""
REJECTED_BY_POLICY: Final = "The job was rejected because PARSEGATE_ON_BUDGET_EXHAUSTED is 'reject'. Retry it later."


@dataclass(frozen=True)
class Shortage:
    """Why a document can't be admitted now.

    Args:
        words: a full sentence, for people.
        until: when it may be looked at again.
        waits_for: the budget's name, or `ACCOUNT`.
    """

    message: str
    until: datetime
    waits_for: str

    @classmethod
    def from_refusal(cls, job: Job, refusal: Refusal) -> Shortage:
        """A budget has no room for a job."""
        needed = format_credits_with_unit(job.estimate or 0)
        if refusal.key.is_private:
            left = f"less than the {needed} that this job needs"
        else:
            free, limit = format_credits(refusal.free), format_credits(refusal.limit)
            left = f"{free} of {limit} credits left, and this job needs {needed}"
        budget = refusal.key.description
        return cls(f"{budget[:1].upper()}{budget[1:]} has {left}.", refusal.window.ends_at, str(refusal.key))

    @classmethod
    def from_account(cls, account: Exhausted) -> Shortage:
        """The provider's account has no credits left."""
        return cls(f"The provider account has no credits left ({account.message.rstrip('.')}).", account.until, ACCOUNT)


@dataclass
class AdmissionPass:
    """What became of one round of admissions.

    Args:
        refusals: the budgets that refused somebody who waits on, and how.
        exhausted: those that refused anybody whom a whole window has room for, also who was rejected or is parsed here.
        account: what the provider said of its account, if it has no credits left.
        too_dear: budgets whose whole limit somebody is beyond, and how they refused.
        admitted: who was.
        new_refusals: the budgets that refused somebody whom they had not refused before, with what they had left.
        free_soon: what budgets have left apart from running jobs' headroom, as far as that was looked up.
    """

    refusals: dict[BudgetKey, Refusal] = field(default_factory=dict)
    exhausted: dict[BudgetKey, Refusal] = field(default_factory=dict)
    account: Exhausted | None = None
    oversized: dict[BudgetKey, Refusal] = field(default_factory=dict)
    blocked: Blocked = field(default_factory=Blocked)
    admitted: set[UUID] = field(default_factory=set)
    new_refusals: dict[BudgetKey, Millicredits] = field(default_factory=dict)
    free_soon: dict[BudgetKey, int | None] = field(default_factory=dict)

    def refuse(self, refusal: Refusal) -> None:
        """Nobody who needs more than is left in this budget is admitted in this round."""
        self.refusals[refusal.key] = self.exhausted[refusal.key] = refusal
        self.blocked.room[refusal.key] = refusal.free

    def refuse_again(self, job: Job, refusal: Refusal) -> None:
        """A budget that refused a job before still has no room for it."""
        if (job.estimate or 0) > refusal.limit:
            self.skip_oversized(refusal)
        else:
            self.refuse(refusal)

    def stop(self, account: Exhausted) -> None:
        """Nobody else who pays is admitted in this round."""
        self.account, self.blocked.paying = account, True

    def is_blocked(self, job: Job) -> bool:
        """True if a budget that refused somebody before has no room for a job either."""
        room = self.blocked.room
        return any((job.estimate or 0) > room[key] for key in budget_keys(job) if key in room)

    def shortage_for(self, job: Job) -> Shortage | None:
        """What holds a job up; what lasts longest if there are several."""
        refusals = (self.refusals[key] for key in budget_keys(job) if key in self.refusals)
        found = [Shortage.from_refusal(job, one) for one in refusals if (job.estimate or 0) > one.free]
        if self.account is not None:
            found.append(Shortage.from_account(self.account))
        return max(found, key=lambda shortage: shortage.until, default=None)

    def skip_oversized(self, refusal: Refusal) -> None:
        """Who needs more than a budget's whole limit stops nobody else."""
        room, key = self.blocked.room, refusal.key
        self.oversized[key], room[key] = refusal, min(refusal.limit, room.get(key, refusal.limit))

    def oversized_for(self, job: Job) -> Refusal | None:
        """The refusal of a budget whose whole limit a job is beyond, if one is known."""
        found = (self.oversized[key] for key in budget_keys(job) if key in self.oversized)
        return next((refusal for refusal in found if (job.estimate or 0) > refusal.limit), None)


def budget_keys(job: Job) -> tuple[BudgetKey, ...]:
    """The budgets that limit a job, if they are set."""
    return tuple(applicable_budgets(job.tenant, job.document.user_id, job.token))
