"""Keeps a long local parse with one worker, until that worker finishes, stops or dies."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from threading import Event
from typing import Final

from actors.context import Context
from domain.errors import StoreUnavailable, Waiting
from domain.ratelimit.parser_bulkhead import ParsersBusy
from models.jobs import records
from models.jobs.snapshot import find_snapshot
from models.leases import local_parse_lease
from models.tables import Job

RENEWAL_S: Final = 15.0

worker_stopping: Final[ContextVar[Event]] = ContextVar("worker_stopping")
"""The event that this thread's worker sets at shutdown. The `StopLocalParses` middleware supplies it."""


class LeaseTaken(ParsersBusy):
    def __str__(self) -> str:
        return "Another worker has begun to parse the document."


@contextmanager
def parse_lease(context: Context, job: Job) -> Iterator[Callable[[], None]]:
    """Yield the parser's `on_wait`, which takes and renews the job's lease. A parse of under a second needs none.

    It raises `Waiting`, which ends the parse, if the worker is stopping, the job has ended or the lease is taken.
    """
    lease = local_parse_lease(job.job_id)
    stopping = worker_stopping.get(Event())
    renew_at = context.clock()
    is_held = False

    def on_wait() -> None:
        nonlocal renew_at, is_held
        if stopping.is_set():
            raise Waiting("A worker was stopped, so the local parser starts again.")
        if context.clock() < renew_at:
            return
        with suppress(StoreUnavailable):  # a short database outage must not throw away an hour of OCR
            current = find_snapshot(job.job_id)
            if current is None or current.job.state != job.state:
                raise Waiting("the job ended while it was parsed")
            if is_held:
                lease.renew(context.clock())
            elif not lease.acquire(context.clock()):
                raise LeaseTaken(2 * RENEWAL_S)  # If the holder is alive, it postpones the job before then.
            is_held = True
            records.postpone(job, context.clock() + lease.duration, counts=False)
            renew_at = context.after(RENEWAL_S)

    try:
        yield on_wait
    finally:
        if is_held:
            with suppress(StoreUnavailable):  # it expires by itself
                lease.delete()
