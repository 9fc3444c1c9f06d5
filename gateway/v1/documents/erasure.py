"""Deletes a job's document, and reports what was removed."""

from typing import Final, Self
from uuid import UUID

import falcon.asgi

from domain.errors import NotFound
from gateway.http.auth import bearer_of
from gateway.http.authorization import check_user, visible_or_deleted_job
from gateway.http.responses import (
    GivenId,
    Id,
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.resource import Resource, Service, operation, requires
from models.admin.runtime_settings import instance_id
from models.admin.tokens import Bearer, TokenScope
from models.storage.erasures import (
    RETENTION,
    get_erasure,
    list_removals,
    open_erasure,
    remaining_at_provider,
    remove_stored,
)
from models.storage.files import find_files_of
from models.tables import Erasure, Job
from models.tenants.deletions import find_deletion

PENDING_AT_PROVIDER: Final = "Deletion at the provider is pending."
PENDING_CLEANUP: Final = "A worker has yet to clean up the database. There is no upload to delete."


class RemovedItemResponse(ResponseModel):
    """A deleted item. `where` is a path in the store, a URL at the provider, or `database`."""

    what: str
    where: str
    outcome: str | None
    at: Time | None


class ErasureResponse(ResponseModel):
    """A deletion record. Until the deletion is complete, `finished_at` is null and `waits_for` says why.

    `is_requested` is false if the document only expired, and nobody has deleted it or its tenant.
    `uploaded_file_ids` are the SDK's or OCR API's uploads of the same file. They stay until they are deleted too.
    """

    job_id: Id
    document_id: GivenId
    asked_at: Time
    asked_by: str
    why: str
    is_requested: bool
    finished_at: Time | None
    due_at: Time | None
    waits_for: str | None
    removed: list[RemovedItemResponse]
    uploaded_file_ids: list[Id]

    @classmethod
    def from_erasure(cls, job: Job, erasure: Erasure, bearer: Bearer) -> Self:
        return cls(
            job_id=job.job_id,
            document_id=job.document.given_id,
            asked_at=erasure.asked_at,
            asked_by=erasure.asked_by,
            why=erasure.why,
            is_requested=_is_requested(erasure),
            finished_at=erasure.finished_at,
            due_at=erasure.due_at,
            waits_for=_waits_for(erasure),
            removed=[
                RemovedItemResponse(
                    what=item.what,
                    where=item.place,
                    outcome=item.outcome,
                    at=item.at,
                )
                for item in list_removals(job.document_id)
            ],
            uploaded_file_ids=[file.file_id for file in find_files_of(job, bearer.reach)],
        )


def _is_requested(erasure: Erasure) -> bool:
    # The erasures of release 0.16 and earlier have no `requested_at`.
    if erasure.requested_at is not None or erasure.asked_by != RETENTION:
        return True
    deletion = find_deletion(erasure.document.tenant)
    return deletion is not None and deletion.asked_at >= erasure.document.created_at


def _waits_for(erasure: Erasure) -> str | None:
    if erasure.finished_at is not None:
        return None
    if erasure.last_error is not None:
        return str(erasure.last_error)
    return PENDING_AT_PROVIDER if remaining_at_provider(erasure.document_id) else PENDING_CLEANUP


class Eraser(Service):
    """Deletes documents: stored files immediately, and the provider's copies as soon as possible."""

    async def delete(self, req: falcon.asgi.Request, job_id: UUID) -> ErasureResponse:
        """Delete a job's document and return the deletion record. Idempotent.

        Raises:
            NotFound: the token cannot see such a job.
            StoreUnavailable: the remaining files are removed later.
        """
        job, erasure = await run_in(self._pool, self._delete, job_id, bearer_of(req))
        if erasure.due_at is not None:
            await self._dependencies.enqueue("erase_document", document_id=job.document_id)
        return await run_in(self._pool, ErasureResponse.from_erasure, job, erasure, bearer_of(req))

    def _delete(self, job_id: UUID, bearer: Bearer) -> tuple[Job, Erasure]:
        job = visible_or_deleted_job(job_id, bearer)
        now = self._clock()
        check_user(job.document.user_id, bearer)
        open_erasure(
            job.document_id,
            initiator=bearer.name,
            why="requested",
            now=now,
            instance=instance_id(now),
            exchange=self._has_exchange,
        )
        erasure = _erasure_of(job)
        remove_stored(self._store, erasure.document, now)
        return job, erasure


class JobErasure(Resource):
    """``GET /v1/documents/{job_id}/erasure``."""

    @requires(TokenScope.READ)
    @operation("getErasure", {200: json_response(ErasureResponse)}, errors=(404,))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Get a document's deletion record.

        Lists what was deleted, where and when. `finished_at` is null until the deletion is complete.

        Raises:
            NotFound: there is no such job that the token may see, or its document was not deleted.
        """
        resp.media = await run_in(self._pool, _view, job_id, bearer_of(req))


def _view(job_id: UUID, bearer: Bearer) -> ErasureResponse:
    job = visible_or_deleted_job(job_id, bearer)
    return ErasureResponse.from_erasure(job, _erasure_of(job), bearer)


def _erasure_of(job: Job) -> Erasure:
    erasure = get_erasure(job.document_id)
    if erasure is None:
        raise NotFound(f"The document of job {job.job_id} has not been deleted.", reason="not_deleted")
    return erasure
