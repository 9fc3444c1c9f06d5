"""The jobs that are exempt from the rules in `domain.job.local_kinds`."""

from domain.job.coverage import inherited_pages
from domain.job.documents import PageCount
from domain.job.encoded_text import as_ordinary_text
from domain.job.local_kinds import FileFacts, count_for_request, has_local_kind
from domain.job.local_only import own_mode
from domain.job.long_sheets import RequestTerms, keeps_long_sheets
from domain.settings import Mode
from models.db.database import reading
from models.jobs.corrections import of_same_submission
from models.tables import Job


def count_for_job(job: Job, file: FileFacts) -> PageCount:
    """The count to price a job by. One that is priced already, or has paid pages, goes on as it began."""
    if job.page_count is not None and not has_local_kind(job):
        return PageCount(**job.page_count)  # An earlier release may have left its Base64 out.
    is_priced_for_provider = job.pages is not None and not has_local_kind(job)
    has_paid_pages = job.paid_pages > 0 or inherited_pages(job) is not None
    if is_priced_for_provider or has_paid_pages:
        return as_ordinary_text(file.pages)
    return count_for_request(file, _terms_of(job))


def job_keeps_long_sheets(job: Job) -> bool:
    """Whether the rule in `domain.job.long_sheets` applies to a job's submission, and so to its retries and redos."""
    return keeps_long_sheets(_terms_of(job))


def _terms_of(job: Job) -> RequestTerms:
    mode = _submitted_mode(job)
    if mode is Mode.LOCAL and own_mode(job) is not Mode.LOCAL:
        mode = None  # A retry or a redo has lifted the submitter's choice.
    return RequestTerms(mode, job.documents_only, job.options, job.reader_format)


def _submitted_mode(job: Job) -> Mode | None:
    """The mode that the submitter chose. A redo and its retries have the mode `real` without that."""
    if job.redoes is None:
        return own_mode(job)
    with reading():
        first: Job = Job.select().where(of_same_submission(job)).order_by(Job.created_at).get()
    return own_mode(first)
