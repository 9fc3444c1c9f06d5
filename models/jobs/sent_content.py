"""Which uploads to the provider were of a job's file. Any job with the same bytes counts, also a deleted one.

The queries here are subqueries of one that selects from `Job` joined with `Document`.
"""

from typing import Any

from peewee import Case, fn

from domain.reach import Reach
from models.jobs.visibility import one_within
from models.tables import Document, Job, ReplacedSubmission, SentFile


def has_own_upload() -> Any:
    """Build the condition that the job itself has begun an upload.

    The jobs of a trial that an earlier release left in live data never count. Their files went only to the simulator.
    """
    return fn.EXISTS(SentFile.select(SentFile.job).where(SentFile.job == Job.job_id)) & ~Job.simulated


def is_content_sent(reach: Reach) -> Any:
    """Build the condition that the job, or another one in reach, has begun an upload of the job's file."""
    by_hash, by_document = uploads_of_content(reach)
    return has_own_upload() | fn.EXISTS(by_hash) | fn.EXISTS(by_document)


def uploads_of_content(reach: Reach) -> tuple[Any, Any]:
    """Select the ids of the jobs in reach that uploaded the job's file: by its hash, and where that was lost."""
    sender: Any = Job.alias()
    sent_by = sender.select(sender.job_id).where(sender.job_id == SentFile.job, ~sender.simulated)
    # Not a join, in which SQLite would walk all the tenant's jobs for each file.
    uploads = SentFile.select(SentFile.job).where(fn.EXISTS(one_within(sent_by, sender, reach)))
    sibling: Any = Job.alias()
    jobs_of_document = sibling.select(sibling.job_id).where(sibling.document == Job.document)
    return (
        uploads.where(SentFile.sha256 == _content_hash()),
        uploads.where(SentFile.job.in_(jobs_of_document), SentFile.sha256.is_null()),
    )


def _content_hash() -> Any:
    """The hash of the job's file. After a correction, its document has another one."""
    before_correction = ReplacedSubmission.select(ReplacedSubmission.raw_sha256).where(
        ReplacedSubmission.replaced_by == Job.replaced_by
    )
    current = fn.coalesce(Document.raw_sha256, Document.pending_sha256)
    return Case(None, [(Job.replaced_by.is_null(), current)], before_correction)
