"""Runs the scheduler in background threads, or for one round."""

import contextlib
from collections.abc import Callable, Iterator
from functools import partial
from threading import Event

from actors.context import Context
from actors.recovery.dead_letters import DeadLetterMonitor
from actors.scheduler.loop import run_scheduler
from actors.scheduler.retention import run_cleanup
from actors.scheduler.tenant_deletion import run_tenant_deletions
from actors.scheduler.usage_entries import run_usage_updates
from parsegate.runtime.supervisor import Component, running_thread


class _AfterOneRound(Event):
    """Stops a loop at its first pause."""

    def wait(self, timeout: float | None = None) -> bool:
        self.set()
        return True


@contextlib.contextmanager
def running_scheduler(context: Context) -> Iterator[tuple[Component, ...]]:
    """Run the scheduler and its slower companions, each in its own thread."""
    with contextlib.ExitStack() as threads:
        yield tuple(threads.enter_context(running_thread(name, loop)) for name, loop in _loops(context).items())


def run_one_round(context: Context) -> None:
    """Do in this thread what each of those threads does first. That may enqueue or schedule work."""
    for loop in _loops(context).values():
        loop(_AfterOneRound())


def _loops(context: Context) -> dict[str, Callable[[Event], None]]:
    return {
        "the dead-letter monitor": DeadLetterMonitor(context).watch,
        "the clean-up": partial(run_cleanup, context),
        "the deletion of tenants": partial(run_tenant_deletions, context),
        "the usage updates": run_usage_updates,
        "the scheduler": partial(run_scheduler, context),
    }
