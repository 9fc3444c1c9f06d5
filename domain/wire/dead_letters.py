"""Dead letters: rejected or failed messages and their reasons.

Parsegate puts the reason in its own header. RabbitMQ uses ``x-death`` when it dead-letters a message itself.
"""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, date, datetime
from hashlib import sha256
from itertools import islice
from typing import Any, Final
from uuid import NAMESPACE_OID, UUID, uuid5

from pydantic import ValidationError

from domain.config.sources import redact_url
from domain.errors import NotFound, RequestConflict
from domain.ids import DEFAULT_TENANT, external_id, internal_id, is_plain_text
from domain.job.submission import Submission
from domain.wire.messages import QUEUES, Message, MessageRefused, validate_message
from domain.wire.strict_json import parse_json
from domain.wire.submit_message import SubmitMessage

REASON_HEADER: Final = "x-parsegate-reason"
DATA_HEADER: Final = "x-parsegate-data"
"""``live`` or ``trial``: the data of the worker that dead-lettered the message."""
DEAD_SUBMISSION: Final = "dead_letter"
"""The reason code of a failed job that represents a submission dead-lettered before it was accepted."""
MALFORMED_SUBMISSION: Final = MessageRefused.reason
"""The same for an invalid submission, which would be rejected again on replay."""
REFUSED_SUBMISSIONS: Final = frozenset({MALFORMED_SUBMISSION, RequestConflict.reason})
"""The reason codes of jobs that only report a refusal. They have no source, so they cannot be retried."""
REFUSED_FILENAME: Final = "refused submission"
MAX_SHOWN_CHARS: Final = 64 * 1024
MAX_CAUSE_CHARS: Final = 350
"""Enough for a conflict and its advice."""
MAX_HEADERS: Final = 20
MAX_HEADER_CHARS: Final = 255

_DEATH_REASONS: Final = {
    "delivery_limit": "the message reached its delivery limit because workers crashed or requeued it",
    "rejected": "a consumer rejected the message",
    "expired": "the message expired in its queue",
    "maxlen": "the queue was full",
}
_OWNER_FIELDS: Final = ("document_id", "user_id", "tenant", "correlation_id", "callback_url", "metadata")
_URL: Final = re.compile(r"[a-z][a-z0-9+.-]{0,30}://[^\"'<>\r\n]+", re.IGNORECASE)


@dataclass(frozen=True)
class DeadLetter:
    """A dead-lettered message.

    Args:
        queue: its original queue.
        reason: a code followed by an explanation.
        at: when it was dead-lettered, if known.
        headers: the sender's string headers.
    """

    queue: str
    body: bytes
    reason: str
    at: datetime | None
    headers: Mapping[str, str]

    @property
    def letter_id(self) -> str:
        """The queue name and a hash. Identical messages with the same reason share an id."""
        digest = sha256(self.reason.encode("utf-8", "replace") + b"\0" + self.body).hexdigest()
        return f"{self.queue}-{digest[:24]}"

    @property
    def placeholder_id(self) -> UUID:
        """The document id for a refused submission's failed job. The original id stays free for a corrected one."""
        return uuid5(NAMESPACE_OID, f"{self.queue} {sha256(self.body).hexdigest()}")

    def message(self) -> Message | None:
        """Return the message, or None if it is invalid."""
        try:
            return validate_message(self.body, self.queue)
        except MessageRefused:
            return None

    def redacted_body(self) -> str:
        """Return the body for display, truncated and without URL passwords or queries, which may be signatures."""
        try:
            text = json.dumps(_redact_json(parse_json(self.body)), indent=2, ensure_ascii=False)
        except ValueError:
            # Some JSON encoders escape slashes.
            text = redact_urls(self.body.decode("utf-8", "replace").replace("\\/", "/"))
        return text[:MAX_SHOWN_CHARS]


@dataclass(frozen=True)
class RefusedSubmission:
    """The recoverable parts of a refused `submit` message.

    Args:
        owner: the valid ones among the fields that identify the sender, its document and its callback URL.
    """

    letter: DeadLetter
    owner: Mapping[str, Any]

    @property
    def document_id(self) -> UUID | None:
        """The internal id of the document that the message names, if any."""
        given_id = self.owner.get("document_id")
        return None if given_id is None else internal_id(self.owner.get("tenant", DEFAULT_TENANT), given_id)

    def without_user_data(self) -> RefusedSubmission:
        """The same without its user and `metadata`, which must not be stored again for a deleted document."""
        owner = {name: value for name, value in self.owner.items() if name not in {"user_id", "metadata"}}
        return RefusedSubmission(self.letter, owner)

    def placeholder(self, *, is_id_taken: bool) -> Submission:
        """A submission without a source, for the failed job that is stored under the letter's `placeholder_id`.

        It shows the given document id if that is not a UUID, and defaults to that document's correlation id. If the id
        is taken it does neither, so that its event cannot be mistaken for that document's.
        """
        fields = {**self.owner, "document_id": self.letter.placeholder_id, "filename": REFUSED_FILENAME}
        if not is_id_taken:
            fields["document_id"] = external_id(self.owner.get("document_id")) or self.letter.placeholder_id
            fields["correlation_id"] = self.owner.get("correlation_id") or self.document_id
        return Submission.model_validate(fields)

    def describe(self, cause: str) -> str:
        """The failed job's message. It begins with the cause, because a list of jobs shows only the beginning."""
        given_id = self.owner.get("document_id")
        subject = "The submission" if given_id is None else f"The submission for document {given_id}"
        # A URL truncated before its "@" makes the password look like a port, so hide whole URLs.
        detail = re.sub(r"://[^']*", "://...", cause[:MAX_CAUSE_CHARS])
        return f"{detail.removesuffix('.')}. {subject} was refused (dead letter {self.letter.letter_id})."


def placeholder_for_deleted(submission: Submission, day: date) -> Submission:
    """A submission for the failed job of a message whose id was deleted. It has no source, user or `metadata`.

    Identical messages of one day share it. On a later day the message is reported again: it leaves no dead letter, and
    may be a new file under a reused id.
    """
    request = f"{day} {submission.document_uuid} {submission.correlation_id} {submission.fingerprint()}"
    return Submission(
        document_id=uuid5(NAMESPACE_OID, request),
        filename=REFUSED_FILENAME,
        tenant=submission.tenant,
        correlation_id=submission.correlation_id,
        callback_url=submission.callback_url,
    )


def read_refused(letter: DeadLetter) -> RefusedSubmission:
    """Recover the owner and callback URL of a refused submission from its valid fields."""
    fields, owner = _readable_fields(letter.body), dict[str, Any]()
    for name in fields.keys() & _OWNER_FIELDS:
        with suppress(ValidationError):
            alone = Submission.model_validate({"document_id": letter.placeholder_id, name: fields[name]})
            owner[name] = getattr(alone, name)
    with suppress(ValidationError):
        version = SubmitMessage.model_validate({name: fields.get(name) for name in ("version_of", "version")})
        owner.setdefault("document_id", version.document_id)
    return RefusedSubmission(letter, owner)


def tenant_of_submission(letter: DeadLetter) -> str | None:
    """The tenant that a submission names, even if it is invalid."""
    tenant = _readable_fields(letter.body).get("tenant")
    return tenant if isinstance(tenant, str) else None


def _readable_fields(body: bytes) -> dict[str, Any]:
    """Return a submission's fields. Parsing is lenient, so that the sender of invalid JSON is notified too."""
    try:
        fields = json.loads(body.decode("utf-8-sig", "replace"), strict=False)
    except ValueError, RecursionError:
        return {}
    match fields:
        case {"args": [dict(kwargs)]} | {"kwargs": dict(kwargs)} | dict(kwargs):
            return {
                name: value
                for name, value in kwargs.items()
                if not isinstance(value, str) or is_plain_text(value, len(value))
            }
    return {}


def read_dead_letter(
    queue: str, body: bytes, headers: Mapping[str, Any] | None, timestamp: int | None = None
) -> DeadLetter:
    """Build a dead letter from an AMQP delivery. `timestamp` is the Unix time of its publication, in seconds."""
    headers = headers or {}
    deaths = headers.get("x-death")
    # The newest entry is first. Parsegate strips this header when it dead-letters a message, so it is never stale.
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
    """Return up to `MAX_HEADERS` short string headers. Senders can set values that cannot be published again."""
    pairs = ((name, value) for name, value in headers.items() if isinstance(name, str) and isinstance(value, str))
    return dict(islice((pair for pair in pairs if len(pair[1]) <= MAX_HEADER_CHARS), MAX_HEADERS))


def dead_letter_queue(letter_id: str) -> str:
    """Return the original queue of a dead letter. Raise `NotFound` if the id is malformed."""
    queue = letter_id.rpartition("-")[0]
    if queue not in QUEUES:
        raise NotFound(f"Dead letter {letter_id[:80]!r} not found.")
    return queue


def redact_urls(text: str) -> str:
    """Mask the password and query of every URL in a text."""
    return _URL.sub(lambda match: redact_url(match[0]), text)


def _from_timestamp(timestamp: int) -> datetime | None:
    try:
        return datetime.fromtimestamp(timestamp, UTC)
    except ValueError, OverflowError, OSError:
        return None  # out of range


def _redact_json(value: Any) -> Any:
    if isinstance(value, str):
        return redact_urls(value)
    if isinstance(value, dict):
        return {name: _redact_json(member) for name, member in value.items()}
    return [_redact_json(member) for member in value] if isinstance(value, list) else value
