"""Dead letters: messages that were refused, or failed, each with its reason.

What Parsegate buries itself has the reason in a header of its own. RabbitMQ moves what was handed out too often, or
what somebody rejected, and says so in the header ``x-death``.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from hashlib import sha256
from itertools import islice
from typing import Any, Final
from uuid import NAMESPACE_OID, UUID, uuid5

from pydantic import ValidationError

from domain.config.sources import redact_url
from domain.errors import NotFound
from domain.job.submission import Submission
from domain.wire.messages import QUEUES, Message, MessageRefused, validate_message
from domain.wire.strict_json import parse_json

REASON_HEADER: Final = "x-parsegate-reason"
DEAD_SUBMISSION: Final = "dead_letter"
"""The reason of a failed job that stands for an order among the dead letters, which was never taken in."""
MALFORMED_SUBMISSION: Final = MessageRefused.reason
"""The same for one that is no order as it stands, and would be refused again."""
MAX_SHOWN_CHARS: Final = 64 * 1024
"""Characters of a body."""
MAX_HEADERS: Final = 20
MAX_HEADER_CHARS: Final = 255
"""Characters of a header."""

_DEATH_REASONS: Final = {
    "delivery_limit": "the message reached its delivery limit because workers crashed or requeued it",
    "rejected": "a consumer rejected the message",
    "expired": "the message expired in its queue",
    "maxlen": "the queue was full",
}
"""What RabbitMQ's own words for its reasons mean."""
_OWNER_FIELDS: Final = ("document_id", "user_id", "tenant", "correlation_id", "callback_url")
_URL: Final = re.compile(r"[a-z][a-z0-9+.-]{0,30}://[^\"'<>\r\n]+", re.IGNORECASE)


@dataclass(frozen=True)
class DeadLetter:
    """A message among the dead letters.

    Args:
        queue: the one that it was for.
        body: as it came.
        reason: a word, and what it means.
        at: when it died, if that is known.
        headers: the sender's own, as far as they are texts.
    """

    queue: str
    body: bytes
    reason: str
    at: datetime | None
    headers: Mapping[str, str]

    @property
    def letter_id(self) -> str:
        """It begins with the queue. A message that lies there twice with the same reason has the same id twice."""
        digest = sha256(self.reason.encode("utf-8", "replace") + b"\0" + self.body).hexdigest()
        return f"{self.queue}-{digest[:24]}"

    @property
    def placeholder_id(self) -> UUID:
        """The document of a malformed order's failed job. The one that it names stays free for the mended order."""
        return uuid5(NAMESPACE_OID, f"{self.queue} {sha256(self.body).hexdigest()}")

    def message(self) -> Message | None:
        """What it says; None if it would not be let in."""
        try:
            return validate_message(self.body, self.queue)
        except MessageRefused:
            return None

    def redacted_body(self) -> str:
        """The body for people: URLs without passwords and queries, which may be signatures; cut if it is long."""
        try:
            text = json.dumps(_redact_json(parse_json(self.body)), indent=2, ensure_ascii=False)
        except ValueError:
            # Some write "/" as "\/" in JSON.
            text = redact_urls(self.body.decode("utf-8", "replace").replace("\\/", "/"))
        return text[:MAX_SHOWN_CHARS]


@dataclass(frozen=True)
class MalformedSubmission:
    """What can be read of a message to `submit` that is not let in.

    Args:
        stand_in: an order without a source, for the failed job that tells of it.
        named: the `document_id` that the message names, if any.
        words: what is wrong with it.
    """

    placeholder: Submission
    document_id: UUID | None
    message: str


def read_malformed(letter: DeadLetter, error: MessageRefused) -> MalformedSubmission:
    """Whose a malformed order is, and who is to be told, by those of its fields that are valid."""
    overrides: dict[str, Any] = {"document_id": letter.placeholder_id, "filename": "malformed submission"}
    fields, valid = _string_fields(letter.body), dict[str, Any]()
    for name in fields.keys() & _OWNER_FIELDS:
        with suppress(ValidationError):
            valid[name] = getattr(Submission.model_validate(overrides | {name: fields[name]}), name)
    document_id = valid.get("document_id")
    valid["correlation_id"] = valid.get("correlation_id") or document_id
    subject = "A submission" if document_id is None else f"The submission for document {document_id}"
    # A URL in it may be cut before its "@", and then nothing tells its password from a port.
    detail = re.sub(r"://[^']*", "://...", str(error)[:MAX_HEADER_CHARS])
    return MalformedSubmission(
        Submission.model_validate(valid | overrides),
        document_id,
        f"{subject} is malformed (dead letter {letter.letter_id}): {detail}",
    )


def _string_fields(body: bytes) -> dict[str, str]:
    """An order's fields that are plain texts. Read leniently: what `parse_json` refuses has a sender too."""
    try:
        fields = json.loads(body.decode("utf-8-sig", "replace"), strict=False)
    except (ValueError, RecursionError):
        return {}
    match fields:
        case {"args": [dict(kwargs)]} | {"kwargs": dict(kwargs)} | dict(kwargs):
            return {name: value for name, value in kwargs.items() if isinstance(value, str) and value.isprintable()}
    return {}


def read_dead_letter(
    queue: str, body: bytes, headers: Mapping[str, Any] | None, timestamp: int | None = None
) -> DeadLetter:
    """A dead letter from what AMQP says of it.

    Args:
        timestamp: when it was put there, in seconds since 1970.
    """
    headers = headers or {}
    deaths = headers.get("x-death")
    # The newest comes first. Who buries a message takes these headers off, so that what they say is its last death.
    death = deaths[0] if isinstance(deaths, list) and deaths and isinstance(deaths[0], dict) else None
    if death is not None:
        code = str(death.get("reason", "unknown"))
        reason, at = f"{code}: {_DEATH_REASONS.get(code, 'RabbitMQ dead-lettered the message')}", death.get("time")
    else:
        reason = str(headers.get(REASON_HEADER, "unknown: another client published the message to this queue"))
        at = None if timestamp is None else _from_timestamp(timestamp)
    sender_headers = {name: value for name, value in string_headers(headers).items() if not name.startswith("x-")}
    return DeadLetter(queue, body, redact_urls(reason), at if isinstance(at, datetime) else None, sender_headers)


def string_headers(headers: Mapping[Any, Any]) -> dict[str, str]:
    """The headers that are short texts, twenty at most. Senders write any, and not all can be written again."""
    pairs = ((name, value) for name, value in headers.items() if isinstance(name, str) and isinstance(value, str))
    return dict(islice((pair for pair in pairs if len(pair[1]) <= MAX_HEADER_CHARS), MAX_HEADERS))


def dead_letter_queue(letter_id: str) -> str:
    """The queue that a dead letter was for.

    Raises:
        NotFound: it is no id of a dead letter.
    """
    queue = letter_id.rpartition("-")[0]
    if queue not in QUEUES:
        raise NotFound(f"Dead letter {letter_id[:80]!r} not found.")
    return queue


def redact_urls(text: str) -> str:
    """A text whose URLs have no passwords and no queries."""
    return _URL.sub(lambda match: redact_url(match[0]), text)


def _from_timestamp(timestamp: int) -> datetime | None:
    try:
        return datetime.fromtimestamp(timestamp, UTC)
    except (ValueError, OverflowError, OSError):
        return None  # a time of somebody else's that no calendar has


def _redact_json(value: Any) -> Any:
    if isinstance(value, str):
        return redact_urls(value)
    if isinstance(value, dict):
        return {name: _redact_json(member) for name, member in value.items()}
    return [_redact_json(member) for member in value] if isinstance(value, list) else value
