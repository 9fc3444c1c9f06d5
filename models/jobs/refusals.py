"""Finds the failed jobs of malformed submit messages. They keep the message's user and `metadata`."""

from collections.abc import Sequence

from domain.ids import CallerId, is_derived
from domain.reach import Reach
from models.db.database import reading
from models.jobs.visibility import within
from models.tables import Document, Job


def find_refusals(document_id: CallerId, reach: Reach) -> Sequence[Job]:
    """Return the jobs that show this id without taking it, newest first. Deleted ones are included."""
    query = Job.select().join(Document).where(Document.external_id == str(document_id)).order_by(Job.created_at.desc())
    with reading():
        return [job for job in within(query, reach) if not is_derived(job.document_id)]
