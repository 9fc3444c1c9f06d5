"""Sign and verify webhooks, and derive their secrets. Signatures cover the raw bytes; comparison is constant-time."""

import hmac
import re
from base64 import b64encode
from collections.abc import Sequence
from datetime import datetime
from hashlib import blake2b, sha256
from typing import Final

from nacl.signing import SigningKey

from domain.errors import ParsegateError

EVENT_ROUTE: Final = "/webhooks/llamaparse/{job_id}"
"""The route to which the provider sends a job's webhooks."""
LC_SIGNATURE_PATTERN: Final = "sha256=[0-9a-f]{64}"
HEX_SIGNATURE_PATTERN: Final = "[0-9a-f]{64}"
_LC_SIGNATURE: Final = re.compile(LC_SIGNATURE_PATTERN.encode())
_HEX_SIGNATURE: Final = re.compile(HEX_SIGNATURE_PATTERN.encode())


SIGNATURE_FAULTS: Final = ("signature_missing", "signature_doubled", "signature_malformed", "signature_wrong")


class BadSignature(ParsegateError):
    """The webhook's signature is missing or invalid. The message does not reveal which check failed.

    Args:
        fault: an internal code, one of `SIGNATURE_FAULTS`.
    """

    reason = "bad_signature"

    def __init__(self, fault: str = "signature_wrong") -> None:
        super().__init__("the signature is missing or wrong")
        self.fault = fault


def job_secret(secret_key: bytes, job_id: str) -> str:
    """Derive a job's webhook secret: ``BLAKE2b-256(key, "parsegate-webhook:" + job_id)`` in lower-case hex.

    Verification needs no database lookup, and a leaked secret affects only one job.

    Args:
        secret_key: 32 bytes.
        job_id: the job's UUID in canonical lower-case form.
    """
    return derive_key(secret_key, f"parsegate-webhook:{job_id}").hex()


def derive_key(secret_key: bytes, purpose: str) -> bytes:
    """Derive a 32-byte key for one purpose: ``BLAKE2b-256(key, purpose)``."""
    # hashlib gives the same result as libsodium, whose bindings are eight times slower.
    return blake2b(purpose.encode(), key=secret_key, digest_size=32).digest()


def lc_signature(secret: str, body: bytes) -> str:
    """Return the ``LC-Signature`` value for a raw body: HMAC-SHA256 keyed with the secret's characters."""
    return "sha256=" + hmac.digest(secret.encode(), body, "sha256").hex()


def verify_lc(secret_keys: Sequence[bytes], job_id: str, headers: Sequence[bytes], body: bytes) -> None:
    """Verify the provider's signature on a webhook, or raise `BadSignature`.

    Args:
        secret_keys: all active keys, newest first.
        job_id: the canonical job id from the route.
        headers: all ``LC-Signature`` values received. There must be exactly one.
    """
    _verify(headers, _LC_SIGNATURE, [lc_signature(job_secret(key, job_id), body) for key in secret_keys])


def signature_003(secret: str, body: bytes) -> str:
    """Return the ``X-Webhook-Signature`` value for a raw body: HMAC-SHA256 in hex."""
    return hmac.new(secret.encode(), body, sha256).hexdigest()


def verify_003(secrets: Sequence[str], headers: Sequence[bytes], body: bytes) -> None:
    """Verify the signature on a "003" webhook, or raise `BadSignature`.

    Args:
        secrets: all active secrets, newest first. If empty, every signature is rejected.
        headers: all ``X-Webhook-Signature`` values received. There must be exactly one.
    """
    _verify(headers, _HEX_SIGNATURE, [signature_003(secret, body) for secret in secrets])


def check_lc_format(headers: Sequence[bytes]) -> None:
    """Raise `BadSignature` unless there is exactly one well-formed ``LC-Signature``. Call before reading the body."""
    _check_format(headers, _LC_SIGNATURE)


def check_003_format(headers: Sequence[bytes]) -> None:
    """Like `check_lc_format`, for ``X-Webhook-Signature``."""
    _check_format(headers, _HEX_SIGNATURE)


def _check_format(headers: Sequence[bytes], pattern: re.Pattern[bytes]) -> None:
    fault = "signature_missing" if not headers else "signature_doubled" if len(headers) > 1 else None
    if fault is None and not pattern.fullmatch(headers[0]):
        fault = "signature_malformed"
    if fault is not None:
        raise BadSignature(fault)


def _verify(headers: Sequence[bytes], pattern: re.Pattern[bytes], expected: Sequence[str]) -> None:
    """Compare the header with every expected signature, so that timing does not reveal which one matched."""
    is_valid = False
    if len(headers) == 1:
        for signature in expected:
            is_valid |= hmac.compare_digest(signature.encode(), headers[0])
    if not is_valid:
        # A signature that matches is well formed. For any other, name the fault.
        _check_format(headers, pattern)
        raise BadSignature


def standard_webhook_headers(
    secret_keys: Sequence[bytes], tenant: str, message_id: str, now: datetime, body: bytes
) -> dict[str, str]:
    """Return the Standard Webhooks headers for an outgoing event: HMAC (`v1`) and Ed25519 (`v1a`) for each key.

    Args:
        secret_keys: all active keys, newest first.
        tenant: the event's tenant. Each has its own HMAC secret.
        message_id: the same for every delivery of the event.
        now: the send time. Receivers reject events older than five minutes.
    """
    timestamp = str(int(now.timestamp()))
    signed = f"{message_id}.{timestamp}.".encode() + body
    hmac_signatures = [hmac.new(_callback_key(key, tenant), signed, sha256).digest() for key in secret_keys]
    ed25519_signatures = [event_signing_key(key).sign(signed).signature for key in secret_keys]
    signatures = [("v1", signature) for signature in hmac_signatures] + [
        ("v1a", signature) for signature in ed25519_signatures
    ]
    return {
        "webhook-id": message_id,
        "webhook-timestamp": timestamp,
        "webhook-signature": " ".join(f"{scheme},{b64encode(signature).decode()}" for scheme, signature in signatures),
    }


def callback_secret(secret_key: bytes, tenant: str) -> str:
    """Return the secret that verifies a tenant's `v1` signatures, as ``whsec_<base64>``."""
    return "whsec_" + b64encode(_callback_key(secret_key, tenant)).decode()


def event_public_key(secret_key: bytes) -> str:
    """Return the public key that verifies `v1a` signatures, as ``whpk_<base64>``."""
    return "whpk_" + b64encode(bytes(event_signing_key(secret_key).verify_key)).decode()


def _callback_key(secret_key: bytes, tenant: str) -> bytes:
    return derive_key(secret_key, f"parsegate-callback:{tenant}")


def event_signing_key(secret_key: bytes) -> SigningKey:
    """Derive the Ed25519 key that signs outgoing events."""
    return SigningKey(derive_key(secret_key, "parsegate-ed25519:events"))
