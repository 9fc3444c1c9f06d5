"""``/v1/batches``: documents submitted together, with one quote, one progress view and one final event."""

import json
from collections.abc import Mapping, Sequence
from datetime import datetime
from hashlib import sha256
from typing import Annotated, Any, Final, Literal
from uuid import UUID, uuid4, uuid5

import falcon.asgi
from pydantic import BaseModel, ConfigDict, Field, create_model

from domain.errors import NotFound, RequestRejected
from domain.job.local_only import has_local_only_tag, with_local_only_tag
from domain.job.submission import NO_USER, Submission
from domain.money.amounts import to_credits, to_usd
from domain.money.budget_fit import Fit
from domain.money.budgets import applicable_budgets
from domain.reach import Reach
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.idempotency import IDEMPOTENCY_KEY, InFlightKeys, derived_id, idempotent_transaction
from gateway.http.middleware import correlation_id
from gateway.http.problems import Problem
from gateway.http.responses import (
    CreditsSoFar,
    Id,
    Number,
    ResponseModel,
    Tenant,
    Time,
    UsdSoFar,
)
from gateway.http.threads import run_in
from gateway.http.urls import url
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, Service, operation, requires
from gateway.v1.documents.job_responses import SubmissionResponse
from gateway.v1.documents.submission import FIELDS, JsonSubmission, SourceUrl, SubmissionValidator, json_fields
from gateway.v1.money.quote import Start, check_fits, starts_at
from gateway.v1.money.rate import AssumedRate
from models.admin.runtime_settings import instance_id
from models.admin.tokens import Bearer, TokenScope
from models.jobs.batches import (
    BatchSubmission,
    BatchTotals,
    batch_cost_usd,
    batch_totals,
    cancel_batch,
    create_batch,
    find_batch,
    has_other_users,
    is_estimate_an_upper_bound,
    list_batch_jobs,
)
from models.jobs.records import with_known_id
from models.money.price_history import past_prices, rate_history
from models.tables import Batch, Job

MAX_JSON: Final = 2 * 1024 * 1024
MAX_DOCUMENTS: Final = 1000
MAX_SHARED_BYTES: Final = 8_000_000
"""The size of the shared fields, multiplied by the number of documents that store a copy."""
USAGE: Final = 'Send a JSON body, such as {"documents": ["https://..."], "tier": "cost_effective"}.'
SHARED_FIELDS: Final = FIELDS - {"document_id", "filename", "callback_url"}
"""Fields that may be set once for all documents."""
_BATCH_FIELDS: Final = frozenset({"documents", "batch_id", "callback_url"})

_Documents = Annotated[list[JsonSubmission | SourceUrl], Field(min_length=1, max_length=MAX_DOCUMENTS)]
JsonBatch: Final[type[BaseModel]] = create_model(
    "JsonBatch",
    __doc__="Documents to parse, each a URL or a request object. The other fields are defaults for every document.",
    __config__=ConfigDict(extra="forbid", defer_build=True),
    documents=(_Documents, ...),
    batch_id=(UUID | None, None),
    **{name: kind for name, kind in json_fields().items() if name in SHARED_FIELDS | {"callback_url"}},
)


class BatchQuote(AssumedRate):
    """The price of a batch. Unless `is_upper_bound` is true, it can cost more.

    `documents` is the number of documents counted so far; the others have not been fetched yet. A document with
    estimated pages counts without its headroom until it is admitted.

    `fits` says whether the documents without a reservation fit the global, tenant and token budgets. It is null until
    all documents are counted.
    """

    documents: int
    pages: int
    pages_guessed: bool
    credits: Number
    usd: Number
    is_upper_bound: bool
    fits: bool | None
    starts_at: Start
    reason: str | None


class BatchResponse(ResponseModel):
    """A batch. `credits` is the amount settled so far, and `settled` is true once that amount is final."""

    batch_id: Id = Field(description="The batch's id.")
    state: Literal["running", "completed"] = Field(
        description="`completed` once every job has ended, with or without a result."
    )
    documents: int = Field(description="The number of documents.")
    ended: int = Field(description="The number of jobs in a final state.")
    states: dict[str, int] = Field(description="The number of jobs in each state.")
    quote: BatchQuote = Field(description="The batch's price.")
    credits: CreditsSoFar
    usd: UsdSoFar
    settled: bool = Field(description="True once the cost is final.")
    tenant: Tenant
    correlation_id: Id = Field(description="An id that is included in the log lines about the batch.")
    created_at: Time = Field(description="When the batch was submitted.")
    finished_at: Time | None = Field(description="When the batch completed.")
    jobs: str = Field(description="The URL that lists the batch's jobs.")


class BatchSubmissionResponse(BatchResponse):
    """A batch and its jobs, in the same sequence as the submitted documents."""

    items: list[SubmissionResponse] = Field(description="The job of each submitted document.")


class Batches(Resource):
    """``POST /v1/batches``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._validator = SubmissionValidator(dependencies.settings)
        self._view = _BatchSerializer(dependencies)
        self._in_flight = InFlightKeys(dependencies)

    @requires(TokenScope.SUBMIT)
    @operation(
        "orderBatch",
        {202: json_response(BatchSubmissionResponse, Location="The URL of the batch.")},
        errors=(409, 415, 422),
        parameters=[IDEMPOTENCY_KEY],
        body={JSON: JsonBatch},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Submit a batch of documents (billable).

        Returns 202 once all jobs are stored. If any document is rejected, no job is created.

        Raises:
            Problem: 400, 403, 415.
            RequestRejected: 413, 422.
            RequestConflict: 409, the id or a document was submitted before; 422 where a key was sent.
            StoreUnavailable: 503.
        """
        body = await self._dependencies.read_json(req, MAX_JSON, USAGE)
        if not isinstance(body, dict):
            raise RequestRejected("The request body must be a JSON object.")
        async with self._in_flight.lock(req):
            response = await run_in(self._pool, self._submit, req, body)
        resp.media = response
        resp.status = falcon.HTTP_202
        resp.location = url("/v1/batches", response.batch_id)

    def _submit(self, req: falcon.asgi.Request, body: Mapping[str, Any]) -> BatchSubmissionResponse:
        submission = _parse_batch(req, body, self._validator)
        now = self._clock()
        with idempotent_transaction(derived_id(req), f"batch {submission.batch_id}", now):
            batch = create_batch(
                submission, initiator=bearer_of(req).name, now=now, quotas=self._settings.storage_quotas
            )
        jobs = {job.document_id: job for job in list_batch_jobs(batch.batch_id)}
        items = [_item(jobs[document.document_uuid], document) for document in submission.submissions]
        return BatchSubmissionResponse(**dict(self._view.serialize(batch, bearer_of(req).reach)), items=items)


def _item(job: Job, submission: Submission) -> SubmissionResponse:
    return SubmissionResponse(job_id=job.job_id, document_id=submission.document_id, state=job.state)


class BatchItem(Resource):
    """``GET /v1/batches/{batch_id}``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._view = _BatchSerializer(dependencies)

    @requires(TokenScope.READ)
    @operation("getBatch", {200: json_response(BatchResponse)}, errors=(404,))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, batch_id: UUID) -> None:
        """Get a batch.

        Returns the number of documents in each state, and their cost.

        Raises:
            NotFound: the token cannot see such a batch.
        """
        bearer = bearer_of(req)
        resp.media = await run_in(
            self._pool, lambda: self._view.serialize(visible_batch(batch_id, bearer), bearer.reach)
        )


class BatchCancel(Resource):
    """``POST /v1/batches/{batch_id}/cancel``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._view = _BatchSerializer(dependencies)

    @requires(TokenScope.SUBMIT)
    @operation("cancelBatch", {200: json_response(BatchResponse)}, errors=(404,))
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, batch_id: UUID) -> None:
        """Cancel a batch.

        Cancels every unfinished job and returns the batch.

        Raises:
            NotFound: the token cannot see such a batch.
        """
        resp.media = await run_in(self._pool, self._cancel, batch_id, bearer_of(req))

    def _cancel(self, batch_id: UUID, bearer: Bearer) -> BatchResponse:
        visible_batch(batch_id, bearer)
        if bearer.user_id is not None and has_other_users(batch_id, bearer.user_id):
            raise Problem(
                403, "foreign_user", "This token is bound to a user, and the batch contains another user's documents."
            )
        now = self._clock()
        cancel_batch(batch_id, initiator=bearer.name, now=now, instance=instance_id(now), exchange=self._has_exchange)
        return self._view.serialize(visible_batch(batch_id, bearer), bearer.reach)


def visible_batch(batch_id: UUID, bearer: Bearer) -> Batch:
    """Return a batch that is in the token's reach.

    Raises:
        NotFound: identical for a missing batch and one that is out of reach.
    """
    batch = find_batch(batch_id, bearer.reach)
    if batch is None:
        raise NotFound(f"Batch {batch_id} not found.")
    return batch


def _parse_batch(req: falcon.asgi.Request, body: Mapping[str, Any], validator: SubmissionValidator) -> BatchSubmission:
    """Validate a batch request.

    Raises:
        RequestRejected: a field is unknown or invalid. The message names the document.
        Problem: 403.
    """
    given = {name: value for name, value in body.items() if value is not None}
    unknown = sorted(set(given) - SHARED_FIELDS - _BATCH_FIELDS)
    if unknown:
        raise RequestRejected(
            f"Unknown field {unknown[0][:80]!r}. Valid fields: {', '.join(sorted(SHARED_FIELDS | _BATCH_FIELDS))}."
        )
    documents = given.get("documents")
    if not isinstance(documents, list) or not 0 < len(documents) <= MAX_DOCUMENTS:
        raise RequestRejected(f"documents must be a list of 1 to {MAX_DOCUMENTS} URLs or request objects.")
    batch_id = _batch_id(given) or derived_id(req) or uuid4()
    shared = {"correlation_id": correlation_id(req)} | {name: given[name] for name in SHARED_FIELDS & set(given)}
    if len(json.dumps(shared)) * len(documents) > MAX_SHARED_BYTES:
        raise RequestRejected(
            f"The shared fields exceed {MAX_SHARED_BYTES // 1_000_000} MB when copied to every document. "
            "Send smaller batches or shorter options and metadata.",
            reason="batch_too_large",
        )
    submissions = [
        _parse_document(req, validator, batch_id, number, document, shared) for number, document in enumerate(documents)
    ]
    # Validate the batch's own fields, such as its callback, like any other submission's.
    callback = {} if given.get("callback_url") is None else {"callback_url": given["callback_url"]}
    whole = validator.validate(req, shared | callback | {"document_id": str(batch_id)})
    if has_local_only_tag(whole.tags):
        # A document's own tags replace the batch's, but must not lift this one.
        submissions = [one.model_copy(update={"tags": tuple(with_local_only_tag(one.tags))}) for one in submissions]
    text = json.dumps([str(bearer_of(req).token_id), given], sort_keys=True)
    assert whole.correlation_id is not None
    return BatchSubmission(
        batch_id, whole.tenant, submissions, sha256(text.encode()).hexdigest(), whole.correlation_id, whole.callback_url
    )


def _batch_id(given: Mapping[str, Any]) -> UUID | None:
    value = given.get("batch_id")
    if value is None:
        return None
    try:
        return UUID(value)
    except ValueError, AttributeError, TypeError:
        raise RequestRejected("batch_id must be a UUID.") from None


def _parse_document(
    req: falcon.asgi.Request,
    validator: SubmissionValidator,
    batch_id: UUID,
    number: int,
    document: object,
    shared: Mapping[str, Any],
) -> Submission:
    fields = {"source_url": document} if isinstance(document, str) else document
    if not isinstance(fields, dict) or fields.get("source_url") is None:
        raise RequestRejected(f"documents[{number}] must be a URL or an object with source_url.")
    named = {name: value for name, value in fields.items() if value is not None}
    try:
        submission = validator.validate(req, {"document_id": str(uuid5(batch_id, str(number))), **shared, **named})
    except RequestRejected as error:
        raise RequestRejected(f"documents[{number}]: {error}", reason=error.reason) from None
    return with_known_id(submission)


class _BatchSerializer(Service):
    def serialize(self, batch: Batch, readers: Reach) -> BatchResponse:
        totals = batch_totals(batch.batch_id)
        now = self._clock()
        return BatchResponse(
            batch_id=batch.batch_id,
            state="completed" if totals.ended >= batch.total else "running",
            documents=batch.total,
            ended=totals.ended,
            states=totals.states,
            quote=self._quote(batch, totals, now, readers),
            credits=to_credits(totals.cost),
            usd=batch_cost_usd(batch, totals, rate_history(self._settings), now),
            settled=totals.settled and totals.ended >= batch.total,
            tenant=batch.tenant,
            correlation_id=batch.correlation_id,
            created_at=batch.created_at,
            finished_at=batch.finished_at,
            jobs=url("/v1/documents", batch_id=batch.batch_id),
        )

    def _quote(self, batch: Batch, totals: BatchTotals, now: datetime, readers: Reach) -> BatchQuote:
        keys = applicable_budgets(batch.tenant, NO_USER, batch.ordered_by)
        fits: Sequence[Fit] = check_fits(self._settings, keys, totals.open_estimates, now, readers)
        prices = past_prices(self._settings, batch.finished_at or now)
        may_be_repriced = bool(totals.open_estimates) and self._settings.has_later_prices(now)
        return BatchQuote(
            documents=totals.priced,
            pages=totals.pages,
            pages_guessed=totals.pages_guessed,
            credits=to_credits(totals.estimate),
            usd=to_usd(totals.estimate, prices.usd_per_credit),
            is_upper_bound=not may_be_repriced and is_estimate_an_upper_bound(batch.batch_id, totals),
            **dict(AssumedRate.from_rate(prices.rate)),
            fits=None if totals.uncounted else all(fit.fits for fit in fits),
            starts_at=starts_at(fits),
            reason=next((fit.reason for fit in fits if fit.reason), None),
        )
