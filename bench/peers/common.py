"""Shared by the Python webhook peers: the same signature check and message as Parsegate's."""

from __future__ import annotations

import hmac
import json
import os
from hashlib import sha256
from typing import Any, Final
from uuid import uuid4

KEY: Final = os.environ.get("PEER_KEY", "0123456789abcdef" * 4).encode()
AMQP_URL: Final = os.environ.get("PEER_AMQP_URL", "")
QUEUE: Final = os.environ.get("PEER_QUEUE", "peer")


def signature(job_id: str, body: bytes) -> str:
    """A body's signature with the job's own secret, which is derived from the key."""
    secret = hmac.new(KEY, job_id.encode(), sha256).hexdigest()
    return "sha256=" + hmac.new(secret.encode(), body, sha256).hexdigest()


def is_signed(job_id: str, received: str, body: bytes) -> bool:
    """Compared in constant time."""
    return hmac.compare_digest(signature(job_id, body), received)


def kwargs_of(job_id: str, body: bytes) -> dict[str, Any]:
    """What a message carries of an event."""
    event = json.loads(body)
    return {
        "job_id": job_id,
        "event_id": event["event_id"],
        "event_type": event["event_type"],
        "provider_job_id": event["data"]["job_id"],
        "body_sha256": sha256(body).hexdigest(),
    }


def message(job_id: str, body: bytes) -> bytes:
    """A whole message, as Dramatiq writes it."""
    payload = {
        "queue_name": QUEUE,
        "actor_name": "ingest_result",
        "args": [],
        "kwargs": kwargs_of(job_id, body),
        "options": {},
        "message_id": str(uuid4()),
        "message_timestamp": 0,
    }
    return json.dumps(payload, separators=(",", ":")).encode()
