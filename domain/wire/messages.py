"""Message formats for each queue, and their validation.

The format is Dramatiq's plain JSON, so any language can publish a message. Dramatiq runs whichever actor a body names
and trusts its options, so `validate_message` accepts only the messages that belong on a queue.
A submission may also be plain JSON: its fields alone, without Dramatiq's envelope.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from hashlib import sha256
from typing import Annotated, Any, Final, Literal
from uuid import UUID, uuid4

from pydantic import BaseModel, ConfigDict, StringConstraints, ValidationError

from domain.errors import RequestRejected
from domain.job.options import restore_empty_sections
from domain.job.price_fields import refuse_ignored, submission_terms
from domain.job.submission import Submission
from domain.settings import Mode
from domain.wire.strict_json import parse_json, write_json
from domain.wire.submit_message import SubmitMessage
from domain.wire.webhook_003 import MAX_003_FIELD_CHARS, Status003

MAX_BODY_BYTES: Final = 1024 * 1024
"""Messages carry ids, not documents."""
ENVELOPE_FIELDS: Final = frozenset({"actor_name", "queue_name", "args", "kwargs"})
"""A body with one of these is a Dramatiq message. Not `options`, which a submission has too."""

STAGED_003: Final = "staging/{job_id}.003-{event_id}"
"""The store path of a staged "003" result. It starts with the job id so that erasure finds it."""
SUBMIT_EXCHANGE: Final = "parsegate.submit"
EVENTS_EXCHANGE: Final = "parsegate.events"
DELIVERY_LIMIT: Final = 50
"""Deliveries before RabbitMQ dead-letters a message.

A worker crash counts against every prefetched message, and so does every ten minutes of waiting for the database; 50
allows for both.
"""

UNLIMITED_DELIVERIES: Final = 2**31 - 1
"""The highest possible limit, because RabbitMQ 3 has no value for unlimited."""


class MessageRefused(RequestRejected):
    """An invalid message. It is dead-lettered with this reason."""

    reason = "message_refused"


class JobMessage(BaseModel):
    """Asks an actor to process one job."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    job_id: UUID


class QueueMessage(BaseModel):
    """Asks an actor to process everything that is due."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)


MAX_EVENT_FIELD_CHARS: Final = 200
"""The gateway truncates a webhook's string fields to this length."""
BodyHash = Annotated[str, StringConstraints(pattern=r"^[0-9a-f]{64}$")]
"""The hex SHA-256 of a webhook's body, recorded if the event turns out to be late or invalid."""


class EventMessage(JobMessage):
    """Asks an actor to check a job after a verified webhook from the provider.

    Args:
        event_id: the provider's id of the event.
        event_type: such as ``parse.success``; unknown names are accepted.
        provider_job_id: the provider's job id, which is verified with a `GET`.
    """

    event_id: Annotated[str, StringConstraints(max_length=MAX_EVENT_FIELD_CHARS)] | None = None
    event_type: Annotated[str, StringConstraints(max_length=MAX_EVENT_FIELD_CHARS)] | None = None
    provider_job_id: Annotated[str, StringConstraints(max_length=MAX_EVENT_FIELD_CHARS)] | None = None
    body_sha256: BodyHash | None = None


class Event003Message(JobMessage):
    """A verified "003" webhook for a job.

    Args:
        parse_job_id: the parser's job id.
        result_path: the store path of the staged result.
        error: why the parse failed.
    """

    status: Status003
    parse_job_id: Annotated[str, StringConstraints(max_length=MAX_003_FIELD_CHARS)] | None = None
    result_path: Annotated[str, StringConstraints(pattern=r"^staging/[0-9a-f-]{36}\.003-[0-9a-f-]{36}$")] | None = None
    error: Annotated[str, StringConstraints(max_length=MAX_003_FIELD_CHARS)] | None = None
    body_sha256: BodyHash | None = None


class DeliveryMessage(BaseModel):
    """Asks an actor to send a callback delivery that is due."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    delivery_id: UUID


class DocumentMessage(BaseModel):
    """Asks an actor to process one document."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    document_id: UUID


ActorName = Literal[
    "submit_document",
    "fetch_source",
    "check_budget",
    "check_waiting",
    "upload_file",
    "start_parse",
    "search_in_doubt",
    "reconcile",
    "ingest_result",
    "ingest_003",
    "refetch_result",
    "fetch_missing_files",
    "recheck_zero_costs",
    "refresh_versions",
    "review_versions",
    "erase_document",
    "notify",
]
"""The keys of `ACTORS`, so that mypy rejects a misspelled name."""
SUBMIT_ACTOR: Final[ActorName] = "submit_document"
"""For comparisons with the name in one of Dramatiq's messages, which mypy cannot check."""


@dataclass(frozen=True)
class ActorSpec:
    """Where an actor's messages go, and what they contain."""

    queue: str
    payload: type[BaseModel]


ACTORS: Final[Mapping[ActorName, ActorSpec]] = {
    "submit_document": ActorSpec("submit", SubmitMessage),
    "fetch_source": ActorSpec("submit", JobMessage),
    "check_budget": ActorSpec("budget-check", JobMessage),
    "check_waiting": ActorSpec("budget-check", QueueMessage),
    "upload_file": ActorSpec("parse", JobMessage),
    "start_parse": ActorSpec("parse", JobMessage),
    "search_in_doubt": ActorSpec("parse", JobMessage),
    "reconcile": ActorSpec("parse", QueueMessage),
    "ingest_result": ActorSpec("result-ingest", EventMessage),
    "ingest_003": ActorSpec("result-ingest", Event003Message),
    "refetch_result": ActorSpec("result-ingest", JobMessage),
    "fetch_missing_files": ActorSpec("result-ingest", JobMessage),
    "recheck_zero_costs": ActorSpec("result-ingest", JobMessage),
    "refresh_versions": ActorSpec("result-ingest", QueueMessage),
    "review_versions": ActorSpec("result-ingest", JobMessage),
    "erase_document": ActorSpec("result-ingest", DocumentMessage),
    "notify": ActorSpec("notify", DeliveryMessage),
}
"""Actor and queue names are public. `actors.registry` binds each name to its function."""
_NO_LABELS: Final[Mapping[str, str]] = {}
QUEUES: Final = tuple(dict.fromkeys(spec.queue for spec in ACTORS.values()))


@dataclass(frozen=True)
class Message:
    """A Dramatiq message.

    Args:
        kwargs: JSON values.
        message_timestamp: Unix time in milliseconds.
        labels: informational headers, such as the tenant. No code depends on them.
    """

    actor_name: ActorName
    kwargs: Mapping[str, Any]
    message_id: str
    message_timestamp: int
    labels: Mapping[str, str] = field(default_factory=dict, compare=False)
    queue_name: str = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "queue_name", ACTORS[self.actor_name].queue)

    @classmethod
    def for_actor(
        cls, actor_name: ActorName, now: datetime, labels: Mapping[str, str] = _NO_LABELS, /, **ids: UUID
    ) -> Message:
        """Build a message that runs an actor now instead of waiting for the scheduler."""
        kwargs = {name: str(value) for name, value in ids.items()}
        return cls(actor_name, kwargs, str(uuid4()), int(now.timestamp() * 1000), labels)

    @property
    def headers(self) -> dict[str, str]:
        """The job id and labels, for operators who inspect a queue."""
        job_id = self.kwargs.get("job_id")
        return dict(self.labels) if job_id is None else {"job_id": str(job_id), **self.labels}

    def encode(self) -> bytes:
        """Serialize the message in Dramatiq's JSON format."""
        body = {
            "queue_name": self.queue_name,
            "actor_name": self.actor_name,
            "args": [],
            "kwargs": dict(self.kwargs),
            "options": {},
            "message_id": self.message_id,
            "message_timestamp": self.message_timestamp,
        }
        return write_json(body)


def validate_message(body: bytes, queue: str, exchange: str = "") -> Message:
    """Validate a body delivered by `queue` and return its message. The sender's options are discarded.

    Args:
        queue: a delay queue (``.DQ``) counts as its base queue. The delay is dropped: jobs wait in the database.
        exchange: the exchange it was published to. `SUBMIT_EXCHANGE` accepts only submissions.

    Raises:
        MessageRefused: the message is invalid.
    """
    fields = normalize_fields(_decode(body))
    queue = queue.removesuffix(".DQ")
    # The exchange cannot decide this: a replayed dead letter arrives through the default one.
    if queue == ACTORS["submit_document"].queue and ENVELOPE_FIELDS.isdisjoint(fields):
        return _plain_submission(fields, body)
    actor_name = _actor_of_queue(fields.get("actor_name"), queue)
    spec = ACTORS[actor_name]
    if exchange == SUBMIT_EXCHANGE and spec.payload is not SubmitMessage:
        raise MessageRefused(f"actor_name {_short_repr(actor_name)} is not allowed on the exchange {exchange}")
    queue_name = fields.get("queue_name")
    if not isinstance(queue_name, str) or queue_name.removesuffix(".DQ") != queue:
        raise MessageRefused(f"queue_name {_short_repr(queue_name)} does not match the delivering queue {queue!r}")
    if fields.get("args", []) != []:
        raise MessageRefused("args must be an empty list; pass all arguments in kwargs")
    if not isinstance(fields.get("options", {}), dict):
        raise MessageRefused("options must be an object")
    message_id, timestamp = fields.get("message_id", ""), fields.get("message_timestamp", 0)
    if not isinstance(message_id, str) or len(message_id) > 200:
        raise MessageRefused("message_id must be a string of at most 200 characters")
    if not isinstance(timestamp, int) or isinstance(timestamp, bool):
        raise MessageRefused("message_timestamp must be a whole number of milliseconds")
    kwargs = check_payload(spec, fields.get("kwargs"))
    if spec.payload is SubmitMessage:
        _check_envelope(fields, SubmitMessage.model_validate(kwargs))
    return Message(actor_name, kwargs, message_id, timestamp)


def _actor_of_queue(given_name: object, queue: str) -> ActorName:
    for name, spec in ACTORS.items():
        if name == given_name and spec.queue == queue:
            return name
    raise MessageRefused(f"actor_name {_short_repr(given_name)} is not an actor of queue {queue!r}")


def _plain_submission(fields: dict[str, Any], body: bytes) -> Message:
    """The message id only connects the log lines of redeliveries. The `document_id` prevents a second job."""
    kwargs = check_payload(ACTORS["submit_document"], fields, prefix="")
    return Message("submit_document", kwargs, message_id=sha256(body).hexdigest()[:32], message_timestamp=0)


def _check_envelope(fields: Mapping[str, Any], submission: Submission) -> None:
    """Refuse a price field beside `kwargs`. Dramatiq's `options` are easily mistaken for the parse options."""
    outside = [(name, value) for name, value in fields.items() if name != "options"]
    outside += fields.get("options", {}).items()
    try:
        refuse_ignored(outside, submission_terms(submission), "Put it in kwargs, and parse options in kwargs.options.")
    except RequestRejected as error:
        raise MessageRefused(str(error)) from None


def check_payload(spec: ActorSpec, kwargs: object, *, prefix: str = "kwargs.") -> dict[str, Any]:
    """Validate `kwargs` and return them as JSON values with canonical ids. Raise `MessageRefused` if invalid.

    Args:
        prefix: where the fields are in the sender's body, for error messages.
    """
    if not isinstance(kwargs, dict):
        raise MessageRefused("kwargs must be an object")
    try:
        payload = spec.payload.model_validate(normalize_fields(kwargs) if spec.payload is SubmitMessage else kwargs)
    except ValidationError as error:
        raise MessageRefused(describe_validation_error(error)) from None
    if isinstance(payload, SubmitMessage):
        _check_submission(payload, prefix)
    try:
        return payload.model_dump(mode="json", exclude_unset=True)
    except (ValueError, RecursionError, OverflowError) as error:
        raise MessageRefused(f"kwargs cannot be serialized as JSON: {type(error).__name__}") from None


def _check_submission(submission: SubmitMessage, prefix: str) -> None:
    if submission.source is None and not submission.delete:
        other_way = "" if submission.version is None else f", or set {prefix}delete to true to delete the file"
        raise MessageRefused(f"{prefix}source is required; set it to the document's URL{other_way}")
    if submission.mode not in (None, Mode.LOCAL):
        raise MessageRefused(f"{prefix}mode can only be mock in a message; set another over HTTP with an admin token")
    if submission.only_if_local or submission.upload_local:
        raise MessageRefused(f"{prefix}only_if_local and upload_local are not allowed in a message; use HTTP")


def read_submission(fields: Mapping[str, Any]) -> Submission:
    """Build a submission from the JSON values of an HTTP request. Raises `ValidationError`."""
    return Submission.model_validate(normalize_fields(fields))


def normalize_fields(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Drop the nulls that Go and Java write for unset fields, and read PHP's `[]` as an empty object."""
    values = {name: value for name, value in fields.items() if value is not None}
    if "options" in values:
        values["options"] = restore_empty_sections(values["options"])
    if values.get("metadata") == []:
        values["metadata"] = {}
    return values


def describe_validation_error(error: ValidationError) -> str:
    """Describe the first error in one sentence. The value is omitted because it may be a secret."""
    first = error.errors(include_url=False, include_context=False, include_input=False)[0]
    location = ".".join(str(part) for part in first["loc"]) or "the body"
    return f"{location}: {first['msg'][0].lower()}{first['msg'][1:]}"


def queue_arguments(queue: str) -> dict[str, Any]:
    """Return the arguments of a quorum queue that dead-letters rejected and repeatedly failing messages to ``.XQ``."""
    return {
        "x-queue-type": "quorum",
        "x-delivery-limit": DELIVERY_LIMIT,
        "x-overflow": "reject-publish",
        "x-dead-letter-strategy": "at-least-once",
        "x-dead-letter-exchange": "",
        "x-dead-letter-routing-key": f"{queue}.XQ",
    }


def dead_letter_arguments() -> dict[str, Any]:
    """Return the arguments of a dead-letter queue (``.XQ``).

    Inspecting a dead letter requeues it, which counts as a delivery. Since RabbitMQ 4.0, a quorum queue without an
    explicit limit drops a message after 20 deliveries.
    """
    return {"x-queue-type": "quorum", "x-delivery-limit": UNLIMITED_DELIVERIES}


def declarations() -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield (channel method, arguments) for every queue, exchange and binding, dead-letter queues first.

    ``.XQ`` has no TTL, because dead letters are never deleted silently.
    """
    for queue in QUEUES:
        yield "queue_declare", {"queue": f"{queue}.XQ", "durable": True, "arguments": dead_letter_arguments()}
        for name in (queue, f"{queue}.DQ"):
            yield "queue_declare", {"queue": name, "durable": True, "arguments": queue_arguments(queue)}
    yield "exchange_declare", {"exchange": SUBMIT_EXCHANGE, "exchange_type": "fanout", "durable": True}
    yield "exchange_declare", {"exchange": EVENTS_EXCHANGE, "exchange_type": "topic", "durable": True}
    yield "queue_bind", {"queue": "submit", "exchange": SUBMIT_EXCHANGE}


def _decode(body: bytes) -> dict[str, Any]:
    if len(body) > MAX_BODY_BYTES:
        raise MessageRefused(f"the body is {len(body):,} bytes, over the limit of {MAX_BODY_BYTES:,}")
    try:
        fields = parse_json(body)
    except ValueError as error:
        raise MessageRefused(f"the body is invalid: {error}") from None
    if not isinstance(fields, dict):
        raise MessageRefused("the body is not a JSON object")
    return fields


def _short_repr(value: object) -> str:
    return repr(value)[:80]
