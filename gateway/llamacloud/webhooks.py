"""Validate a create request's webhooks, and encrypt their secrets and headers for storage."""

import re
from collections.abc import Sequence
from typing import Annotated, Any, Final, Literal

from pydantic import BaseModel, Field

from domain.errors import RequestRejected
from domain.wire.sealing import seal
from gateway.dependencies import Dependencies
from gateway.http.bodies import validate_object
from gateway.v1.documents.submission import HTTP_URL_SCHEMA
from models.outbox.job_webhooks import EVENTS, Webhook
from parsegate.egress.address_guard import AddressGuard

MAX_WEBHOOKS: Final = 10
MAX_HEADERS: Final = 20
MAX_FIELD_CHARS: Final = 2000
RESERVED_HEADERS: Final = frozenset(
    {"host", "content-length", "transfer-encoding", "connection", "expect", "upgrade", "te"}
)
_NAME: Final = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]{1,100}")
_VALUE: Final = re.compile(r"[\t\x20-\x7e]*")


class WebhookRequest(BaseModel, extra="forbid"):
    """A webhook configuration for a parse job."""

    # The address guard checks the URL, and has its own reason codes.
    webhook_url: Annotated[
        str, Field(max_length=MAX_FIELD_CHARS, json_schema_extra={**HTTP_URL_SCHEMA, "minLength": 1})
    ]
    webhook_events: Annotated[list[Literal[EVENTS]], Field(fail_fast=True)] | None = None  # type: ignore[valid-type]
    webhook_headers: Annotated[dict[str, Any], Field(max_length=MAX_HEADERS)] | None = None
    webhook_output_format: Literal["", "string", "json"] | None = None
    webhook_signing_secret: Annotated[str, Field(max_length=MAX_FIELD_CHARS)] | None = None


class WebhookParser:
    def __init__(self, dependencies: Dependencies) -> None:
        self._guard = AddressGuard(dependencies.settings.private_hosts)
        self._keys = dependencies.settings.secret_key_bytes

    def parse(self, configurations: object) -> Sequence[Webhook]:
        """Parse `webhook_configurations`.

        Raises:
            RequestRejected: a configuration is malformed, or its address is not allowed.
            BadSetting: there is no secret key.
        """
        if configurations is None:
            return []
        if not isinstance(configurations, list) or len(configurations) > MAX_WEBHOOKS:
            raise RequestRejected(f"webhook_configurations must be a list of at most {MAX_WEBHOOKS} items.")
        return [self._parse_webhook(configuration) for configuration in configurations]

    def _parse_webhook(self, configuration: object) -> Webhook:
        request = validate_object(WebhookRequest, configuration, "Each item of webhook_configurations")
        self._guard.check_url(request.webhook_url)
        headers = {name.lower(): _header_value(name, value) for name, value in (request.webhook_headers or {}).items()}
        sealed = seal(self._keys, {"secret": request.webhook_signing_secret or None, "headers": headers})
        return Webhook(
            request.webhook_url, request.webhook_events or None, request.webhook_output_format or "string", sealed
        )


def _header_value(name: str, value: Any) -> str:
    text = value if isinstance(value, str) else str(value)
    if not _NAME.fullmatch(name) or name.lower() in RESERVED_HEADERS:
        raise RequestRejected(f"Header name {name[:80]!r} in webhook_headers is invalid or reserved.")
    if len(text) > MAX_FIELD_CHARS or not _VALUE.fullmatch(text):
        raise RequestRejected(f"Header {name[:80]!r} in webhook_headers has an invalid value.")
    return text
