"""``POST /webhooks/llamaparse/{job_id}``: the provider's webhooks, authenticated only by their signature.

The signing key is derived from the job id, so verifying needs no database. An event is durable once RabbitMQ confirms
it (embedded: once it is committed). A worker then fetches the job's actual state from the provider.
"""

from typing import Annotated, Any, Final

import falcon.asgi
from pydantic import Field

from domain.errors import StoreUnavailable
from domain.ids import UUID_TEXT
from domain.wire.signatures import LC_SIGNATURE_PATTERN, BadSignature, check_lc_format, verify_lc
from gateway.dependencies import Dependencies
from gateway.http.bodies import ByteQuota, read_body
from gateway.http.middleware import correlation_id, raw_headers
from gateway.http.problems import Problem
from gateway.openapi.description import JSON, NO_CONTENT, Parameter
from gateway.resource import Resource, operation
from gateway.webhooks.events import event_message, log_unknown_names, parse_event
from gateway.webhooks.rejections import RejectionLog

MAX_EVENT_BYTES: Final = 1024 * 1024
JOB_ID: Final = Parameter(
    "job_id", Annotated[str, Field(pattern=f"^{UUID_TEXT.pattern}$")], "The job id, in lower case.", "path"
)
_SIGNATURE: Final = Parameter(
    "LC-Signature",
    Annotated[str, Field(pattern=f"^{LC_SIGNATURE_PATTERN}$")],
    "The HMAC-SHA256 of the body, with the job's webhook secret.",
    "header",
    required=True,
)
_EMBEDDED_JSON: Final = {"contentMediaType": "application/json", "contentSchema": {"type": "object"}}
Event = dict[str, Any] | Annotated[str, Field(json_schema_extra=_EMBEDDED_JSON)]
"""A JSON object, or a JSON string that contains one."""


class LlamaParseWebhook(Resource, public=True):
    """Receives the provider's webhooks. `quota` bounds the memory used by unverified bodies."""

    def __init__(self, dependencies: Dependencies, rejections: RejectionLog, quota: ByteQuota) -> None:
        super().__init__(dependencies)
        self._secret_keys = dependencies.settings.secret_key_bytes
        self._publisher = dependencies.publisher
        self._rejections = rejections
        self._quota = quota

    @operation("takeEvent", {204: NO_CONTENT}, errors=(401, 404), parameters=[JOB_ID, _SIGNATURE], body={JSON: Event})
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: str) -> None:
        """Receive a webhook from the provider.

        Returns 204 once the event is stored durably.

        Raises:
            Problem: 404, 413, 400.
            BadSignature: 401, for any invalid signature.
            StoreUnavailable: 503; the provider repeats the event.
        """
        body = None
        try:
            if not UUID_TEXT.fullmatch(job_id):
                raise Problem(404, "not_found", "Route not found.")
            signatures = raw_headers(req, b"lc-signature")
            check_lc_format(signatures)
            body = await read_body(req, MAX_EVENT_BYTES, self._quota)
            verify_lc(self._secret_keys, job_id, signatures, body)
            event = parse_event(body)
        except (BadSignature, Problem) as error:
            self._rejections.record(req, getattr(error, "fault", error.reason), job_id=job_id, body=body)
            raise
        request_id = correlation_id(req)
        message = event_message(job_id, event, body, request_id, self._host_clock())
        try:
            await self._publisher.send(message)
        except StoreUnavailable:
            # The provider gives up within seconds, and the job's next poll may be minutes away.
            await self._dependencies.leave_to_scheduler([message])
            raise
        log_unknown_names(event, job_id, request_id)
        resp.status = 204
