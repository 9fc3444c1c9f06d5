"""Fetches a lost, damaged or incomplete result again, which is free while the provider keeps it."""

from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from hashlib import sha256
from typing import Final
from uuid import UUID, uuid5

from actors.context import Context, log
from actors.permits import take_permit
from actors.recovery.missing_files import fetch_missing_files, knows_origins
from actors.results.fetch import stage_archive, with_archive
from actors.results.settlement import provider_for
from actors.transitions import apply
from domain.errors import Misconfigured, NotFound, ProviderRejected, ResultLost, StoreUnavailable, Transient
from domain.job.columns import JobColumns
from domain.job.coverage import document_numbers, requested_pages_of, result_provenance, wanted_pages
from domain.job.documents import ParsedDocument
from domain.job.events import FilesRestored
from domain.job.follow_ups import FollowUpKind
from domain.job.page_sets import PageSet
from domain.job.parts import numbers_of
from domain.job.sharing import SEARCH_ABANDONED_FOR, can_share, has_same_selection
from domain.job.states import FROM_LOCAL_PARSER, AttemptState, JobState, Provenance
from domain.result.empty_results import is_empty, with_failed_pages, words_of
from domain.result.lasting_warnings import gaps, lasting
from domain.result.margins import without_margins
from domain.result.missing_files import has_missing_files, is_about_missing_files
from llamaparse.provider import Provider, ProviderResult
from models.db.database import transaction
from models.jobs import attempts, duplicates, follow_ups, records
from models.jobs.corrections import is_same_work
from models.jobs.redo import job_with_result
from models.storage.cutting import CannotCut, only_pages
from models.storage.merging import NO_PAGES, merged, read_stored, with_document_numbers, with_provenance
from models.storage.result_archive import ResultArchive, open_archive
from models.storage.results import is_intact
from models.storage.staging import stage_result
from models.tables import Attempt, Job, Result

MIN_INTERVAL_S: Final = 600.0


def refetch_result(context: Context, job_id: UUID) -> None:
    """Store a completed job's result again, if the provider still has it with the same checksum.

    Failures are not retried: the next request that finds a file missing sends another message.
    """
    requested = records.find_job(job_id)
    if requested is None:
        return
    job = job_with_result(requested)
    source = _source_attempt(job)
    provider = None if source is None else provider_for(context, source)
    if source is None or provider is None or (not gaps(job.warnings) and is_intact(context.store, job)):
        return
    # Readers of a result that is gone for good must not use up the rate limit.
    take_permit(uuid5(job.job_id, "refetch"), min_interval_s=MIN_INTERVAL_S)
    if _lacks_only_files(context, job):
        _keep_fetching_files(context, job.job_id)
        fetch_missing_files(context, job.job_id)
    else:
        _refetch(context, provider, job, source)
        _keep_fetching_files(context, job.job_id)


def _lacks_only_files(context: Context, job: Job) -> bool:
    warnings = gaps(job.warnings)
    if not warnings or not all(map(is_about_missing_files, warnings)) or not is_intact(context.store, job):
        return False
    with open_archive(context.store, job) as archive:
        return archive is not None and knows_origins(archive)


def _keep_fetching_files(context: Context, job_id: UUID) -> None:
    """Start the background downloads if files are missing and none are scheduled."""
    kind = FollowUpKind.MISSING_FILES
    if has_missing_files(records.get_job(job_id).warnings) and follow_ups.find(job_id, kind) is None:
        follow_ups.start(job_id, kind, context.clock())


def _refetch(context: Context, provider: Provider, job: Job, source: Attempt) -> None:
    job_id = job.job_id
    try:
        result = provider.fetch_result(str(source.provider_job_id), source.job.tier, job.options)
        parsed = _as_stored(job, source, result.document())
        if parsed is None:
            _refetch_ranges(context, provider, job)
            return
    except StoreUnavailable:
        raise
    except (Transient, Misconfigured, ProviderRejected, NotFound, CannotCut) as error:
        log.error("lost result could not be fetched again", job_id=str(job_id), error=str(error))
        return
    with ExitStack() as stack:
        earlier = None
        with suppress(ResultLost):
            if (stored := stack.enter_context(open_archive(context.store, job))) is not None:
                stored.verify()
                earlier = stored
        if earlier is not None and not (gaps(job.warnings) and _covers(result, earlier)):
            # Only the Markdown or the pages were lost, or the provider has less now than the archive.
            replace_files(context, job, parsed)
        else:
            archive = stage_archive(context, job, result, earlier=earlier)
            replace_files(context, job, stack.enter_context(with_archive(context, parsed, archive)))
    log.warning("lost result fetched again", job_id=str(job_id))


def _refetch_ranges(context: Context, provider: Provider, job: Job) -> None:
    """Fetch each range of an assembled result, and merge them again. Locally parsed pages must still be stored."""
    stored = NO_PAGES
    with suppress(ResultLost):
        stored = read_stored(context.store, job)
    parsed = ParsedDocument(tuple(page for page in stored.pages if page.provenance in FROM_LOCAL_PARSER))
    with ExitStack() as stack:
        paid_attempts = _paid_attempts(job)
        for index, paid in enumerate(paid_attempts):
            failed = PageSet.of(page.page_number for page in parsed.failed_pages)
            lacking = (wanted_pages(job) - numbers_of(parsed)) | failed
            if not lacking & (requested_pages_of(paid) or lacking):
                continue
            result = provider.fetch_result(str(paid.provider_job_id), paid.job.tier, job.options)
            part = result.document()
            archive = stage_archive(context, job, result)
            with (
                with_archive(context, part, archive) as staged,
                with_document_numbers(context.store, job, requested_pages_of(paid), staged) as whole,
            ):
                new = with_provenance(
                    whole, Provenance.REAL if paid.job.document_id == job.document_id else Provenance.CACHED
                )
                if is_empty(new, words_of(result.margins)):
                    new = with_failed_pages(new, _failed_or_retried(job, paid_attempts[index + 1 :]))
                if not has_same_selection(job, paid.job):
                    if not (pages := numbers_of(whole) & lacking):
                        continue
                    new = stack.enter_context(only_pages(context.store, job.job_id, new, pages, job.options))
                parsed = stack.enter_context(merged(context.store, job.job_id, parsed, new, failed))
        restored = _with_checksum_of(job, parsed)
        if restored is None:
            log.error("lost result not restored, the provider's copy differs", job_id=str(job.job_id))
        elif not (parsed.warnings and is_intact(context.store, job)):
            replace_files(context, job, replace(parsed, pages=stored.pages or restored.pages))
            log.warning("lost result fetched again", job_id=str(job.job_id))


def _failed_or_retried(job: Job, later: Sequence[Attempt]) -> PageSet:
    """The pages of an empty result that were stored as failed: they still are, or a later attempt asked for them."""
    pages = PageSet.of(job.failed_pages or ())
    for attempt in later:
        pages |= requested_pages_of(attempt) or PageSet()
    return pages


def replace_files(context: Context, job: Job, parsed: ParsedDocument) -> None:
    """Store a completed job's result once more, unless it was deleted or replaced meanwhile.

    The job keeps its archive and warnings if `parsed` brings no archive.
    """
    provenance = result_provenance(job)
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
            columns: JobColumns = {}
            if parsed.archive is not None:
                kept = [warning for warning in lasting(job.warnings) if warning not in parsed.warnings]
                columns = {"archive_bytes": parsed.archive.size, "warnings": [*kept, *parsed.warnings]}
            apply(context, job.job_id, FilesRestored(job_columns=columns))


def _paid_attempts(job: Job) -> list[Attempt]:
    """The attempts that may have made a job's pages: its document's first, then those of the jobs that it copied."""
    original = _original(job)
    found = list(attempts.for_document(original.document_id))
    found = [paid for paid in found if paid.job.replaced_by is None or is_same_work(paid.job, original)]
    if job.copied_pages:
        found += [paid for paid in duplicates.completed_attempts(job) if paid not in found and can_share(job, paid.job)]
    return list(filter(_has_result, found))


def _original(job: Job) -> Job:
    return job if job.reused_from is None else records.get_job(job.reused_from)


def _as_stored(job: Job, source: Attempt, parsed: ParsedDocument) -> ParsedDocument | None:
    """An attempt's pages as the job stored them. None if the job has other pages, or gave them other numbers."""
    has_local_pages = job.local_pages > 0 or job.fallback_pages is not None
    if has_local_pages or job.parsed_pages not in {None, len(parsed.pages)}:
        return None
    if document_numbers(requested_pages_of(source) or PageSet(), parsed.pages):
        return None
    return _with_checksum_of(job, with_failed_pages(parsed, PageSet.of(job.failed_pages or ())))


def _with_checksum_of(job: Job, parsed: ParsedDocument) -> ParsedDocument | None:
    """The form of the pages whose Markdown has the job's checksum, if there is one.

    Releases up to 0.3.0 left out headers and footers. A `fast` result may have been stored as text alone.
    """
    bare = ParsedDocument(tuple(map(without_margins, parsed.pages)))
    forms = [parsed, bare]
    if job.tier == "fast":
        forms.append(ParsedDocument(tuple(replace(page, markdown="") for page in bare.pages)))
    return next((form for form in forms if sha256(form.markdown.encode()).hexdigest() == job.parsed_sha256), None)


def _covers(result: ProviderResult, earlier: ResultArchive) -> bool:
    """True if the provider still offers every part and file of an archive."""
    offered = {artifact.name for artifact in result.files}
    return set(earlier.parts) <= set(result.parts) and set(earlier.artifacts) <= offered


def _source_attempt(job: Job) -> Attempt | None:
    """The attempt that produced a job's result, or the result that it is a copy of."""
    if job.state != JobState.COMPLETED or job.document.deleted_at is not None:
        return None
    original = _original(job)
    candidates = [
        *attempts.for_job(original.job_id),
        *_paid_attempts(job),
        # The job may have salvaged the paid result of a job that ended too soon.
        *(paid for paid in attempts.paid_without_result(original.document_id) if is_same_work(paid.job, original)),
        *duplicates.abandoned_attempts(original, original.created_at - SEARCH_ABANDONED_FOR),
    ]
    return next(filter(_has_result, candidates), None)


def _has_result(paid: Attempt) -> bool:
    return paid.state == AttemptState.COMPLETED and paid.provider_job_id is not None and paid.parsed_pages != 0
