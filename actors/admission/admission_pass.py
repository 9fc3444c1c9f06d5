"""The state of one admission pass: which budgets are exhausted, and which jobs that blocks."""

from dataclasses import dataclass, field
from uuid import UUID

from actors.admission.shortage import Shortage
from domain.money.amounts import Millicredits
from domain.money.budgets import BudgetKey
from models.admin.runtime_settings import Exhausted
from models.jobs.queue import Blocked
from models.money.budgets import budget_keys
from models.money.ledger import Refusal
from models.tables import Job


@dataclass
class AdmissionPass:
    """The outcome of one admission pass.

    `refusals` are the budgets that refused a job which is still waiting. `exhausted` also has those whose job was
    rejected or parsed locally. `oversized` are the budgets whose whole limit a job exceeds. `account` is set if the
    provider account has no credits. `new_refusals` has what was left in each budget that refused a job for the first
    time. `free_soon` caches what a budget has left apart from running jobs' headroom.
    """

    refusals: dict[BudgetKey, Refusal] = field(default_factory=dict)
    exhausted: dict[BudgetKey, Refusal] = field(default_factory=dict)
    account: Exhausted | None = None
    oversized: dict[BudgetKey, Refusal] = field(default_factory=dict)
    blocked: Blocked = field(default_factory=Blocked)
    admitted: set[UUID] = field(default_factory=set)
    new_refusals: dict[BudgetKey, Millicredits] = field(default_factory=dict)
    free_soon: dict[BudgetKey, int | None] = field(default_factory=dict)
    expects_refusals: bool = False
    ignores_backlog: bool = False
    is_full: bool = False
    """The last job admitted used up the capacity for unsent jobs."""
    awaits_probe: bool = False
    """Billable jobs wait while another finds out whether the provider account has credits again."""

    def refuse(self, refusal: Refusal) -> None:
        """Skip all jobs that need more than this budget has left."""
        self.refusals[refusal.key] = self.exhausted[refusal.key] = refusal
        self.blocked.room[refusal.key] = refusal.free

    def refuse_again(self, job: Job, refusal: Refusal) -> None:
        """Record that a budget still has no room for a job that it refused earlier."""
        if (job.estimate or 0) > refusal.limit:
            self.skip_oversized(refusal)
        else:
            self.refuse(refusal)

    def stop(self, account: Exhausted) -> None:
        """Skip all billable jobs."""
        self.account = account
        self.blocked.paying = True

    def is_blocked(self, job: Job) -> bool:
        """True if a budget that refused another job has no room for this one either."""
        room = self.blocked.room
        return any((job.estimate or 0) > room[key] for key in budget_keys(job) if key in room)

    def shortage_for(self, job: Job) -> Shortage | None:
        """The shortage that blocks a job longest, if any."""
        refusals = (self.refusals[key] for key in budget_keys(job) if key in self.refusals)
        found = [Shortage.from_refusal(job, one) for one in refusals if (job.estimate or 0) > one.free]
        if self.account is not None:
            found.append(Shortage.from_account(self.account))
        return max(found, key=lambda shortage: shortage.until, default=None)

    def skip_oversized(self, refusal: Refusal) -> None:
        """Skip only the jobs that need more than this budget's whole limit."""
        room = self.blocked.room
        key = refusal.key
        self.oversized[key] = refusal
        room[key] = min(refusal.limit, room.get(key, refusal.limit))

    def oversized_for(self, job: Job) -> Refusal | None:
        """The refusal of a budget whose whole limit the job exceeds, if one is known."""
        found = (self.oversized[key] for key in budget_keys(job) if key in self.oversized)
        return next((refusal for refusal in found if (job.estimate or 0) > refusal.limit), None)
