"""Which jobs a token may see."""

from __future__ import annotations

from uuid import UUID

from domain.errors import NotFound
from gateway.http.problems import Problem
from models.admin.tokens import Bearer
from models.jobs.records import find_job
from models.tables import Job


def visible_job(job_id: UUID, bearer: Bearer) -> Job:
    """A job with its document, if it is of the token's tenant; an admin sees all.

    Raises:
        NotFound: the same words whether there is none or it is another tenant's.
        Problem: 410, its document was deleted.
    """
    job = visible_or_deleted_job(job_id, bearer)
    if job.document.deleted_at is not None:
        members = {"erasure": f"/v1/documents/{job_id}/erasure"}
        raise Problem(410, "document_deleted", "The job's document was deleted.", members=members)
    return job


def visible_or_deleted_job(job_id: UUID, bearer: Bearer) -> Job:
    """The same, also if its document was deleted.

    Raises:
        NotFound: as with `visible_job`.
    """
    job = find_job(job_id)
    if job is None or bearer.visible_tenant not in (None, job.tenant):
        raise NotFound(f"Job {job_id} not found.")
    return job


def changeable_job(job_id: UUID, bearer: Bearer) -> Job:
    """A job that a token may change: one that it sees, and of its own user if it is bound to one.

    Raises:
        NotFound, Problem: as with `visible_job`; 403, it is another user's.
    """
    job = visible_job(job_id, bearer)
    check_user(job.document.user_id, bearer)
    return job


def check_user(user_id: UUID | None, bearer: Bearer) -> None:
    """Refuse a token that is bound to another user than the one whose thing it would change.

    Raises:
        Problem: 403.
    """
    if bearer.user_id not in (None, user_id):
        raise Problem(403, "foreign_user", "This token is bound to a user and cannot access another user's data.")
