"""Reads several documents at once in the local parser's sandbox, within a time limit, and shows the progress."""

import itertools
import math
import os
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from typing import Final

import click
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, SpinnerColumn, TextColumn, TimeElapsedColumn

from parsegate_local.pool import ParserPool

MAX_READERS: Final = 4
"""Each is a process that may keep 400 MB of memory."""
LOG_INTERVAL_S: Final = 5.0
"""Without a terminal, progress is a line of text. Quick work then prints none."""


class _Stopped(Exception):
    """The work on an item was given up."""


class Readers:
    """A thread and a sandboxed parser for each core. Close it after use.

    Args:
        logs_progress: report progress even if standard error is not a terminal.
        encoding: ``--encoding``.
    """

    def __init__(self, *, logs_progress: bool = True, encoding: str | None = None) -> None:
        self.encoding = encoding
        self._count = min(os.process_cpu_count() or 1, MAX_READERS)
        self._threads = ThreadPoolExecutor(self._count)
        self._logs_progress = logs_progress
        self._deadline = math.inf
        self.parsers = ParserPool(max_children=self._count, max_cores=self._count)

    def run[Item, Result](
        self,
        activity: str,
        work: Callable[[Item], Result],
        items: Sequence[Item],
        *,
        size: Callable[[Item], int] = lambda item: 1,
        limit_s: float = math.inf,
    ) -> Iterator[tuple[Item, Result]]:
        """Start `work` on each item in order, until `limit_s` has passed. Yield each item that ends, with its result.

        Args:
            size: how far an item advances the progress bar.
        """
        self._deadline = time.monotonic() + limit_s
        waiting = itertools.takewhile(lambda _: time.monotonic() < self._deadline, items)
        running: dict[Future[Result], Item] = {}
        with self.progress(activity, sum(map(size, items))) as advance:
            while True:
                for item in itertools.islice(waiting, self._count - len(running)):
                    running[self._threads.submit(work, item)] = item
                if not running:
                    return
                advance(0)
                for future in wait(running, timeout=LOG_INTERVAL_S, return_when=FIRST_COMPLETED).done:
                    item = running.pop(future)
                    with suppress(_Stopped):
                        yield item, future.result()
                        advance(size(item))

    def check_time(self) -> None:
        """Give up the calling thread's item if the time limit has passed. Pass this to a parser as `on_wait`."""
        if time.monotonic() >= self._deadline:
            raise _Stopped

    @contextmanager
    def progress(self, activity: str, total: int | None = None) -> Iterator[Callable[[int], None]]:
        """Show the progress of an activity on standard error. Yield a function that advances it."""
        console = Console(stderr=True)
        if not console.is_interactive:
            yield _ProgressLog(activity, total).advance if self._logs_progress else lambda amount: None
            return
        counter = [BarColumn(), MofNCompleteColumn()] if total else []
        columns = SpinnerColumn(), TextColumn(activity), *counter, TimeElapsedColumn()
        with Progress(*columns, console=console, transient=True, redirect_stdout=False) as bar:
            task = bar.add_task(activity, total=total)
            yield lambda amount: bar.advance(task, amount)

    def close(self) -> None:
        """Stop all work at once."""
        self._deadline = -math.inf
        self.parsers.close()
        self._threads.shutdown()


class _ProgressLog:
    def __init__(self, activity: str, total: int | None) -> None:
        self._activity = activity
        self._total = total
        self._done = 0
        self._logged_at = time.monotonic()

    def advance(self, amount: int) -> None:
        self._done += amount
        if time.monotonic() - self._logged_at >= LOG_INTERVAL_S:
            self._logged_at = time.monotonic()
            click.echo(f"{self._activity}: {self._done:,} of {self._total:,}", err=True)
