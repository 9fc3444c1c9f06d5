"""Waiting, downloads and `parse_many`."""

import asyncio
import io
import itertools
import re
import threading

import pytest

from parsegate_client import AsyncClient, ConnectionFailed, JobDeferred, JobFailed, NotFound, WaitTimeout, _jobs
from tests.support.scripted_gateway import JOB, TOKEN, answer, problem

DEFERRED = answer({**JOB, "state": "deferred", "expected_start_at": "2030-01-02T00:00:00Z"})
RESULT = {"provenance": "real", "pages": [{"page_number": 1}]}


@pytest.fixture
def finished(server):
    """Serve jobs that are named after their documents, such as b"doc-1". The job `doc-slow` ends once it is added."""
    ended = set()

    def respond(request):
        name = re.search(r"doc-\w+", request.target + request.body.decode())[0]
        if "/result" in request.target:
            return problem(422, "no_result") if name == "doc-bad" else answer(RESULT if "?" in request.target else name)
        state = {"doc-bad": "failed", "doc-slow": "completed" if name in ended else "parsing"}.get(name, "completed")
        return answer({**JOB, "job_id": name, "state": state})

    server.respond = respond
    return ended


def test_deferred_job_ends_a_wait_without_a_timeout(client, server, monkeypatch):
    monkeypatch.setattr(_jobs, "MAX_DEFERRED_S", 0.01)
    server.answers = [DEFERRED] * 2
    with pytest.raises(JobDeferred, match="2030-01-02 00:00 UTC") as caught:
        client.wait("j1")
    assert caught.value.job.state == "deferred"
    server.answers = [DEFERRED] * 3
    assert client.wait("j1", timeout=float("inf")).state == "completed"


@pytest.mark.parametrize("fields", [{}, {"waits_for": "duplicate"}, {"waits_for": "something_new"}])
def test_a_wait_for_neither_budget_nor_credits_passes_on_the_servers_message(client, server, fields):
    server.answers = [answer({**JOB, "state": "deferred", "message": "The true cause.", **fields})]
    with pytest.raises(JobDeferred, match="The true cause") as caught:
        client.wait("j1", timeout=0)
    assert "budget" not in str(caught.value)


def test_timeout_leaves_the_job_running(client, server, finished):
    with pytest.raises(WaitTimeout) as caught:
        client.parse(b"doc-slow", timeout=0.01)
    assert (caught.value.job.job_id, len(server.requests("POST"))) == ("doc-slow", 1)


def test_incomplete_result_says_what_is_missing(client, server):
    pages = [{"page_number": 1, "text": "a\n"}, {"page_number": 2, "success": False}, {"page_number": 3, "text": "c"}]
    body = {**RESULT, "pages": pages, "truncated": True, "failed_pages": [2], "warnings": ["Page 2 failed."]}
    server.answers = [answer(JOB), answer("a\n\nc"), problem(404, "not_in_result"), answer(body)]
    result = client.result("j1", include=["forms"])
    assert (result.truncated, result.failed_pages, result.warnings) == (True, [2], ["Page 2 failed."])
    assert (result.text, result.parts, [page.success for page in result.pages]) == ("a\n\nc", {}, [True, False, True])


def test_interrupted_download_starts_over_and_leaves_no_partial_file(client, server, tmp_path):
    cut = answer(b"x" * 1000)[:-10]
    server.answers = [cut, answer(b"whole"), *[cut] * 4]
    assert client.download("j1", "a.png", tmp_path) == tmp_path / "a.png"
    with pytest.raises(ConnectionFailed):
        client.download("j1", "a.png", tmp_path / "a.png")
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"a.png": b"whole"}


def test_artifacts_stay_in_their_folder_under_distinct_names(client, server, tmp_path):
    names = ["gone.png", "../up.png", "a/b.png", "a\\b.png", "A_B.png", ".hidden", "NUL.txt"]
    listed = {"artifacts": [{"name": name, "kind": "image", "content_type": "image/png"} for name in names]}
    server.answers = [answer(listed), problem(404, "result_gone")]
    with pytest.raises(NotFound):
        client.download_all("j1", tmp_path / "out")
    saved = {str(path.relative_to(tmp_path / "out")) for path in tmp_path.rglob("*") if path.is_file()}
    assert saved == {"_._up.png", "a_b.png", "_a_b.png", "__A_B.png", "_hidden", "_NUL.txt"}


def test_parse_many_yields_as_results_arrive_and_continues_after_failures(client, finished, tmp_path):
    sources = [b"doc-slow", b"doc-bad", tmp_path / "missing.pdf", b"doc-3"]
    outcomes = client.parse_many(sources, concurrency=2, timeout=20)
    bad, missing, good = itertools.islice(outcomes, 3)
    finished.add("doc-slow")
    (slow,) = outcomes
    assert (type(bad.error), type(missing.error), missing.source) == (JobFailed, FileNotFoundError, sources[2])
    assert [(each.index, each.result.markdown) for each in (good, slow)] == [(3, "doc-3"), (0, "doc-slow")]


def test_parse_many_reads_its_input_lazily_and_stops_when_closed(client, finished):
    taken = []

    def sources():
        for number in range(50):
            taken.append(number)
            yield b"doc-2" if number == 2 else b"doc-slow"

    outcomes = client.parse_many(sources(), concurrency=3)
    assert next(outcomes).index == 2
    outcomes.close()
    assert taken == [0, 1, 2]


def test_parse_many_delivers_running_jobs_before_an_error_of_its_input(client, finished):
    def sources():
        yield b"doc-slow"
        finished.add("doc-slow")
        raise LookupError

    outcomes = client.parse_many(sources())
    assert next(outcomes).result.markdown == "doc-slow"
    with pytest.raises(LookupError):
        next(outcomes)


@pytest.mark.parametrize(
    ("sources", "options"), [("a.pdf", {}), ([b"a"], {"concurrency": 0}), ([b"a"], {"document_id": "1"})]
)
def test_parse_many_refuses_bad_arguments(client, server, sources, options):
    with pytest.raises((TypeError, ValueError)):
        list(client.parse_many(sources, **options))
    assert server.requests() == []


def test_async_parse_many_does_not_hold_results_while_its_input_is_idle(server, finished):
    async def main():
        delivered = asyncio.Event()

        async def sources():
            yield b"doc-1"
            await asyncio.wait_for(delivered.wait(), 20)
            yield b"doc-2"

        async with AsyncClient(server.url, TOKEN) as client:
            return [delivered.set() or each.result.markdown async for each in client.parse_many(sources())]

    assert asyncio.run(main()) == ["doc-1", "doc-2"]


def test_async_client_reads_files_outside_the_event_loop(server, tmp_path):
    readers = set()

    class Watched(io.FileIO):
        def readinto(self, buffer):
            readers.add(threading.current_thread())
            return super().readinto(buffer)

    async def main(file):
        async with AsyncClient(server.url, TOKEN) as client:
            await client.submit(file)

    (tmp_path / "a.txt").write_bytes(b"content")
    with io.BufferedReader(Watched(tmp_path / "a.txt")) as file:
        asyncio.run(main(file))
    assert readers
    assert threading.current_thread() not in readers
