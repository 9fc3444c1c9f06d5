"""Generates the reference for RabbitMQ messages and events, as Markdown and AsyncAPI."""

import inspect
import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from pydantic import TypeAdapter

from domain.job.submission import Submission
from domain.wire.events import EVENT_DATA_TYPES, EventType
from domain.wire.messages import EVENTS_EXCHANGE, SUBMIT_EXCHANGE
from domain.wire.submit_message import VERSION_FIELDS, SubmitMessage
from tests.support.docs.reference_tables import NOTE, table

EVENTS: Final[Mapping[EventType, str]] = {
    EventType.PARSED: "A result was stored.",
    EventType.FAILED: "A job ended without a result or was cancelled, or a message was refused.",
    EventType.DEFERRED: "A job is waiting for budget or for the provider's credits. `message` says until when.",
    EventType.THRESHOLD: "A budget reached one of `PARSEGATE_BUDGET_THRESHOLDS`, given in `percent`.",
    EventType.EXHAUSTED: "A document did not fit a budget, for the first time in the budget's window. Also sent, "
    "with `budget` set to `account`, when the provider account runs out of credits.",
    EventType.DRIFT: "A billing discrepancy was found.",
    EventType.DEGRADED: "The circuit breaker of a provider endpoint opened. `why` gives the cause.",
    EventType.RECOVERED: "Calls to the provider endpoint resumed.",
    EventType.BATCH_COMPLETED: "The last job of a batch finished.",
    EventType.ENDPOINT_DISABLED: "A callback receiver was disabled after failing for three days.",
    EventType.DELETION_REQUESTED: "Someone deleted a document, or blocked its id.",
    EventType.TENANT_DELETED: "A tenant's deletion finished.",
}


def events_page() -> str:
    """Render the events page."""
    forms = dict.fromkeys(EVENT_DATA_TYPES.values())
    return (
        f"{NOTE}# Events\n\nEvents are CloudEvents 1.0 in JSON, and all are published on the exchange "
        f"`{EVENTS_EXCHANGE}`. Document events also go to the request's [`callback_url`](../callbacks.md), and budget "
        "events to the [alert URL](../guides/spending.md#alerts). An event's `data` has a `correlation_id` and the "
        "fields below, whose types are in [asyncapi.json](asyncapi.json).\n" + "".join(map(_events_section, forms))
    )


def _events_section(form: Any) -> str:
    """Render the events that share one form of data."""
    events = [event for event in EventType if EVENT_DATA_TYPES[event] is form]
    names = ", ".join(f"`{event}`" for event in events)
    description = " ".join(inspect.cleandoc(form.__doc__ or "").split()).replace("``", "`")
    fields = ", ".join(f"`{name}`" for name in TypeAdapter(form).json_schema()["properties"])
    occasions = ""
    if len(events) > 1:
        occasions = "".join(f"- `{event}`: {EVENTS[event]}\n" for event in events) + "\n"
    return f"\n## {names}\n\n{occasions}{description}\n\nFields: {fields}.\n"


def request_fields_page() -> str:
    """Render the request fields page."""
    return (
        f"{NOTE}# Request fields\n\nThese fields are the JSON of a message to the `{SUBMIT_EXCHANGE}` exchange, "
        "or the JSON body or form of `POST /v1/documents`. Over HTTP, `document_id` is optional, and `source` is "
        "replaced by `source_url` or a `file` part. A message requires a `source`. "
        "In JSON, `null` means that a field is not set, and `[]` may stand for an empty object.\n\n"
        f"{_fields_table(Submission, Submission.model_fields)}\n## Versions\n\n"
        "Only a message can [save or delete a version of a file](../versions.md). It then has no `document_id`.\n\n"
        f"{_fields_table(SubmitMessage, VERSION_FIELDS)}"
    )


def _fields_table(model: Any, names: Iterable[str]) -> str:
    about = dict(re.findall(r"^ {4}(\w+): (.+(?:\n {8}.+)*)", inspect.cleandoc(model.__doc__), re.MULTILINE))
    schema = model.model_json_schema()
    rows = []
    for name in names:
        field_schema = schema["properties"][name]
        default = f"`{field_schema['default']}`" if field_schema.get("default") else ""
        if name in schema["required"]:
            default = "required"
        description = " ".join(about[name].split()).replace("``", "`")
        rows.append((f"`{name}`", _kind(field_schema, schema["$defs"]), default, description))
    return table(("Field", "Type", "Default", "Description"), *rows)


def _kind(said: Mapping[str, Any], known: Mapping[str, Any] | None = None) -> str:
    """A field's JSON type, for people.

    Args:
        known: what `$ref` may name.
    """
    if "anyOf" in said:
        return " or ".join(_kind(one, known) for one in said["anyOf"])
    if known and "$ref" in said:
        return _kind(known[said["$ref"].rpartition("/")[2]])
    if "enum" in said:
        return ", ".join(f"`{one}`" for one in said["enum"])
    return str(said.get("format") or said.get("type") or "text")


def asyncapi() -> dict[str, Any]:
    """Build the AsyncAPI 3.0 document."""
    kwargs = SubmitMessage.model_json_schema(ref_template="#/components/schemas/{model}")
    kwargs["title"] = Submission.__name__
    kwargs["description"] = "\n\n".join(inspect.cleandoc(model.__doc__) for model in (Submission, SubmitMessage))
    kwargs["anyOf"] = [{"required": kwargs.pop("required")}, {"required": ["version_of", "version"]}]
    schemas = kwargs.pop("$defs", {})
    text = {"type": "string"}
    message = {
        "type": "object",
        "required": ["queue_name", "actor_name", "kwargs"],
        "properties": {
            "queue_name": {"const": "submit"},
            "actor_name": {"const": "submit_document"},
            "args": {"type": "array", "maxItems": 0},
            "options": {"type": "object"},
            "message_id": {**text, "maxLength": 200},
            "message_timestamp": {"type": "integer", "description": "Milliseconds since 1970, UTC."},
            "kwargs": kwargs,
        },
    }
    envelope: dict[str, Any] = {
        "type": "object",
        "required": ["specversion", "id", "source", "type", "subject", "time", "data"],
        "properties": {
            "specversion": {"const": "1.0"},
            "id": {**text, "description": "Stays the same when the event is redelivered."},
            "source": text,
            "type": text,
            "subject": {**text, "description": "The id or name of what the event concerns, such as a job."},
            "time": {**text, "format": "date-time"},
            "datacontenttype": {"const": "application/json"},
            "text": {**text, "description": "Only in budget events: a sentence for people, in Slack's format."},
        },
    }
    events = {_name(one): _message(one, envelope) for one in EventType}
    return {
        "asyncapi": "3.0.0",
        "info": {"title": "Parsegate", "version": "1", "description": "Submit documents and receive events."},
        "defaultContentType": "application/json",
        "channels": _channels(events),
        "operations": {
            "takeOrder": {"action": "receive", "channel": {"$ref": "#/channels/orders"}},
            "takeOrderFromQueue": {"action": "receive", "channel": {"$ref": "#/channels/ordersToQueue"}},
            "tell": {"action": "send", "channel": {"$ref": "#/channels/events"}},
        },
        "components": {
            "schemas": schemas,
            "messages": {
                "order": {"summary": "A request to parse a document.", "payload": message},
                "plainOrder": {"summary": "The same request without Dramatiq's envelope.", "payload": kwargs},
                **events,
            },
        },
    }


def _channels(events: Iterable[str]) -> dict[str, Any]:
    """Where messages come from and go to.

    Args:
        events: their names among the messages.
    """
    order = {name: {"$ref": f"#/components/messages/{name}"} for name in ("order", "plainOrder")}
    return {
        "orders": {
            "address": SUBMIT_EXCHANGE,
            "messages": order,
            "bindings": {"amqp": {"is": "routingKey", "exchange": {"name": SUBMIT_EXCHANGE, "type": "fanout"}}},
        },
        "ordersToQueue": {
            "address": "submit",
            "description": "Publish to the default exchange with the queue name as the routing key.",
            "messages": order,
            "bindings": {"amqp": {"is": "queue", "queue": {"name": "submit", "durable": True}}},
        },
        "events": {
            "address": "{type}",
            "parameters": {"type": {"enum": [one.value for one in EventType]}},
            "messages": {name: {"$ref": f"#/components/messages/{name}"} for name in events},
            "bindings": {"amqp": {"is": "routingKey", "exchange": {"name": EVENTS_EXCHANGE, "type": "topic"}}},
        },
    }


def _name(event_type: EventType) -> str:
    """Its name among the messages, such as `documentParsed`."""
    first, *others = event_type.value.split(".")
    return first + "".join(map(str.capitalize, others))


def _message(event_type: EventType, envelope: Mapping[str, Any]) -> dict[str, Any]:
    """An event as AsyncAPI says it."""
    data = TypeAdapter(EVENT_DATA_TYPES[event_type]).json_schema()
    data["properties"].setdefault("correlation_id", {"type": "string", "format": "uuid"})
    properties = {**envelope["properties"], "type": {"const": event_type.value}, "data": data}
    return {
        "summary": EVENTS[event_type],
        "contentType": "application/cloudevents+json",
        "payload": {**envelope, "properties": properties},
    }
