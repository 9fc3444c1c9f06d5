"""The older "003" webhooks: ``POST /api/v1/webhooks/llamaparse`` and ``POST /webhook/llamaparse/{job_id}``.

One secret signs them all, so a body without a job id could be replayed for any job. Such a body only triggers a request
to the provider. The content of a body that names its job goes to the `ingest_003` actor.
"""

import asyncio
from hashlib import sha256
from typing import Annotated, Any, Final, Literal, TypedDict
from uuid import UUID, uuid4, uuid5

import falcon.asgi
from pydantic import Field

from domain.clock import format_utc
from domain.errors import NotFound
from domain.ids import UUID_TEXT
from domain.job.states import FINAL, Provenance
from domain.result.stored import encode_pages
from domain.wire.messages import STAGED_003, ActorName, Message
from domain.wire.signatures import HEX_SIGNATURE_PATTERN, BadSignature, check_003_format, verify_003
from domain.wire.webhook_003 import Event003, Malformed003, parse_003
from gateway.dependencies import Dependencies
from gateway.http.bodies import ByteQuota, read_body
from gateway.http.middleware import raw_headers
from gateway.http.problems import Problem
from gateway.http.text_formats import IdText, TimeText
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, Parameter, json_response
from gateway.publishing.publisher import send_deadline
from gateway.resource import Resource, operation
from gateway.webhooks.llamaparse import JOB_ID, Event
from gateway.webhooks.rejections import RejectionLog
from models.jobs.correlation import labels_of_job
from models.jobs.records import find_job
from models.storage.store import Store
from models.tables import Job

MAX_CONCURRENT_PARSES: Final = 2
MAX_BODY_BYTES: Final = 8 * 1024 * 1024
"""These events carry the whole result and are buffered before verification. Larger results are fetched instead."""


_SIGNATURE: Final = Parameter(
    "X-Webhook-Signature",
    Annotated[str, Field(pattern=f"^{HEX_SIGNATURE_PATTERN}$")],
    "The HMAC-SHA256 of the body, with `LLAMAPARSE_WEBHOOK_SECRET`.",
    "header",
    required=True,
)


class Webhook003Response(TypedDict):
    """The acknowledgement of a stored event."""

    success: Literal[True]
    message: str
    job_id: IdText
    document_id: IdText
    processed_at: TimeText


class Webhook003(Resource, public=True):
    """Receives "003" webhooks, with or without a job id in the route."""

    def __init__(self, dependencies: Dependencies, rejections: RejectionLog, quota: ByteQuota) -> None:
        super().__init__(dependencies)
        self._secrets = [secret.get_secret_value() for secret in dependencies.settings.webhook_secrets_003]
        self._publisher = dependencies.publisher
        self._rejections = rejections
        self._quota = quota
        # Parsing a large result occupies a thread and much memory.
        self._parsing = asyncio.Semaphore(MAX_CONCURRENT_PARSES)

    @operation(
        "takeEvent003",
        {200: json_response(Webhook003Response)},
        errors=(401, 404, 422),
        parameters=[JOB_ID, _SIGNATURE],
        body={JSON: Event},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str | None = None) -> None:
        """Receive a "003" webhook.

        Returns 200 with the "003" response body once the event is stored durably.

        Raises:
            Problem: 404, 413, 422.
            BadSignature: 401, whatever is wrong with it.
            StoreUnavailable: 503.
        """
        body = None
        try:
            if job_id is not None and not UUID_TEXT.fullmatch(job_id):
                raise Problem(404, "not_found", "there is no such route")
            signatures = raw_headers(req, b"x-webhook-signature")
            check_003_format(signatures)
            if not self._secrets:
                raise BadSignature  # no body could be valid, so do not read it
            body = await read_body(req, MAX_BODY_BYTES, self._quota)
            verify_003(self._secrets, signatures, body)
            async with send_deadline():
                async with self._parsing:
                    prepared = await run_in(
                        self._pool, _prepare, body, None if job_id is None else UUID(job_id), self._store
                    )
                status, job, actor, payload = prepared
                now_ms = int(self._host_clock().timestamp() * 1000)
                await self._publisher.send(Message(actor, payload, str(uuid4()), now_ms, labels_of_job(job)))
        except (BadSignature, Problem) as error:
            self._rejections.record(req, getattr(error, "fault", error.reason), job_id=job_id, body=body)
            raise
        except (Malformed003, NotFound) as error:
            self._rejections.record(req, error.reason, job_id=job_id, body=body)
            # The specific reason is only recorded: it would reveal which jobs and documents exist.
            raise Problem(422, "event_refused", "the event can't be accepted") from None
        response: Webhook003Response = {
            "success": True,
            "message": f"event {status} received",
            "job_id": str(job.job_id),
            "document_id": str(job.document_id),  # Not the caller's id: this response goes to the parser.
            "processed_at": format_utc(self._host_clock()),
        }
        resp.media = response


def _prepare(body: bytes, route_job_id: UUID | None, store: Store) -> tuple[str, Job, ActorName, dict[str, Any]]:
    """Return an event's status, job, actor and message payload, staging any result in the store.

    Raises:
        Malformed003, NotFound: the event is invalid.
    """
    event = parse_003(body)
    job = _job_of(event, route_job_id)
    return event.status.value, job, *_message(event, job, store, body)


def _job_of(event: Event003, route_job_id: UUID | None) -> Job:
    """Return the event's job. Raise `Malformed003` if its ids are missing or inconsistent, or `NotFound`."""
    if event.job_id is not None and route_job_id is not None and event.job_id != route_job_id:
        raise Malformed003("job_id does not match the job id in the URL", reason="job_mismatch")
    job_id = event.job_id or route_job_id
    if job_id is None:
        raise Malformed003("job_id is missing", reason="job_missing")
    job = find_job(job_id)
    if job is None:
        raise NotFound(f"job {job_id} not found", reason="unknown_job")
    # The sender may know the document by the caller's id or, from its store path, by the internal one.
    if event.document_id not in (None, job.document.given_id, str(job.document_id)):
        raise Malformed003("document_id does not match the job's document", reason="document_mismatch")
    return job


def _message(event: Event003, job: Job, store: Store, body: bytes) -> tuple[ActorName, dict[str, Any]]:
    digest = sha256(body).hexdigest()
    payload: dict[str, Any] = {"job_id": str(job.job_id), "body_sha256": digest}
    if event.job_id is None:
        return "ingest_result", payload
    payload |= {"status": event.status.value, "parse_job_id": event.parse_job_id, "error": event.error}
    if event.result is not None and job.state not in FINAL:
        # The path depends only on the body, so a redelivered event is staged once.
        path = STAGED_003.format(job_id=job.job_id, event_id=uuid5(job.job_id, digest))
        store.write_bytes(path, encode_pages(event.result, Provenance.REAL, truncated=False))
        payload["result_path"] = path
    return "ingest_003", {name: value for name, value in payload.items() if value is not None}
