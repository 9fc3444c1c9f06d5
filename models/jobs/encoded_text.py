"""The jobs that are exempt from the rule in `domain.job.encoded_text`."""

from __future__ import annotations

from domain.job.coverage import inherited_pages
from domain.job.documents import ENCODED_TEXT, PageCount
from domain.job.encoded_text import as_ordinary_text, count_in_mode, is_encoded_text
from domain.job.local_only import own_mode
from domain.settings import Mode
from models.db.database import reading
from models.jobs.corrections import of_same_submission
from models.tables import Job


def count_for_job(job: Job, count: PageCount) -> PageCount:
    """The count to price a job by. One that is priced already, or has paid pages, goes on as it began."""
    if job.page_count is not None and not is_encoded_text(job):
        return PageCount(**job.page_count)  # An earlier release may have left its Base64 out.
    if count.kind != ENCODED_TEXT:
        return count
    is_priced_for_provider = job.pages is not None and not is_encoded_text(job)
    has_paid_pages = job.paid_pages > 0 or inherited_pages(job) is not None
    if is_priced_for_provider or has_paid_pages:
        return as_ordinary_text(count)
    return count_in_mode(count, _submitted_mode(job))


def _submitted_mode(job: Job) -> Mode | None:
    """The mode that the submitter chose. A redo and its retries have the mode `real` without that."""
    if job.redoes is None:
        return own_mode(job)
    with reading():
        first: Job = Job.select().where(of_same_submission(job)).order_by(Job.created_at).get()
    return own_mode(first)
