"""Every parser of untrusted input either accepts it or raises a Parsegate error, in bounded time."""

import asyncio
import gc
import json
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from typing import Any, Final
from unittest.mock import Mock

import falcon.asgi
import httpx
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pydantic import BaseModel

from domain.errors import ParsegateError
from domain.job.states import Provenance
from domain.result.stored import decode_pages, encode_pages
from domain.wire.messages import ACTORS, QUEUES, Message, validate_message
from domain.wire.signatures import job_secret, lc_signature
from domain.wire.webhook_003 import Malformed003, parse_003
from gateway.app import EarlyRouting
from gateway.http.bodies import ByteQuota
from gateway.http.problems import Problem, add_error_handlers
from gateway.webhooks.llamaparse import MAX_EVENT_BYTES, LlamaParseWebhook
from llamaparse.adapter import to_provider_job
from llamaparse.responses import JsonResponse, RawResponse, ResponsePolicy, json_object, status_error
from llamaparse.schemas import Deleted, File, Job, JobPage, ParseResult, Versions

JOB: Final = "0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001"
KEY: Final = bytes(range(32))
TIME_LIMIT_S: Final = 2.0
"""Thread CPU time. About 100 times the usual duration, so it also holds on a busy machine."""
LARGE_TIME_LIMIT_S: Final = 1.5
checked = settings(max_examples=500, deadline=None, derandomize=True)

ARTIFACT: Final = {
    "type": "markdown",
    "content": "é",
    "sha256": "4a99557e4033c3539de2eb65472017cad5f9557f7a0625a09f1c3f6e2ba69c4c",
    "bytes": 2,
}
OLD: Final = {"job_id": JOB, "document_id": JOB, "parse_job_id": "pjb-1", "error": "x"}
PAGES: Final = [{"page": 2, "md": "# B", "text": "B"}, {"page": 1, "md": "# A", "txt": "A"}]
EVENTS_003: Final[list[Any]] = [
    {**OLD, "status": "parsed", "artifacts": [ARTIFACT]},
    {**OLD, "status": "completed", "result": {"md": "# A", "txt": "A", "json": PAGES}},
    {**OLD, "result": PAGES},
    {**OLD, "status": "failed", "md": "# A"},
]
EVENTS: Final[list[Any]] = [
    {"event_id": JOB, "event_type": "parse.success", "timestamp": 1.5, "data": {"id": "pjb-1", "job_id": "pjb-1"}}
]
_JOB_ROW: Final = {
    **{"id": "pjb-1", "project_id": "p", "status": "FAILED", "created_at": "2026-01-02T03:04:05Z", "tier": "fast"},
    **{"error_message": "TIMEOUT", "usage": {"credits": 3.5}, "user_metadata": {"parsegate_job": JOB}},
}
RESPONSES: Final[list[Any]] = [
    _JOB_ROW,
    {"items": [_JOB_ROW], "next_page_token": "t"},
    {
        "job": _JOB_ROW,
        "markdown": {"pages": [{"page_number": 1, "success": True, "markdown": "# A"}]},
        "text": {"pages": [{"page_number": 1, "text": "A"}]},
        "markdown_full": "# A",
    },
    {"detail": [{"loc": ["body", "tier"], "msg": "bad", "input": 1}], "correlation_id": JOB},
    {"latest": {"fast": "2026-01-01"}, "fast": ["2026-01-01"]},
]
KWARGS: Final = {
    **{"job_id": JOB, "document_id": JOB, "delivery_id": JOB, "source": "file:///a.pdf", "tier": "fast"},
    **{"options": {"version": "latest"}, "tags": ["a"], "priority": 1, "status": "parsed", "parse_job_id": "pjb-1"},
}
MESSAGES: Final[list[Any]] = [
    {
        **{"queue_name": spec.queue, "actor_name": name, "args": [], "options": {}, "message_id": "m"},
        "message_timestamp": 1763900000000,
        "kwargs": {field: value for field, value in KWARGS.items() if field in spec.payload.model_fields},
    }
    for name, spec in ACTORS.items()
]


def check_storable(said: Mapping[str, Any]) -> None:
    """Assert that the payload is valid UTF-8 JSON that both databases can store."""
    text = json.dumps(dict(said), allow_nan=False, ensure_ascii=False)
    text.encode()
    assert "\\u0000" not in text


def read_003(body: bytes) -> None:
    """A parsed result must survive a round trip through storage."""
    event = parse_003(body)
    if event.result is not None:
        assert decode_pages(encode_pages(event.result, Provenance.REAL, truncated=False)) == event.result
    payload = {"job_id": JOB, "status": event.status.value, "parse_job_id": event.parse_job_id, "error": event.error}
    named = {name: value for name, value in payload.items() if value is not None}
    assert validate_message(Message("ingest_003", named, "m", 1).encode(), "result-ingest").kwargs == named
    check_storable(named)


def read_message(body: bytes) -> None:
    """An accepted message must survive re-encoding and be valid only on its own queue."""
    taken = dict[str, Message]()
    problems = list[ParsegateError]()
    for queue in QUEUES:
        try:
            taken[queue] = validate_message(body, queue)
        except ParsegateError as error:
            str(error).encode()
            problems.append(error)
    for queue, message in taken.items():
        assert validate_message(message.encode(), queue) == message
        check_storable(message.kwargs)
        assert [*taken] == [ACTORS[message.actor_name].queue]
    if not taken:
        raise problems[0]


SHAPES: Final[list[type[BaseModel]]] = [Job, JobPage, ParseResult, File, Deleted, Versions]


def texts_of(read: object) -> Iterator[str]:
    """Yield every string in the declared fields. Unknown fields are stored unchanged as JSON."""
    if isinstance(read, str):
        yield read
    elif isinstance(read, BaseModel):
        for name in type(read).model_fields.keys() - {"raw"}:
            yield from texts_of(getattr(read, name))
    elif isinstance(read, Mapping):
        for part in (*read.keys(), *read.values()):
            yield from texts_of(part)
    elif isinstance(read, tuple):
        for part in read:
            yield from texts_of(part)


def read_response(body: bytes) -> None:
    """Parse a response as the client does, with every status and model, for billable and free calls."""
    raised = list[ParsegateError]()
    for paid in (False, True):
        rules = ResponsePolicy(paid=paid, secrets=("llx-secret",))
        for status in (400, 403, 422, 429, 503):
            judged = status_error(RawResponse(status, httpx.Headers(), body), rules)
            assert isinstance(judged, ParsegateError)
            str(judged).encode()
        reply = RawResponse(200, httpx.Headers(), body)
        for shape in SHAPES:
            try:
                read = JsonResponse(json_object(reply, rules), reply, rules).parse(shape)
            except ParsegateError as error:
                str(error).encode()
                raised.append(error)
                continue
            for text in texts_of(read):
                assert "\0" not in text.encode().decode()
            if isinstance(read, Job):
                assert read.millicredits is None or read.millicredits >= 0
                assert to_provider_job(read).error is None or read.status == "FAILED"
    if len(raised) == 2 * len(SHAPES):
        raise raised[0]


class NoToken:
    """Sets the request context as the auth middleware does for a public route."""

    async def process_request(self, req: Any, resp: Any) -> None:
        req.context.look_again = None


class WebhookRoute:
    """The provider's webhook route with mocked dependencies."""

    def __init__(self) -> None:
        self.sent = list[Message]()

        async def send(message: Message) -> None:
            self.sent.append(message)

        self.app: Any = falcon.asgi.App(middleware=[NoToken()])
        add_error_handlers(self.app, refetch=Mock())
        none = Mock()
        webhook = LlamaParseWebhook(
            Mock(
                settings=Mock(secret_key_bytes=[KEY]), publisher=Mock(send=send), host_clock=lambda: datetime.now(UTC)
            ),
            none,
            ByteQuota(MAX_EVENT_BYTES),
        )
        self.app.add_route("/{job_id}", webhook)

    async def post(self, body: bytes) -> httpx.Response:
        """Post a correctly signed body."""
        signed = {"LC-Signature": lc_signature(job_secret(KEY, JOB), body)}
        transport = httpx.ASGITransport(EarlyRouting(self.app))
        async with httpx.AsyncClient(transport=transport, base_url="http://gateway") as client:
            return await client.post(f"/{JOB}", content=body, headers=signed)

    def __call__(self, body: bytes) -> None:
        """Every message that the route publishes must pass worker validation."""
        self.sent.clear()
        answer = asyncio.run(self.post(body))
        assert answer.status_code in {204, 400}, answer.text
        assert [message.actor_name for message in self.sent] == ["ingest_result"] * (answer.status_code == 204)
        for message in self.sent:
            assert validate_message(message.encode(), "result-ingest").kwargs == {"job_id": JOB} | dict(message.kwargs)
            check_storable(message.kwargs)
        if not self.sent:
            raise Problem(answer.status_code, "refused", answer.text)


Parser = Callable[[bytes], object]
PARSERS: Final[dict[str, tuple[Parser, list[Any]]]] = {
    "003": (read_003, EVENTS_003),
    "event": (WebhookRoute(), EVENTS),
    "message": (read_message, MESSAGES),
    "answer": (read_response, RESPONSES),
}
"""Each parser with examples of valid bodies."""


@pytest.fixture(autouse=True, scope="module")
def frozen_again() -> Iterator[None]:
    """`cpu_time_limit` also unfreezes the objects that `tests.conftest` froze."""
    yield
    gc.collect()
    gc.freeze()


@contextmanager
def cpu_time_limit(seconds: float) -> Iterator[None]:
    """Assert that the block finishes or raises a known error within `seconds` of thread CPU time."""
    # Otherwise garbage collection of objects left by other tests would count toward the parser's time.
    gc.freeze()
    try:
        began = time.thread_time()
        with suppress(ParsegateError, Problem):
            yield
        assert time.thread_time() - began < seconds
    finally:
        gc.unfreeze()


EDGE_CASES: Final = [
    *(
        "null",
        "true",
        "-0",
        "0",
        "1.5",
        "-1",
        "1e999",
        "1e-400",
        "NaN",
        "-Infinity",
        "01",
        "9" * 19,
        "9" * 20,
        "9" * 5000,
    ),
    *('""', '"\\ud800"', '"\\udfff\\ud800"', '"\\u0000"', '"\ud800"', '"\\ud83d\\ude00"', '"\\x"', '"', "{", "]", ","),
    *("[]", "{}", "[[]]", '[{"page":1},{"page":1}]', '{"pages":[]}', "[" * 70 + "]" * 70, "[" * 3000, '{"a":' * 3000),
    *(json.dumps(text) for text in (JOB, JOB.upper(), "parsed", "FAILED", "é" * 300, "İ", "0" * 5000, "file:///a")),
]
"""Valid and invalid JSON fragments to substitute for a value."""
texts = st.recursive(
    st.sampled_from(EDGE_CASES) | st.text().map(json.dumps) | st.integers().map(str) | st.floats().map(json.dumps),
    lambda inner: (
        st.lists(inner, max_size=3).map(lambda parts: f"[{','.join(parts)}]")
        | st.lists(st.tuples(st.sampled_from([*KWARGS, "md", "a"]), inner), max_size=3).map(
            lambda pairs: "{" + ",".join(f'"{name}":{part}' for name, part in pairs) + "}"
        )
    ),
    max_leaves=5,
)


def json_paths(said: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    """Yield the path to every nested value."""
    yield path
    inner = said.items() if isinstance(said, dict) else enumerate(said) if isinstance(said, list) else ()
    for name, value in inner:
        yield from json_paths(value, (*path, name))


def put(said: Any, path: tuple[Any, ...], text: str) -> Any:
    """Return a copy with the value at `path` replaced."""
    if not path:
        return text
    copied = dict(said) if isinstance(said, dict) else list(said)
    copied[path[0]] = put(said[path[0]], path[1:], text)
    return copied


@st.composite
def bodies(draw: st.DrawFn, valid: list[Any]) -> bytes:
    """Generate an edge case, alone or inside a valid body, optionally wrapped in JSON strings."""
    if draw(st.integers(0, 9)) == 0:
        return draw(st.binary(max_size=300))
    text = draw(st.sampled_from(EDGE_CASES) | texts)
    if draw(st.integers(0, 5)):
        payload = draw(st.sampled_from(valid))
        hole = json.dumps(put(payload, draw(st.sampled_from([*json_paths(payload)])), "HERE"))
        text = hole.replace('"HERE"', text)
    for _ in range(draw(st.sampled_from([0, 0, 1, 1, 2]))):
        text = json.dumps(text, ensure_ascii=draw(st.booleans()))
    encoding = draw(st.sampled_from(["utf-8"] * 8 + ["utf-8-sig", "utf-16", "utf-32-be"]))
    body = text.encode(encoding, "surrogatepass")
    at = draw(st.integers(0, len(body)))
    return draw(st.sampled_from([body] * 6 + [body[:at], body[:at] + b"\xff" + body[at:]]))


@pytest.mark.tier("full")  # tries hundreds of inputs
@pytest.mark.parametrize("name", PARSERS)
@checked
@given(st.data())
def test_arbitrary_input_is_parsed_or_rejected_quickly(name: str, data: st.DataObject) -> None:
    parse, valid = PARSERS[name]
    body = data.draw(bodies(valid))
    with cpu_time_limit(TIME_LIMIT_S):
        parse(body)


@pytest.mark.parametrize("name", PARSERS)
def test_valid_input_is_parsed(name: str) -> None:
    """Without this, the other tests would pass if every input were rejected."""
    parse, valid = PARSERS[name]
    for payload in valid[:3]:
        parse(json.dumps(payload).encode())
    if name in {"003", "event"}:
        parse(json.dumps(json.dumps(valid[0])).encode())


def filled(text: str, part: str, size: int) -> bytes:
    """A text of that many bytes with as many parts as fit in the place of ``HERE``, a comma between them."""
    count = (size - len(text)) // (len(part) + 1)
    return text.replace("HERE", ",".join([part] * count)).encode()


def large(size: int) -> dict[str, bytes]:
    """Return bodies of at most `size` bytes that are expensive to parse."""
    submission = {**MESSAGES[0], "kwargs": {**MESSAGES[0]["kwargs"], "tags": ["HERE"]}}
    pages = '{"job":{},"markdown":{"pages":[HERE]},"text":{"pages":[{}]}}'
    return {
        "deep": b"[" * size,
        "deep and closed": b"[" * (size // 2) + b"]" * (size // 2),
        "deep objects": b'{"a":' * (size // 5),
        "digits": b"9" * size,
        "digits of a fraction": b"0." + b"9" * (size - 2),
        "an exponent": b"1e" + b"9" * (size - 2),
        "a text": b'"' + b"a" * (size - 2) + b'"',
        "backslashes": b'"' + b"\\" * ((size - 2) // 2 * 2) + b'"',
        "half pairs": b'"' + b"\\ud800" * (size // 6) + b'"',
        "lists": filled("[HERE]", "[]", size),
        "a text of lists": json.dumps(filled("[HERE]", "[]", size - 2).decode()).encode(),
        "a text of texts": json.dumps(json.dumps('"' * (size // 5))).encode(),
        "names": b"{" + b",".join(b'"%d":0' % number for number in range(size // 12)) + b"}",
        "one name": filled("{HERE}", '"job_id":0', size),
        "pages": filled('{"result":[HERE]}', '{"md":"a"}', size),
        "artifacts": filled('{"artifacts":[HERE]}', '{"type":"a","content":""}', size),
        "rows": filled('{"items":[HERE]}', "{}", size),
        "pages of a result": filled(pages, "{}", size),
        "tags": filled(json.dumps(submission).replace('"HERE"', "HERE"), '"a"', size),
        "tags that are none": filled(json.dumps(submission).replace('"HERE"', "HERE"), "1", size),
        "unfinished": b'{"event_id":"' + b"\xc3\xa9" * (size // 2 - 10),
        "white": b" " * size,
        "NULs": b"\0" * size,
    }


def one_shape(shape: type[BaseModel]) -> Parser:
    """Return a parser for responses of this model."""
    rules = ResponsePolicy(paid=False, secrets=("llx-secret",))

    def read(body: bytes) -> None:
        reply = RawResponse(200, httpx.Headers(), body)
        JsonResponse(json_object(reply, rules), reply, rules).parse(shape)

    return read


LARGE: Final[dict[str, Parser]] = {
    "003": parse_003,
    "event": PARSERS["event"][0],
    "message": lambda body: validate_message(body, "submit"),
    "a page of jobs": one_shape(JobPage),
    "a result": one_shape(ParseResult),
}


@pytest.mark.tier("full")  # tries hundreds of inputs
@pytest.mark.parametrize("name", LARGE)
def test_large_input_is_parsed_or_rejected_quickly(name: str) -> None:
    for what, body in large(MAX_EVENT_BYTES).items():
        assert MAX_EVENT_BYTES * 3 // 4 < len(body) <= MAX_EVENT_BYTES or what in {"names", "a text of texts"}, what
        with cpu_time_limit(LARGE_TIME_LIMIT_S):
            LARGE[name](body)


def test_artifact_must_match_its_length_and_hash() -> None:
    """Changing any one of content, hash or length invalidates the example artifact."""
    read_003(json.dumps(EVENTS_003[0]).encode())
    for name in ("content", "sha256", "bytes"):
        corrupted = {**EVENTS_003[0], "artifacts": [{**ARTIFACT, name: "é "}]}
        with pytest.raises(Malformed003) as refused:
            read_003(json.dumps(corrupted).encode())
        assert refused.value.reason == "digest_mismatch"
