"""Supervises a process's long-running components until it receives a signal."""

import contextlib
import math
import signal
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from types import FrameType
from typing import Final
from uuid import UUID

from domain.errors import ParsegateError
from models.db.database import close_connection

CHECK_INTERVAL_S: Final = 1.0
DUPLICATE_SIGNAL_S: Final = 1.0
"""Terminals and `timeout` signal both the process and its group, so one request can arrive twice."""


@dataclass(frozen=True)
class Component:
    """A component that must run for the life of the process. `name` appears in messages, as in ``the scheduler``."""

    name: str
    is_running: Callable[[], bool]


@dataclass(frozen=True)
class RunningServer:
    """A process that serves at `url`. If it was started idle, it runs jobs between `start_work` and `stop_work`."""

    url: str
    components: tuple[Component, ...]
    start_work: Callable[[], object] = lambda: None
    stop_work: Callable[[], object] = lambda: None
    needs_workers: Callable[[], bool] = lambda: True
    """Whether its data has work for them. To find out, it may do one round of the scheduler's upkeep."""
    apply_retention: Callable[[], object] = lambda: None
    """Runs one batch of the scheduler's clean-up. The workers remove the files once they start."""
    spared_documents: set[UUID] = field(default_factory=set)
    background_jobs: set[str] = field(default_factory=set)
    """For both sets, see `Context`. The caller may fill them until `start_work`."""


@contextlib.contextmanager
def running_thread(name: str, run: Callable[[threading.Event], None]) -> Iterator[Component]:
    """Call `run` in a thread. On exit, set its stop event and wait for it."""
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
    """Block until SIGTERM or SIGINT. A second signal, more than a second later, kills the process.

    Raises:
        ParsegateError: a component stopped first.
    """
    stop, first_signal_at = threading.Event(), math.inf

    def handle_signal(number: int, frame: FrameType | None) -> None:
        nonlocal first_signal_at
        now = monotonic()
        first_signal_at = min(first_signal_at, now)
        if now - first_signal_at > DUPLICATE_SIGNAL_S:
            # An exception would be caught by the shutdown code, which would then wait for threads.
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
