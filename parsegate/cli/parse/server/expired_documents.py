"""Keeps retention on a command's own server from deleting what the run's price relies on.

The clean-up's first batch comes before the plan. Its later batches pass over the documents that the plan may use.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Final
from uuid import UUID

from peewee import chunked

from models import tables
from models.db.database import reading, server_now
from models.jobs.local_only import IDS_PER_QUERY, find_by_content
from models.storage.erasures import find_expired
from parsegate.cli.parse.plan.planner import Plan
from parsegate.cli.parse.server.records import Job

if TYPE_CHECKING:
    from parsegate.cli.parse.server.own_server import OwnServer

PRICE_MAY_RISE: Final = (
    "The price may rise: stored documents for these inputs are older than PARSEGATE_RETENTION_DAYS allows. "
    "A real run deletes expired documents before it shows its quote."
)


def find_needed_documents(own: OwnServer, plan: Plan, continued: Sequence[Job]) -> set[UUID]:
    """Return the ids of the documents whose result or pages a run may use."""
    contents = {task.fingerprints.content for task in plan.decisions}
    contents.update(job.raw_sha256 for job in continued if job.raw_sha256)
    needed = {UUID(document_id) for document_id in own.document_ids(plan.keys)}
    for hashes in chunked(contents, IDS_PER_QUERY):
        needed.update(job.document_id for job in find_by_content(hashes, own.bearer.reach))
    # A URL has no hash, so its document is found by the recorded job.
    job_ids = [task.job_id for task in plan.decisions if task.input.is_url and task.job_id]
    for some in chunked(job_ids, IDS_PER_QUERY):
        with reading():
            needed.update(row.document_id for row in tables.Job.select().where(tables.Job.job_id.in_(some)))
    return needed


def has_expired(document_ids: set[UUID], retention_days: int) -> bool:
    """Whether the retention period of one of the documents has ended."""
    cutoff = server_now() - timedelta(days=retention_days)
    return not document_ids.isdisjoint(find_expired(cutoff, limit=None))
