"""Runs the scheduler in background threads."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from actors.context import Context
from actors.recovery.dead_letters import DeadLetterMonitor
from actors.scheduler.loop import run_scheduler
from actors.scheduler.retention import run_cleanup
from actors.scheduler.tenant_deletion import run_tenant_deletions
from actors.scheduler.usage_entries import run_usage_updates
from parsegate.runtime.supervisor import Component, running_thread


@contextlib.contextmanager
def running_scheduler(context: Context) -> Iterator[tuple[Component, ...]]:
    """Run the scheduler and its slower companions, each in its own thread."""
    with (
        running_thread("the dead-letter monitor", DeadLetterMonitor(context).watch) as monitor,
        running_thread("the clean-up", lambda stop: run_cleanup(context, stop)) as cleanup,
        running_thread("the deletion of tenants", lambda stop: run_tenant_deletions(context, stop)) as tenants,
        running_thread("the usage updates", run_usage_updates) as usage,
        running_thread("the scheduler", lambda stop: run_scheduler(context, stop)) as scheduler,
    ):
        yield scheduler, cleanup, tenants, usage, monitor
