"""The local parser's child processes isolate failures and are always cleaned up."""

import io
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest

from domain.errors import DocumentRefused, RequestRejected, Waiting
from domain.job.documents import ParsedDocument
from parsegate.demo.documents import SAMPLES, sample_path
from parsegate_local.estimates.page_count import count_pages
from parsegate_local.parser import parse_locally
from parsegate_local.pool import MAX_CHILDREN, MAX_CORES, MAX_RESIDENT_BYTES, MEMORY_BYTES, ParserPool
from tests.support.samples.expensive_pdfs import nested_forms, packed_catalog
from tests.support.samples.local_parsing import pdf_of
from tests.support.samples.parsers import shared_parsers
from tests.support.waiting import until

SMALL_MEMORY = 512 * 1024 * 1024
NOTE = b"A note."
DYING = """#!{python}
import json, pathlib, socket, sys, time
parent = socket.socket(fileno=int(sys.argv[4]))
parent.sendall(bytes([0, 0, 0, 2]) + b"{{}}")
length = int.from_bytes(parent.recv(4), "big")
with pathlib.Path({told!r}).open("a") as told:
    print(json.loads(parent.recv(length, socket.MSG_WAITALL))["limit_s"], file=told)
time.sleep(0.2)
"""
"""A child that says how long it was given, and ends 0.2 s later without an answer."""


@pytest.fixture(autouse=True, scope="module")
def alone() -> None:
    """Without the children that other tests in this process have left."""
    shared_parsers().end()


@pytest.fixture
def pool() -> Iterator[ParserPool]:
    made = ParserPool(memory_bytes=SMALL_MEMORY)
    yield made
    made.close()
    assert children() == set()


def children(parent: int | None = None) -> set[int]:
    """The parser processes of this process, or of another one; zombies too."""
    pids = {int(folder.name) for folder in Path("/proc").iterdir() if folder.name.isdigit()}
    ours = {pid for pid in pids if parent_of(pid) == (parent or os.getpid())}
    return {pid for pid in ours if is_parser(pid) or state_of(pid) == "Z"}


def parent_of(pid: int) -> int | None:
    try:
        return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
    except FileNotFoundError, ProcessLookupError:
        return None


def is_parser(pid: int) -> bool:
    try:
        return b"parsegate_local.child" in Path(f"/proc/{pid}/cmdline").read_bytes()
    except FileNotFoundError:
        return False


def state_of(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0]
    except FileNotFoundError:
        return ""


def parsed(pool: ParserPool, content: bytes, name: str = "a.pdf") -> str:
    return pool.parse(io.BytesIO(content), name).text


def refused(pool: ParserPool, content: bytes, name: str = "a.pdf") -> str:
    with pytest.raises(DocumentRefused) as refusal:
        parsed(pool, content, name)
    return refusal.value.reason


def outcome(parse: Callable[[], ParsedDocument]) -> ParsedDocument | tuple[str, str]:
    try:
        return parse()
    except DocumentRefused as error:
        return error.reason, str(error)


def test_child_results_match_in_process_parsing(pool: ParserPool) -> None:
    """Pages, refusals and counts of every sample; from a file as from memory."""
    for sample in SAMPLES:
        content = sample_path(sample).read_bytes()
        assert pool.count(io.BytesIO(content), sample.filename) == count_pages(io.BytesIO(content), sample.filename)
        with sample_path(sample).open("rb") as opened:
            actual = outcome(partial(pool.parse, opened, sample.filename))
            assert actual == outcome(partial(parse_locally, io.BytesIO(content), sample.filename))
    assert len(children()) <= MAX_CORES, "children are reused"


def test_pages_asked_for_reach_the_child(pool: ParserPool) -> None:
    text = io.BytesIO(b"one\ftwo\fthree")
    assert pool.parse(text, "a.txt", target_pages="2").text == "two"
    assert pool.parse(text, "a.txt", max_pages=1).text == "one"
    with pytest.raises(RequestRejected):
        pool.parse(text, "a.txt", target_pages="2-x")


@pytest.mark.tier("full")  # takes 10 seconds or more to reach the limit
def test_a_document_that_eats_memory_fails_alone(pool: ParserPool) -> None:
    """2 KB of forms in forms, and a catalog of a gigabyte; the next document is read as ever."""
    assert refused(pool, nested_forms()) == "DOCUMENT_TOO_LARGE"
    bomb = packed_catalog()
    counted = pool.count(io.BytesIO(bomb), "a.pdf")
    assert (counted.pages + counted.headroom, counted.guessed, counted.kind) == (-(-len(bomb) // 2000) + 1, True, "pdf")
    assert parsed(pool, NOTE, "a.txt") == "A note."


def test_a_page_that_takes_too_long_fails_alone() -> None:
    pool = ParserPool(memory_bytes=MEMORY_BYTES, parse_s=10.0)
    parsed(pool, NOTE, "a.txt")
    pool._parse_s = 0.5
    pages = pool.parse(io.BytesIO(nested_forms(between_good_pages=True)), "a.pdf").pages
    pool.close()
    assert [(page.page_number, page.success, page.text) for page in pages] == [
        (1, True, "A good page"),
        (2, False, ""),
        (3, True, "A good page"),
    ]


@pytest.mark.tier("full")  # takes 10 seconds or more to reach the limit
def test_the_time_limit_applies_to_each_step(pool: ParserPool) -> None:
    """The document needs several times the limit, and has more pages than liteparse reads by default."""
    parsed(pool, NOTE, "a.txt")
    pool._parse_s = 0.3
    pages = pool.parse(io.BytesIO(pdf_of(*((f"Sheet {number}",) for number in range(1, 1011)))), "a.pdf").pages
    assert [page.text for page in pages] == [f"Sheet {number}" for number in range(1, 1011)]


def test_time_without_a_processor_does_not_count(pool: ParserPool) -> None:
    parsed(pool, NOTE, "a.txt")
    pool._parse_s = 0.5
    (child,) = children()
    os.kill(child, signal.SIGSTOP)
    document = pool.parse(io.BytesIO(NOTE), "a.txt", on_wait=lambda: os.kill(child, signal.SIGCONT))
    assert (document.text, children()) == ("A note.", {child})


@pytest.mark.tier("full")  # takes 10 seconds or more to reach the limit
def test_a_stuck_child_is_replaced() -> None:
    pool = ParserPool(stall_s=1.0)
    parsed(pool, NOTE, "a.txt")
    (stuck,) = children()
    os.kill(stuck, signal.SIGSTOP)
    assert parsed(pool, NOTE, "a.txt") == "A note."
    assert stuck not in children()
    pool.close()


def test_a_child_that_died_is_replaced(pool: ParserPool) -> None:
    parsed(pool, NOTE, "a.txt")
    (first,) = children()
    os.kill(first, signal.SIGKILL)
    until(lambda: state_of(first) == "Z", 60)
    assert parsed(pool, NOTE, "a.txt") == "A note."
    assert first not in children()


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=["SIGINT", "SIGTERM"])
def test_a_starting_child_ignores_signals_to_the_process_group(number, pool, monkeypatch, capfd):
    start, started = subprocess.Popen, []

    def start_and_signal(*arguments, **options):
        started.append(start(*arguments, **options))
        started[-1].send_signal(number)
        return started[-1]

    monkeypatch.setattr(subprocess, "Popen", start_and_signal)
    assert pool.parse(io.BytesIO(NOTE), "note.txt").markdown == NOTE.decode()
    assert [child.poll() for child in started] == [None]
    assert capfd.readouterr().err == ""
    assert number not in signal.pthread_sigmask(signal.SIG_BLOCK, [])


def test_retry_gets_only_the_remaining_time(pool: ParserPool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    limits_file, child = tmp_path / "told", tmp_path / "child"
    child.write_text(DYING.format(python=sys.executable, told=str(limits_file)))
    child.chmod(0o700)
    monkeypatch.setattr(sys, "executable", str(child))
    assert pool.count(io.BytesIO(NOTE), "a.txt", limit_s=6.0).guessed
    first, second = map(float, limits_file.read_text().split())
    assert second <= first - 0.2


def cpu_of(pid: int) -> int:
    """Hundredths of seconds."""
    return sum(int(part) for part in Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()[11:13])


def test_busy_pool_raises_waiting() -> None:
    pool = ParserPool(max_children=1, wait_s=0, memory_bytes=SMALL_MEMORY)
    parsed(pool, NOTE, "a.txt")
    with pool._parse_permit():
        with pytest.raises(Waiting, match="busy"):
            parsed(pool, NOTE, "a.txt")
        assert not pool.count(io.BytesIO(pdf_of(("one",))), "a.pdf").guessed, "parsing must not delay pricing"
    assert parsed(pool, NOTE, "a.txt") == "A note."
    pool.close()


def test_closing_ends_busy_children_too(pool: ParserPool) -> None:
    """The caller gets a retryable error, because a restart is not the document's fault."""
    pool.count(io.BytesIO(nested_forms()), "a.pdf")
    (child,) = children()
    before = cpu_of(child)
    with ThreadPoolExecutor(1) as thread:
        asked = thread.submit(pool.parse, io.BytesIO(nested_forms()), "a.pdf")
        until(lambda: cpu_of(child) > before + 5, 60)
        pool.close()
        with pytest.raises(Waiting, match="process"):
            asked.result(60)


def test_child_environment_has_no_secrets(pool: ParserPool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LLAMA_CLOUD_API_KEY", "llx-very-secret")
    parsed(pool, NOTE, "a.txt")
    (child,) = children()
    assert b"very-secret" not in Path(f"/proc/{child}/environ").read_bytes()


def test_children_of_a_large_parent_are_kept_too(pool: ParserPool) -> None:
    """The kernel counts the parent's peak of memory as the child's own."""
    grown = bytearray(b"x") * (MAX_RESIDENT_BYTES + 1)
    parsed(pool, NOTE, "a.txt")
    assert len(grown) > MAX_RESIDENT_BYTES
    first = children()
    parsed(pool, NOTE, "a.txt")
    assert children() == first != set()


def test_a_child_that_has_grown_is_not_used_again() -> None:
    pool = ParserPool(max_resident_bytes=1024 * 1024)
    parsed(pool, NOTE, "a.txt")
    assert children() == set()
    pool.close()


def test_no_child_outlives_its_parent(tmp_path: Path) -> None:
    """Killed outright while its child is deep in a hostile document, the parent takes it along."""
    (tmp_path / "a.pdf").write_bytes(nested_forms())
    program = (
        "from parsegate_local.pool import ParserPool\n"
        "pool = ParserPool(); pool.count(open('a.pdf', 'rb'), 'a.pdf'); print('ready', flush=True)\n"
        "pool.parse(open('a.pdf', 'rb'), 'a.pdf')"
    )
    command = [sys.executable, "-c", program]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE) as parent:
        assert parent.stdout is not None
        assert parent.stdout.readline() == b"ready\n"
        (child,) = children(parent.pid)
        before = cpu_of(child)
        until(lambda: cpu_of(child) > before + 20, 60)
        parent.kill()
    until(lambda: not is_parser(child), 10)


def test_warm_up_does_not_block_and_preloads_every_child(pool: ParserPool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Children load their libraries once, in the background."""
    has_returned, parse, waits = threading.Event(), pool.parse, []

    def held_parse(*arguments):
        waits.append(has_returned.wait(30))
        return parse(*arguments)

    with monkeypatch.context() as patch:
        patch.setattr(pool, "parse", held_parse)
        pool.warm_up()
        pool.warm_up()
        has_returned.set()
        until(lambda: len(pool._idle) == MAX_CHILDREN, 120)
    assert waits == [True] * MAX_CHILDREN
    preloaded = children()
    assert parsed(pool, b"Letter", "a.txt") == "Letter"
    assert children() == preloaded


def test_counting_and_parsing_keep_to_their_own_children(pool: ParserPool) -> None:
    assert parsed(pool, NOTE, "a.txt") == "A note."
    with pool._borrow_child(to_parse=True):
        pool.count(io.BytesIO(NOTE), "a.txt")
    with pool._borrow_child(to_parse=False) as counter:
        assert not counter.has_parsed
    assert parsed(pool, NOTE, "a.txt") == "A note."
    assert sorted(child.has_parsed for child in pool._children) == [False, True]
