"""Page counting for quotes is limited in parallelism and time, and waiting requests use no thread."""

import asyncio
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import BinaryIO
from uuid import UUID

import falcon.asgi
import pytest
from falcon.testing import ASGIRequestEventEmitter, create_scope

from domain.errors import RequestRejected
from domain.job.documents import PageCount
from gateway.http.connection import RECEIVE
from gateway.http.problems import Problem
from gateway.v1.money.page_counts import (
    COUNT_TIMEOUT_S,
    MAX_COUNTS_PER_TENANT,
    MAX_PER_TOKEN,
    CountedForm,
    PageCounter,
    declared_counts,
)
from models.admin.tokens import Bearer, TokenScope
from models.storage.store import Store
from parsegate_local.pool import ParserPool
from tests.support.hostile.forms import END, file_part

THREADS = MAX_COUNTS_PER_TENANT + 1
TOKEN = UUID(int=1)


class BlockingParsers(ParserPool):
    """A parser pool whose counts block until released or timed out."""

    def __init__(self) -> None:
        super().__init__()
        self.go, self.counting = threading.Event(), threading.Semaphore(0)
        self.limits_s: list[float | None] = []

    def count(self, content: BinaryIO, filename: str, *, limit_s: float | None = None) -> PageCount:
        """One page, or a guess."""
        self.limits_s.append(limit_s)
        self.counting.release()
        return PageCount(1, guessed=not self.go.wait(limit_s), kind="text")


@pytest.fixture
def parsers() -> BlockingParsers:
    return BlockingParsers()


@pytest.fixture
def threads() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(THREADS) as pool:
        yield pool


def form(files: int = 1, token_id: UUID = TOKEN, tenant: str = "default") -> falcon.asgi.Request:
    scope = create_scope(method="POST", headers={"Content-Type": "multipart/form-data; boundary=b"})
    scope["headers"] = [tuple(pair) for pair in scope["headers"]]  # iterators, which no server sends
    scope[RECEIVE] = ASGIRequestEventEmitter(file_part() * files + END)
    request = falcon.asgi.Request(scope, scope[RECEIVE])
    request.context.look_again = None
    request.context.bearer = Bearer(token_id, "a token", TokenScope.READ, tenant)
    return request


def test_busy_counter_returns_503_without_using_a_thread(parsers: BlockingParsers, threads: ThreadPoolExecutor) -> None:
    counter = PageCounter(threads, 1000, parsers, wait_s=0.2)

    async def run() -> tuple[list[CountedForm], list[CountedForm | BaseException]]:
        first = [asyncio.create_task(counter.count(form())) for _ in range(MAX_COUNTS_PER_TENANT)]
        for _ in first:
            assert await asyncio.to_thread(parsers.counting.acquire, timeout=10)
        others = asyncio.gather(*[counter.count(form()) for _ in range(10)], return_exceptions=True)
        # The one thread that is left is free all the time.
        assert await asyncio.get_running_loop().run_in_executor(threads, lambda: "free") == "free"
        refused = await others
        parsers.go.set()
        return [*await asyncio.gather(*first), await counter.count(form())], refused

    counted, refused = asyncio.run(run())
    assert [counts.documents[0].pages.guessed for counts in counted] == [False] * (MAX_COUNTS_PER_TENANT + 1)
    for problem in refused:
        assert isinstance(problem, Problem)
        assert (problem.status_code, problem.reason, problem.headers) == (503, "counting_busy", {"Retry-After": "5"})


def test_another_tenants_document_is_counted_at_once(parsers: BlockingParsers, threads: ThreadPoolExecutor) -> None:
    """One tenant's backlog of slow documents does not delay another tenant."""
    counter = PageCounter(threads, 1000, parsers)

    async def run() -> None:
        slow = [asyncio.create_task(counter.count(form())) for _ in range(10)]
        for _ in range(MAX_COUNTS_PER_TENANT):
            assert await asyncio.to_thread(parsers.counting.acquire, timeout=10)
        other = asyncio.create_task(counter.count(form(tenant="another")))
        assert await asyncio.to_thread(parsers.counting.acquire, timeout=10)
        assert len(parsers.limits_s) == MAX_COUNTS_PER_TENANT + 1
        parsers.go.set()
        await asyncio.gather(other, *slow)

    asyncio.run(run())


def test_a_form_has_one_time_limit(parsers: BlockingParsers, threads: ThreadPoolExecutor) -> None:
    """The limit covers all files together, and the permit is released afterwards."""
    counter = PageCounter(threads, 1000, parsers, form_s=0.3)

    async def run() -> CountedForm:
        for _ in range(MAX_COUNTS_PER_TENANT + 1):
            with pytest.raises(RequestRejected, match=r"\b0 s") as refusal:
                await counter.count(form(files=50))
            assert refusal.value.reason == "counting_takes_too_long"
        parsers.go.set()
        await counter.count(form())
        return await PageCounter(threads, 1000, parsers).count(form(files=50))

    assert len(asyncio.run(run()).documents) == 50


def test_validation_stops_at_the_first_unknown_field() -> None:
    """Pydantic would make a list of all of them first, which takes seconds."""
    with pytest.raises(RequestRejected, match="documents") as refusal:
        declared_counts({"documents": [{"pages": 1} | {str(number): 0 for number in range(1000)}]})
    assert refusal.value.__context__ is None


def test_counting_one_document_has_a_short_timeout(
    parsers: BlockingParsers, threads: ThreadPoolExecutor, tmp_path: Path
) -> None:
    """Uploaded or stored, a document gets a count within ten seconds, even if only an estimate."""
    counter, store = PageCounter(threads, 1000, parsers), Store(str(tmp_path))
    store.write_bytes("a.txt", b"A note.")
    parsers.go.set()

    async def run() -> None:
        await counter.count(form())
        await counter.count_stored(store, "a.txt", "a.txt", "default")

    asyncio.run(run())
    assert parsers.limits_s == [COUNT_TIMEOUT_S, COUNT_TIMEOUT_S]
    assert COUNT_TIMEOUT_S < 10


def test_spooled_uploads_are_limited_per_token(parsers: BlockingParsers, threads: ThreadPoolExecutor) -> None:
    counter = PageCounter(threads, 1000, parsers)

    async def run() -> Problem:
        first = [asyncio.create_task(counter.count(form())) for _ in range(MAX_PER_TOKEN)]
        await asyncio.sleep(0)
        with pytest.raises(Problem) as refusal:
            await counter.count(form())
        parsers.go.set()
        await counter.count(form(token_id=UUID(int=2)))
        await asyncio.gather(*first)
        await counter.count(form())
        return refusal.value

    refused = asyncio.run(run())
    assert (refused.status_code, refused.reason) == (503, "too_many_quotes")
