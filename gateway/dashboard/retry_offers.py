"""Which retries the dashboard offers: none that would fail again, and no purchase of a file that stays local."""

from typing import Final

from domain.errors import FAILURES_BEFORE_PARSING, NotFound, RequestConflict, StoreUnavailable, Waiting
from domain.job.fallback import has_mock_pages
from domain.job.local_kinds import has_local_kind
from domain.job.states import FINAL, JobState
from gateway.dashboard.words.labels import counted
from gateway.dependencies import Dependencies
from gateway.v1.documents.redo_candidates import is_never_uploaded
from models.jobs.local_choices import check_not_tagged, is_tagged, jobs_of_submission, mode_kept_by_retry
from models.jobs.redo import WITHOUT_RESULT
from models.jobs.unbought import find_taken_job
from models.tables import Document, Job
from parsegate_local.examined_file import ExaminedFile
from parsegate_local.file_types.file_kind import HEAD_BYTES
from parsegate_local.file_types.non_documents import is_typed_by_name

_UNREADABLE: Final = frozenset({"PDF_IS_BROKEN", "PDF_IS_PROTECTED", "not_priced", "no_such_pages", "lfs_pointer"})
"""The failures that both parsers meet. `not_priced` is that of audio and video."""


def would_fail_again(job: Job) -> bool:
    """Whether the job's stored file is what made it fail, so that no retry can work."""
    document = job.document
    is_fetched_again = document.source is not None and job.reason in FAILURES_BEFORE_PARSING
    if is_fetched_again or document.raw_sha256 is None:
        return False
    if job.reason == "UNSUPPORTED_FILE_TYPE" and has_local_kind(job):
        return True  # Its retry goes to the local parser too.
    was_parsed_locally = job.in_local_mode is not None  # The provider reads more types and sizes.
    return job.reason in _UNREADABLE or (job.reason in FAILURES_BEFORE_PARSING and not was_parsed_locally)


def has_pages_to_buy(last: Job) -> bool:
    """Whether a document's latest job has a local result, or lacks a whole one after that or because of local mode."""
    if last.state in FINAL and find_taken_job(last) is not None:
        return True
    if last.state not in WITHOUT_RESULT:
        return last.state == JobState.COMPLETED and has_mock_pages(last)
    was_local = any(job.is_kept_local or has_mock_pages(job) for job in jobs_of_submission(last))
    return was_local or mode_kept_by_retry(last, last) is not None


def describe_routed_pages(job: Job) -> str | None:
    """Say how to buy the pages that routing kept local, if a result has any that may be bought. No retry buys them."""
    if job.state != JobState.COMPLETED or not job.local_pages or is_tagged(job):
        return None
    advice = (
        f"Routing parsed {counted(job.local_pages, 'page')} locally. To buy the free pages, upload the file again on "
        "the same tier, and choose to pay for “Every page”."
    )
    if job.is_kept_local:
        advice += " Local mode was chosen for this file, so that upload is free too. You can then buy it on its page."
    return advice


def check_offer(dependencies: Dependencies, last: Job, *, is_purchase: bool) -> None:
    """Raise `RequestConflict` unless the dashboard may retry a document's latest job. This may read its file."""
    if would_fail_again(last):
        message = f"{last.message} A retry would use the same file, and fail again."
        raise RequestConflict(message, reason="nothing_to_retry")
    if not is_purchase:
        return
    check_not_tagged(last)
    if has_local_file(dependencies, last):
        raise RequestConflict(
            "The dashboard does not upload this file, because it is no document or LlamaParse cannot read it whole.",
            reason="stays_local",
        )


def offers_purchase(dependencies: Dependencies, last: Job) -> bool:
    """Whether the page of a document's latest job has the button "Parse with LlamaParse"."""
    if not has_pages_to_buy(last):
        return False
    try:
        check_offer(dependencies, last, is_purchase=True)
    except RequestConflict:
        return False
    except StoreUnavailable, Waiting:
        return False  # The file cannot be checked now, and the rest of the page does not need it.
    return True


def has_local_file(dependencies: Dependencies, job: Job) -> bool:
    """Whether a job's file is of a kind that the dashboard never uploads. This may read it."""
    return is_never_uploaded(dependencies.store, job) or _has_unknown_type(dependencies, job.document)


def _has_unknown_type(dependencies: Dependencies, document: Document) -> bool:
    """Whether the file is a database, an archive or the like. A program's job does not record that."""
    try:
        if is_typed_by_name(document.filename, lambda: dependencies.store.read_head(document.raw_path, HEAD_BYTES)):
            return False  # This spares the download.
        with dependencies.store.open(document.raw_path) as content:
            return ExaminedFile(dependencies.parsers, content, document.filename).has_unknown_type
    except NotFound:
        return False  # It was never fetched, or its retry reports the loss.
