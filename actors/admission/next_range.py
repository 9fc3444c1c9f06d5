"""Starts a job on its remaining pages, in the transaction that stored its last range."""

from __future__ import annotations

from actors.admission.admission_pass import Shortage
from actors.admission.page_plans import min_reservation
from actors.admission.reservations import defer, reserve_with_headroom
from actors.context import Context
from actors.transitions import apply
from domain.job import events
from domain.job.coverage import needed_pages
from domain.job.states import Provenance
from models.jobs.snapshot import Snapshot
from models.lifecycle import Outcome


def start_next_range(context: Context, snapshot: Snapshot) -> Outcome:
    """Reserve the next range, or queue the job for it.

    A split job queues behind the others. Any other job goes on at once; if it only has to find out whether the document
    goes on and the budget has no room for that, it ends with the pages that it has.
    """
    job = snapshot.job
    why = f"pages {needed_pages(job).describe()} remain"
    if job.split:
        context.enqueue("check_budget", job_id=job.job_id)
        return apply(context, snapshot, events.Paused(why=why, estimate=min_reservation(context, job)))
    outcome = reserve_with_headroom(
        context, snapshot, lambda reservation: events.Retried(why=why, reservation=reservation)
    )
    if outcome.refusal is not None:
        if not job.pages_guessed:
            return defer(context, snapshot, Shortage.from_refusal(job, outcome.refusal))
        nothing = events.Reservation(job.pages, target_pages="")
        outcome = apply(
            context,
            snapshot,
            events.Retried(why="no budget for more pages", reservation=nothing, provenance=Provenance.MOCK),
        )
    context.enqueue("upload_file", job_id=job.job_id)
    return outcome
