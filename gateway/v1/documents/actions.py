"""``POST /v1/documents/{job_id}/cancel``, ``.../cancel-unsent`` and ``.../retry``."""

from collections.abc import Callable
from dataclasses import asdict, replace
from decimal import Decimal
from typing import Annotated, Final, NamedTuple
from uuid import UUID

import falcon.asgi
from pydantic import BaseModel, ConfigDict, Field, WithJsonSchema

from domain.errors import RequestRejected
from domain.job.callers import Caller, caller_of
from domain.job.local_choice import LocalFlags
from domain.job.local_switch import PROVIDER_MODES
from domain.job.price_fields import Fields, field_name, price_terms, refuse_ignored
from domain.money.amounts import MAX_CREDITS, MILLI, Millicredits
from domain.money.pricing import TIERS
from domain.spelling import canonical_name, parse_boolean
from gateway.http.auth import bearer_of
from gateway.http.authorization import changeable_job
from gateway.http.bodies import validate_object
from gateway.http.loose_fields import read_loose_fields
from gateway.http.middleware import correlation_id
from gateway.http.responses import (
    Id,
)
from gateway.http.threads import run_in
from gateway.http.urls import url
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.job_responses import JobResponse, SubmissionResponse, job_response
from gateway.v1.documents.resource import (
    FIRST_CHECK_DELAY,
    LOCATION,
    first_step,
)
from models.admin.runtime_settings import instance_id
from models.admin.tokens import Bearer, TokenScope
from models.jobs.cancel import cancel_job
from models.jobs.records import latest_job
from models.jobs.redo import create_retry
from models.tables import Job

_FLAGS: Final = ("upload_local", "keep_local", "inherits_choice", "only_if_local")
QUOTED_CREDITS: Final = "quoted_credits"
ONLY_THE_TIER: Final = (
    "A retry can change only the tier. To change the file or options, submit the document again: with the same "
    "document_id if it has no result, or else with a new one."
)


Credits = Annotated[
    Decimal,
    Field(ge=0, le=MAX_CREDITS, decimal_places=3),
    WithJsonSchema({"type": "number", "minimum": 0, "maximum": float(MAX_CREDITS)}),
]


class RetryRequest(BaseModel):
    """How to parse the new job. By default, its tier is that of the document's latest job."""

    model_config = ConfigDict(defer_build=True)

    tier: str | None = Field(None, json_schema_extra={"enum": [*TIERS, None]})
    upload_local: bool = Field(
        False, description="Upload the document although local mode was chosen for it, and replace its local pages."
    )
    keep_local: bool = Field(False, description="Choose local mode for the new job.")
    inherits_choice: bool = Field(
        False, description="With `keep_local`, the retry only follows an earlier choice or a switch to local mode."
    )
    only_if_local: bool = Field(False, description="Refuse the retry unless it is local, and keep it local if it is.")
    quoted_credits: Credits | None = Field(
        None,
        description="The `credits` of a quote with `is_guess`. If the job would cost more, it is rejected with the "
        "reason `above_quote`, or ends truncated if it has bought pages.",
    )
    mode: str | None = Field(
        None,
        description="The job's own mode. With an admin token, it asks for LlamaParse again after `mode set local`.",
        json_schema_extra={"enum": [*PROVIDER_MODES, None]},
    )


class RetryResponse(SubmissionResponse):
    """A new job that replaces an earlier one."""

    redoes: Id = Field(description="The earlier job that this one repeats.")
    is_kept_local: bool = Field(default=False, description="True if it stays local, because local mode was chosen.")
    is_repeat: bool = Field(default=False, description="True if the job was already retried, so nothing was created.")


class Retried(NamedTuple):
    """A retry's job. With `is_repeat`, an earlier request created it."""

    job: Job
    is_repeat: bool


class JobCancel(Resource):
    """``POST /v1/documents/{job_id}/cancel``."""

    @requires(TokenScope.SUBMIT)
    @operation("cancelJob", {200: json_response(JobResponse)}, errors=(404, 409, 410))
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Cancel a job.

        If the provider has started parsing, its job is cancelled too and settled at the amount billed.

        Raises:
            NotFound: the token cannot see such a job.
            RequestConflict: 409, the job has already ended.
        """
        job = await run_in(self._pool, self.cancel, job_id, bearer_of(req))
        resp.media = await run_in(self._pool, job_response, job, self._settings, bearer_of(req).reach)

    def cancel(self, job_id: UUID, bearer: Bearer, *, only_if_unsent: bool = False) -> Job:
        """Cancel a job. Blocks on the database."""
        changeable_job(job_id, bearer)
        now = self._clock()
        return cancel_job(
            job_id,
            initiator=bearer.name,
            now=now,
            instance=instance_id(now),
            exchange=self._has_exchange,
            only_if_unsent=only_if_unsent,
        )


class JobCancelUnsent(JobCancel):
    """``POST /v1/documents/{job_id}/cancel-unsent``."""

    @requires(TokenScope.SUBMIT)
    @operation("cancelUnsentJob", {200: json_response(JobResponse)}, errors=(404, 409, 410))
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Cancel a job only if that is free.

        The job must be `received`, `deferred` or `reserved`. A split job keeps the pages that it has paid for.

        Raises:
            NotFound: the token cannot see such a job.
            RequestConflict: 409, the job has started or ended.
        """
        bearer = bearer_of(req)
        job = await run_in(self._pool, lambda: self.cancel(job_id, bearer, only_if_unsent=True))
        resp.media = await run_in(self._pool, job_response, job, self._settings, bearer.reach)


class JobRetry(Resource):
    """``POST /v1/documents/{job_id}/retry``."""

    @requires(TokenScope.SUBMIT)
    @operation(
        "retryJob",
        {202: json_response(RetryResponse, Location=LOCATION)},
        errors=(404, 409, 410, 422),
        body={JSON: RetryRequest},
        is_body_required=False,
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Retry a job (billable).

        Creates a new job for a document whose job ended without a result, or with failed or missing pages. It pays only
        for the pages that the document lacks, on `tier` if that is given. Repeating the request returns the same
        new job, with `is_repeat`. `POST /v1/documents/{job_id}/quote-retry` returns the price first.

        It also renews a result whose `local_version` is earlier than the server's. A result of local mode is renewed
        locally. If local mode was chosen for the document, only a retry with `upload_local` uploads it. Bytes that
        have the tag `local-only` stay local. Under `mode set local`, the retry of a job that asked for `real` or
        `hybrid` before that switch is refused.

        Raises:
            NotFound: the token cannot see such a job.
            RequestConflict: 409, there is nothing to retry, or not yet, or not where the request wants it.
            RequestRejected: 422, the tier is invalid, or another field would change the price.
        """
        fields = await read_loose_fields(req)
        job, is_repeat = await self.retry(job_id, bearer_of(req), fields=fields, request_id=correlation_id(req))
        resp.status = falcon.HTTP_202
        resp.location = url("/v1/documents", job.job_id)
        resp.media = RetryResponse(
            job_id=job.job_id,
            document_id=job.document.given_id,
            state=job.state,
            redoes=job_id,
            is_kept_local=job.is_kept_local,
            is_repeat=is_repeat,
        )

    async def retry(
        self,
        job_id: UUID,
        bearer: Bearer,
        *,
        fields: Fields = (),
        only_once: bool = False,
        request_id: str | None = None,
    ) -> Retried:
        """Create and enqueue the new job.

        `fields` are the request's, and `request_id` is its correlation id. For `only_once`, see `create_retry`.
        """
        delivery_ids: list[UUID] = []
        retried = await run_in(
            self._pool, self._create_retry, job_id, bearer, fields, only_once, request_id, delivery_ids.append
        )
        await self._dependencies.enqueue_job(first_step(retried.job), retried.job, delivery_ids=delivery_ids)
        return retried

    def _create_retry(
        self,
        job_id: UUID,
        bearer: Bearer,
        fields: Fields,
        only_once: bool,
        request_id: str | None,
        deliver: Callable[[UUID], None],
    ) -> Retried:
        job = changeable_job(job_id, bearer)
        now = self._clock()
        last = latest_job(job.document_id) or job
        tier, flags = read_retry_fields(fields, last, bearer)
        due_at = now + FIRST_CHECK_DELAY
        caller = caller_of(request_id)
        if request_id == str(job.correlation_id):
            caller = Caller.OTHER  # A command chooses a new id. Another program may pass on the job's.
        retry = create_retry(
            job,
            initiator=bearer.name,
            token=bearer.name,
            now=now,
            due_at=due_at,
            tier=tier,
            only_once=only_once,
            caller=caller,
            deliver=deliver,
            flags=flags,
            settings=self._settings,
            quoted_price=_quoted_price(fields),
        )
        return Retried(retry, is_repeat=retry.job_id == last.job_id)


def read_retry_fields(fields: Fields, last: Job, bearer: Bearer) -> tuple[str | None, LocalFlags]:
    """Read a retry's tier and flags. `last` is the document's latest job.

    Raises:
        RequestRejected: they are invalid, or another field would change the price.
    """
    tier = _requested_tier(fields)
    flags = requested_flags(fields)
    terms = price_terms(
        tier=tier or last.tier, options=last.options, split=last.split, routing=last.routing, mode=last.mode
    )
    terms |= {"source": last.document.source, "source_url": last.document.source, "tags": last.tags}
    terms |= {"documents_only": last.documents_only, **asdict(flags)}
    refuse_ignored(fields, terms, ONLY_THE_TIER)
    names_mode = any(field_name(name) == "mode" and value for name, value in fields)
    return tier, replace(flags, repeats_mode=names_mode and bearer.has_scope(TokenScope.ADMIN))


def requested_flags(given: Fields) -> LocalFlags:
    """Read the flags that are true. `refuse_ignored` then refuses any other value that is not false."""
    chosen = {field_name(name) for name, value in given if field_name(name) in _FLAGS and _is_true(value)}
    flags = LocalFlags(**dict.fromkeys(chosen, True))
    flags.check()
    return flags


def _is_true(value: object) -> bool:
    try:
        return parse_boolean(str(value))
    except ValueError:
        return False


def _requested_tier(fields: Fields) -> str | None:
    given = [value for name, value in fields if field_name(name) == "tier" and value not in (None, "")]
    tiers = {str(canonical_name(value, TIERS)) for value in given}
    if len(tiers) > 1:
        raise RequestRejected("tier was given several times with different values. Send it once.")
    return next(iter(tiers), None)


def _quoted_price(fields: Fields) -> Millicredits | None:
    given = [value for name, value in fields if field_name(name) == QUOTED_CREDITS and value != ""]
    amounts = [validate_object(RetryRequest, {QUOTED_CREDITS: value}).quoted_credits for value in given]
    return min((Millicredits(int(amount * MILLI)) for amount in amounts if amount is not None), default=None)
