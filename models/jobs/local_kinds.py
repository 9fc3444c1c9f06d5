"""The jobs that are exempt from the rules in `domain.job.local_kinds`."""

from __future__ import annotations

from collections.abc import Callable

from domain.job.coverage import inherited_pages
from domain.job.documents import ENCODED_TEXT, PageCount
from domain.job.encoded_text import as_ordinary_text
from domain.job.local_kinds import count_for_request, has_local_kind
from domain.job.local_only import own_mode
from domain.job.long_sheets import as_long_sheet, has_sheets, keeps_long_sheets
from domain.settings import Mode
from models.db.database import reading
from models.jobs.corrections import of_same_submission
from models.tables import Job


def count_for_job(job: Job, count: PageCount, *, is_withheld: bool, has_long_sheet: Callable[[], bool]) -> PageCount:
    """The count to price a job by. One that is priced already, or has paid pages, goes on as it began.

    Args:
        is_withheld: the job has `documents_only`, and its file is not a document.
        has_long_sheet: reads the file. It is called only if the answer matters.
    """
    if job.page_count is not None and not has_local_kind(job):
        return PageCount(**job.page_count)  # An earlier release may have left its Base64 out.
    is_priced_for_provider = job.pages is not None and not has_local_kind(job)
    has_paid_pages = job.paid_pages > 0 or inherited_pages(job) is not None
    if is_priced_for_provider or has_paid_pages:
        return as_ordinary_text(count)
    if count.kind == ENCODED_TEXT or is_withheld:
        return count_for_request(count, _submitted_mode(job), is_withheld=is_withheld)
    if has_sheets(count) and not _was_always_local(job) and job_keeps_long_sheets(job) and has_long_sheet():
        return as_long_sheet(count)
    return count


def job_keeps_long_sheets(job: Job) -> bool:
    """Whether the rule in `domain.job.long_sheets` applies to a job's submission, and so to its retries and redos."""
    return keeps_long_sheets(_submitted_mode(job), job.options, job.reader_format)


def _was_always_local(job: Job) -> bool:
    """Whether a job and its submission are both for the local parser, so that its result needs no other reason."""
    return own_mode(job) is Mode.LOCAL and _submitted_mode(job) is Mode.LOCAL


def _submitted_mode(job: Job) -> Mode | None:
    """The mode that the submitter chose. A redo and its retries have the mode `real` without that."""
    if job.redoes is None:
        return own_mode(job)
    with reading():
        first: Job = Job.select().where(of_same_submission(job)).order_by(Job.created_at).get()
    return own_mode(first)
