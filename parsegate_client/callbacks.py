"""Verifies the callbacks that Parsegate sends, which follow Standard Webhooks."""

from __future__ import annotations

import hmac
import json
import time
from base64 import b64decode, b64encode
from collections.abc import Iterable
from typing import Any, Final, Protocol

from parsegate_client.errors import ConfigurationError, InvalidSignature
from parsegate_client.records import Event

TOLERANCE_S: Final = 300.0
_HEADERS: Final = ("webhook-id", "webhook-timestamp", "webhook-signature")


class Headers(Protocol):
    """The request headers of any web framework."""

    def items(self) -> Iterable[tuple[str, Any]]: ...


def verify_callback(
    body: bytes | str, headers: Headers, secrets: str | Iterable[str], *, tolerance: float = TOLERANCE_S
) -> Event:
    """Check a callback's `v1` (HMAC) signature and its age, and return its event.

    Args:
        body: the request's body exactly as it arrived.
        secrets: the tenant's secret (``whsec_...``), or several during a rotation.
        tolerance: the seconds by which the signed time may differ from this host's clock.

    Raises:
        InvalidSignature: the callback must be rejected.
        ConfigurationError: a secret is missing or malformed.
    """
    keys = [_key(secret) for secret in ([secrets] if isinstance(secrets, str) else secrets or ())]
    if not keys:
        raise ConfigurationError("No callback secret. Get it with 'parsegate secrets callback --tenant NAME'.")
    if not isinstance(body, bytes | bytearray | str):
        raise TypeError("Pass the callback's raw body. Decoded JSON cannot be verified.")
    content = _encode(body) if isinstance(body, str) else body
    found = {name.lower(): value for name, value in headers.items()}
    if missing := [name for name in _HEADERS if not found.get(name)]:
        raise InvalidSignature(f"The callback has no {missing[0]} header.")
    message_id, timestamp, signatures = (_encode(str(found[name])) for name in _HEADERS)
    signed = b".".join([message_id, timestamp, content])
    expected = [b"v1," + b64encode(hmac.digest(key, signed, "sha256")) for key in keys]
    if not any(hmac.compare_digest(given, valid) for given in signatures.split() for valid in expected):
        raise InvalidSignature("The callback's signature does not match its body and the secret.")
    try:
        if abs(time.time() - int(timestamp)) <= tolerance:
            return Event.from_json(json.loads(content))
    except (ValueError, TypeError, AttributeError, OverflowError):
        raise InvalidSignature("The callback is signed, but is not a Parsegate event.") from None
    raise InvalidSignature(f"The callback's time differs from this host's clock by more than {tolerance:g} seconds.")


def _encode(text: str) -> bytes:
    return text.encode(errors="surrogatepass")


def _key(secret: str) -> bytes:
    try:
        key = b64decode(secret.strip().removeprefix("whsec_"), validate=True)
    except ValueError:
        key = b""
    if not key:
        raise ConfigurationError("Invalid callback secret. Use the whsec_ value from 'parsegate secrets callback'.")
    return key
