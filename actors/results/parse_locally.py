"""Parses a document that was never sent with the local parser. The result is free and marked as `mock`."""

from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from typing import Any

from actors.context import LEASE, Context
from actors.results.fetch import with_archive
from actors.results.parse_lease import parse_lease
from actors.results.parts import AttemptEnd, store_part
from actors.transitions import apply
from domain.errors import DocumentRefused, Permanent, ResultLost, Waiting
from domain.job import events
from domain.job.coverage import needed_pages
from domain.job.documents import ParsedDocument, StagedArchive
from domain.job.local_kinds import LocalKind, has_local_kind, ignored_option_warnings, local_kind_of
from domain.job.long_sheets import has_long_sheet
from domain.job.non_documents import (
    MISNAMED_KEY_NOT_UPLOADED,
    PRIVATE_KEY_WARNING,
    PUBLIC_KEY_WARNING,
    is_non_document,
    refusal_of_unknown_type,
)
from domain.job.page_sets import PageSet
from domain.job.parts import Part, last_part, undivided_part
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import ZERO
from domain.money.settlement import Bill
from domain.ratelimit.parser_bulkhead import retry_delay_s
from domain.result.items import encode_items
from domain.settings import Mode
from models.jobs import records
from models.jobs.snapshot import Snapshot
from models.storage.document_file import open_document
from models.storage.merging import NO_PAGES, read_stored
from models.storage.result_archive import write_archive
from models.storage.store import staged_path
from models.tables import Attempt, Job
from parsegate_local.examined_file import ExaminedFile
from parsegate_local.file_types.non_documents import has_private_key
from parsegate_local.file_types.public_keys import detect_public_key


def parse_locally(context: Context, snapshot: Snapshot, attempt: Attempt, *, why: str) -> None:
    """Release the reservation of a job that was never sent, and parse it locally."""
    event = events.IngestStarted(
        attempt_id=attempt.attempt_id,
        provenance=Provenance.STAND_IN,
        initiator="parse_here",
        why=why,
        due_at=context.clock() + LEASE,
        in_local_mode=context.mode_of(snapshot.job) is Mode.LOCAL,
        is_local_by_choice=context.is_taken_by_local_mode(snapshot.job),
    )
    if started := apply(context, snapshot, event):
        finish_local_parse(context, started.snapshot)


def finish_local_parse(context: Context, snapshot: Snapshot) -> None:
    """Parse an `ingesting` job locally and store the result. Idempotent."""
    job = snapshot.job
    attempt = snapshot.attempt
    if job.state != JobState.INGESTING or attempt is None or attempt.provenance != Provenance.STAND_IN:
        return
    try:
        parsed = _parse(context, job)
    except Waiting as error:
        records.postpone(job, context.after(retry_delay_s(error)), message=str(error), counts=False)
    except Permanent as error:
        event = events.AttemptEnded(
            attempt_id=attempt.attempt_id,
            before=AttemptState.OPEN,
            ended=AttemptState.FAILED,
            why=str(error),
            cost=events.FREE,
            error=error,
            initiator="local parser",
        )
        apply(context, snapshot, event)
    else:
        with with_items(context, job, parsed) as complete:
            why = "parsed locally"
            if has_local_kind(job):
                part = Part(parsed=complete, provenance=Provenance.STAND_IN, why=why)
            elif _has_own_numbers(job):
                part = undivided_part(job, complete, Provenance.STAND_IN, why=why, parsed_at=context.clock())
            else:
                part = last_part(job, complete, Provenance.STAND_IN, why=why)
            store_part(context, snapshot, part, AttemptEnd(attempt, Bill(ZERO)))


def with_items(context: Context, job: Job, parsed: ParsedDocument) -> AbstractContextManager[ParsedDocument]:
    """Stage the pages' items in an archive, from which they are served like the provider's."""
    if not any(page.items_json for page in parsed.pages):
        return nullcontext(parsed)
    path = staged_path(job.job_id)
    with context.store.writing(path) as writer, write_archive(writer) as archive:
        archive.add_part("items", encode_items(parsed.pages))
    return with_archive(context, parsed, StagedArchive(path, writer.content.size, parsed.warnings))


def _has_own_numbers(job: Job) -> bool:
    """True if the local parser may number a job's pages in its own way: they are estimated, and the job has none."""
    return job.pages_guessed and not job.parsed_pages


def _parse(context: Context, job: Job) -> ParsedDocument:
    if (kind := local_kind_of(job)) is not None:
        return _parse_local_kind(context, job, kind)
    if _has_own_numbers(job):
        ranges: dict[str, Any] = job.options.get("page_ranges") or {}
        return parse_pages(context, job, ranges.get("target_pages"))
    # Only a counted document has the same page numbers here as at the provider.
    if job.pages_guessed or not needed_pages(job):
        return NO_PAGES
    return parse_pages(context, job, str(needed_pages(job)))


def _describe_refusal(context: Context, job: Job, kind: LocalKind, error: DocumentRefused) -> DocumentRefused:
    with open_document(context.store, job) as content:
        file = ExaminedFile(context.parsers, content, job.document.filename)
        if is_non_document(job) and file.has_unknown_type:
            message = refusal_of_unknown_type(file.filename, has_private_key=file.has_private_key)
            return DocumentRefused(message, reason="UNSUPPORTED_FILE_TYPE")
        is_unreadable = error.reason in {"PDF_IS_BROKEN", "UNSUPPORTED_FILE_TYPE"}
        if is_non_document(job) and is_unreadable and file.has_private_key:
            return DocumentRefused(MISNAMED_KEY_NOT_UPLOADED, reason="UNSUPPORTED_FILE_TYPE")
    return DocumentRefused(f"{error} {kind.refusal_ending}", reason=error.reason)


def _first_warning(context: Context, job: Job, kind: LocalKind) -> str:
    if has_long_sheet(job):
        return kind.warning
    with open_document(context.store, job) as content:
        if has_private_key(content):
            return PRIVATE_KEY_WARNING
        return PUBLIC_KEY_WARNING if detect_public_key(content) else kind.warning


def _parse_local_kind(context: Context, job: Job, kind: LocalKind) -> ParsedDocument:
    """Parse the whole file. The result, or the error, says why the provider did not get it."""
    try:
        parsed = parse_pages(context, job, str(PageSet.selected_by({})))
    except DocumentRefused as error:
        raise _describe_refusal(context, job, kind, error) from error
    pages = tuple(replace(page, reason=kind.name) for page in parsed.pages)
    warnings = (_first_warning(context, job, kind), *parsed.warnings, *ignored_option_warnings(job, kind))
    return replace(parsed, pages=pages, warnings=warnings)


def parse_pages(context: Context, job: Job, target: str | None) -> ParsedDocument:
    """Parse the `target` pages of a job's document, or else as many as the job was priced for.

    They may all be blank or unreadable if the job has stored other pages with text, such as those that routing kept.
    """
    ocr: dict[str, Any] = (job.options.get("processing_options") or {}).get("ocr_parameters") or {}
    with (
        context.parser_permit(job),
        open_document(context.store, job) as content,
        parse_lease(context, job) as on_wait,
    ):
        return context.parsers.parse(
            content,
            job.document.filename,
            max_pages=job.pages if target is None else None,
            target_pages=target,
            languages=ocr.get("languages") or context.settings.ocr_languages,
            charset=job.document.charset,
            encoding=job.document.encoding,
            verify=context.settings.verify_pages,
            require_text=not _has_stored_text(context, job),
            on_wait=on_wait,
        )


def _has_stored_text(context: Context, job: Job) -> bool:
    if job.parsed_path is None:
        return False
    try:
        return read_stored(context.store, job).has_text
    except ResultLost:
        return False
