"""Isolates timing tests: ``alone`` tests run by themselves, and ``quiet`` tests beside at most one other quiet test.

pytest-xdist workers are processes, so this uses file locks: a shared one per kind of test, one per quiet slot, and one
for waiters, which keeps ``alone`` tests from starving.
"""

import fcntl
import os
import zlib
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import pytest

ALONE: Final = "alone"
QUIET: Final = "quiet"
ANY: Final = "any"
KINDS: Final = (QUIET, ALONE, ANY)
"""In run order. Exclusive tests go first, so that the others are not interrupted repeatedly."""
MARKS: Final = {
    ALONE: "measures time: nothing else runs beside it",
    QUIET: "measures time, and mostly waits: only one with another kind of number, odd or even, runs beside it",
}
QUIET_AT_ONCE: Final = 2
"""With three at once, each would wait for a core."""
SHORT_TESTS_FOLDER: Final = "unit"
FOLDER: Final = "PARSEGATE_TEST_TURNS"
_turns: Final[list[ExitStack]] = []
"""The locks of this process's turn, while it has one."""


def pytest_configure(config: pytest.Config) -> None:
    """Register the marks, and pass the folder of the locks to the workers."""
    for mark, words in MARKS.items():
        config.addinivalue_line("markers", f"{mark}: {words}")
    if not hasattr(config, "workerinput"):
        folder = TemporaryDirectory(prefix="parsegate-turns-")
        os.environ[FOLDER] = folder.name
        config.add_cleanup(folder.cleanup)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """By `KINDS`, and the quiet ones by their places: most need a core when they start."""
    moments = _moments({item.path for item in items})
    items.sort(key=lambda item: (KINDS.index(kind_of(item)), _place(item), moments[item.path], item.path))


def _moments(files: set[Path]) -> dict[Path, float]:
    """When each file runs, from 0 to 1: each folder's are spread over the whole run, and the short ones fill its end.

    Three acceptance tests at once want far more than two cores, and three integration tests less.
    Files with similar names tend to wait or to compute alike, so a checksum of the name mixes them.
    """
    moments: dict[Path, float] = {}
    for folder in {_top_folder(file) for file in files}:
        own = sorted((file for file in files if _top_folder(file) == folder), key=_mixed)
        is_last = folder == SHORT_TESTS_FOLDER
        moments |= {file: 1.0 if is_last else number / len(own) for number, file in enumerate(own)}
    return moments


def _mixed(file: Path) -> tuple[int, Path]:
    return zlib.crc32(file.name.encode()), file


def _top_folder(file: Path) -> str:
    return file.as_posix().rpartition("/tests/")[2].partition("/")[0]


def _place(item: pytest.Item) -> int:
    mark = item.get_closest_marker(QUIET)
    return int(mark.args[0]) if mark is not None else 0


def kind_of(item: pytest.Item) -> str:
    """Its mark, if it has one."""
    return next((mark for mark in MARKS if item.get_closest_marker(mark) is not None), ANY)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(
    item: pytest.Item, nextitem: pytest.Item | None
) -> Generator[None, bool | None, bool | None]:
    """The whole of a test, with its fixtures; its time limit begins once it is its turn.

    Consecutive ``alone`` tests share a turn. Otherwise the other workers would start a test after each of them, and
    then stand idle until the longest of those had ended.
    """
    if not _turns:
        _turns.append(_wait_for_turn(item))
    try:
        return (yield)
    finally:
        if nextitem is None or not kind_of(item) == kind_of(nextitem) == ALONE:
            _turns.pop().close()


def pytest_sessionfinish() -> None:
    """A run that stops early must not leave the other workers waiting."""
    while _turns:
        _turns.pop().close()


def _wait_for_turn(item: pytest.Item) -> ExitStack:
    """Return the locks that the test holds while it runs."""
    kind = kind_of(item)
    with ExitStack() as locks:
        place = locks.enter_context(_lock(f"{kind} {_place(item) % QUIET_AT_ONCE}"))
        running = locks.enter_context(_lock(kind))
        if kind == QUIET:
            fcntl.flock(place, fcntl.LOCK_EX)
        with _lock("waiting") as waiting:
            fcntl.flock(waiting, fcntl.LOCK_EX)
            for other in KINDS:
                if other != kind or kind == ALONE:
                    with _lock(other) as others:
                        fcntl.flock(others, fcntl.LOCK_EX)
            fcntl.flock(running, fcntl.LOCK_SH)
        return locks.pop_all()


@contextmanager
def _lock(name: str) -> Iterator[int]:
    file = os.open(f"{os.environ[FOLDER]}/{name}", os.O_CREAT | os.O_RDWR, 0o600)
    try:
        yield file
    finally:
        # Closing is not enough where a test has left a fork of this process behind.
        fcntl.flock(file, fcntl.LOCK_UN)
        os.close(file)
