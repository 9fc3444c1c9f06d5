"""Shows the progress of a long step of ``parsegate db``, in a terminal or a log."""

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

import click

LOG_INTERVAL_S: Final = 5.0
"""The time between two lines of progress when there is no terminal."""


@contextmanager
def show_progress(step: str, total: int) -> Iterator[Callable[[int], None]]:
    """Yield a function that takes the number of items just finished."""
    if sys.stderr.isatty():
        with click.progressbar(length=total, label=step, file=sys.stderr, show_pos=True) as bar:
            yield bar.update
        return
    done = 0
    next_line_at = 0.0

    def advance(count: int) -> None:
        nonlocal done, next_line_at
        done += count
        if done == total or time.monotonic() >= next_line_at:
            click.echo(f"{step}: {done:,} of {total:,}", err=True)
            next_line_at = time.monotonic() + LOG_INTERVAL_S

    advance(0)
    yield advance
