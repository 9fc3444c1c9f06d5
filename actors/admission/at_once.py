"""The common case: a new job fits and no waiting job does, so it skips the queue, in as few statements as possible.

Such jobs share the admission lock, which only guards the queue's order. The ledger's UPDATE guards the budget.
"""

from actors.admission import admit
from actors.admission.fallback import is_local_without_reservation, refusal_in_outage
from actors.admission.reservations import plan_job
from actors.context import Context
from domain.job import events
from domain.job.engines import Engine
from domain.job.states import Provenance
from domain.job.waiting import ACCOUNT
from domain.money.budgets import parse_budget_key
from models.jobs import queue, queue_ranks
from models.jobs.snapshot import Snapshot
from models.lifecycle import NoBudget
from models.money.budgets import budget_keys, find_balances
from models.tables import Job


def admit_at_once(context: Context, snapshot: Snapshot, pricing: events.Pricing) -> bool:
    """Price and admit a job in one write. Returns False, and changes nothing, if it has to queue or can reuse pages."""
    job = snapshot.job
    is_local = is_local_without_reservation(context, job)
    if is_local and refusal_in_outage(context, job) is not None:
        return False
    if not is_local and context.exhausted() is not None:
        return False
    try:
        with queue.shared_admission_lock(job):
            backlog = queue.backlog()
            if not is_local and backlog.unsent >= admit.MAX_UNSENT:
                return False
            if backlog.has_waiting and not _may_overtake(context, job):
                return False
            if not plan_job(context, job).is_ready_to_parse:
                return False
            provenance = Provenance.STAND_IN if is_local else Provenance.REAL
            admitted = admit.admit_job(context, snapshot, provenance, pricing=pricing, abort=True)
    except NoBudget:
        return False
    if admitted and backlog.has_waiting:
        queue_ranks.record_overtaking(job)
    return True


def _may_overtake(context: Context, job: Job) -> bool:
    """True if every waiting job is still refused by the budget that it waits for, and none of those refuses `job`.

    The balances decide, because a reset or a higher limit makes room before anything wakes the queue. If one of them
    grows after it was read, `job` must not be the one to gain, so it has to fit what was read.
    """
    if context.engine_in_mode() is Engine.LOCAL:
        return False  # The local parser takes waiting jobs whatever their budgets have left.
    cheapest = queue.cheapest_by_budget()
    if cheapest is None or ACCOUNT in cheapest:
        return False
    keys = [parse_budget_key(name) for name in cheapest]
    balances = find_balances(keys, context.clock(), context.settings.budget_timezone)
    remaining = {balance.key: balance.remaining for balance in balances if balance.remaining is not None}
    are_all_refused = all(key in remaining and cheapest[str(key)] > remaining[key] for key in keys)
    fits = all((job.estimate or 0) <= remaining[key] for key in budget_keys(job) if key in remaining)
    return are_all_refused and fits
