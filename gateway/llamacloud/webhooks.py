"""Validate a create request's webhooks, and encrypt their secrets and headers for storage."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Annotated, Any, Final, Literal, NotRequired

from pydantic import ConfigDict, Field
from typing_extensions import TypedDict

from domain.errors import RequestRejected
from domain.wire.sealing import seal
from gateway.dependencies import Dependencies
from gateway.v1.documents.submission import HttpUrl
from models.outbox.job_webhooks import EVENTS, Webhook
from parsegate.egress.address_guard import AddressGuard

MAX_WEBHOOKS: Final = 10
MAX_HEADERS: Final = 20
MAX_FIELD_CHARS: Final = 2000
FORMATS: Final = ("string", "json")
RESERVED_HEADERS: Final = frozenset(
    {"host", "content-length", "transfer-encoding", "connection", "expect", "upgrade", "te"}
)
_NAME: Final = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]{1,100}")
_VALUE: Final = re.compile(r"[\t\x20-\x7e]*")


class WebhookRequest(TypedDict):
    """A webhook configuration for a parse job."""

    __pydantic_config__ = ConfigDict(extra="forbid")  # type: ignore[misc]

    webhook_url: Annotated[HttpUrl, Field(max_length=MAX_FIELD_CHARS)]
    webhook_events: NotRequired[list[Literal[EVENTS]] | None]  # type: ignore[valid-type]
    webhook_headers: NotRequired[Annotated[dict[str, Any], Field(max_length=MAX_HEADERS)] | None]
    webhook_output_format: NotRequired[Literal["", FORMATS] | None]  # type: ignore[valid-type]
    webhook_signing_secret: NotRequired[Annotated[str, Field(max_length=MAX_FIELD_CHARS)] | None]


WEBHOOK_FIELDS: Final = frozenset(WebhookRequest.__annotations__)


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
        if not isinstance(configuration, dict):
            raise RequestRejected("Each item of webhook_configurations must be an object.")
        unknown = sorted(set(configuration) - WEBHOOK_FIELDS)
        if unknown:
            raise RequestRejected(f"Unknown field {unknown[0][:80]!r} in webhook_configurations.")
        url = configuration.get("webhook_url")
        if not isinstance(url, str) or len(url) > MAX_FIELD_CHARS:
            raise RequestRejected("webhook_url is required.")
        self._guard.check_url(url)
        events, output_format = configuration.get("webhook_events"), configuration.get("webhook_output_format")
        output_format = FORMATS[0] if output_format is None or output_format == "" else output_format
        if events is not None and not (isinstance(events, list) and all(event in EVENTS for event in events)):
            raise RequestRejected(f"webhook_events must be a list of these events: {', '.join(EVENTS)}.")
        if output_format not in FORMATS:
            raise RequestRejected(f"webhook_output_format must be one of {', '.join(FORMATS)}.")
        secret = configuration.get("webhook_signing_secret")
        if secret is not None and not (isinstance(secret, str) and len(secret) <= MAX_FIELD_CHARS):
            raise RequestRejected("webhook_signing_secret must be a string.")
        sealed = seal(
            self._keys, {"secret": secret or None, "headers": _parse_headers(configuration.get("webhook_headers"))}
        )
        return Webhook(url, events or None, output_format, sealed)


def _parse_headers(headers: object) -> Mapping[str, str]:
    if headers is None:
        return {}
    if not isinstance(headers, dict) or len(headers) > MAX_HEADERS:
        raise RequestRejected(f"webhook_headers must be an object with at most {MAX_HEADERS} entries.")
    return {name.lower(): _header_value(name, value) for name, value in headers.items()}


def _header_value(name: str, value: Any) -> str:
    text = value if isinstance(value, str) else str(value)
    if not _NAME.fullmatch(name) or name.lower() in RESERVED_HEADERS:
        raise RequestRejected(f"Header name {name[:80]!r} in webhook_headers is invalid or reserved.")
    if len(text) > MAX_FIELD_CHARS or not _VALUE.fullmatch(text):
        raise RequestRejected(f"Header {name[:80]!r} in webhook_headers has an invalid value.")
    return text
