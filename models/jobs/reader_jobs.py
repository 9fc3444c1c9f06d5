"""What is recorded about a job that LlamaIndex's reader submitted."""

from uuid import UUID

from domain.result.reader_format import ReaderFormat
from models.db.database import transaction
from models.tables import Job


def set_format(job_id: UUID, reader_format: ReaderFormat) -> None:
    """Mark a job as the reader's, with its formatting options. Call it in the transaction that creates the job."""
    Job.update(reader_format=reader_format.changes()).where(Job.job_id == job_id).execute()


def is_reader_job(job: Job) -> bool:
    """True if the job was submitted through the v1 interface."""
    return job.reader_format is not None


def format_of(job: Job) -> ReaderFormat:
    """The job's formatting options; the defaults if it was submitted another way."""
    return ReaderFormat(**(job.reader_format or {}))


def mark_finished(job: Job) -> None:
    """Record that the reader has seen a job complete, if an identical upload should now start a new job.

    The reader retries an upload without saying so, and identical uploads therefore share a job. That is wrong if the
    caller bypassed the cache, expects a webhook, named a URL whose content may change, or got a truncated result.
    """
    is_repeatable = job.options.get("disable_cache") or job.has_webhooks or job.document.source or job.truncated
    if is_reader_job(job) and is_repeatable and not job.reader_finished:
        with transaction():
            Job.update(reader_finished=True).where(Job.job_id == job.job_id).execute()
