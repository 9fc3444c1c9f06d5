"""Submitting documents over HTTP, by upload or URL, with idempotent retries."""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import httpx
import pytest

from domain.clock import parse_utc
from domain.errors import RequestRejected, StoreUnavailable
from domain.job.states import JobState
from domain.job.submission import raw_path
from domain.wire.messages import ACTORS, check_payload
from gateway.v1.documents.resource import FIRST_CHECK_DELAY
from models.admin.tokens import TokenScope
from models.jobs import records
from models.jobs.idempotency import delete_expired_keys
from models.jobs.records import StoredFile, find_job
from models.jobs.redo import create_retry
from models.storage.store import Store, Writer
from models.tables import Document, Job
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import Gateway, RawConnection, RecordingPublisher, end, running_gateway, settings_of
from tests.support.system.raw_server import RawServer
from tests.support.waiting import until

MB = 1_000_000
USER = "0b1b2c3d-0000-4000-8000-00000000000a"
DOCUMENT = "0b1b2c3d-0000-4000-8000-00000000000b"
PDF = b"%PDF-1.7 not really"


@pytest.fixture
def publisher() -> RecordingPublisher:
    return RecordingPublisher()


@contextmanager
def gateway_over(kind: str, folder: Path, publisher: RecordingPublisher) -> Iterator[Gateway]:
    store = folder / "store"
    store.mkdir()
    settings = settings_of(PARSEGATE_MAX_FILE_MB="1")
    with (
        state_of(kind, folder),
        running_gateway(store, settings=settings, publisher=lambda _: publisher) as gateway,
    ):
        yield gateway


@pytest.fixture
def gateway(tmp_path: Path, publisher: RecordingPublisher) -> Iterator[Gateway]:
    with gateway_over("sqlite", tmp_path, publisher) as gateway:
        yield gateway


@pytest.fixture(params=KINDS)
def either(request: pytest.FixtureRequest, tmp_path: Path, publisher: RecordingPublisher) -> Iterator[Gateway]:
    """Over each database in turn."""
    with gateway_over(request.param, tmp_path, publisher) as gateway:
        yield gateway


def upload(http: httpx.Client, content: bytes = PDF, filename: str = "policy.pdf", **fields: Any) -> httpx.Response:
    """One document as a form."""
    headers = {"Idempotency-Key": key} if (key := fields.pop("key", None)) else {}
    return http.post("/v1/documents", files={"file": (filename, content)}, data=fields, headers=headers)


def submit_url(http: httpx.Client, url: str = "https://example.com/a.pdf", **fields: Any) -> httpx.Response:
    """One document by its URL."""
    headers = {"Idempotency-Key": key} if (key := fields.pop("key", None)) else {}
    return http.post("/v1/documents", json={"source_url": url, **fields}, headers=headers)


def reason(answer: httpx.Response) -> str:
    """Validate a problem response and return its reason code."""
    problem = answer.json()
    assert answer.headers["Content-Type"] == "application/problem+json"
    assert problem["status"] == answer.status_code
    assert problem["correlation_id"] == answer.headers["Correlation-Id"]
    assert problem["instance"] == answer.request.url.path
    assert problem["title"]
    assert "Traceback" not in answer.text
    return str(problem["type"].removeprefix("/problems/"))


def job_of(answer: httpx.Response) -> Job:
    """Return the job of an accepted submission."""
    assert answer.status_code == 202, answer.text
    job = find_job(UUID(answer.json()["job_id"]))
    assert job is not None
    return job


def form(*parts: tuple[str, str, bytes]) -> bytes:
    """A form's body with the parts in this order: name, more of the header, content."""
    return b"".join(
        b'--cut\r\nContent-Disposition: form-data; name="%s"%s\r\n\r\n%s\r\n' % (name.encode(), more.encode(), content)
        for name, more, content in parts
    ) + b"--cut--\r\n"  # fmt: skip


def post_form(http: httpx.Client, body: bytes, boundary: str = "cut") -> httpx.Response:
    """A form as its raw body."""
    return http.post(
        "/v1/documents", content=body, headers={"Content-Type": f"multipart/form-data; boundary={boundary}"}
    )


FILE = ("file", '; filename="policy.pdf"', PDF)


def test_upload_is_stored_before_202_is_returned(either: Gateway, publisher: RecordingPublisher) -> None:
    """The row is committed with the file's hash, the file is at its 003 path, and the next step is enqueued."""
    answer = upload(either.client(), user_id=USER, document_id=DOCUMENT, tier="agentic", tags="a, b", priority="-3")
    job = job_of(answer)
    assert answer.json() == {"job_id": str(job.job_id), "document_id": DOCUMENT, "state": "received"}
    assert answer.headers["Location"] == f"/v1/documents/{job.job_id}"
    path = raw_path(UUID(USER), UUID(DOCUMENT), "policy.pdf")
    assert either.files() == {path}
    assert either.store.read(path) == PDF
    document = job.document
    assert (document.raw_path, document.raw_sha256, document.raw_bytes) == (path, sha256(PDF).hexdigest(), len(PDF))
    assert (job.tier, job.tags, job.priority, document.filename) == ("agentic", ["a", "b"], -3, "policy.pdf")
    assert job.due_at == job.created_at + FIRST_CHECK_DELAY == job.created_at + timedelta(seconds=60)
    [message] = publisher.enqueued
    assert message.actor_name == "check_budget"
    assert check_payload(ACTORS["check_budget"], dict(message.kwargs)) == {"job_id": str(job.job_id)}
    assert message.headers == {
        "job_id": str(job.job_id),
        "correlation_id": str(job.correlation_id),
        "tenant": job.tenant,
    }


def test_source_url_is_to_be_fetched(either: Gateway, publisher: RecordingPublisher) -> None:
    """The job has no file yet and waits for `fetch_source`."""
    options = {"page_ranges": {"target_pages": "1-3"}}
    job = job_of(submit_url(either.client(), "https://example.com/x/report.pdf?token=1", options=options, tags=["a"]))
    assert (job.document.source, job.document.filename) == ("https://example.com/x/report.pdf?token=1", "report.pdf")
    assert (job.document.raw_sha256, job.options, job.tags) == (None, options, ["a"])
    [message] = publisher.enqueued
    assert message.actor_name == "fetch_source"
    check_payload(ACTORS["fetch_source"], dict(message.kwargs))


@pytest.mark.parametrize("where", range(4))
def test_fields_come_in_any_order(gateway: Gateway, where: int) -> None:
    """Before the file, after it, or around it."""
    field_parts = [
        ("document_id", "", DOCUMENT.encode()),
        ("user_id", "", USER.encode()),
        ("options", '\r\nContent-Type: application/json', b'{"disable_cache": true}'),
    ]  # fmt: skip
    job = job_of(post_form(gateway.client(), form(*field_parts[:where], FILE, *field_parts[where:])))
    assert (str(job.document_id), job.options) == (DOCUMENT, {"disable_cache": True})
    assert gateway.files() == {raw_path(UUID(USER), UUID(DOCUMENT), "policy.pdf")}


@pytest.mark.parametrize(
    "content", [b"\r\n--cu", b"\r\n--cu\r\n--cut" * 999 + b"x", b"\r\n" * 5000, bytes(range(256)) * 999]
)
def test_content_resembling_multipart_boundary_is_stored_intact(gateway: Gateway, content: bytes) -> None:
    """The form's boundary is only what the form says it is."""
    content = content.replace(b"\r\n--cut", b"\r\n--cuT")
    job = job_of(post_form(gateway.client(), form(("file", '; filename="a.bin"', content))))
    assert gateway.store.read(job.document.raw_path) == content


def test_tags_come_as_a_list_or_repeated(gateway: Gateway) -> None:
    """Both are common in forms. An empty field is one that was left out."""
    job = job_of(post_form(gateway.client(), form(("tags", "", b"a,b"), FILE, ("tags", "", b" c "), ("tier", "", b""))))
    assert (job.tags, job.tier) == (["a", "b", "c"], "cost_effective")


@pytest.mark.parametrize(
    ("header", "filename", "path_ends"),
    [
        ('; filename="../../etc/passwd"', "passwd", ".bin"),
        ('; filename="C:\\\\x\\\\a.PDF"', "a.PDF", ".pdf"),
        ("; filename=\"x\"; filename*=UTF-8''%e6%97%a5.pdf", "日.pdf", ".pdf"),
        ('; filename="日本.pdf"', "日本.pdf", ".pdf"),
        ('; filename="a.p/../../df"', "df", ".bin"),
        ('; filename=""', "document", ".bin"),
        ("", "document", ".bin"),
    ],
)
def test_filename_never_leaves_its_folder(gateway: Gateway, header: str, filename: str, path_ends: str) -> None:
    """The path is made of ids; of the name only its ending is used."""
    job = job_of(post_form(gateway.client(), form(("file", header, PDF))))
    assert job.document.filename == filename
    assert gateway.files() == {f"files/user/{UUID(int=0)}/raw/{job.document_id}{path_ends}"}


@pytest.fixture
def with_decoys(decoy: RawServer, tmp_path: Path) -> Callable[[bytes], bytes]:
    """Replace DECOY_PORT and DECOY_FILE in a request body with a server and a file of the test's own."""
    file = tmp_path / "private.txt"
    file.write_text("Private.")
    return lambda body: body.replace(b"DECOY_PORT", b"%d" % decoy.port).replace(b"DECOY_FILE", bytes(file))


REFUSED_FORMS: dict[str, tuple[int, str, bytes]] = {
    "no file": (422, "file_missing", form(("tier", "", b"fast"))),
    "no part at all": (422, "file_missing", b"--cut--\r\n"),
    "two files": (422, "two_files", form(FILE, FILE)),
    "an empty file": (422, "file_empty", form(("file", '; filename="a.pdf"', b""))),
    "unknown field before": (422, "order_refused", form(("colour", "", b"red"), FILE)),
    "unknown field after": (422, "order_refused", form(FILE, ("colour", "", b"red"))),
    "source in a form": (422, "order_refused", form(FILE, ("source", "", b"file://DECOY_FILE"))),
    "source_url in a form": (422, "order_refused", form(FILE, ("source_url", "", b"https://example.com"))),
    "a field twice": (422, "order_refused", form(("tier", "", b"fast"), FILE, ("tier", "", b"fast"))),
    "options that are no JSON": (422, "order_refused", form(FILE, ("options", "", b"{"))),
    "options that are no object": (422, "order_refused", form(FILE, ("options", "", b"[1]"))),
    "unknown option": (422, "order_refused", form(FILE, ("options", "", b'{"configuration_id": "x"}'))),
    "unknown tier": (422, "order_refused", form(FILE, ("tier", "", b"best"))),
    "priority that is no number": (422, "order_refused", form(FILE, ("priority", "", b"high"))),
    "priority out of range": (422, "order_refused", form(FILE, ("priority", "", b"101"))),
    "id too long": (422, "order_refused", form(FILE, ("document_id", "", b"7" * 129))),
    "private callback": (422, "order_refused", form(FILE, ("callback_url", "", b"http://127.0.0.1:DECOY_PORT/"))),
    "NUL in a field": (422, "order_refused", form(FILE, ("tags", "", b"a\0b"))),
    "a field that is not UTF-8": (422, "order_refused", form(FILE, ("tags", "", b"\xff"))),
    "a name that is not UTF-8": (400, "malformed_form", form(FILE).replace(b"policy", b"\xff")),
    "too many parts": (400, "bad_request", form(*[("tags", "", b"a")] * 65, FILE)),
    "a field too long": (400, "bad_request", form(("tier", "", b"x" * 70_000), FILE)),
    "no end": (400, "bad_request", form(FILE).removesuffix(b"--cut--\r\n")),
    "cut in the file": (400, "bad_request", form(FILE)[:-20]),
    "another boundary": (400, "bad_request", form(FILE).replace(b"--cut", b"--tuc")),
    "nothing": (400, "bad_request", b""),
    "base64": (400, "bad_request", form(("file", "\r\nContent-Transfer-Encoding: base64", PDF))),
}


@pytest.mark.parametrize("case", REFUSED_FORMS)
def test_refused_form_leaves_nothing_behind(
    gateway: Gateway, publisher: RecordingPublisher, with_decoys: Callable[[bytes], bytes], case: str
) -> None:
    """One clear answer; no row, no file, no message."""
    status, word, body = REFUSED_FORMS[case]
    answer = post_form(gateway.client(), with_decoys(body))
    assert (answer.status_code, reason(answer)) == (status, word)
    assert (gateway.files(), publisher.enqueued, Document.select().count()) == (set(), [], 0)


REFUSED_JSON: dict[str, tuple[int, str, str]] = {
    "no JSON": (400, "malformed_json", "{"),
    "deep": (400, "malformed_json", "[" * 100_000),
    "deep, but closed": (400, "malformed_json", '{"source_url": ' + "[" * 500 + "]" * 500 + "}"),
    "not a number": (400, "malformed_json", '{"source_url": "https://example.com/", "options": {"a": NaN}}'),
    "infinite": (400, "malformed_json", '{"source_url": "https://example.com/", "options": {"a": 1e999}}'),
    "a NUL": (400, "malformed_json", '{"source_url": "https://example.com/", "tags": ["\\u0000"]}'),
    "half a pair": (400, "malformed_json", '{"source_url": "https://example.com/", "tenant": "\\ud800"}'),
    "a list": (422, "order_refused", "[]"),
    "no source": (422, "order_refused", "{}"),
    "source": (422, "order_refused", '{"source": "file://DECOY_FILE"}'),
    "both": (422, "order_refused", '{"source_url": "https://example.com/", "source": "file://DECOY_FILE"}'),
    "file URL": (422, "order_refused", '{"source_url": "file://DECOY_FILE"}'),
    "loopback": (422, "order_refused", '{"source_url": "http://127.0.0.1:DECOY_PORT/"}'),
    "loopback, spelled oddly": (422, "order_refused", '{"source_url": "http://2130706433:DECOY_PORT/"}'),
    "a number": (422, "order_refused", '{"source_url": 7}'),
    "priority as text": (422, "order_refused", '{"source_url": "https://example.com/", "priority": "1"}'),
    "too many tags": (422, "order_refused", json.dumps({"source_url": "https://example.com/", "tags": ["a"] * 21})),
}


@pytest.mark.parametrize("case", REFUSED_JSON)
def test_refused_json_leaves_nothing_behind(
    gateway: Gateway, publisher: RecordingPublisher, with_decoys: Callable[[bytes], bytes], case: str
) -> None:
    """A rejected JSON submission creates no row and no message."""
    status, word, body = REFUSED_JSON[case]
    answer = gateway.client(TokenScope.ADMIN).post(
        "/v1/documents", content=with_decoys(body.encode()), headers={"Content-Type": "application/json; charset=utf-8"}
    )
    assert (answer.status_code, reason(answer)) == (status, word)
    assert (publisher.enqueued, Document.select().count()) == ([], 0)


@pytest.mark.parametrize("content_type", ["application/pdf", "application/x-www-form-urlencoded", "text/json", None])
def test_other_content_types_are_415(gateway: Gateway, content_type: str | None) -> None:
    """Only multipart forms and JSON are accepted."""
    headers = {} if content_type is None else {"Content-Type": content_type}
    answer = gateway.client().post("/v1/documents", content=PDF, headers=headers)
    assert (answer.status_code, reason(answer)) == (415, "unsupported_media_type")


@pytest.mark.parametrize("path", ["/api/v1/beta/files", "/api/v2/parse/upload"])
@pytest.mark.parametrize("content_type", [None, "application/json"])
def test_other_content_types_are_415_on_llamaclouds_interface_too(
    gateway: Gateway, path: str, content_type: str | None
) -> None:
    headers = {} if content_type is None else {"Content-Type": content_type}
    answer = gateway.client().post(path, content=b"{}", headers=headers)
    assert (answer.status_code, "'file'" in answer.json()["detail"]) == (415, True)


def test_largest_file_is_taken_and_a_byte_more_is_413(gateway: Gateway) -> None:
    """The limit counts the file's own bytes, and holds without a Content-Length too."""
    http = gateway.client()
    job = job_of(upload(http, b"x" * MB))
    assert job.document.raw_bytes == MB
    before = gateway.files()
    answer = upload(http, b"x" * (MB + 1))
    assert (answer.status_code, reason(answer)) == (413, "file_too_large")
    body = form(("file", "", b"x" * (MB + 1)))
    chunked = http.post(
        "/v1/documents",
        content=(body[at : at + 50_000] for at in range(0, len(body), 50_000)),
        headers={"Content-Type": "multipart/form-data; boundary=cut"},
    )
    assert (chunked.status_code, reason(chunked)) == (413, "file_too_large")
    assert gateway.files() == before


def test_refused_by_its_headers_before_a_byte_of_the_body(gateway: Gateway) -> None:
    """No token: 401. Far too large: 413. Both though nothing of the body ever comes, and without a 100 Continue."""
    token = gateway.token()
    for line, status in (("X-Nothing: 1", 401), (f"Authorization: Bearer {token}", 413)):
        with RawConnection(gateway.address) as connection:
            connection.send(
                f"POST /v1/documents HTTP/1.1\nHost: x\nContent-Length: 999999999999\nExpect: 100-continue\n{line}\n"
                "Content-Type: multipart/form-data; boundary=cut"
            )
            assert connection.answer()[0] == status


def test_broken_connection_leaves_nothing_behind(gateway: Gateway, publisher: RecordingPublisher) -> None:
    """A sender that goes away in the middle of the file, and one that goes after it but before the form's end."""
    file = ("file", '; filename="policy.pdf"', b"x" * 300_000)
    body = form(file, ("tier", "", b"fast" + b" " * 20_000))
    for cut in (len(form(file)) - 20, len(body) - 30):
        with RawConnection(gateway.address) as connection:
            connection.send(
                f"POST /v1/documents HTTP/1.1\nHost: x\nContent-Length: {len(body)}\n"
                f"Authorization: Bearer {gateway.token()}\nContent-Type: multipart/form-data; boundary=cut",
                body[:cut],
            )
            until(lambda: any("staging" in name for name in gateway.files()), 10)
        until(lambda: gateway.files() == set(), 10)
    assert (publisher.enqueued, Document.select().count()) == ([], 0)


def test_identical_resubmission_returns_same_job(either: Gateway, publisher: RecordingPublisher) -> None:
    """The response is the same, with no second job, message or file."""
    http = either.client()
    first, second = (upload(http, document_id=DOCUMENT, correlation_id=str(uuid4())) for _ in range(2))
    assert first.json() == second.json()
    assert second.status_code == 202
    assert (len(either.files()), Job.select().count(), len(publisher.enqueued)) == (1, 1, 1)


@pytest.mark.parametrize("other", [{"content": b"other"}, {"tier": "fast"}, {"filename": "other.pdf"}])
def test_different_submission_with_same_document_id_is_409(either: Gateway, other: dict[str, Any]) -> None:
    """The first submission's file is unchanged."""
    http = either.client()
    job = job_of(upload(http, document_id=DOCUMENT))
    answer = upload(http, document_id=DOCUMENT, **other)
    assert (answer.status_code, reason(answer)) == (409, "order_conflict")
    assert either.files() == {job.document.raw_path}
    assert either.store.read(job.document.raw_path) == PDF


@pytest.mark.both_databases
def test_racing_submissions_of_one_document_id_store_only_the_winners_file(either: Gateway) -> None:
    """16 uploads with 4 contents at once: one content wins, its senders get one job, the others 409."""
    token = either.token()
    contents = [bytes([65 + number % 4]) * 300_000 for number in range(16)]

    def send(content: bytes) -> tuple[int, bytes, str]:
        with httpx.Client(base_url=either.url, headers={"Authorization": f"Bearer {token}"}, timeout=60) as http:
            answer = upload(http, content, document_id=DOCUMENT)
        return answer.status_code, content, answer.json().get("job_id", "")

    with ThreadPoolExecutor(16) as senders:
        answers = list(senders.map(send, contents))
    won = {(content, job_id) for status, content, job_id in answers if status == 202}
    assert {status for status, _, _ in answers} == {202, 409}
    [(content, _)] = won
    assert sum(status == 202 for status, _, _ in answers) == 4
    document = Document.get_by_id(UUID(DOCUMENT))
    assert document.raw_sha256 == sha256(content).hexdigest()
    assert either.files() == {document.raw_path}
    assert either.store.read(document.raw_path) == content


@pytest.mark.parametrize("order", [upload, submit_url])
def test_idempotency_key_identifies_submission_per_token(either: Gateway, order: Callable[..., httpx.Response]) -> None:
    """The same key and body return the same job, and a different body is 422. Keys are scoped to the token."""
    http = either.client()
    first, second, other_key = (order(http, key=key) for key in ("k1", "k1", "k2"))
    assert first.json() == second.json()
    assert first.json()["job_id"] != other_key.json()["job_id"]
    conflict = order(http, key="k1", tier="fast")
    assert (conflict.status_code, reason(conflict)) == (422, "idempotency_key_reused")
    assert order(either.client(), key="k1").json()["job_id"] not in {
        first.json()["job_id"],
        other_key.json()["job_id"],
    }


def test_idempotent_replay_returns_original_response_after_retry(either: Gateway) -> None:
    """The job failed and was retried before the request is replayed."""
    http = either.client()
    first = submit_url(http, key="k1")
    job, now = job_of(first), datetime.now(UTC)
    assert arrange.fail(job, RequestRejected("not a document"), initiator="test", now=now)
    assert (
        create_retry(records.get_job(job.job_id), initiator="test", token=None, now=now, due_at=now).job_id
        != job.job_id
    )
    again = submit_url(http, key="k1")
    assert (again.status_code, again.json(), again.headers["location"]) == (
        202,
        first.json(),
        first.headers["location"],
    )


def test_new_key_for_a_known_document_gets_its_latest_job_and_keeps_that_response(either: Gateway) -> None:
    http = either.client()
    first = submit_url(http, key="k1", document_id="12345")
    http.post(f"{first.headers['location']}/cancel").raise_for_status()
    retry = http.post(f"{first.headers['location']}/retry")
    http.post(f"{retry.headers['location']}/cancel").raise_for_status()
    second = submit_url(http, key="k2", document_id="12345").json()
    assert (second["job_id"], second["state"]) == (retry.json()["job_id"], "cancelled")
    http.post(f"{retry.headers['location']}/retry").raise_for_status()
    assert [submit_url(http, key=key, document_id="12345").json() for key in ("k1", "k2")] == [first.json(), second]


def test_id_conflict_under_a_new_key_is_422_as_released_but_does_not_advise_a_new_key(either: Gateway) -> None:
    http = either.client()
    submit_url(http, key="k1", document_id="12345").raise_for_status()
    batch = {"documents": [{"source_url": "https://example.org/b.pdf", "document_id": "12345"}]}
    for conflict in (
        submit_url(http, key="k2", document_id="12345", tier="fast"),
        http.post("/v1/batches", json=batch, headers={"Idempotency-Key": "k2"}),
    ):
        assert (conflict.status_code, reason(conflict)) == (422, "idempotency_key_reused")
        assert "Idempotency-Key" not in conflict.json()["detail"]
    assert reason(submit_url(http, key="k1", document_id="12345", tier="fast")) == "idempotency_key_reused"


def test_key_without_a_document_id_outlives_its_record(either: Gateway) -> None:
    http = either.client()
    first = submit_url(http, key="k1")
    http.post(f"{first.headers['location']}/cancel").raise_for_status()
    assert delete_expired_keys(datetime.max.replace(tzinfo=UTC)) == 1
    assert reason(submit_url(http, key="k1", tier="fast")) == "idempotency_key_reused"
    assert submit_url(http, key="k1").json() == first.json()


@pytest.mark.parametrize("order", [upload, submit_url])
def test_idempotency_key_is_bound_to_its_first_document_id(
    either: Gateway, order: Callable[..., httpx.Response]
) -> None:
    """This applies whether the first request supplied the id or had one derived from the key."""
    http = either.client()
    one, another = str(uuid4()), str(uuid4())
    first, again = (order(http, key="k1", document_id=one) for _ in "ab")
    assert first.json() == again.raise_for_status().json()
    for fields in ({"document_id": another}, {}):
        conflict = order(http, key="k1", **fields)
        assert (conflict.status_code, reason(conflict)) == (422, "idempotency_key_reused")
    derived = order(http, key="k2").raise_for_status().json()
    conflict = order(http, key="k2", document_id=another)
    assert (conflict.status_code, reason(conflict)) == (422, "idempotency_key_reused")
    assert order(http, key="k2").json() == derived
    assert order(http, key="k3", document_id=another).status_code == 202, "a refused order holds nothing"
    assert Job.select().count() == 3


@pytest.mark.parametrize("key", ["", "x" * 256, "a\tb"])
def test_invalid_idempotency_key_is_400(gateway: Gateway, key: str) -> None:
    """Rejecting the request is safer than accepting it without idempotency."""
    answer = gateway.client().post(
        "/v1/documents", json={"source_url": "https://example.com"}, headers={"Idempotency-Key": key}
    )
    assert (answer.status_code, reason(answer)) == (400, "bad_idempotency_key")


def test_tenant_comes_from_token(gateway: Gateway) -> None:
    """Naming another tenant is 403, except for admins."""
    assert job_of(submit_url(gateway.client(tenant="red"))).tenant == "red"
    assert job_of(submit_url(gateway.http, tenant="red")).tenant == "red"
    refused = submit_url(gateway.http, tenant="blue")
    assert (refused.status_code, reason(refused)) == (403, "foreign_tenant")
    assert job_of(submit_url(gateway.client(TokenScope.ADMIN, "red"), tenant="blue")).tenant == "blue"


def test_job_of_another_tenant_is_404(either: Gateway) -> None:
    """The same answer as for a job that never was; an admin sees it."""
    path = submit_url(either.client(tenant="red")).headers["Location"]
    assert either.http.get(path).status_code == 200
    assert either.client(TokenScope.READ, "red").get(path).status_code == 200
    assert either.client(TokenScope.ADMIN, "blue").get(path).status_code == 200
    http = either.client(TokenScope.SUBMIT, "blue")
    never = http.get(f"/v1/documents/{UUID(int=7)}")
    for answer in (http.get(path), http.get(f"{path}/result"), never):
        assert (answer.status_code, reason(answer)) == (404, "not_found")
    assert http.get("/v1/documents/no-uuid").status_code == 404


def test_job_response_has_all_documented_fields(either: Gateway) -> None:
    """The correlation id defaults to that of the request."""
    correlation = str(uuid4())
    http = either.client()
    answer = http.post(
        "/v1/documents", json={"source_url": "https://example.com/a.pdf"}, headers={"Correlation-Id": correlation}
    )
    job = http.get(answer.headers["Location"]).json()
    timestamps = {name: job.pop(name) for name in ("due_at", "created_at", "updated_at")}
    [first_step] = job.pop("history")
    assert first_step.pop("who")
    assert first_step.pop("why")
    assert first_step == {
        "at": timestamps["created_at"],
        "attempt_id": None,
        "before": None,
        "after": "received",
    }
    assert job == {
        "job_id": answer.json()["job_id"],
        "document_id": answer.json()["document_id"],
        "user_id": str(UUID(int=0)),
        "user_name": None,
        "user_email": None,
        "tenant": "default",
        "filename": "a.pdf",
        "raw_sha256": None,
        "raw_bytes": None,
        "state": "received",
        "status_003": "uploaded",
        "tier": "cost_effective",
        "pages": None,
        "pages_guessed": False,
        "parsed_pages": None,
        "split": False,
        "remaining_pages": None,
        "parsed_at": None,
        "fallback_pages": None,
        "routing": "provider",
        "routing_note": None,
        "local_pages": 0,
        "local_version": None,
        "is_outdated": False,
        "is_fallback": False,
        "is_encoded_text": False,
        "is_non_document": False,
        "has_long_sheet": False,
        "simulated": False,
        "saved_credits": 0,
        "estimate_credits": None,
        "settled": True,
        "uploaded": False,
        "requested_by": "other",
        "joined_by": None,
        "claims": None,
        "kept_until": None,
        "credits": 0,
        "usd": 0,
        "provenance": None,
        "truncated": False,
        "failed_pages": [],
        "warnings": [],
        "reason": None,
        "message": None,
        "tags": [],
        "metadata": {},
        "priority": 0,
        "correlation_id": correlation,
        "finished_at": None,
        "parsed_path": None,
        "parsed_sha256": None,
        "mode": None,
        "is_kept_local": False,
        "documents_only": False,
        "reused_from": None,
        "copied_from": [],
        "redoes": None,
        "batch_id": None,
        "queue_position": None,
        "expected_start_at": None,
        "needs_higher_limit": False,
        "waits_for": None,
    }
    assert parse_utc(timestamps["due_at"]) - parse_utc(timestamps["created_at"]) == FIRST_CHECK_DELAY
    assert answer.headers["Correlation-Id"] == correlation
    Job.update(cost=4500, estimate=12_000).execute()
    end(job_of(answer), JobState.RECEIVED, JobState.FAILED, reason="PDF_IS_BROKEN", message="It is broken.")
    job = http.get(answer.headers["Location"]).json()
    assert (job["credits"], job["usd"], job["estimate_credits"], job["due_at"]) == (4.5, 0.005625, 12, None)
    assert (job["state"], job["status_003"], job["reason"]) == ("failed", "failed_parse", "PDF_IS_BROKEN")
    assert job["finished_at"] == job["updated_at"]
    assert [(step["before"], step["after"]) for step in job["history"]] == [(None, "received"), ("received", "failed")]


class BrokenStore(Store):
    """A store that breaks at a named step."""

    broken = ""

    def move(self, source: str, target: str) -> None:
        """Broken, or as it should be."""
        if self.broken == "move":
            raise StoreUnavailable("the disk at /secret is full")
        super().move(source, target)

    def new_writer(self, path: str, *, max_bytes: int | None = None, allow_empty: bool = False) -> Writer:
        """One whose `commit` is broken, or as it should be."""
        writer = super().new_writer(path, max_bytes=max_bytes, allow_empty=allow_empty)
        return BrokenWriter(writer) if self.broken == "commit" else writer


class BrokenWriter(Writer):
    """A writer whose disk is full."""

    def __init__(self, writer: Writer) -> None:
        self.write, self.discard = writer.write, writer.discard

    def commit(self) -> StoredFile:
        """Broken."""
        raise StoreUnavailable("the disk at /secret is full")


@pytest.mark.parametrize("step", ["commit", "move"])
def test_storage_failure_creates_no_job(tmp_path: Path, step: str) -> None:
    """The 503 has no internal details, and nothing is stored. The same request succeeds after recovery."""
    store = BrokenStore(str(tmp_path / "store"))
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", store=store) as gateway:
        store.broken = step
        http = gateway.client()
        answer = upload(http, document_id=DOCUMENT)
        assert (answer.status_code, reason(answer)) == (503, "store_unavailable")
        assert int(answer.headers["Retry-After"]) > 0
        assert "secret" not in answer.text
        assert (gateway.files(), Document.select().count()) == (set(), 0)
        store.broken = ""
        assert job_of(upload(http, document_id=DOCUMENT)).document.raw_sha256 == sha256(PDF).hexdigest()


@contextmanager
def gateway_process(folder: Path) -> Iterator[tuple[int, str, str]]:
    """A gateway alone in a process: its id, its URL, a token."""
    command = [sys.executable, "-m", "tests.support.gateway_process", str(folder)]
    with (folder / "log").open("wb") as log:
        process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
    with process:
        assert process.stdout is not None
        url, token = process.stdout.readline().split()
        yield process.pid, url, token
    assert process.returncode == 0


def peak_mb(process_id: int) -> float:
    """The most memory that a process ever had resident."""
    status = Path(f"/proc/{process_id}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) / 1000


def test_50_mb_upload_takes_constant_memory(tmp_path: Path) -> None:
    """The gateway's peak grows by less than a quarter of what is uploaded."""
    piece = os.urandom(MB)
    head, tail = form(("file", '; filename="big.bin"', b"")).split(b"\r\n\r\n\r\n")

    def body() -> Iterator[bytes]:
        yield head + b"\r\n\r\n"
        for _ in range(50):
            yield piece
        yield b"\r\n" + tail

    with gateway_process(tmp_path) as (process_id, url, token):
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "multipart/form-data; boundary=cut"}
        with httpx.Client(base_url=url, headers=headers, timeout=60) as http:
            assert http.post("/v1/documents", content=form(FILE)).status_code == 202
            before = peak_mb(process_id)
            answer = http.post("/v1/documents", content=body())
            grown = peak_mb(process_id) - before
        assert answer.status_code == 202, answer.text
    assert grown < 12, f"{grown} MB for 50 MB"
