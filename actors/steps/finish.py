"""Stores an attempt's result, and ends its job or goes on to the job's next pages."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from typing import Final

from actors.admission.next_range import start_next_range
from actors.context import Context, log
from actors.results.merging import with_document_numbers
from actors.results.settlement import cost_of
from actors.results.staging import StagedResult, stage_part, stage_result
from actors.results.truncation import is_truncated
from actors.transitions import apply
from domain.errors import ResultLost
from domain.job import events
from domain.job.coverage import is_spreadsheet, needed_pages, remaining_after, requested_pages_of, runs_in_ranges
from domain.job.documents import ParsedDocument
from domain.job.page_sets import PageSet
from domain.job.states import AttemptState, JobState, Provenance
from domain.job.submission import parsed_path, partial_path
from domain.money.settlement import Bill
from models.db.database import transaction
from models.jobs import records
from models.jobs.redo import job_with_result
from models.jobs.snapshot import Snapshot, get_snapshot, locked
from models.lifecycle import Outcome
from models.storage.partial_results import delete_replaced, delete_superseded
from models.storage.results import readable_pages
from models.tables import Attempt, Job, Result

_AWAITING_RESULT: Final = frozenset({JobState.PARSING, JobState.INGESTING})


@dataclass(frozen=True)
class _Progress:
    """A job's result with a new part. `remaining` is None for a result that came whole."""

    staged: StagedResult
    remaining: PageSet | None = None
    is_final: bool = True


def complete_job(
    context: Context,
    snapshot: Snapshot,
    attempt: Attempt,
    parsed: ParsedDocument,
    *,
    provenance: Provenance,
    bill: Bill,
    is_paged: bool = True,
    webhook_event: str | None = None,
    is_003: bool = False,
    why: str | None = None,
    made_by: Attempt | None = None,
    ended: AttemptState = AttemptState.COMPLETED,
) -> Outcome:
    """Store an attempt's result, and complete its job or start on the pages that remain.

    If the job has ended meanwhile, only the cost is recorded.

    Args:
        is_paged: False for a result that came in one piece, however many pages it has.
        why: for the history, which otherwise gets the id of the `webhook_event` that reported the result.
        made_by: the earlier attempt that paid for the result.
        ended: `failed` if the provider's job failed, and the job can do without its pages.
    """
    job, pages = snapshot.job, len(parsed.pages)
    how = "found by polling" if webhook_event is None else f"reported by webhook {webhook_event}"
    why = why or f"provider job {attempt.provider_job_id} completed, {how}"
    cost, ids = cost_of(context, attempt, bill), (job.document.user_id, job.document_id)
    with ExitStack() as stack:
        # After a restore, a job may adopt a result before its own pages are counted.
        if is_003 or not is_paged or job.reused_from is not None or job.pages is None:
            truncated = is_paged and is_truncated(job, pages)
            staging = stage_result(context.store, job, parsed, provenance, truncated=truncated, is_paged=is_paged)
            progress = _Progress(stack.enter_context(staging))
        else:
            progress = _add_part(context, stack, job, made_by or attempt, parsed, provenance, ended)
        path = parsed_path(*ids) if progress.is_final else partial_path(*ids, attempt.attempt_id)
        staged = progress.staged
        stack.enter_context(staged.placing(job.document, path, lambda: _awaits(get_snapshot(job.job_id), attempt)))
        current = stack.enter_context(locked(snapshot))
        columns = staged.job_columns(path)
        if progress.remaining is not None or job.remaining_pages is not None:
            size = 0 if progress.is_final else staged.size
            columns |= {"remaining_pages": str(progress.remaining or ""), "partial_bytes": size}
        # Only the first worker moves its files into place: another's would not be those that the job describes.
        # It does so before the transition, which locks budget rows that every job needs.
        completes = _awaits(current, attempt)
        result = staged.move_into_place(path) if completes else {}
        event = events.ResultStored(
            attempt_id=attempt.attempt_id,
            why=why,
            cost=cost,
            job_columns=columns,
            result_columns=result,
            is_003=is_003,
            pages=pages,
            is_final=progress.is_final,
            ended=ended,
        )
        outcome = apply(context, current, event)
        if completes and not progress.is_final:
            outcome = start_next_range(context, outcome.snapshot)
    if completes:
        delete_replaced(context.store, job, outcome.snapshot.job)
        if progress.is_final and job.redoes is not None:
            delete_superseded(context.store, job)
        message = "job completed" if progress.is_final else "page range stored"
        log.info(message, job_id=str(job.job_id), provenance=provenance.value, pages=pages)
    return outcome


def _add_part(
    context: Context,
    stack: ExitStack,
    job: Job,
    attempt: Attempt,
    parsed: ParsedDocument,
    provenance: Provenance,
    ended: AttemptState,
) -> _Progress:
    """Work out what a job has and lacks with an attempt's pages. `stack` keeps the merged archive."""
    parsed = stack.enter_context(with_document_numbers(context.store, job, attempt, parsed))
    received, is_local = PageSet.of(page.page_number for page in parsed.pages), provenance is Provenance.MOCK
    if is_local or (not received and ended is AttemptState.FAILED):
        # No later range can follow. What the provider did not deliver is left for a retry.
        remaining, is_final = needed_pages(job) - received, True
    else:
        remaining = remaining_after(job, requested_pages_of(job, attempt), received)
        is_final = not remaining
    if job.parsed_path is None and (is_final or is_spreadsheet(job)):
        is_short = not job.pages_guessed and len(parsed.pages) < (job.pages or 0)
        is_ranged = runs_in_ranges(job) and not is_local
        truncated = is_short if is_ranged else is_truncated(job, len(parsed.pages))
        return _Progress(stack.enter_context(stage_result(context.store, job, parsed, provenance, truncated=truncated)))
    stage = partial(stage_part, context.store, job, parsed, provenance, needed=needed_pages(job))
    try:
        staged = stack.enter_context(stage(remaining=remaining, is_final=is_final))
    except ResultLost:
        # Usually another worker has stored this part already. If not, the job fetches its earlier pages again.
        log.warning("could not read the earlier pages", job_id=str(job.job_id))
        selected = PageSet.selected_by(job.options)
        wanted = selected if job.pages_guessed else selected.first(job.pages or 0)
        remaining = wanted - received - readable_pages(context.store, job)
        is_final = is_local or not remaining
        staged = stack.enter_context(stage(remaining=remaining, is_final=is_final, keep_stored=False))
    return _Progress(staged, remaining, is_final)


def _awaits(snapshot: Snapshot, attempt: Attempt) -> bool:
    return snapshot.is_active(attempt.attempt_id) and snapshot.job.state in _AWAITING_RESULT


def replace_files(context: Context, job: Job, parsed: ParsedDocument) -> None:
    """Store a completed job's result once more, unless it was deleted or replaced meanwhile.

    The job keeps its archive and warnings if `parsed` brings no archive.
    """
    provenance = Provenance(str(job.provenance))
    with (
        stage_result(context.store, job, parsed, provenance, truncated=job.truncated) as staged,
        staged.placing(job.document, str(job.parsed_path), lambda: not records.get_job(job.job_id).document.deleted_at),
        transaction(),
    ):
        document = records.lock_document(job.document_id)
        if document.deleted_at is None and job_with_result(job) is job:
            size = staged.move_into_place(str(job.parsed_path))["stored_bytes"]
            kept_size = (job.archive_bytes or 0) if parsed.archive is None else 0
            Result.update(stored_bytes=size + kept_size).where(Result.job == job.job_id).execute()
            if parsed.archive is not None:
                update = Job.update(archive_bytes=parsed.archive.size, warnings=list(parsed.warnings))
                update.where(Job.job_id == job.job_id).execute()
