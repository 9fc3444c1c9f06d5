"""Message validation: a queue accepts only well-formed messages for its own actors."""

import json
from datetime import UTC, datetime
from typing import Any, get_args
from uuid import UUID, uuid4

import pytest
from hypothesis import given
from hypothesis import strategies as st

from domain.wire.messages import (
    ACTORS,
    MAX_BODY_BYTES,
    QUEUES,
    ActorName,
    Message,
    MessageRefused,
    check_payload,
    declarations,
    validate_message,
)

DOCUMENT = "11111111-2222-4333-8444-555555555555"


def submit_body(**changes: Any) -> dict[str, Any]:
    body: dict[str, Any] = {
        "queue_name": "submit",
        "actor_name": "submit_document",
        "args": [],
        "kwargs": {"document_id": DOCUMENT, "source": "file:///srv/a.pdf"},
        "options": {},
        "message_id": "m-1",
        "message_timestamp": 1763900000000,
    }
    body.update(changes)
    return body


def encoded(body: object) -> bytes:
    return json.dumps(body).encode()


def test_the_example_of_the_interface_is_admitted() -> None:
    kwargs = {
        "document_id": DOCUMENT.upper(),
        "user_id": str(uuid4()),
        "source": "file:///srv/files/raw/a.pdf",
        "filename": "policy.pdf",
        "tier": "cost_effective",
        "correlation_id": str(uuid4()),
        "callback_url": "https://example.org/hook",
    }
    admitted = validate_message(encoded(submit_body(kwargs=kwargs)), "submit")
    assert admitted.kwargs == kwargs | {"document_id": DOCUMENT}
    assert (admitted.actor_name, admitted.queue_name) == ("submit_document", "submit")


def test_sender_supplied_options_are_discarded() -> None:
    smuggled = {"pipe_target": {"actor_name": "check_budget"}, "max_retries": 9999, "eta": 1, "throws": "x"}
    admitted = validate_message(encoded(submit_body(options=smuggled)), "submit")
    assert json.loads(admitted.encode())["options"] == {}


ARGUMENTS = {"document_id": DOCUMENT, "source": "file:///a"}


@pytest.mark.parametrize(
    ("changes", "named"),
    [
        *[({"options": options}, ["options"]) for options in ("", [1])],
        *[
            ({"actor_name": name}, ["actor_name", repr(name), "'submit'"])
            for name in ("start_parse", "os.system", None, ["submit_document"])
        ],
        *[({"queue_name": name}, ["queue_name", repr(name), "'submit'"]) for name in ("parse", "unknown", None)],
        ({"args": ["x"]}, ["args", "kwargs"]),
        ({"kwargs": None}, ["kwargs"]),
        ({"kwargs": {"document_id": DOCUMENT}}, ["kwargs.source"]),
        ({"kwargs": ARGUMENTS | {"mode": "real"}}, ["kwargs.mode"]),
        ({"kwargs": ARGUMENTS | {"only_if_local": True}}, ["kwargs.only_if_local"]),
        ({"kwargs": {"source": "file:///a"}}, ["document_id"]),
        ({"kwargs": ARGUMENTS | {"document_id": ""}}, ["document_id", "128"]),
        ({"kwargs": ARGUMENTS | {"shell": "rm"}}, ["shell"]),
        ({"kwargs": ARGUMENTS | {"priority": 1e9}}, ["priority"]),
        ({"kwargs": ARGUMENTS | {"tags": ["a", ""]}}, ["tags.1"]),
        *[({"message_id": value}, ["message_id", "200"]) for value in (7, "x" * 201)],
        *[({"message_timestamp": value}, ["message_timestamp"]) for value in ("now", True, 1.5)],
    ],
)
def test_anything_else_is_refused_with_its_reason(changes: dict[str, Any], named: list[str]) -> None:
    with pytest.raises(MessageRefused) as refused:
        validate_message(encoded(submit_body(**changes)), "submit")
    assert str(refused.value).startswith(named[0])
    assert all(name in str(refused.value) for name in named)
    assert refused.value.reason == "message_refused"


def test_args_options_and_timestamp_are_optional() -> None:
    payload = submit_body(message_id="x" * 200)
    for name in ("args", "options", "message_timestamp"):
        del payload[name]
    admitted = validate_message(encoded(payload), "submit")
    assert (admitted.message_id, admitted.message_timestamp) == ("x" * 200, 0)


def test_a_body_that_is_too_large_or_no_object_is_refused() -> None:
    for body, why in (
        (b"{}" + b" " * MAX_BODY_BYTES, str(MAX_BODY_BYTES)),
        (b"[]", "object"),
        (b"", "character 0"),
    ):
        with pytest.raises(MessageRefused) as refused:
            validate_message(body, "submit")
        assert why in str(refused.value).replace(",", "")
    assert validate_message(encoded(submit_body()).ljust(MAX_BODY_BYTES), "submit").message_id == "m-1"


@pytest.mark.parametrize(
    "body", [b"", b"not json", b"[]", b"null", b'"text"', b"\xff\xfe", b"[" * 100_000, b"{}" + b" " * MAX_BODY_BYTES]
)
def test_body_that_is_not_a_json_object_is_rejected(body: bytes) -> None:
    with pytest.raises(MessageRefused):
        validate_message(body, "submit")


def with_options(options: str) -> bytes:
    """Build a submission with this raw JSON text inside its `options`."""
    kwargs = {"document_id": DOCUMENT, "source": "file:///srv/a.pdf", "options": {"version": "HERE"}}
    return encoded(submit_body(kwargs=kwargs)).replace(b'"HERE"', options.encode())


def nested(levels: int) -> list[Any]:
    return [nested(levels - 1)] if levels else []


UNSTORABLE = {
    "300 levels": ("[" * 300 + "]" * 300, "nested"),
    "NaN": ("NaN", "NaN"),
    "infinite": ("-Infinity", "Infinity"),
    "a large float": ("1e999", "number"),
    "beyond 64 bits": (str(2**63), "number"),
    "below 64 bits": (str(-(2**63) - 1), "number"),
    "5000 digits": ("1" * 5000, "number"),
    "NUL": (r'"a\u0000"', "NUL"),
    "NUL in a name": (r'{"\u0000": 1}', "NUL"),
    "half a pair": (r'"\ud800"', "surrogate"),
}
"""JSON to Python, but nothing that can be stored and passed on."""


@pytest.mark.parametrize(("options", "why"), UNSTORABLE.values(), ids=UNSTORABLE)
def test_unstorable_json_is_rejected(options: str, why: str) -> None:
    with pytest.raises(MessageRefused, match=why):
        validate_message(with_options(options), "submit")


@pytest.mark.parametrize("number", [-(2**63), 2**63 - 1, 1.5])
def test_numbers_come_through_as_they_are(number: float) -> None:
    assert validate_message(with_options(str(number)), "submit").kwargs["options"] == {"version": number}


@pytest.mark.parametrize("value", [{"deep": nested(300)}, {"a": b"\xff"}])
def test_a_payload_that_is_no_json_is_refused(value: object) -> None:
    with pytest.raises(MessageRefused, match="JSON"):
        check_payload(ACTORS["submit_document"], {"document_id": DOCUMENT, "source": "file:///a", "options": value})


def assert_valid_or_rejected(body: bytes, queue: str) -> None:
    """An accepted message targets an actor of the queue and can be encoded, stored and republished."""
    try:
        admitted = validate_message(body, queue)
    except MessageRefused as error:
        str(error).encode()
        return
    assert ACTORS[admitted.actor_name].queue == queue
    assert validate_message(admitted.encode(), queue) == admitted
    text = json.dumps(dict(admitted.kwargs), allow_nan=False, ensure_ascii=False)
    text.encode()
    assert "\\u0000" not in text


@given(
    st.binary(max_size=300) | st.text(st.sampled_from('[]{}",:0e-\\u\ud800NaI'), max_size=99), st.sampled_from(QUEUES)
)
def test_arbitrary_bytes_raise_only_message_refused(body: bytes | str, queue: str) -> None:
    assert_valid_or_rejected(body.encode(errors="surrogatepass") if isinstance(body, str) else body, queue)


texts = st.text() | st.text(st.characters(codec=None)) | st.sampled_from(["\0", "\ud800", DOCUMENT, "submit"])
json_values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | texts,
    lambda inner: st.lists(inner) | st.dictionaries(texts, inner),
    max_leaves=8,
)


@pytest.mark.slow
@given(st.sampled_from(sorted(submit_body())), json_values)
def test_arbitrary_field_values_raise_only_message_refused(field: str, value: Any) -> None:
    assert_valid_or_rejected(encoded(submit_body(**{field: value})), "submit")


@pytest.mark.slow
@given(st.data(), st.sampled_from(sorted(ACTORS)))
def test_arbitrary_payloads_raise_only_message_refused(data: st.DataObject, actor_name: str) -> None:
    spec = ACTORS[actor_name]
    names = st.sampled_from(sorted(spec.payload.model_fields) or ["job_id"]) | texts
    known = {"job_id": DOCUMENT, "delivery_id": DOCUMENT, "document_id": DOCUMENT, "source": "file:///srv/a.pdf"}
    payload: dict[str, Any] = {name: value for name, value in known.items() if name in spec.payload.model_fields}
    payload |= dict(data.draw(st.lists(st.tuples(names, json_values), max_size=3)))
    assert_valid_or_rejected(
        encoded(submit_body(actor_name=actor_name, queue_name=spec.queue, kwargs=payload)), spec.queue
    )


def test_a_delay_queue_counts_as_its_own_queue() -> None:
    assert (
        validate_message(encoded(submit_body(queue_name="submit.DQ", options={"eta": 1})), "submit.DQ").queue_name
        == "submit"
    )


@pytest.mark.parametrize("name", [name for name in ACTORS if name not in {"submit_document", "ingest_003", "notify"}])
def test_internal_messages_pass_validation(name: str) -> None:
    payload = dict.fromkeys(ACTORS[name].payload.model_fields.keys() & {"job_id", "document_id"}, DOCUMENT)
    message = Message(name, payload, "m-2", 1)
    assert validate_message(message.encode(), ACTORS[name].queue) == message


def test_dead_letter_queues_are_declared_before_their_source_queues() -> None:
    declared = [arguments.get("queue") for method, arguments in declarations() if method == "queue_declare"]
    for queue in QUEUES:
        assert declared.index(f"{queue}.XQ") < declared.index(queue) < declared.index(f"{queue}.DQ")


def test_actor_message_has_timestamp_headers_and_unique_id() -> None:
    now = datetime(2026, 12, 1, tzinfo=UTC)
    made = [Message.for_actor("start_parse", now, {"tenant": "acme"}, job_id=UUID(DOCUMENT)) for _ in range(2)]
    assert made[0].message_id != made[1].message_id
    assert made[0].headers == {"job_id": DOCUMENT, "tenant": "acme"}
    assert json.loads(made[0].encode()) == {
        "queue_name": "parse",
        "actor_name": "start_parse",
        "args": [],
        "kwargs": {"job_id": DOCUMENT},
        "options": {},
        "message_id": made[0].message_id,
        "message_timestamp": 1_796_083_200_000,
    }
    assert Message.for_actor("check_waiting", now).headers == {}


def test_queue_and_exchange_declarations_are_unchanged() -> None:
    """RabbitMQ refuses to declare a queue again with other arguments: a change needs a migration."""
    declared = list(declarations())
    assert [arguments["queue"] for method, arguments in declared if method == "queue_declare"] == [
        f"{queue}{ending}" for queue in QUEUES for ending in (".XQ", "", ".DQ")
    ]
    assert declared[:2] == [
        (
            "queue_declare",
            {
                "queue": "submit.XQ",
                "durable": True,
                "arguments": {"x-queue-type": "quorum", "x-delivery-limit": 2_147_483_647},
            },
        ),
        (
            "queue_declare",
            {
                "queue": "submit",
                "durable": True,
                "arguments": {
                    "x-queue-type": "quorum",
                    "x-delivery-limit": 50,
                    "x-overflow": "reject-publish",
                    "x-dead-letter-strategy": "at-least-once",
                    "x-dead-letter-exchange": "",
                    "x-dead-letter-routing-key": "submit.XQ",
                },
            },
        ),
    ]
    assert declared[-3:] == [
        ("exchange_declare", {"exchange": "parsegate.submit", "exchange_type": "fanout", "durable": True}),
        ("exchange_declare", {"exchange": "parsegate.events", "exchange_type": "topic", "durable": True}),
        ("queue_bind", {"queue": "submit", "exchange": "parsegate.submit"}),
    ]


def test_every_name_that_mypy_accepts_is_an_actor():
    assert set(get_args(ActorName)) == set(ACTORS)
