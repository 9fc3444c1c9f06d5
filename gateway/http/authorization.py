"""Which jobs a token may read and change."""

from uuid import UUID

from domain.errors import NotFound
from gateway.http.problems import Problem
from gateway.http.urls import url
from models.admin.tokens import Bearer
from models.jobs.records import find_job
from models.tables import Job


def visible_job(job_id: UUID, bearer: Bearer) -> Job:
    """Return a job that is in the token's reach, with its document.

    Raises:
        NotFound: identical for a missing job and one that is out of reach.
        Problem: 410, the document was deleted.
    """
    job = visible_or_deleted_job(job_id, bearer)
    if job.document.deleted_at is not None:
        members = {"erasure": url("/v1/documents", job_id, "erasure")}
        raise Problem(410, "document_deleted", "The job's document was deleted.", members=members)
    return job


def visible_or_deleted_job(job_id: UUID, bearer: Bearer) -> Job:
    """Like `visible_job`, but also return a job whose document was deleted."""
    job = find_job(job_id)
    if job is None or not bearer.reach.covers(job.tenant, job.document.user_id):
        raise NotFound(f"Job {job_id} not found.")
    return job


def changeable_job(job_id: UUID, bearer: Bearer) -> Job:
    """Like `visible_job`, but raise a 403 `Problem` for an admin token that is bound to another user."""
    job = visible_job(job_id, bearer)
    check_user(job.document.user_id, bearer)
    return job


def may_change(user_id: UUID | None, bearer: Bearer) -> bool:
    """False if the token is bound to a different user."""
    return bearer.user_id in (None, user_id)


def check_user(user_id: UUID | None, bearer: Bearer) -> None:
    """Raise a 403 `Problem` if the token is bound to a different user."""
    if not may_change(user_id, bearer):
        raise Problem(
            403, "foreign_user", "This token is bound to a user. It can read other users' data, but not change it."
        )
