"""The parts of a process that must go on for as long as it does, and the wait until somebody ends it."""

from __future__ import annotations

import contextlib
import math
import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from types import FrameType
from typing import Final

from domain.errors import ParsegateError
from models.db.database import close_connection

WATCH_S: Final = 1.0
ONE_WISH_S: Final = 1.0
"""A terminal and `timeout` tell both a process and its group, so that one wish comes twice."""


@dataclass(frozen=True)
class Part:
    """Something that must not end by itself.

    Args:
        name: for people, such as ``the clock``.
    """

    name: str
    is_running: Callable[[], bool]


@dataclass(frozen=True)
class Running:
    """A process that serves.

    Args:
        url: where it listens.
    """

    url: str
    parts: tuple[Part, ...]


@contextlib.contextmanager
def running_thread(name: str, run: Callable[[threading.Event], None]) -> Iterator[Part]:
    """A thread that works until the event is set; its database connection is closed at its end."""
    stop = threading.Event()

    def work() -> None:
        try:
            run(stop)
        finally:
            close_connection()

    thread = threading.Thread(target=work, name=name)
    thread.start()
    try:
        yield Part(name, thread.is_alive)
    finally:
        stop.set()
        thread.join()


def wait_for_signal(parts: Sequence[Part], monotonic: Callable[[], float] = time.monotonic) -> None:
    """Until SIGTERM or SIGINT. Whoever asks again after more than a second ends the process at once.

    Args:
        monotonic: seconds, by which two signals are told from one wish.

    Raises:
        ParsegateError: a part has ended before.
    """
    stop, asked_at = threading.Event(), math.inf

    def ask(number: int, frame: FrameType | None) -> None:
        nonlocal asked_at
        now = monotonic()
        asked_at = min(asked_at, now)
        if now - asked_at > ONE_WISH_S:
            # Not an exception: what is being closed would catch it, and threads would be waited for.
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)
        stop.set()

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, ask)
    while not stop.is_set():
        for part in parts:
            if not part.is_running():
                raise ParsegateError(f"Exiting because {part.name} stopped unexpectedly. See the log for the cause.")
        stop.wait(WATCH_S)
