"""Watch jobs until they finish, and show what they are waiting for."""

import contextlib
import math
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

import click
from rich.console import Console, Group
from rich.live import Live
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TimeElapsedColumn
from rich.text import Text

from domain.job.states import FINAL, JobState
from parsegate.cli.tables import printable
from parsegate_client import Client, ParsegateError

Job = Mapping[str, Any]
ProgressCallback = Callable[[Sequence[Job]], None]

POLL_S: Final = 0.1
MAX_POLL_S: Final = 1.0
MAX_MESSAGE_LINES: Final = 5
"""The maximum number of job messages shown under the progress bar."""


def watch_jobs(
    client: Client, submitted: Sequence[dict[str, Any]], names: Sequence[str], *, bar: bool, timeout_s: float = math.inf
) -> list[dict[str, Any]]:
    """Wait for the jobs to finish and return them. If interrupted, print how to check on the unfinished ones.

    Args:
        bar: show a progress bar on a terminal. Otherwise, print each new message on standard error.

    Raises:
        click.ClickException: `timeout_s` has passed.
    """
    console = Console(stderr=True)
    display = progress_bar(console, names, transient=True) if bar and console.is_terminal else _line_printer(names)
    jobs = list(submitted)
    try:
        with display as show:
            for jobs in _follow(client, [job["job_id"] for job in submitted], timeout_s):
                show(jobs)
    except KeyboardInterrupt, ParsegateError, click.ClickException:
        for name, job in zip(names, jobs, strict=True):
            if not is_finished(job):
                click.echo(
                    f"Not finished. Check with: parsegate jobs show {job['job_id']}  ({printable(name)})", err=True
                )
        raise
    return jobs


def _follow(client: Client, job_ids: Sequence[str], timeout_s: float) -> Iterator[list[dict[str, Any]]]:
    """Poll the jobs until all have finished, yielding the full list whenever one changes."""
    known: dict[str, dict[str, Any]] = {}
    pending, pause_s, deadline = set(job_ids), POLL_S, time.monotonic() + timeout_s
    while True:
        latest = {job_id: client.job(job_id).raw for job_id in job_ids if job_id in pending}
        if any(known.get(job_id) != job for job_id, job in latest.items()):
            known, pause_s = known | latest, POLL_S
            yield [known[job_id] for job_id in job_ids]
        pending -= {job_id for job_id, job in latest.items() if is_finished(job)}
        if not pending:
            return
        remaining_s = deadline - time.monotonic()
        if remaining_s <= 0:
            raise click.ClickException(f"Stopped waiting after {timeout_s:g} s. The jobs continue on the server.")
        time.sleep(min(pause_s, remaining_s))
        pause_s = min(pause_s * 1.5, MAX_POLL_S)


def is_finished(job: Job) -> bool:
    """Return True if the job is in a final state."""
    return JobState(job["state"]) in FINAL


def count_states(jobs: Sequence[Job]) -> str:
    """Summarize the jobs by state, such as ``2 completed, 1 parsing``."""
    counts = Counter(str(job["state"]) for job in jobs)
    return ", ".join(f"{count} {state}" for state, count in counts.items())


@contextlib.contextmanager
def progress_bar(console: Console, names: Sequence[str], *, transient: bool) -> Iterator[ProgressCallback]:
    """Show a progress bar with the counts by state and the messages of unfinished jobs."""
    progress = Progress(BarColumn(), MofNCompleteColumn(), TimeElapsedColumn(), console=console)
    task = progress.add_task("", total=len(names))
    with Live(Group(progress, Text("submitted")), console=console, transient=transient) as live:

        def show(jobs: Sequence[Job]) -> None:
            progress.update(task, completed=sum(map(is_finished, jobs)))
            messages = list(_messages(names, jobs).values())
            more = [f"and {len(messages) - MAX_MESSAGE_LINES} more"] if len(messages) > MAX_MESSAGE_LINES else []
            lines = [count_states(jobs), *messages[:MAX_MESSAGE_LINES], *more]
            live.update(Group(progress, *map(Text, lines)))

        yield show


@contextlib.contextmanager
def _line_printer(names: Sequence[str]) -> Iterator[ProgressCallback]:
    printed: dict[str, str] = {}

    def show(jobs: Sequence[Job]) -> None:
        for job_id, line in _messages(names, jobs).items():
            if printed.get(job_id) != line:
                printed[job_id] = line
                click.echo(line, err=True)

    yield show


def _messages(names: Sequence[str], jobs: Sequence[Job]) -> dict[str, str]:
    """Return the status lines of unfinished jobs, by job id."""
    return {
        str(job["job_id"]): printable(f"{name}: {job['state']}, job {job['job_id']}: {job['message']}")
        for name, job in zip(names, jobs, strict=True)
        if not is_finished(job) and job.get("message")
    }
