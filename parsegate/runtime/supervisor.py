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

CHECK_INTERVAL_S: Final = 1.0
DUPLICATE_SIGNAL_S: Final = 1.0
"""A terminal and `timeout` tell both a process and its group, so that one wish comes twice."""


@dataclass(frozen=True)
class Component:
    """Something that must not end by itself.

    Args:
        name: for people, such as ``the clock``.
    """

    name: str
    is_running: Callable[[], bool]


@dataclass(frozen=True)
class RunningServer:
    """A process that serves.

    Args:
        url: where it listens.
    """

    url: str
    components: tuple[Component, ...]


@contextlib.contextmanager
def running_thread(name: str, run: Callable[[threading.Event], None]) -> Iterator[Component]:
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
        yield Component(name, thread.is_alive)
    finally:
        stop.set()
        thread.join()


def wait_for_signal(components: Sequence[Component], monotonic: Callable[[], float] = time.monotonic) -> None:
    """Until SIGTERM or SIGINT. Whoever asks again after more than a second ends the process at once.

    Args:
        monotonic: seconds, by which two signals are told from one wish.

    Raises:
        ParsegateError: a part has ended before.
    """
    stop, first_signal_at = threading.Event(), math.inf

    def handle_signal(number: int, frame: FrameType | None) -> None:
        nonlocal first_signal_at
        now = monotonic()
        first_signal_at = min(first_signal_at, now)
        if now - first_signal_at > DUPLICATE_SIGNAL_S:
            # Not an exception: what is being closed would catch it, and threads would be waited for.
            signal.signal(number, signal.SIG_DFL)
            signal.raise_signal(number)
        stop.set()

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, handle_signal)
    while not stop.is_set():
        for component in components:
            if not component.is_running():
                raise ParsegateError(
                    f"Exiting because {component.name} stopped unexpectedly. See the log for the cause."
                )
        stop.wait(CHECK_INTERVAL_S)
