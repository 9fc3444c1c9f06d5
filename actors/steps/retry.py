"""Closes a failed attempt and opens the job's next one, with a new reservation."""

from __future__ import annotations

from actors.admission.admission_pass import Shortage
from actors.admission.admit import NoRoom, defer, page_price, reserve_estimate, with_headroom
from actors.admission.page_plans import plan_of
from actors.context import Context
from actors.results.settlement import settle_or_wait
from actors.steps.finish import fail_job
from actors.steps.retry_limit import attempt_limit_error
from domain.job.states import FINAL, AttemptState, JobState, Provenance
from domain.money.amounts import Millicredits
from domain.money.settlement import Bill
from models.db.database import savepoint
from models.jobs import attempts, duplicates, records
from models.jobs.queue import requeue
from models.tables import Attempt, Job


def retry_job(context: Context, job: Job, attempt: Attempt, ended: AttemptState, bill: Bill, *, why: str) -> None:
    """Close an attempt that ended without a result, and open the job's next one, with the file that is there.

    The next one needs a reservation of its own; if no budget has room for it, the job is deferred.

    Args:
        bill: what the ended one cost; it has no meaning where nothing was made.
    """
    now = context.clock()
    with records.lock_job(job.job_id) as owned:
        # Before any money, as whoever claims a paid call does.
        duplicates.lock_work_key(owned)
        before = AttemptState(attempt.state)
        if ended is AttemptState.NEVER_MADE:
            closed = attempts.never_made(attempt, before, why=why, now=now)
        else:
            closed = attempts.step_attempt(attempt, before, ended, why=why, now=now)
        if not closed:
            return
        if ended is not AttemptState.NEVER_MADE:
            settle_or_wait(context, attempts.get_attempt(attempt.attempt_id), bill)
        if owned.state in FINAL:
            return
        refusal = attempt_limit_error(context, owned)
        if refusal is None:
            _readmit(context, owned, why=why)
        else:
            fail_job(context, owned, refusal, who="parsegate")


def _readmit(context: Context, job: Job, *, why: str) -> None:
    """Open a job's next attempt with its reservation, or defer the job."""
    now = context.clock()
    if job.pages is None:
        # A restored copy adopted its attempt before it was counted: it is fetched, priced and admitted as new ones are.
        records.step(job.job_id, JobState(job.state), JobState.DEFERRED, who="parsegate", why=why, now=now, due_at=now)
        return

    def open_next(pages: int, amount: Millicredits) -> None:
        with savepoint():
            moved = records.step(
                job.job_id,
                JobState(job.state),
                JobState.RESERVED,
                who="parsegate",
                why=why,
                now=now,
                due_at=context.after(60.0),
                message=None,
                pages=pages,
                estimate=amount,
            )
            following = moved and attempts.open_attempt(
                job,
                provenance=Provenance.REAL,
                estimate=amount,
                now=now,
                page_price=page_price(job, amount, pages),
            )
            if not following:
                return
            reserve_estimate(context, following, job, pages)
            context.enqueue("start_parse", job_id=job.job_id)

    try:
        with_headroom(plan_of(context, job), open_next)
    except NoRoom as error:
        defer(context, job, Shortage.from_refusal(job, error.refusal))
        requeue(job)
