"""Cooperative threads that run one at a time in scheduler order, so the same seed gives the same history.

Threads rather than generators let production code run unchanged, with its own per-thread connection, transaction and
context. A fiber yields only at `Fibers.pause`.
"""

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import Context
from datetime import UTC, datetime, timedelta
from multiprocessing import current_process
from typing import Final

LONG_AGO: Final = datetime(2026, 1, 1, tzinfo=UTC)
DEADLOCK_S: Final = 60.0
"""Real seconds after which a fiber that has not yielded is considered deadlocked."""


def keep_to_one_core() -> None:
    """Pin this process to one core. Only one thread runs at a time, and moving between cores adds about 50%."""
    cores = sorted(os.sched_getaffinity(0))
    number = int(current_process().name.rpartition("-")[2])  # one that is replaced counts on
    os.sched_setaffinity(0, {cores[number % len(cores)]})
    if os.sched_getscheduler(0) == os.SCHED_OTHER:
        # Otherwise a woken thread runs immediately, only to find that its waker still holds the GIL.
        os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))


def closed_gate() -> threading.Lock:
    """Return an acquired lock for use as a signal. It is much cheaper than a semaphore."""
    gate = threading.Lock()
    gate.acquire()
    return gate


class Crash(BaseException):
    """Raised in a fiber whose process was killed."""


class Process:
    """A group of fibers that start, freeze and die together."""

    def __init__(self, name: str) -> None:
        self.name, self.is_dead = name, False
        self.frozen_until: datetime | None = None


class Fiber:
    """A thread that runs one task at a time and yields at each pause."""

    def __init__(self, fibers: Fibers, name: str) -> None:
        self.name = name
        self.process: Process | None = None
        self.wakes_at: datetime = LONG_AGO
        self.at = self.task = "idle"
        self.pauses = 0
        """Number of pauses so far in the current task."""
        self._fibers, self._turn = fibers, closed_gate()
        self._work: Callable[[], None] | None = None
        self._thread = threading.Thread(target=self._loop, name=name, daemon=True)
        self._thread.start()

    @property
    def is_busy(self) -> bool:
        """Whether it has something to do."""
        return self._work is not None

    def begin(self, process: Process, what: str, work: Callable[[], None]) -> None:
        """Assign a task. It starts at the next `resume`."""
        assert self._work is None, f"{self.name} is busy"
        self.process, self._work, self.at, self.wakes_at = process, work, what, LONG_AGO
        self.task, self.pauses = what, 0

    def resume(self) -> None:
        """Run the fiber until its next pause or the end of its task."""
        self._fibers.current = self
        self._turn.release()
        if not self._fibers.back.acquire(timeout=DEADLOCK_S):
            raise AssertionError(f"{self.name} did not hand over; it was at {self.at}")
        self._fibers.current = None

    def end(self) -> None:
        """End the thread; it is idle."""
        self._work = None
        self._turn.release()
        self._thread.join()

    def hand_over(self) -> None:
        """Yield to the scheduler. Called from the fiber's own thread."""
        self.pauses += 1
        self._fibers.back.release()
        self._turn.acquire()

    def _loop(self) -> None:
        while True:
            self._turn.acquire()
            if self._work is None:
                self._fibers.on_end()
                return
            try:
                # Use a fresh context, so that nothing leaks from the previous process.
                Context().run(self._work)
            except Crash:
                self._fibers.on_end()
            except BaseException as error:  # noqa: BLE001 - the top of a thread: the scheduler raises it
                self._fibers.failure = self._fibers.failure or error
            self._work, self.at = None, "idle"
            self._fibers.back.release()


class Fibers:
    """All fibers of a history, and its clock.

    Args:
        began: when the history begins.
        on_end: what a thread does when it, or the process that it belongs to, ends: it closes its connection.
    """

    def __init__(self, began: datetime, on_end: Callable[[], None]) -> None:
        self.began = self.now = began
        self.current: Fiber | None = None
        self.back = closed_gate()
        self.failure: BaseException | None = None
        self.on_end = on_end
        self.all: list[Fiber] = []

    def clock(self) -> datetime:
        """Return the current simulated time."""
        return self.now

    def monotonic(self) -> float:
        """Seconds since the history's beginning."""
        return (self.now - self.began).total_seconds()

    def spawn(self, name: str) -> Fiber:
        """One more fiber."""
        self.all.append(Fiber(self, name))
        return self.all[-1]

    @contextmanager
    def outside(self) -> Iterator[None]:
        """Disable pauses and faults while a fiber runs invariant checks."""
        fiber, self.current = self.current, None
        try:
            yield
        finally:
            self.current = fiber

    def pause(self, at: str, seconds: float = 0.0) -> None:
        """A point between two steps: others may go on, and the process may be killed or frozen.

        Args:
            at: what comes next, for the history.
            seconds: how long it takes at least.

        Raises:
            Crash: the process was killed.
        """
        fiber = self.current
        if fiber is None:
            return
        self.check_alive()
        fiber.at, fiber.wakes_at = at, self.now + timedelta(seconds=seconds)
        fiber.hand_over()
        self.check_alive()

    def pause_unless_killed(self, at: str) -> None:
        """Like `pause`, but never raises. A killed process ends at its next step instead."""
        fiber = self.current
        if fiber is not None and not (fiber.process and fiber.process.is_dead):
            fiber.at, fiber.wakes_at = at, self.now
            fiber.hand_over()

    def sleep(self, seconds: float) -> None:
        """`time.sleep`."""
        self.pause("sleeping", seconds)

    def check_alive(self) -> None:
        """Before anything that has an effect.

        Raises:
            Crash: the process was killed.
        """
        if self.current is not None and self.current.process is not None and self.current.process.is_dead:
            raise Crash

    def runnable(self) -> list[Fiber]:
        """Return the fibers that can run now, in a fixed order."""
        return [
            fiber
            for fiber in self.all
            if fiber.is_busy and fiber.process is not None and fiber.wakes_at <= self.now and not self._frozen(fiber)
        ]

    def _frozen(self, fiber: Fiber) -> bool:
        until = fiber.process.frozen_until if fiber.process else None
        return until is not None and self.now < until

    def kill(self, process: Process) -> None:
        """Kill a process, wherever its fibers are."""
        process.is_dead = True
        for fiber in self.all:
            if fiber.is_busy and fiber.process is process:
                fiber.resume()
                assert not fiber.is_busy, f"{fiber.name} outlived its process"

    def close(self) -> None:
        """End every thread."""
        for fiber in self.all:
            if fiber.is_busy and fiber.process is not None:
                self.kill(fiber.process)
        for fiber in self.all:
            fiber.end()
        self.all.clear()
