"""Stores a result and ends its job."""

from __future__ import annotations

from typing import Final

from actors.context import Context, log
from actors.results.settlement import cost_of
from actors.results.staging import stage_result
from actors.results.truncation import is_truncated
from actors.transitions import apply
from domain.job import events
from domain.job.documents import ParsedDocument
from domain.job.states import JobState, Provenance
from domain.job.submission import parsed_path
from domain.money.settlement import Bill
from models.db.database import transaction
from models.jobs import records
from models.jobs.snapshot import Snapshot, get_snapshot, locked
from models.lifecycle import Outcome
from models.tables import Attempt, Job, Result

_AWAITING_RESULT: Final = frozenset({JobState.PARSING, JobState.INGESTING})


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
) -> Outcome:
    """Store an attempt's result and complete its job. If the job has ended meanwhile, only the cost is recorded.

    `is_paged` is False for a result that came in one piece, however many pages it has. The history gets `why`, or else
    the id of the `webhook_event` that reported the result.
    """
    job, pages = snapshot.job, len(parsed.pages)
    how = "found by polling" if webhook_event is None else f"reported by webhook {webhook_event}"
    why = why or f"provider job {attempt.provider_job_id} completed, {how}"
    truncated, cost = is_paged and is_truncated(job, pages), cost_of(context, attempt, bill)
    path = parsed_path(job.document.user_id, job.document_id)
    with (
        stage_result(context.store, job, parsed, provenance, truncated=truncated, is_paged=is_paged) as staged,
        staged.placing(job.document, path, lambda: _awaits_result(get_snapshot(job.job_id), attempt)),
        locked(snapshot) as current,
    ):
        job_columns = {
            "provenance": provenance,
            "truncated": truncated,
            "failed_pages": [page.page_number for page in parsed.failed_pages],
            "parsed_path": path,
            "parsed_sha256": staged.markdown.sha256,
            "parsed_pages": pages if is_paged else None,
            **staged.archive_columns,
        }
        # Only the first worker moves its files into place: another's would not be those that the job describes.
        # It does so before the transition, which locks budget rows that every job needs.
        completes = _awaits_result(current, attempt)
        result = {"provenance": provenance, **staged.move_into_place(job.document, path)} if completes else {}
        event = events.ResultStored(attempt.attempt_id, why, cost, job_columns, result, is_003)
        outcome = apply(context, current, event)
    if completes:
        log.info("job completed", job_id=str(job.job_id), provenance=provenance.value, pages=pages)
    return outcome


def _awaits_result(snapshot: Snapshot, attempt: Attempt) -> bool:
    return snapshot.is_active(attempt.attempt_id) and snapshot.job.state in _AWAITING_RESULT


def replace_files(context: Context, job: Job, parsed: ParsedDocument) -> None:
    """Store a completed job's result once more, unless its document was deleted meanwhile.

    The job keeps its archive and warnings if `parsed` brings no archive.
    """
    provenance = Provenance(str(job.provenance))
    with (
        stage_result(context.store, job, parsed, provenance, truncated=job.truncated, is_paged=True) as staged,
        staged.placing(job.document, str(job.parsed_path), lambda: not records.get_job(job.job_id).document.deleted_at),
        transaction(),
    ):
        document = records.lock_document(job.document_id)
        if document.deleted_at is None:
            size = staged.move_into_place(document, str(job.parsed_path))["stored_bytes"]
            kept_size = (job.archive_bytes or 0) if parsed.archive is None else 0
            Result.update(stored_bytes=size + kept_size).where(Result.job == job.job_id).execute()
            if parsed.archive is not None:
                update = Job.update(archive_bytes=parsed.archive.size, warnings=list(parsed.warnings))
                update.where(Job.job_id == job.job_id).execute()
