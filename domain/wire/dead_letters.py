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

from domain.config.sources import without_password
from domain.errors import NotFound
from domain.job.submission import Order
from domain.wire.messages import QUEUES, Message, MessageRefused, admit
from domain.wire.strict_json import parse_json

REASON_HEADER: Final = "x-parsegate-reason"
DEAD_ORDER: Final = "dead_letter"
"""The reason of a failed job that stands for an order among the dead letters, which was never taken in."""
MALFORMED_ORDER: Final = MessageRefused.reason
"""The same for one that is no order as it stands, and would be refused again."""
MOST_SHOWN: Final = 64 * 1024
"""Characters of a body."""
MOST_HEADERS: Final = 20
MOST_TEXT: Final = 255
"""Characters of a header."""

_MOVED: Final = {
    "delivery_limit": "the message reached its delivery limit because workers crashed or requeued it",
    "rejected": "a consumer rejected the message",
    "expired": "the message expired in its queue",
    "maxlen": "the queue was full",
}
"""What RabbitMQ's own words for its reasons mean."""
_WHOSE: Final = ("document_id", "user_id", "tenant", "correlation_id", "callback_url")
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
    def stand_in_id(self) -> UUID:
        """The document of a malformed order's failed job. The one that it names stays free for the mended order."""
        return uuid5(NAMESPACE_OID, f"{self.queue} {sha256(self.body).hexdigest()}")

    def message(self) -> Message | None:
        """What it says; None if it would not be let in."""
        try:
            return admit(self.body, self.queue)
        except MessageRefused:
            return None

    def shown_body(self) -> str:
        """The body for people: URLs without passwords and queries, which may be signatures; cut if it is long."""
        try:
            text = json.dumps(_for_people(parse_json(self.body)), indent=2, ensure_ascii=False)
        except ValueError:
            # Some write "/" as "\/" in JSON.
            text = without_secrets(self.body.decode("utf-8", "replace").replace("\\/", "/"))
        return text[:MOST_SHOWN]


@dataclass(frozen=True)
class MalformedOrder:
    """What can be read of a message to `submit` that is not let in.

    Args:
        stand_in: an order without a source, for the failed job that tells of it.
        named: the `document_id` that the message names, if any.
        words: what is wrong with it.
    """

    stand_in: Order
    named: UUID | None
    words: str


def read_malformed(letter: DeadLetter, refusal: MessageRefused) -> MalformedOrder:
    """Whose a malformed order is, and who is to be told, by those of its fields that are valid."""
    own: dict[str, Any] = {"document_id": letter.stand_in_id, "filename": "malformed submission"}
    said, valid = _texts_in(letter.body), dict[str, Any]()
    for name in said.keys() & _WHOSE:
        with suppress(ValidationError):
            valid[name] = getattr(Order.model_validate(own | {name: said[name]}), name)
    named = valid.get("document_id")
    valid["correlation_id"] = valid.get("correlation_id") or named
    which = "A submission" if named is None else f"The submission for document {named}"
    # A URL in it may be cut before its "@", and then nothing tells its password from a port.
    wrong = re.sub(r"://[^']*", "://...", str(refusal)[:MOST_TEXT])
    return MalformedOrder(
        Order.model_validate(valid | own), named, f"{which} is malformed (dead letter {letter.letter_id}): {wrong}"
    )


def _texts_in(body: bytes) -> dict[str, str]:
    """An order's fields that are plain texts. Read leniently: what `parse_json` refuses has a sender too."""
    try:
        fields = json.loads(body.decode("utf-8-sig", "replace"), strict=False)
    except (ValueError, RecursionError):
        return {}
    match fields:
        case {"args": [dict(said)]} | {"kwargs": dict(said)} | dict(said):
            return {name: value for name, value in said.items() if isinstance(value, str) and value.isprintable()}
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
        word = str(death.get("reason", "unknown"))
        reason, at = f"{word}: {_MOVED.get(word, 'RabbitMQ dead-lettered the message')}", death.get("time")
    else:
        reason = str(headers.get(REASON_HEADER, "unknown: another client published the message to this queue"))
        at = None if timestamp is None else _moment(timestamp)
    own = {name: value for name, value in texts_of(headers).items() if not name.startswith("x-")}
    return DeadLetter(queue, body, without_secrets(reason), at if isinstance(at, datetime) else None, own)


def texts_of(headers: Mapping[Any, Any]) -> dict[str, str]:
    """The headers that are short texts, twenty at most. Senders write any, and not all can be written again."""
    texts = ((name, value) for name, value in headers.items() if isinstance(name, str) and isinstance(value, str))
    return dict(islice((text for text in texts if len(text[1]) <= MOST_TEXT), MOST_HEADERS))


def queue_of(letter_id: str) -> str:
    """The queue that a dead letter was for.

    Raises:
        NotFound: it is no id of a dead letter.
    """
    queue = letter_id.rpartition("-")[0]
    if queue not in QUEUES:
        raise NotFound(f"Dead letter {letter_id[:80]!r} not found.")
    return queue


def without_secrets(text: str) -> str:
    """A text whose URLs have no passwords and no queries."""
    return _URL.sub(lambda found: without_password(found[0]), text)


def _moment(timestamp: int) -> datetime | None:
    try:
        return datetime.fromtimestamp(timestamp, UTC)
    except (ValueError, OverflowError, OSError):
        return None  # a time of somebody else's that no calendar has


def _for_people(value: Any) -> Any:
    if isinstance(value, str):
        return without_secrets(value)
    if isinstance(value, dict):
        return {name: _for_people(member) for name, member in value.items()}
    return [_for_people(member) for member in value] if isinstance(value, list) else value
