"""The documents that local mode left without the paid result that they waited for.

Such a document was parsed locally, failed there or was cancelled, and may have some paid pages.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import batched
from typing import Any, Final
from uuid import UUID

from peewee import SQL, fn

from domain.job.local_kinds import LOCAL_KINDS
from domain.job.local_switch import TAKEN_BY_LOCAL_MODE
from domain.job.states import JobState, Provenance
from domain.reach import Reach
from models.db.database import reading, without_plan_cache
from models.jobs.local_only import IDS_PER_QUERY, is_local_only
from models.jobs.unresolved import few_within
from models.tables import Document, History, Job

LISTED_DAYS: Final = 7
_IS_TAKEN: Final[Any] = History.code == SQL(f"'{TAKEN_BY_LOCAL_MODE}'")
"""The condition of the index `history_taken`. With a parameter in it, the database could not use the index."""


def count_unbought(reach: Reach, now: datetime, limit: int | None = None) -> int:
    """Count the documents that local mode took in the last `LISTED_DAYS` days, up to `limit`."""
    with reading(), without_plan_cache():
        return int(_latest_jobs(reach, now).select(SQL("1")).limit(limit).count())


def list_unbought(reach: Reach, now: datetime, limit: int) -> list[Job]:
    """List the latest job of each document that `count_unbought` counts, newest first."""
    with reading(), without_plan_cache():
        return list(_latest_jobs(reach, now).order_by(Job.created_at.desc(), Job.job_id).limit(limit))


def find_taken_job(last: Job) -> Job | None:
    """The newest job of a document that local mode took, however long ago, unless the document was bought since."""
    query = _taken_jobs(Job).where(Job.document == last.document_id).order_by(Job.created_at.desc())
    with reading():
        found: Job | None = query.first()
    return found


def find_taken_jobs(latest: Sequence[Job]) -> dict[UUID, Job]:
    """`find_taken_job` for many jobs, by the ids of their documents."""
    query = _taken_jobs(Job).select(Job, Document).join_from(Job, Document).order_by(Job.created_at)
    with reading():
        return {
            taken.document_id: taken
            for some in batched(latest, IDS_PER_QUERY, strict=False)
            for taken in query.where(Job.document.in_([job.document_id for job in some]))
        }


def _latest_jobs(reach: Reach, now: datetime) -> Any:
    """The home page polls this. No condition on the outer job has an index, so only the taken jobs are read."""
    taken: Any = Job.alias()
    is_recent = History.at >= now - timedelta(days=LISTED_DAYS)
    documents = _taken_jobs(taken).select(taken.document).where(is_recent)
    query = (
        Job.select(Job, Document)
        .join(Document)
        .where(
            Job.document.in_(documents),
            Job.due_at.is_null(),
            ~fn.EXISTS(_later_jobs(Job, Job.alias())),
            Document.deleted_at.is_null(),
            ~is_local_only(),
            *(~fn.coalesce(Job.page_count.cast("TEXT"), "").contains(kind) for kind in LOCAL_KINDS),
        )
    )
    return few_within(query, reach)


def _taken_jobs(taken: Any) -> Any:
    """Select the jobs that local mode took, unless a correction or a paid result has replaced them."""
    later: Any = Job.alias()
    purchases = _later_jobs(taken, later).where(
        later.state.concat("") == JobState.COMPLETED.value,  # An expression, or the index of states might be walked.
        ~later.is_kept_local,
        later.provenance != Provenance.STAND_IN,
        later.fallback_pages.is_null(),
    )
    query = taken.select().join(History, on=(History.job_id == taken.job_id))
    return query.where(_IS_TAKEN, taken.replaced_by.is_null(), ~fn.EXISTS(purchases))


def _later_jobs(job: Any, later: Any) -> Any:
    return later.select(SQL("1")).where(later.document == job.document, later.created_at > job.created_at)
