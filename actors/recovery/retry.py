"""Closes an attempt that gave no result and opens the job's next one, with a new reservation."""

from actors.admission.reservations import defer, reserve_with_headroom
from actors.admission.shortage import Shortage
from actors.context import Context
from actors.recovery.retry_limit import attempt_limit_error
from actors.results.settlement import cost_of
from actors.transitions import apply
from domain.job import events
from domain.job.states import FINAL, AttemptState
from domain.money.settlement import Bill
from models.jobs import duplicates
from models.jobs.snapshot import Snapshot, locked
from models.lifecycle import Outcome
from models.tables import Attempt, Job


def retry_job(
    context: Context, target: Snapshot | Job, attempt: Attempt, ended: AttemptState, bill: Bill, *, why: str
) -> Outcome:
    """End an attempt and give its job another one, or defer the job, or fail it if it has had too many.

    The outcome is false if the attempt has moved on since it was read, or if it was to end as never made and a webhook
    has named a provider job since. `bill` is ignored for an attempt that was never made.
    """
    with locked(target if isinstance(target, Snapshot) else target.job_id) as snapshot:
        current = snapshot.get(attempt.attempt_id)
        cost = None
        if ended is not AttemptState.NEVER_MADE:
            cost = cost_of(context, current, bill)
        elif current.hinted_job_id != attempt.hinted_job_id:
            return Outcome(snapshot)
        # Before any budget row: the same lock order as for the billable call.
        duplicates.lock_work_key(snapshot.job)
        event = events.AttemptEnded(
            attempt_id=attempt.attempt_id, before=attempt.state, ended=ended, why=why, cost=cost
        )
        outcome = apply(context, snapshot, event)
        if not outcome or outcome.snapshot.job.state in FINAL:
            return outcome
        return _continue(context, outcome.snapshot, why)


def _continue(context: Context, snapshot: Snapshot, why: str) -> Outcome:
    job = snapshot.job
    if (error := attempt_limit_error(context, job)) is not None:
        return apply(context, snapshot, events.Failed(error=error, initiator="parsegate"))
    if job.pages is None:
        return apply(context, snapshot, events.Retried(why=why, reservation=None))
    outcome = reserve_with_headroom(
        context, snapshot, lambda reservation: events.Retried(why=why, reservation=reservation)
    )
    if outcome.refusal is not None:
        return defer(context, snapshot, Shortage.from_refusal(job, outcome.refusal))
    context.enqueue("start_parse", job_id=job.job_id)
    return outcome
