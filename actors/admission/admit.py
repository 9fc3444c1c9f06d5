"""Admission: reserves budget for waiting jobs, one at a time and in queue order.

Any process may run it, under the admission lock. A job that a budget refuses is deferred to that budget's next window,
where it goes first. Smaller jobs that fit are admitted meanwhile.
"""

from collections.abc import Callable, Sequence
from typing import Final
from uuid import UUID

from actors.admission.admission_pass import AdmissionPass
from actors.admission.budget_alerts import report_exhausted
from actors.admission.fallback import is_local_without_reservation, refusal_in_outage
from actors.admission.reservations import (
    defer,
    free_reservation,
    min_reservation,
    page_limits_of,
    plan_job,
    reserve_with_headroom,
    step_aside,
)
from actors.admission.shortage import Shortage, over_a_whole_window
from actors.context import LEASE, Context
from actors.crashes import attribute_errors_to
from actors.transitions import apply, continue_with
from domain.errors import RequestRejected
from domain.job import events
from domain.job.engines import Engine
from domain.job.local_kinds import job_mode
from domain.job.states import JobState, Provenance
from domain.settings import Mode, OnExhausted
from models.admin.credit_outage import must_await_probe
from models.db.database import reading
from models.jobs import attempts, queue, queue_ranks, records
from models.jobs.duplicates import deferred_jobs_helped_by, jobs_with_offers
from models.jobs.snapshot import Snapshot, get_snapshot
from models.lifecycle import NoBudget, Outcome
from models.money.budgets import budget_keys, find_balances
from models.money.headroom import free_without_headroom
from models.money.ledger import Refusal
from models.tables import Job

MAX_UNSENT: Final = 100
"""The most jobs that may be admitted and not yet sent: enough to use the provider's rate limit, few enough that they
reserve little of a budget. `admit_first_in_line` adds at most one for each tenant and priority, and `admit_at_once` one
for each thread.
"""
MAX_STEPS_BEFORE_QUEUEING: Final = 3
"""Threads take the admission lock in turn, so one round empties a queue that holds only the jobs of other threads."""


def admit_waiting(context: Context, newcomer: UUID | None = None) -> AdmissionPass:
    """Admit waiting jobs in order until none is left that fits.

    `newcomer` is a job that has just been queued, if nothing else has changed. Then the pass ends once it is admitted,
    because the jobs that were blocked before still are.
    """
    # A switch of mode wakes the queue only once. With the cached mode, this pass would defer the woken job again.
    context.flags.invalidate()
    admission_pass = AdmissionPass()
    while _admit_next(context, admission_pass, lambda: _next_in_queue(context, admission_pass)):
        is_done = newcomer is not None and (newcomer in admission_pass.admitted or admission_pass.is_full)
        if is_done or not queue.has_waiting():
            break
    _record_refusals(context, admission_pass)
    return admission_pass


def admit_jobs_ahead(context: Context, job: Job, backlog: queue.Backlog) -> bool:
    """Admit a few jobs that would be ahead of a new one. Returns True if that clears its way past the queue.

    A job that joins the queue makes the next one join too, so under load a short queue would otherwise renew itself.
    """
    if job_mode(job) is Mode.LOCAL:
        return False  # It is admitted out of turn.
    if not backlog.has_waiting or backlog.unsent >= MAX_UNSENT or not queue.has_waiting_for_capacity():
        return False
    context.flags.invalidate()
    admission_pass = AdmissionPass()
    queue_rank = queue_ranks.next_rank(job)

    def next_ahead() -> Job | None:
        first = _next_in_queue(context, admission_pass)
        return first if first is not None and queue.is_ahead(first, job, queue_rank) else None

    is_clear = False
    for _ in range(MAX_STEPS_BEFORE_QUEUEING):
        has_found_job = _admit_next(context, admission_pass, next_ahead)
        is_clear = not queue.has_waiting_for_capacity()
        if is_clear or not has_found_job:
            break
    _record_refusals(context, admission_pass)
    return is_clear


def admit_first_in_line(context: Context, tenant: str) -> AdmissionPass:
    """Admit a tenant's next job although others fill the unsent backlog, if it is more urgent or the tenant has none.

    So neither an urgent job nor another tenant's waits for the backlog: each takes its turn at the rate limiter.
    """
    admission_pass = AdmissionPass(ignores_backlog=True, expects_refusals=True)
    if queue.first_in_line(tenant) is not None:
        _admit_next(context, admission_pass, lambda: queue.first_in_line(tenant))
        _record_refusals(context, admission_pass)
    return admission_pass


def _record_refusals(context: Context, admission_pass: AdmissionPass) -> None:
    for key, free in admission_pass.new_refusals.items():
        queue.group_by_budget(key, free)
    for refusal in admission_pass.exhausted.values():
        # Outside the admission lock: a settlement locks the same rows in another order.
        report_exhausted(context, refusal)


def admit_if_waiting(context: Context) -> None:
    """Run an admission pass after budget was released, unless nothing waits or enough jobs are about to be sent."""
    if queue.has_waiting() and _has_capacity():
        admit_waiting(context)


def admit_after(context: Context, job: Job) -> None:
    """Start the jobs that a job has helped: by being sent, by costing less than it reserved, or with its pages."""
    if not queue.has_waiting():
        return
    # An admission pass would not reach one that is behind another job of its budget.
    for job_id in deferred_jobs_helped_by(job):
        context.enqueue("check_budget", job_id=job_id)
    if not _has_capacity():
        admit_first_in_line(context, job.tenant)
    elif queue.has_waiting_for_capacity() or (
        attempts.billed_below_reservation(job.job_id) and queue.has_waiting_for_budget(budget_keys(job))
    ):
        admit_waiting(context)


def _has_capacity() -> bool:
    return queue.backlog().unsent <= MAX_UNSENT // 2


def admit_job(
    context: Context,
    snapshot: Snapshot,
    provenance: Provenance,
    *,
    pricing: events.Pricing | None = None,
    abort: bool = False,
) -> Outcome:
    """Give a waiting job its attempt, with a reservation if it goes to the provider. For `abort`, see `apply`."""
    job = snapshot.job
    is_taken = provenance is Provenance.STAND_IN and context.is_taken_by_local_mode(job)

    def event_for(reservation: events.Reservation) -> events.Admitted:
        return events.Admitted(
            provenance=provenance, reservation=reservation, pricing=pricing, is_local_by_choice=is_taken
        )

    if provenance is Provenance.REAL:
        # The price may have changed while the job waited, and a pass skips blocked jobs by their estimate.
        queue.set_estimate(job, min_reservation(context, job))
        outcome = reserve_with_headroom(context, snapshot, event_for, abort=abort)
    else:
        outcome = apply(context, snapshot, event_for(free_reservation(context, job)))
    if outcome:
        continue_with(context, "upload_file", outcome.snapshot)
    return outcome


def _admit_next(context: Context, admission_pass: AdmissionPass, find_next: Callable[[], Job | None]) -> bool:
    """Admit or refuse the job that `find_next` returns under the admission lock. Returns False if there is none."""
    try:
        with queue.admission_lock():
            job = find_next()
            if job is None:
                return False
            # A crash counts against this job, not the one that started the pass. An outage counts against neither.
            with attribute_errors_to(job.job_id), reading():
                snapshot = Snapshot(job) if job.state == JobState.RECEIVED else get_snapshot(job.job_id)
                if (plan := plan_job(context, job)).is_ready_to_parse:
                    _admit_or_refuse(context, snapshot, admission_pass)
                else:
                    step_aside(context, snapshot, plan)
    except NoBudget:
        admission_pass.expects_refusals = True
    return True


def _next_in_queue(context: Context, admission_pass: AdmissionPass) -> Job | None:
    """The next job to admit, skipping those that a budget refused before and still has no room for."""
    if context.engine_in_mode() is Engine.LOCAL:
        free = queue.Free.ALL if context.mode() is Mode.LOCAL else queue.Free.NEW
        return queue.next_waiting(admission_pass.blocked, free=free)
    while heads := queue.queue_heads(admission_pass.blocked):
        refused = _still_refused(context, heads)
        for job in heads:
            if job.job_id in refused:
                admission_pass.refuse_again(job, refused[job.job_id])
            elif admission_pass.is_blocked(job):
                break  # The next query finds the job behind it.
            else:
                return job
    return None


def _still_refused(context: Context, heads: Sequence[Job]) -> dict[UUID, Refusal]:
    """The jobs that were deferred in the current window of a budget that still has no room for them."""
    waits_for = {job.job_id: key for job in heads for key in budget_keys(job) if str(key) == job.waits_for}
    if not waits_for:
        return {}
    now = context.clock()
    zone = context.settings.budget_timezone
    balances = {balance.key: balance for balance in find_balances(list(set(waits_for.values())), now, zone)}
    copyable = jobs_with_offers(heads)
    refused = {}
    for job in heads:
        balance = balances.get(waits_for[job.job_id]) if job.job_id in waits_for else None
        if balance is None or balance.limit is None or balance.remaining is None or job.job_id in copyable:
            continue
        is_unchanged = job.state == JobState.DEFERRED and job.due_at == balance.window.ends_at
        if is_unchanged and (job.estimate or 0) > balance.remaining and min_reservation(context, job) == job.estimate:
            refused[job.job_id] = Refusal(balance.key, balance.limit, balance.remaining, balance.window)
    return refused


def _admit_or_refuse(context: Context, snapshot: Snapshot, admission_pass: AdmissionPass) -> None:
    job = snapshot.job
    if is_local_without_reservation(context, job):
        if (refusal := refusal_in_outage(context, job)) is not None:
            _refused(context, snapshot, admission_pass, refusal)
            return
        admit_job(context, snapshot, Provenance.STAND_IN)
    elif (unsent := queue.backlog().unsent) >= MAX_UNSENT and not admission_pass.ignores_backlog:
        admission_pass.blocked.paying = True
        queue.clear_waits_for(job)
        return
    elif (account := context.exhausted()) is not None:
        admission_pass.stop(account)
        handle_shortage(context, snapshot, Shortage.from_account(account))
        return
    elif context.flags().credit_outage_since is not None and must_await_probe(context.clock()):
        admission_pass.blocked.paying = True
        admission_pass.awaits_probe = True
        return
    else:
        # Most jobs fit. Until one does not, a refusal rolls back the whole transaction instead of a savepoint.
        abort = job.waits_for is None and not admission_pass.expects_refusals
        if (refusal := admit_job(context, snapshot, Provenance.REAL, abort=abort).refusal) is not None:
            _refused(context, snapshot, admission_pass, refusal)
            return
        admission_pass.is_full = unsent + 1 >= MAX_UNSENT
    queue_ranks.record_admitted(job)
    admission_pass.admitted.add(job.job_id)


def _refused(context: Context, snapshot: Snapshot, admission_pass: AdmissionPass, refusal: Refusal) -> None:
    job = snapshot.job
    if (job.estimate or 0) > refusal.limit:
        admission_pass.skip_oversized(refusal)
        admission_pass.new_refusals[refusal.key] = refusal.limit
        refuse_oversized(context, snapshot, refusal)
        return
    admission_pass.exhausted[refusal.key] = refusal
    shortage = Shortage.from_refusal(job, refusal)
    if wait_for_headroom(context, job, admission_pass) or handle_shortage(context, snapshot, shortage):
        admission_pass.refuse(refusal)
        admission_pass.new_refusals[refusal.key] = refusal.free


def handle_shortage(context: Context, snapshot: Snapshot, shortage: Shortage) -> bool:
    """Do what `PARSEGATE_ON_BUDGET_EXHAUSTED` says with a waiting job. Returns True if the job keeps waiting."""
    is_new = snapshot.job.state != JobState.DEFERRED
    if is_new and may_fall_back(context, snapshot.job):
        admit_job(context, snapshot, Provenance.STAND_IN)
    elif is_new and context.settings.on_budget_exhausted is OnExhausted.REJECT:
        error = RequestRejected(shortage.rejection_message(snapshot.job), reason="budget_exhausted")
        apply(context, snapshot, events.Rejected(error=error))
    else:
        defer(context, snapshot, shortage)
        return True
    return False


def refuse_oversized(context: Context, snapshot: Snapshot, refusal: Refusal) -> None:
    """Reject a job whose estimate exceeds a budget's whole limit, unless the local parser may take it.

    A job that is deferred, or lacks room only for the page above its estimate, waits for a higher limit.
    """
    job = snapshot.job
    plan = page_limits_of(context, job)
    if job.state == JobState.RECEIVED and not may_fall_back(context, job) and plan.estimate > refusal.limit:
        price = context.settings.prices_at(context.clock()).usd_per_credit
        error = over_a_whole_window(job, plan, refusal.key, refusal.limit, price)
        apply(context, snapshot, events.Rejected(error=error))
    else:
        handle_shortage(context, snapshot, Shortage.from_refusal(job, refusal))


def wait_for_headroom(context: Context, job: Job, admission_pass: AdmissionPass) -> bool:
    """Keep a job in the queue that would be rejected or parsed locally only because of other jobs' headroom.

    It is not deferred, so `PARSEGATE_ON_BUDGET_EXHAUSTED` still applies if the headroom gets spent after all.
    """
    settings = context.settings
    if (
        job.state == JobState.DEFERRED
        or settings.on_budget_exhausted is OnExhausted.DEFER
        or admission_pass.account is not None
    ):
        return False
    for key in admission_pass.exhausted.keys() & budget_keys(job):
        if key not in admission_pass.free_soon:
            admission_pass.free_soon[key] = free_without_headroom(key, context.clock(), settings.budget_timezone)
        if (free := admission_pass.free_soon[key]) is not None and (job.estimate or 0) > free:
            return False
    message = "Waiting for running jobs to release the budget that they reserved as headroom."
    records.postpone(job, context.clock() + LEASE, message=message, counts=False)
    return True


def may_fall_back(context: Context, job: Job) -> bool:
    """True if the local parser takes a job that no budget has room for."""
    return context.settings.on_budget_exhausted is OnExhausted.LOCAL and job.mode is not Mode.REAL
