"""Which requests the client repeats, and how."""

import gzip
import io
import os
import time
from email.utils import formatdate

import pytest

from parsegate_client import ConnectionFailed, ParsegateError, RateLimited, ServerError, _connection, _steps
from tests.support.scripted_gateway import DROP, JOB, TOKEN, answer, problem
from tests.support.system.raw_server import reply
from tests.support.system.servers import free_port

CONTENT = b"the whole document " * 5000
PROXY_ERROR = reply(502, "<h1>Bad Gateway</h1>", "text/html", {"Connection": "close"})
TEMPORARY = {
    "dropped": DROP,
    "cut short": answer(JOB, 202)[:-5],
    "408": answer(b"", 408),
    "408 of a proxy": reply(408, "<h1>Request Timeout</h1>", "text/html", {"Connection": "close"}),
    "429": problem(429, "too_many_requests"),
    "502": PROXY_ERROR,
    "503": problem(503, "store_unavailable"),
    "504": problem(504, "timeout"),
    "in flight": problem(409, "request_in_flight"),
}


class Unseekable:
    def __init__(self, content):
        self.read = io.BytesIO(content).read


@pytest.fixture
def sleeps(monkeypatch):
    """The pauses between retries, which are skipped."""
    asked = []
    monkeypatch.setattr(_connection, "Sleep", lambda seconds: asked.append(seconds) or _steps.Sleep(0))
    return asked


@pytest.mark.parametrize("failure", TEMPORARY)
def test_submission_is_repeated_with_the_same_key(client, server, failure):
    server.answers = [TEMPORARY[failure]] * 2
    assert client.submit(CONTENT).job_id == "j1"
    client.submit(CONTENT)
    first, second, third, other = (each.headers["idempotency-key"] for each in server.requests("POST"))
    assert first == second == third != other


@pytest.mark.parametrize("kind", ["path", "bytes", "file", "written", "gzip", "unseekable"])
def test_every_attempt_sends_the_whole_document(client, server, tmp_path, kind):
    (tmp_path / "a.txt").write_bytes(CONTENT)
    (tmp_path / "a.gz").write_bytes(gzip.compress(CONTENT))
    written = io.BytesIO()
    written.write(CONTENT)
    server.answers = [DROP]
    with (tmp_path / "a.txt").open("rb") as file, gzip.open(tmp_path / "a.gz") as unpacked:
        sources = {"path": tmp_path / "a.txt", "bytes": CONTENT, "file": file, "written": written, "gzip": unpacked}
        client.submit(sources.get(kind, Unseekable(CONTENT)))
        assert not file.closed
    assert [each.body.count(b"\r\n\r\n" + CONTENT + b"\r\n--") for each in server.requests("POST")] == [1, 1]


@pytest.mark.parametrize("size", [10, 10**6])
def test_file_that_changes_during_its_upload_is_not_submitted(client, server, tmp_path, size):
    class Changing(io.FileIO):
        def readinto(self, buffer):
            os.truncate(self.name, size)
            return super().readinto(buffer)

    (tmp_path / "a.txt").write_bytes(CONTENT)
    with io.BufferedReader(Changing(tmp_path / "a.txt")) as file, pytest.raises(OSError, match="changed"):
        client.submit(file)
    assert server.requests() == []


def test_exhausted_retries_report_the_key(client, server):
    server.answers = [DROP] * 4
    with pytest.raises(ConnectionFailed) as caught:
        client.submit(CONTENT)
    assert [each.headers["idempotency-key"] for each in server.requests()] == [caught.value.idempotency_key] * 4


def test_failure_after_the_submission_reports_the_job(client, server):
    server.answers = [answer(JOB, 202), *[PROXY_ERROR] * 4]
    with pytest.raises(ServerError) as caught:
        client.parse(CONTENT)
    assert (caught.value.job_id, len(server.requests("POST"))) == ("j1", 1)


def test_submit_returns_the_job_even_if_it_cannot_be_read(client, server):
    server.answers = [answer(JOB, 202), PROXY_ERROR]
    assert client.submit(CONTENT).job_id == "j1"


@pytest.mark.parametrize("failure", ["dropped", "408 of a proxy", "502", "503"])
def test_write_without_a_key_is_sent_once(client, server, failure):
    server.respond = lambda request: TEMPORARY[failure]
    calls = [
        lambda: client.cancel("j1"),
        lambda: client.request("PUT", "/v1/budget", json={}),
        lambda: client.request("POST", "/v1/documents", json={}),
        # This route ignores the header.
        lambda: client.request("POST", "/v1/redo", json={}, headers={"Idempotency-Key": "k"}),
    ]
    for call in calls:
        with pytest.raises(ParsegateError):
            call()
    assert len(server.requests()) == len(calls)


@pytest.mark.parametrize("method", ["GET", "POST"])
def test_request_that_reached_the_gateway_too_slowly_is_repeated(client, server, method):
    server.answers = [TEMPORARY["408"]]
    assert client.request(method, "/v1/quote").is_success


def test_callers_own_files_are_sent_again_only_if_they_rewind(client, server):
    server.answers = [TEMPORARY["408"]]
    client.request("POST", "/v1/quote", files=[("file", ("a.txt", io.BytesIO(CONTENT)))])
    assert [each.body.count(CONTENT) for each in server.requests()] == [1, 1]

    server.answers = [TEMPORARY["408"]]
    with pytest.raises(ParsegateError):
        client.request("POST", "/v1/quote", files={"file": Unseekable(CONTENT)})


def test_batch_with_a_key_is_repeated(client, server):
    server.answers = [DROP]
    assert client.request("POST", "/v1/batches", json={}, headers={"idempotency-key": "k"}).is_success


def test_write_is_repeated_if_it_was_refused_or_never_sent(client, make_client, server, sleeps):
    server.answers = [TEMPORARY["429"]]
    assert client.cancel("j1").job_id == "j1"
    with pytest.raises(ConnectionFailed):
        make_client(f"http://127.0.0.1:{free_port()}", TOKEN, max_retries=2, check_server=False).cancel("j1")
    assert len(sleeps) == 3


@pytest.mark.parametrize("status", [400, 401, 409, 422, 500])
def test_permanent_error_is_not_repeated(client, server, status):
    server.answers = [problem(status, "no")]
    with pytest.raises(ParsegateError):
        client.submit(CONTENT)
    assert len(server.requests()) == 1


def test_pauses_grow_and_honour_retry_after(make_client, server, sleeps):
    values = ["soon", "-1", "nan", "30", formatdate(time.time() + 100, usegmt=True)]
    server.answers = [problem(429, "too_many_requests", Retry_After=value) for value in values]
    make_client(server.url, TOKEN).job("j1")
    assert 0 < sleeps[0] < sleeps[1] < sleeps[2] < 1
    assert sleeps[3] == 30
    assert 30 < sleeps[4] <= 100


def test_long_retry_after_goes_to_the_caller(client, server, sleeps):
    server.answers = [problem(429, "too_many_requests", Retry_After=seconds) for seconds in ("3600", "60")]
    with pytest.raises(RateLimited) as caught:
        client.job("j1")
    with pytest.raises(RateLimited):
        client.wait("j1", timeout=30)
    assert (caught.value.retry_after, sleeps) == (3600, [])
