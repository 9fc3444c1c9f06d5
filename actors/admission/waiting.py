"""One job's way through the admission queue."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from actors.admission import admit
from actors.admission.admission_pass import AdmissionPass
from actors.admission.reservations import min_reservation, page_limits_of, plan_again, plan_job
from actors.admission.shortage import over_a_whole_window
from actors.context import LEASE, Context
from actors.transitions import apply
from domain.errors import RequestRejected
from domain.job import events
from domain.job.engines import Engine
from domain.job.local_kinds import job_mode
from domain.job.states import WAITING, Provenance
from domain.job.waiting import ACCOUNT
from domain.settings import Mode
from models.jobs import queue, queue_ranks, records
from models.jobs.snapshot import Snapshot, get_snapshot, locked
from models.money.budgets import Balance, budget_keys, find_balances
from models.tables import Job

SECONDS_PER_JOB: Final = 0.2
"""How much later a queued job is reviewed for each job ahead of it. Admission normally takes it sooner."""
PROBE_WAIT: Final = timedelta(seconds=2)
"""About how long a probe for credits takes: an upload and a create call."""


def queue_priced(context: Context, snapshot: Snapshot, pricing: events.Pricing, backlog: queue.Backlog) -> None:
    """Queue a job that was just priced and not admitted at once, or reject it if it can never fit in a budget."""
    job = snapshot.job
    balances = _limiting_balances(context, job)
    if (error := _oversized_error(context, job, balances)) is not None:
        apply(context, snapshot, events.PricingFailed(error=error, pricing=pricing))
        return
    if not backlog.has_waiting:
        queue_ranks.level_ranks(job.priority)
    is_full = backlog.unsent >= admit.MAX_UNSENT and context.engine_in_mode() is not Engine.LOCAL
    # A job that seems to wait only for its turn makes new jobs queue too, and under load that queue never empties.
    waits_for = None if is_full else _short_budget(job, balances)
    queued = apply(context, snapshot, events.Priced(pricing=pricing, waits_for=waits_for))
    if not queued or admit_free(context, queued.snapshot.job):
        return
    began_at = context.clock()
    admission_pass = AdmissionPass(is_full=True) if is_full else admit.admit_waiting(context, job.job_id)
    if admission_pass.is_full and job.job_id not in admission_pass.admitted:
        admission_pass = admit.admit_first_in_line(context, job.tenant)
    _keep_waiting(context, job, admission_pass, began_at)


def review(
    context: Context, job: Job, admission_pass: AdmissionPass | None = None, began_at: datetime | None = None
) -> None:
    """Admit, defer, reject or reschedule a queued job. Runs an admission pass, unless one that `began_at` is given."""
    if not admit_free(context, job):
        began_at = began_at or context.clock()
        _keep_waiting(context, job, admission_pass or admit.admit_waiting(context), began_at)


def admit_free(context: Context, job: Job) -> bool:
    """Take a queued job out of turn if its next step costs nothing: it chose the local parser, or has pages to copy."""
    plan = plan_job(context, job)
    if plan.wait_for or (plan.is_ready_to_parse and job_mode(job) is not Mode.LOCAL):
        return False
    with queue.admission_lock():
        snapshot = get_snapshot(job.job_id)
        if snapshot.job.queue_rank is None:
            return False
        if plan.is_ready_to_parse:
            return bool(admit.admit_job(context, snapshot, Provenance.STAND_IN))
        return bool(plan_again(context, snapshot))


def _limiting_balances(context: Context, job: Job) -> Sequence[Balance]:
    """The balances of a job's budgets. A job for the local parser has none."""
    if context.engine_for(job) is Engine.LOCAL:
        return ()
    return find_balances(budget_keys(job), context.clock(), context.settings.budget_timezone)


def _short_budget(job: Job, balances: Sequence[Balance]) -> str | None:
    """The name of a budget that has too little left for a job, if there is one."""
    for balance in balances:
        if balance.remaining is not None and (job.estimate or 0) > balance.remaining:
            return str(balance.key)
    return None


def _oversized_error(context: Context, job: Job, balances: Sequence[Balance]) -> RequestRejected | None:
    """The error for a job that exceeds a budget's whole limit, unless it can be parsed locally or has begun to pay."""
    if not balances or admit.may_fall_back(context, job) or job.cost:
        return None
    plan = page_limits_of(context, job)
    for balance in balances:
        if balance.limit is not None and plan.estimate > balance.limit and plan_job(context, job).is_ready_to_parse:
            price = context.settings.prices_at(context.clock()).usd_per_credit
            return over_a_whole_window(job, plan, balance.key, balance.limit, price)
    return None


def _keep_waiting(context: Context, job: Job, admission_pass: AdmissionPass, began_at: datetime) -> None:
    """Apply what an admission pass found out to a job that it did not admit."""
    if job.job_id in admission_pass.admitted:
        return
    with locked(job.job_id) as snapshot:
        job = snapshot.job
        # Budget may have been released after the pass refused the job, so a job that was woken since stays due.
        was_woken = job.due_at is not None and began_at < job.due_at <= context.clock()
        if job.queue_rank is None or job.state not in WAITING or was_woken:
            return
        queue.set_estimate(job, min_reservation(context, job))
        if (refusal := admission_pass.oversized_for(job)) is not None:
            admit.refuse_oversized(context, snapshot, refusal)
        elif (shortage := admission_pass.shortage_for(job)) is None:
            _review_later(context, job, admission_pass)
        elif not admit.wait_for_headroom(context, job, admission_pass):
            admit.handle_shortage(context, snapshot, shortage)


def _review_later(context: Context, job: Job, admission_pass: AdmissionPass) -> None:
    """Postpone a job that no budget has refused in this pass."""
    position = queue.queue_position(job)
    delay = timedelta(seconds=position * SECONDS_PER_JOB)
    if admission_pass.awaits_probe:
        records.postpone(job, context.clock() + max(PROBE_WAIT, delay), counts=False)
    else:
        if job.waits_for == ACCOUNT and context.flags().credit_outage_since is None:
            queue.clear_waits_for(job)
        message = f"Queued for admission. Jobs ahead: {position:,}."
        records.postpone(job, context.clock() + max(LEASE, delay), message=message, counts=False)
