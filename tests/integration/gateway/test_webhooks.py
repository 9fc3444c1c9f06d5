"""Provider webhooks: which are accepted, which are rejected, and that 204 means durably queued."""

import json
from collections.abc import Iterator
from hashlib import sha256
from pathlib import Path
from uuid import uuid4

import httpx
import pytest
import structlog

from domain.wire.messages import ACTORS, check_payload
from models.db.database import open_database
from tests.support.gateway_harness import (
    EVENT,
    Gateway,
    RawConnection,
    RecordingPublisher,
    running_gateway,
    settings_of,
    sign,
)

JOB = "6f1ed002-ab5e-4f3a-9d2c-1f0f0a0b0c0d"
OTHER_JOB = "7f1ed002-ab5e-4f3a-9d2c-1f0f0a0b0c0d"
BODY = json.dumps(EVENT).encode()
MIB = 1024 * 1024
MISSING: list[str] = []
"""No signature header at all."""


@pytest.fixture
def publisher() -> RecordingPublisher:
    return RecordingPublisher()


@pytest.fixture
def gateway(tmp_path: Path, publisher: RecordingPublisher) -> Iterator[Gateway]:
    # No such server: whatever used the database here would fail.
    open_database("postgresql://nobody:nothing@127.0.0.1:1/none")
    with running_gateway(tmp_path, publisher=lambda _: publisher) as gateway:
        yield gateway


def post(gateway: Gateway, body: bytes, signatures: list[str], job_id: str = JOB) -> tuple[int, dict[str, str], bytes]:
    """A request over a raw socket, with as many signature headers as wanted."""
    lines = [f"POST /webhooks/llamaparse/{job_id} HTTP/1.1", "Host: x", f"Content-Length: {len(body)}"]
    with RawConnection(gateway.address) as connection:
        connection.send("\n".join([*lines, *(f"LC-Signature: {signature}" for signature in signatures)]), body)
        return connection.answer()


def test_chunked_and_plain_events_get_the_same_response(gateway: Gateway, publisher: RecordingPublisher) -> None:
    signed = {"LC-Signature": sign(JOB, BODY), "Correlation-Id": OTHER_JOB}
    lines = [
        f"POST /webhooks/llamaparse/{JOB} HTTP/1.1",
        "Host: x",
        *(f"{name}: {value}" for name, value in signed.items()),
    ]
    answers = []
    for head, body in (
        (f"Content-Length: {len(BODY)}", BODY),
        ("Transfer-Encoding: chunked", b"%x\r\n%s\r\n0\r\n\r\n" % (len(BODY), BODY)),
    ):
        with RawConnection(gateway.address) as connection:
            connection.send("\n".join([*lines, head]), body)
            status, headers, content = connection.answer()
            answers.append((status, headers | {"date": ""}, content))
    assert answers[0] == answers[1]
    assert answers[0][1]["correlation-id"] == OTHER_JOB
    assert len(publisher.sent) == 2


def test_signed_event_is_passed_on(gateway: Gateway, publisher: RecordingPublisher) -> None:
    """204, and one message that the queue's own rules admit."""
    answer = gateway.post_event(JOB)
    assert (answer.status_code, answer.content) == (204, b"")
    [message] = publisher.sent
    assert (message.actor_name, message.queue_name) == ("ingest_result", "result-ingest")
    assert check_payload(ACTORS["ingest_result"], dict(message.kwargs)) == {
        "job_id": JOB,
        "body_sha256": sha256(BODY).hexdigest(),
        "event_id": EVENT["event_id"],
        "event_type": "parse.success",
        "provider_job_id": "pjb-1",
    }


def test_provider_s_default_format_is_a_json_string_that_holds_json(
    gateway: Gateway, publisher: RecordingPublisher
) -> None:
    """`webhook_output_format: string`: both formats make the same message."""
    assert gateway.post_event(JOB).status_code == 204
    assert gateway.post_event(JOB, json.dumps(json.dumps(EVENT)).encode()).status_code == 204
    first, second = publisher.sent
    assert {**first.kwargs, "body_sha256": None} == {**second.kwargs, "body_sha256": None}


@pytest.mark.parametrize(
    ("event", "said"),
    [
        ({}, {}),
        ({"event_type": "parse.never_heard_of", "data": {"job_id": "pjb-2", "x": [1]}, "new": {"a": 1}},
         {"event_type": "parse.never_heard_of", "provider_job_id": "pjb-2"}),
        ({"event_id": 7, "event_type": ["parse.success"], "data": "no object"}, {}),
        ({"event_id": "x" * 5000, "data": {"id": "pjb-3"}}, {"event_id": "x" * 200, "provider_job_id": "pjb-3"}),
        ({"data": {"job_id": {"a": 1}, "id": "pjb-4"}}, {}),
    ],
)  # fmt: skip
def test_event_fields_are_trimmed_to_the_message_schema(
    gateway: Gateway, publisher: RecordingPublisher, event: dict[str, object], said: dict[str, str]
) -> None:
    """Unknown event types and fields are accepted, and mistyped fields dropped. A message is always enqueued."""
    body = json.dumps(event).encode()
    assert gateway.post_event(JOB, body).status_code == 204
    [message] = publisher.sent
    assert dict(message.kwargs) == {"job_id": JOB, "body_sha256": sha256(body).hexdigest(), **said}
    check_payload(ACTORS["ingest_result"], dict(message.kwargs))


SIGNED = sign(JOB, BODY)
REFUSED = {
    "missing": (MISSING, BODY),
    "empty": ([""], BODY),
    "doubled": ([SIGNED, SIGNED], BODY),
    "right, then wrong": ([SIGNED, "sha256=" + "0" * 64], BODY),
    "both in one header": ([f"{SIGNED}, {SIGNED}"], BODY),
    "without its prefix": ([SIGNED.removeprefix("sha256=")], BODY),
    "another prefix": ([SIGNED.replace("sha256", "sha512")], BODY),
    "upper-case hex": (["sha256=" + SIGNED[7:].upper()], BODY),
    "upper-case prefix": (["SHA256=" + SIGNED[7:]], BODY),
    "truncated": ([SIGNED[:-1]], BODY),
    "too long": ([SIGNED + "0"], BODY),
    "one digit changed": ([SIGNED[:-1] + ("0" if SIGNED[-1] != "0" else "1")], BODY),
    "of another body": ([sign(JOB, b"{}")], BODY),
    "of another job": ([sign(OTHER_JOB, BODY)], BODY),
    "by another key": ([sign(JOB, BODY, "1f" * 32)], BODY),
    "of the body re-serialised": ([SIGNED], json.dumps(EVENT, separators=(",", ":")).encode()),
    "of the body and a newline": ([SIGNED], BODY + b"\n"),
    "not ASCII": (["sha256=" + "é" * 64], BODY),
    "of a body that is no JSON": ([SIGNED], b"{"),
    "keyed with the raw key": (["sha256=" + "a" * 64], BODY),
}


@pytest.mark.parametrize("case", REFUSED)
def test_invalid_signature_is_401(gateway: Gateway, publisher: RecordingPublisher, case: str) -> None:
    """The same answer whatever the fault, and nothing is passed on."""
    signatures, body = REFUSED[case]
    status, headers, answer = post(gateway, body, signatures)
    assert status == 401
    problem = json.loads(answer)
    assert problem["type"] == "/problems/bad_signature"
    unsigned = json.loads(post(gateway, b"{}", [])[2])
    assert problem["detail"] == unsigned["detail"], "the response does not reveal what was wrong"
    assert headers["content-type"] == "application/problem+json"
    assert "www-authenticate" in headers
    assert publisher.sent == []


def test_every_active_key_is_accepted(tmp_path: Path, publisher: RecordingPublisher) -> None:
    """While secrets rotate, events signed with the old and the new key get in, others don't."""
    open_database("postgresql://nobody:nothing@127.0.0.1:1/none")
    settings = settings_of(PARSEGATE_SECRET_KEY=f"{'1f' * 32},{'2f' * 32}")
    with running_gateway(tmp_path, settings=settings, publisher=lambda _: publisher) as gateway:
        statuses = [post(gateway, BODY, [sign(JOB, BODY, key * 32)])[0] for key in ("1f", "2f", "3f")]
    assert statuses == [204, 204, 401]


def test_all_events_are_rejected_without_secret_key(tmp_path: Path, publisher: RecordingPublisher) -> None:
    """Fail closed."""
    open_database("postgresql://nobody:nothing@127.0.0.1:1/none")
    settings = settings_of().model_copy(update={"secret_key": ()})
    with running_gateway(tmp_path, settings=settings, publisher=lambda _: publisher) as gateway:
        assert gateway.post_event(JOB).status_code == 401


MALFORMED_BODIES = {
    "nothing": b"",
    "broken off": b"{",
    "a list": b"[1]",
    "a number": b"7",
    "null": b"null",
    "a text": b'"text"',
    "a text that holds a list": b'"[1]"',
    "a text in a text": json.dumps(json.dumps(BODY.decode())).encode(),
    "not UTF-8": b"\xff",
    "not a number": b'{"event_id": NaN}',
    "deep": b"[" * 100_000,
}


@pytest.mark.parametrize("body", MALFORMED_BODIES.values(), ids=MALFORMED_BODIES)
def test_signed_malformed_body_is_400_and_changes_nothing(
    gateway: Gateway, publisher: RecordingPublisher, body: bytes
) -> None:
    """Signed, so it is from the provider; but no event."""
    status, _, answer = post(gateway, body, [sign(JOB, body)])
    assert status == 400
    assert json.loads(answer)["type"] == "/problems/not_an_event"
    assert publisher.sent == []


@pytest.mark.parametrize("job_id", [JOB.upper(), JOB.replace("-", ""), "{" + JOB + "}", JOB + "0", "x", "..%2f" + JOB])
def test_job_id_is_canonical_or_404(gateway: Gateway, publisher: RecordingPublisher, job_id: str) -> None:
    """One job has one spelling, even if the signature is right for the other spelling."""
    assert post(gateway, BODY, [sign(job_id, BODY)], job_id)[0] == 404
    assert publisher.sent == []


def test_1_mib_is_taken_and_a_byte_more_is_413(gateway: Gateway, publisher: RecordingPublisher) -> None:
    """The limit counts the raw bytes."""
    padding = MIB - len(json.dumps({"event_id": "a", "pad": ""}))
    largest = json.dumps({"event_id": "a", "pad": "x" * padding}).encode()
    assert len(largest) == MIB
    assert gateway.post_event(JOB, largest).status_code == 204
    assert gateway.post_event(JOB, largest + b" ").status_code == 413
    assert len(publisher.sent) == 1


def test_content_length_over_the_limit_is_refused_before_a_byte_is_read(gateway: Gateway) -> None:
    """The answer comes although the body never does."""
    with RawConnection(gateway.address) as connection:
        connection.send(
            f"POST /webhooks/llamaparse/{JOB} HTTP/1.1\nHost: x\nContent-Length: {MIB + 1}\nLC-Signature: {SIGNED}"
        )
        assert connection.answer()[0] == 413


def test_unsigned_request_is_rejected_before_body_is_read(gateway: Gateway) -> None:
    for signature in (
        "",
        "\nLC-Signature: sha256=0",
        f"\nLC-Signature: {SIGNED}\nLC-Signature: {SIGNED}",
    ):
        with RawConnection(gateway.address) as connection:
            connection.send(f"POST /webhooks/llamaparse/{JOB} HTTP/1.1\nHost: x\nContent-Length: 1000{signature}")
            assert connection.answer()[0] == 401


def test_chunked_body_is_read_to_the_limit_only(gateway: Gateway) -> None:
    """The answer comes while the body has no end."""
    with RawConnection(gateway.address) as connection:
        head = f"POST /webhooks/llamaparse/{JOB} HTTP/1.1\nHost: x\nTransfer-Encoding: chunked\nLC-Signature: {SIGNED}"
        connection.send(head)
        piece = b"10000\r\n" + b"x" * 0x10000 + b"\r\n"
        for _ in range(MIB // 0x10000 + 1):
            connection.socket.sendall(piece)
        assert connection.answer()[0] == 413


def test_chunked_event_within_the_limit_is_taken(gateway: Gateway) -> None:
    """Chunked is as good as any."""
    half = len(BODY) // 2
    pieces = [BODY[:half], BODY[half:], b""]
    chunks = b"".join(b"%x\r\n%s\r\n" % (len(piece), piece) for piece in pieces)
    head = f"POST /webhooks/llamaparse/{JOB} HTTP/1.1\nHost: x\nTransfer-Encoding: chunked\nLC-Signature: {SIGNED}"
    with RawConnection(gateway.address) as connection:
        connection.send(head, chunks)
        assert connection.answer()[0] == 204


def test_short_content_length_truncates_body(gateway: Gateway, publisher: RecordingPublisher) -> None:
    """Fewer bytes are another body, with another signature; the rest is not an event either."""
    head = f"POST /webhooks/llamaparse/{JOB} HTTP/1.1\nHost: x\nContent-Length: {len(BODY) - 1}\nLC-Signature: {SIGNED}"
    with RawConnection(gateway.address) as connection:
        connection.send(head, BODY)
        # 401, unless the server has looked further: the byte that is left is no request.
        assert connection.answer()[0] in {400, 401}
    assert publisher.sent == []


def test_broken_off_event_is_not_passed_on(gateway: Gateway, publisher: RecordingPublisher) -> None:
    """A sender that goes away in the middle leaves nothing behind, and the next one is served."""
    head = f"POST /webhooks/llamaparse/{JOB} HTTP/1.1\nHost: x"
    with RawConnection(gateway.address) as connection:
        connection.send(f"{head}\nContent-Length: {len(BODY) + 9}\nLC-Signature: {SIGNED}", BODY)
    assert gateway.post_event(OTHER_JOB).status_code == 204
    assert [message.kwargs["job_id"] for message in publisher.sent] == [OTHER_JOB]


def test_webhook_is_503_while_publisher_is_unavailable(gateway: Gateway, publisher: RecordingPublisher) -> None:
    """The response asks the provider to retry and does not reveal the cause."""
    publisher.ready = False
    answer = gateway.post_event(JOB)
    assert answer.status_code == 503
    assert int(answer.headers["Retry-After"]) > 0
    assert answer.json()["type"] == "/problems/store_unavailable"
    assert "secret-host" not in answer.text
    publisher.ready = True
    assert gateway.post_event(JOB).status_code == 204


def test_log_records_outcome_and_reason_without_secrets(gateway: Gateway) -> None:
    """A rejection and a success: a line each, with the correlation id, without body, signature or path."""
    correlation = str(uuid4())
    with structlog.testing.capture_logs() as lines:
        gateway.post_event(JOB, signature="sha256=" + "0" * 64, headers={"Correlation-Id": correlation})
        gateway.post_event(JOB, headers={"Correlation-Id": correlation})
    assert [(line["event"], line.get("reason"), line.get("status")) for line in lines] == [
        ("webhook rejected", "signature_wrong", None),
        ("request", None, 401),
        ("request", None, 204),
    ]
    assert {line["correlation_id"] for line in lines} == {correlation}
    assert {line["route"] for line in lines if line["event"] == "request"} == {"/webhooks/llamaparse/{job_id}"}
    written = repr(lines)
    assert "pjb-1" not in written
    assert SIGNED[7:] not in written


def test_unknown_event_types_and_fields_are_accepted_and_logged(gateway: Gateway) -> None:
    payload = {**EVENT, "event_type": "parse.done", "region": "eu", "a": [1]}
    with structlog.testing.capture_logs() as lines:
        assert gateway.post_event(JOB, json.dumps(payload).encode()).status_code == 204
        assert gateway.post_event(JOB, b'{"event_type": 7}').status_code == 204
        assert gateway.post_event(JOB).status_code == 204
    logged = [line for line in lines if "unknown" in line["event"]]
    assert [(line["event_type"], line["unknown_members"]) for line in logged] == [
        ("parse.done", ["a", "region"]),
        (None, []),
    ]
    assert {line["job_id"] for line in logged} == {JOB}


def test_only_post(gateway: Gateway) -> None:
    """Other methods are 405, as a problem too."""
    answer = httpx.get(f"{gateway.url}/webhooks/llamaparse/{JOB}")
    assert answer.status_code == 405
    assert "POST" in answer.headers["Allow"]
    assert answer.json()["type"] == "/problems/method_not_allowed"


def test_absurd_content_length_is_400(gateway: Gateway) -> None:
    with RawConnection(gateway.address) as connection:
        head = f"POST /webhooks/llamaparse/{JOB} HTTP/1.1\nHost: x\nContent-Length: {10**18}\nLC-Signature: {SIGNED}"
        connection.send(head)
        status, _, body = connection.answer()
    assert (status, json.loads(body)["type"]) == (400, "/problems/bad_content_length")
