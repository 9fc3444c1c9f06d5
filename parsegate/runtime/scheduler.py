"""The clock as a part of a process."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from actors.context import Services
from actors.recovery.dead_letters import DeadOrders
from actors.scheduler.loop import run_clock
from parsegate.runtime.supervisor import Part, running_thread


@contextlib.contextmanager
def running_clock(services: Services) -> Iterator[tuple[Part, ...]]:
    """The clock in a thread, and beside it who looks at the dead letters."""
    with (
        running_thread("the dead-letter monitor", DeadOrders(services).watch) as looking,
        running_thread("the scheduler", lambda stop: run_clock(services, stop)) as clock,
    ):
        yield clock, looking
