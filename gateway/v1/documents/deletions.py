"""``POST /v1/deletions``: delete a document by the caller's own id, even before it has arrived."""

from collections.abc import Sequence
from typing import Final, Literal

import falcon.asgi
from pydantic import BaseModel, Field, StrictBool

from domain.errors import NotFound, RequestRejected
from domain.ids import CallerId
from domain.job.submission import ShortText, Submission
from domain.job.versions import MAX_VERSION
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import check_user
from gateway.http.bodies import read_json, validate_object
from gateway.http.problems import Problem
from gateway.http.responses import GivenId, ResponseModel
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.erasure import Eraser, ErasureResponse
from gateway.v1.documents.submission import SubmissionValidator
from models.admin.audit_log import ChangeKind
from models.admin.runtime_settings import instance_id
from models.admin.tokens import Bearer, TokenScope
from models.db.database import transaction
from models.jobs.records import latest_job
from models.jobs.refusals import find_refusals
from models.outbox.service_events import ServiceEvents
from models.storage.blocks import block_id
from models.storage.deletion_notices import DeletedDocument, audit_deletion
from models.storage.deletion_targets import Targets, find_targets, is_in_use_elsewhere
from models.tables import Job, VersionedFile
from models.tenants.deletions import check_exists
from models.versions import files

MAX_JSON_BYTES: Final = 16 * 1024
USAGE: Final = 'Send JSON such as {"document_id": "report-v1"}.'


class DeletionRequest(BaseModel, extra="forbid"):
    """The document to delete. `document_id` and `tenant` mean what they mean in this token's submission."""

    document_id: CallerId = Field(description="Your id for the document, or the name of a file with versions.")
    tenant: ShortText | None = Field(None, description="Defaults to the token's tenant.")
    block_unseen: StrictBool | None = Field(
        None, description="If no document has this id yet, refuse the id for good instead of answering 404."
    )


class DeletedResponse(ErasureResponse):
    """The document is deleted. The other fields are its deletion record, and `job_id` is its latest job.

    For a file with versions, they are those of the highest one.
    """

    outcome: Literal["deleted"]


class BlockedResponse(ResponseModel):
    """No document had this id, and none will be accepted under it."""

    outcome: Literal["blocked"]
    document_id: GivenId


class Deletions(Resource):
    """``POST /v1/deletions``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._validator = SubmissionValidator(dependencies.settings)
        self._eraser = Eraser(dependencies)

    @requires(TokenScope.SUBMIT)
    @operation(
        "deleteDocumentById",
        {200: json_response(DeletedResponse | BlockedResponse)},
        errors=(404, 409, 415, 422),
        body={JSON: DeletionRequest},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Delete a document by your id for it.

        Deletes the document and all of its jobs, cancelling unfinished ones. With `block_unseen`, it also stops a
        document whose message is still queued. If the id is a name that messages gave as `version_of`, it deletes all
        versions, and no later one is accepted. Repeating the request is safe.

        Raises:
            NotFound: the token cannot see such a document, or the tenant is unknown. Also instead of a block, if an
                admin names no tenant and another one has the id.
            Problem: 403, the token may not use this tenant, or may not block an id.
            RequestConflict: 409, an id cannot be blocked while its tenant is being deleted.
            StoreUnavailable: 503; the remaining files are removed later.
        """
        request = validate_object(DeletionRequest, await read_json(req, MAX_JSON_BYTES, USAGE))
        # An ignored `?tenant=` would delete another tenant's document of the same id.
        if misplaced := req.params.keys() & DeletionRequest.model_fields.keys():
            raise RequestRejected(f"Send {min(misplaced)} in the request body, not in the query.")
        named = self._validator.validate(req, {"document_id": request.document_id, "tenant": request.tenant})
        jobs, refusals = await run_in(self._pool, self._find_or_block, named, bearer_of(req), request)
        erasures = [await self._eraser.delete(req, job.job_id) for job in jobs]
        for refusal in refusals:
            await self._eraser.delete(req, refusal.job_id)
        if erasures:
            resp.media = DeletedResponse(outcome="deleted", **dict(erasures[0]))
        else:
            resp.media = BlockedResponse(outcome="blocked", document_id=named.document_id)

    def _find_or_block(
        self, named: Submission, bearer: Bearer, request: DeletionRequest
    ) -> tuple[Sequence[Job], Sequence[Job]]:
        """Return a job of each document to delete, or none if the id is blocked, and the refusals that show the id."""
        reach = bearer.reach.narrowed_to(named.tenant)
        # Without `tenant`, an admin may mean a customer's document, and would take `blocked` for its deletion.
        may_mean_other_tenant = request.tenant is None and bearer.sees_all_tenants
        targets = find_targets(named, reach)
        jobs = self._begin_deletion(named, targets, bearer)
        would_answer_blocked = not jobs and bool(targets or request.block_unseen)
        if would_answer_blocked and may_mean_other_tenant and is_in_use_elsewhere(named):
            raise NotFound(
                f"{_not_found(named)} Another tenant has this id, so nothing was deleted or blocked. "
                "Name the tenant that you mean, even if it is your own."
            )
        if not jobs and not targets.documents:
            check_exists(named.tenant)
            if request.block_unseen:
                self._block(named, bearer)
                targets = find_targets(named, reach)  # A worker may have been first.
                jobs = self._begin_deletion(named, targets, bearer)
        refusals = find_refusals(named.document_id, reach)
        if targets:
            return jobs, refusals
        if refusals:
            return refusals, ()
        raise NotFound(f"{_not_found(named)} Check the id and the tenant.")

    def _begin_deletion(self, named: Submission, targets: Targets, bearer: Bearer) -> list[Job]:
        """End the named file for good, and return a job of each document to delete, the highest version first."""
        jobs = list(filter(None, (latest_job(document.document_id) for document in targets.documents)))
        for job in jobs:
            check_user(job.document.user_id, bearer)
        file = targets.file or _open_file_of(jobs)
        if file is None:
            return jobs
        check_user(file.user_id, bearer)
        now = self._clock()
        with transaction():
            is_first_request = files.lock_file(file.file_id).deleted_through != MAX_VERSION
            files.end_file(file.file_id, now)
            if is_first_request and not targets.documents:  # A document's own entry has the same id.
                ended = DeletedDocument(named.tenant, named.document_id, files.given_user_id(file))
                audit_deletion(ended, ChangeKind.DOCUMENT_BLOCKED, initiator=bearer.name, why="requested", now=now)
        jobs = [*files.jobs_to_delete(file), *jobs]
        return list({job.document_id: job for job in jobs}.values())

    def _block(self, named: Submission, bearer: Bearer) -> None:
        if bearer.user_id is not None and not bearer.is_private:
            raise Problem(
                403,
                "foreign_user",
                "This token's user has no such document. The id may be another user's, so blocking it takes a private "
                "token, or one that is bound to no user.",
            )
        now = self._clock()
        events = ServiceEvents(instance_id(now), exchange=self._has_exchange)
        block_id(named, initiator=bearer.name, now=now, events=events)


def _not_found(named: Submission) -> str:
    return f"Document {str(named.document_id)!r} not found in the tenant {named.tenant!r}."


def _open_file_of(jobs: Sequence[Job]) -> VersionedFile | None:
    """Start a file for the document that would count as its version 0, because a save of it may be queued."""
    for document in (job.document for job in jobs):
        if files.may_become_version(document, document.tenant, document.user_id):
            return files.open_file(document.tenant, document.given_id, document.user_id)
    return None
