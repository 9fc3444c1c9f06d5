"""Stores a part of a job's result: copied, parsed locally or bought. The last part completes the job."""

from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import datetime
from uuid import uuid5

from actors.admission.reservations import start_next_range
from actors.context import Context, log
from actors.results.settlement import cost_of
from actors.transitions import apply
from domain.errors import ResultLost
from domain.job import events
from domain.job.columns import JobColumns, ResultColumns
from domain.job.coverage import (
    coverage_of,
    inherited_pages,
    result_provenance,
    wanted_pages,
)
from domain.job.offers import Offer
from domain.job.parts import Part, last_part, numbers_of, offer_with_part
from domain.job.states import FROM_PROVIDER, WAITING, AttemptState, JobState
from domain.job.submission import parsed_path, partial_path
from domain.money.settlement import Bill
from domain.result.missing_files import has_missing_files
from models.jobs.snapshot import Snapshot, get_snapshot, locked
from models.lifecycle import Outcome
from models.storage.merging import NO_PAGES
from models.storage.partial_results import delete_replaced, delete_superseded
from models.storage.results import readable_pages
from models.storage.staging import StagedResult, stage_part
from models.tables import Attempt, Job


@dataclass(frozen=True)
class AttemptEnd:
    """The attempt that a part comes from, which ends when the part is stored.

    Attributes:
        state: `failed` if the provider's job failed, and the job can do without its pages.
        is_003: the part arrived in a "003" event.
    """

    attempt: Attempt
    bill: Bill
    state: AttemptState = AttemptState.COMPLETED
    is_003: bool = False


def store_part(context: Context, snapshot: Snapshot, part: Part, end: AttemptEnd | None = None) -> Outcome:
    """Add a part to a job's result, and complete the job or start on the pages that remain.

    If the job has moved on since `snapshot`, nothing is stored, and only the attempt's cost is recorded.
    """
    job = snapshot.job
    cost = events.FREE if end is None else cost_of(context, end.attempt, end.bill)
    with ExitStack() as stack:
        part, staged = _stage(context, stack, job, part)
        path = _path_of(job, part, end)
        stack.enter_context(staged.placing(job.document, path, lambda: _awaits(get_snapshot(job.job_id), job, end)))
        current = stack.enter_context(locked(snapshot))
        # Only the first worker moves its files into place: another's would not be those that the job describes.
        # It does so before the transition, which locks budget rows that every job needs.
        is_awaited = _awaits(current, job, end)
        if end is None and not is_awaited:
            return Outcome(current)
        result: ResultColumns = staged.move_into_place(path) if is_awaited else {}
        columns = _job_columns(job, part, staged, path, context.clock())
        outcome = apply(context, current, _event(part, end, cost, columns, result))
        if end is not None and is_awaited and not part.is_final:
            outcome = start_next_range(context, outcome.snapshot)
    if is_awaited:
        delete_replaced(context.store, job, outcome.snapshot.job)
        if part.is_final and job.redoes is not None:
            delete_superseded(context.store, job)
        message = "job completed" if part.is_final else "page range stored"
        log.info(message, job_id=str(job.job_id), provenance=part.provenance.value, pages=len(part.parsed.pages))
    return outcome


def finish_with_stored_pages(context: Context, snapshot: Snapshot, *, why: str) -> Outcome:
    """Complete a job that has no attempt, and needs or gets no more pages."""
    job = snapshot.job
    return store_part(context, snapshot, last_part(job, NO_PAGES, result_provenance(job), why=why))


def _stage(context: Context, stack: ExitStack, job: Job, part: Part) -> tuple[Part, StagedResult]:
    """Write a part's files, which `stack` keeps. If earlier pages are lost, they become remaining again."""
    try:
        return part, stack.enter_context(stage_part(context.store, job, part))
    except ResultLost:
        if job.parsed_path is None:
            raise  # The part itself cannot be read.
        # Usually another worker has stored this part already. If not, the job gets its earlier pages again.
        log.warning("could not read the earlier pages", job_id=str(job.job_id))
    remaining = wanted_pages(job) - numbers_of(part.parsed) - readable_pages(context.store, job)
    part = replace(part, remaining=remaining)
    return part, stack.enter_context(stage_part(context.store, job, part, keep_stored=False))


def _path_of(job: Job, part: Part, end: AttemptEnd | None) -> str:
    """Return the store path for a part. A part that is stored again after a crash gets the same path."""
    user_id = job.document.user_id
    if part.is_final:
        return parsed_path(user_id, job.document_id)
    part_id = uuid5(job.job_id, str(job.parsed_path)) if end is None else end.attempt.attempt_id
    return partial_path(user_id, job.document_id, part_id)


def _awaits(current: Snapshot, before: Job, end: AttemptEnd | None) -> bool:
    """True if a job still wants the part that was made for it as it was `before`."""
    job = current.job
    if end is not None:
        return current.is_active(end.attempt.attempt_id) and job.state in {JobState.PARSING, JobState.INGESTING}
    if current.attempt is not None or job.queue_rank is not None:
        return False
    if job.state not in WAITING and not job.state == before.state == JobState.INGESTING:
        return False
    # Another worker may have stored a part, or may be pricing the job without one.
    return _progress_of(job) == _progress_of(before)


def _progress_of(job: Job) -> tuple[object, ...]:
    return job.parsed_path, coverage_of(job).done, inherited_pages(job), job.unrouted_reason


def _job_columns(job: Job, part: Part, staged: StagedResult, path: str, now: datetime) -> JobColumns:
    columns = staged.job_columns(path) | _offer(job, part, staged).columns(job.options)
    times = [job.parsed_at]
    if part.parsed.pages:
        times.append(part.offer.oldest_parse_at or now)
    columns["parsed_at"] = min(filter(None, times), default=None)
    columns["done_pages"] = str(wanted_pages(job) - part.remaining)
    columns["inherited_pages"] = None
    columns["partial_bytes"] = 0 if part.is_final else staged.size
    return columns | part.job_columns


def _offer(job: Job, part: Part, staged: StagedResult) -> Offer:
    offer = offer_with_part(job, part, from_provider=staged.pages_from(*FROM_PROVIDER), is_truncated=staged.truncated)
    # Without an archive, no warning lists the files that a copy of an early release's result lacks.
    lacks_files = has_missing_files(staged.parsed.warnings) or (offer.lacks_files and staged.parsed.archive is None)
    return replace(offer, failed=staged.failed & offer.pages, lacks_files=lacks_files)


def _event(
    part: Part,
    end: AttemptEnd | None,
    cost: events.Cost | events.CostPending,
    columns: JobColumns,
    result: ResultColumns,
) -> events.Event:
    if end is not None:
        return events.ResultStored(
            attempt_id=end.attempt.attempt_id,
            why=part.why,
            cost=cost,
            job_columns=columns,
            result_columns=result,
            is_003=end.is_003,
            pages=len(part.parsed.pages),
            is_final=part.is_final,
            ended=end.state,
        )
    if part.is_final:
        return events.Finished(why=part.why, job_columns=columns, result_columns=result)
    return events.PagesKept(job_columns=columns)
