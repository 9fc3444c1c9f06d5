"""``POST /v1/deletions``: delete a document by the caller's own id, even before it has arrived."""

from collections.abc import Sequence
from typing import Final, Literal

import falcon.asgi
from pydantic import BaseModel, Field, StrictBool

from domain.errors import NotFound, RequestRejected
from domain.ids import CallerId
from domain.job.submission import ShortText, Submission
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import read_json, validate_object
from gateway.http.problems import Problem
from gateway.http.responses import GivenId, ResponseModel
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.erasure import Eraser, ErasureResponse
from gateway.v1.documents.submission import SubmissionValidator
from models.admin.runtime_settings import instance_id
from models.admin.tokens import Bearer, TokenScope
from models.jobs.records import find_document, latest_job
from models.jobs.refusals import find_refusals
from models.outbox.service_events import ServiceEvents
from models.storage.blocks import block_id
from models.tables import Document, Job
from models.tenants.deletions import check_exists

MAX_JSON_BYTES: Final = 16 * 1024
USAGE: Final = 'Send JSON such as {"document_id": "report-v1"}.'


class DeletionRequest(BaseModel, extra="forbid"):
    """The document to delete. `document_id` and `tenant` mean what they mean in this token's submission."""

    document_id: CallerId = Field(description="Your id for the document.")
    tenant: ShortText | None = Field(None, description="Defaults to the token's tenant.")
    block_unseen: StrictBool | None = Field(
        None, description="If no document has this id yet, refuse the id for good instead of answering 404."
    )


class DeletedResponse(ErasureResponse):
    """The document is deleted. The other fields are its deletion record, and `job_id` is its latest job."""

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
        document whose message is still queued. Repeating the request is safe.

        Raises:
            NotFound: the token cannot see such a document, or the tenant is unknown.
            Problem: 403, the token may not use this tenant, or may not block an id.
            RequestConflict: 409, an id cannot be blocked while its tenant is being deleted.
            StoreUnavailable: 503; the remaining files are removed later.
        """
        request = validate_object(DeletionRequest, await read_json(req, MAX_JSON_BYTES, USAGE))
        # An ignored `?tenant=` would delete another tenant's document of the same id.
        if misplaced := req.params.keys() & DeletionRequest.model_fields.keys():
            raise RequestRejected(f"Send {min(misplaced)} in the request body, not in the query.")
        named = self._validator.validate(req, {"document_id": request.document_id, "tenant": request.tenant})
        job, refusals = await run_in(self._pool, self._find_or_block, named, bearer_of(req), request)
        for refusal in refusals:
            await self._eraser.delete(req, refusal.job_id)
        if job is None:
            resp.media = BlockedResponse(outcome="blocked", document_id=named.document_id)
        else:
            erasure = await self._eraser.delete(req, job.job_id)
            resp.media = DeletedResponse(outcome="deleted", **dict(erasure))

    def _find_or_block(
        self, named: Submission, bearer: Bearer, request: DeletionRequest
    ) -> tuple[Job | None, Sequence[Job]]:
        """Return the named document's latest job, or None if its id is blocked, and the refusals that show the id."""
        documents = _find_own(named, bearer)
        if not documents:
            check_exists(named.tenant)
            if request.block_unseen:
                self._block(named, bearer)
                documents = _find_own(named, bearer)  # A worker may have been first.
        refusals = find_refusals(named.document_id, bearer.reach.narrowed_to(named.tenant))
        if documents:
            jobs = (latest_job(document.document_id) for document in documents)
            return next(filter(None, jobs), None), refusals
        if refusals:
            return refusals[0], refusals[1:]
        missing = f"Document {str(named.document_id)!r} not found in the tenant {named.tenant!r}."
        raise NotFound(f"{missing} Check the id and the tenant.")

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


def _find_own(named: Submission, bearer: Bearer) -> list[Document]:
    """Return the named document or block, if it is in the named tenant and the token can see it.

    A private token's id may name a second one, which a message or another kind of token submitted for its user.
    """
    names = [named, named.as_private(has_private_id=False)] if named.is_private else [named]
    documents = filter(None, (find_document(name.document_uuid) for name in names))
    reach = bearer.reach.narrowed_to(named.tenant)
    return [document for document in documents if reach.covers(document.tenant, document.user_id)]
