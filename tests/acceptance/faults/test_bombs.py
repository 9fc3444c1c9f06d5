"""Documents built to exhaust memory or CPU: each job finishes, and other requests are unaffected."""

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest

from parsegate_local.pool import COUNT_TIMEOUT_S, MAX_TRIES, MEMORY_BYTES
from tests.support.hostile.target import Target, check_afterwards, check_log, normal_request, running_target
from tests.support.load import MB, p99_ms, process_tree
from tests.support.samples.bombs import bombs

# The parser's limits count CPU time, so they bound the elapsed time only while no other test takes the cores.
pytestmark = [pytest.mark.alone, pytest.mark.tier("soak")]

BOMBS = bombs()
PARSE_S = 5
"""Parser timeout, reduced from 45 s because a bomb occupies a core until it expires."""
END_S = MAX_TRIES * (COUNT_TIMEOUT_S + PARSE_S) + 10
"""A child process may die for an unrelated reason, so both counting and parsing are retried."""
QUOTE_S = 10
P99_MS = 200
GROWTH_MB = 100
"""Allowed memory growth of the gateway process since before the first bomb."""
LOOK_S = 0.05


@pytest.fixture(scope="module")
def target(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Target]:
    sooner = f"from parsegate_local import pool as p; p.ParserPool.__init__.__kwdefaults__['parse_s'] = {PARSE_S}"
    with running_target(tmp_path_factory.mktemp("bombs"), first=sooner) as running:
        with running.http() as http:
            for number in range(20):
                normal_request(http, number)
        yield running


@pytest.fixture(scope="module")
def at_first(target: Target) -> float:
    """What the process that answers holds without bombs, in MB."""
    return resident_mb(target.pid)


@pytest.fixture(scope="module")
def seconds() -> list[float]:
    """How long normal requests took while bombs were counted and parsed, over all of them."""
    return []


def resident_mb(pid: int) -> float:
    """What one process holds; 0 if it has ended."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except FileNotFoundError, ProcessLookupError:
        return 0
    return int(status.partition("VmRSS:")[2].partition("kB")[0] or 0) * 1024 / MB


class Monitor:
    """Samples the peak memory of the target's processes and the latency of normal requests."""

    def __init__(self, target: Target, seconds: list[float]) -> None:
        self._target, self._seconds = target, seconds
        self._over = threading.Event()
        self.own_mb = self.child_mb = 0.0

    def __enter__(self) -> Monitor:
        self._threads = ThreadPoolExecutor(2)
        self._looking = [self._threads.submit(self._look), self._threads.submit(self._ask)]
        return self

    def __exit__(self, *exception: object) -> None:
        self._over.set()
        self._threads.shutdown()

    def result(self) -> None:
        """Once it is over: raise what went wrong in its threads."""
        for looking in self._looking:
            looking.result()

    def _look(self) -> None:
        while not self._over.wait(LOOK_S):
            own, *children = map(resident_mb, process_tree(self._target.pid))
            self.own_mb, self.child_mb = max(self.own_mb, own), max([self.child_mb, *children])

    def _ask(self) -> None:
        with self._target.http() as http:
            while not self._over.wait(LOOK_S):
                self._seconds.append(normal_request(http, len(self._seconds)))


def final_state(http: httpx.Client, name: str, content: bytes) -> str:
    """Submit a document and return its job's final state."""
    answer = http.post("/v1/documents", files={"file": (name, content)})
    assert answer.status_code == 202, answer.text
    until = time.monotonic() + END_S
    while True:
        job = http.get(f"/v1/documents/{answer.json()['job_id']}").json()
        if job["state"] in {"completed", "failed"}:
            return f"{job['state']} ({job.get('reason')})"
        assert time.monotonic() < until, f"{name} is {job['state']} after {END_S} s"
        time.sleep(0.1)


@pytest.mark.parametrize("name", BOMBS)
def test_bomb_affects_only_its_own_job(target: Target, at_first: float, seconds: list[float], name: str) -> None:
    content = BOMBS[name]()
    with target.http() as http, Monitor(target, seconds) as watch:
        http.timeout = httpx.Timeout(END_S)
        begun = time.monotonic()
        quote = http.post("/v1/quote", files={"file": (name, content)})
        quoted = time.monotonic()
        ended = final_state(http, name, content)
        took = time.monotonic() - quoted
    watch.result()
    print(f"\n{name}, {len(content):,} bytes: {ended} in {took:.1f} s; quoted in {quoted - begun:.1f} s;", end=" ")
    print(f"own {watch.own_mb - at_first:+.0f} MB, a parser {watch.child_mb:.0f} MB")
    assert quote.status_code == 200, quote.text
    assert quoted - begun < QUOTE_S
    assert watch.child_mb <= MEMORY_BYTES / MB
    assert watch.own_mb - at_first <= GROWTH_MB
    check_log(target)


def test_normal_requests_stay_fast_during_bombs(target: Target, seconds: list[float]) -> None:
    """The last one: after, and over, all of the above."""
    with target.http() as http:
        assert final_state(http, "note.txt", b"A note.").startswith("completed")
    check_afterwards(target)
    print(f"\n{len(seconds)} requests meanwhile: p99 {p99_ms(seconds):.0f} ms, slowest {max(seconds) * 1000:.0f} ms")
    assert len(seconds) >= 100
    assert p99_ms(seconds) < P99_MS
