"""Runs the tasks, with a bounded number of jobs in flight and one request to poll them all."""

from __future__ import annotations

import math
import queue
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Set
from dataclasses import dataclass
from typing import Final, Protocol

from domain.errors import ProviderUnavailable
from domain.job.states import FINAL, JobState
from domain.settings import Mode
from parsegate.cli.connection import describe_error
from parsegate.cli.formatting import sentence
from parsegate.cli.parse.jobs import Copied, Unchanged
from parsegate.cli.parse.outputs import FileFailed
from parsegate.cli.parse.plan import Task
from parsegate.cli.parse.records import Job
from parsegate.cli.parse.report import Report, describe_wait
from parsegate_client import AuthenticationError, Client, ConnectionFailed, ParsegateError

THREADS: Final = 4
MAX_IN_FLIGHT: Final = 500
"""Five times as many as the provider's largest plan runs at once."""
MIN_POLL_S: Final = 0.2
POLL_S_PER_JOB: Final = 0.005
"""A longer list is requested less often."""
MAX_CHECK_S: Final = 30.0
DEFERRED_GRACE_S: Final = 2.0
"""How long the server gets to admit deferred jobs with the budget that the last running ones released."""
PROVIDER_CHECK_S: Final = 3.0
MAX_OUTAGE_S: Final = 600.0
_RUNNING: Final = ",".join(state.value for state in JobState if state not in FINAL and state != JobState.DEFERRED)

Step = Callable[[Task], Job]


class Steps(Protocol):
    """What the runner needs of `Jobs`."""

    def start(self, task: Task) -> Job: ...

    def check(self, task: Task) -> Job: ...


@dataclass(slots=True)
class _Backoff:
    """Spaces out the requests for a running job that a busy server's list leaves out."""

    pause_s: float = 0.0
    due: float = 0.0


class Runner:
    """Takes each task to its result, its failure, or a wait for budget."""

    def __init__(self, client: Client, jobs: Steps, report: Report) -> None:
        self._client, self._jobs, self._report = client, jobs, report
        self._steps: queue.SimpleQueue[tuple[Step, Task] | None] = queue.SimpleQueue()
        self._outcomes: queue.SimpleQueue[tuple[Task, Job | Exception]] = queue.SimpleQueue()
        self._busy: set[Task] = set()
        self._running: dict[Task, _Backoff] = {}
        self._deferred: dict[Task, tuple[str | None, str | None, float]] = {}
        self._next_poll, self._deferred_check = 0.0, math.inf
        self._provider_checked = self._provider_seen = time.monotonic()
        self._is_stopped = False

    def run(self, waiting: deque[Task]) -> None:
        """Consume the tasks. Raises the client's error if the server is lost or rejects the token."""
        for _ in range(THREADS):
            # Ctrl-C does not wait for an upload: every step is safe to interrupt and repeat.
            threading.Thread(target=self._work, name="parse", daemon=True).start()
        try:
            while waiting or self._busy or self._running or (self._deferred and self._deferred_check < math.inf):
                while waiting and len(self._busy) < 2 * THREADS and len(self._running) < MAX_IN_FLIGHT:
                    self._begin(self._jobs.start, [waiting.popleft()])
                self._poll()
                self._collect()
        finally:
            self._is_stopped = True
            for _ in range(THREADS):
                self._steps.put(None)
        for task, (starts_at, message, usd) in self._deferred.items():
            if task.entry.rest_job_id is None:
                self._report.deferred(task.input.shown, starts_at, message, usd)
            else:
                self._report.unchanged(task.input.shown, task.entry, why=describe_wait(starts_at, message))

    def wait_for(self, job_ids: Set[str]) -> Set[str]:
        """Wait until jobs have ended or are deferred. Return those that made no progress for long."""
        running, changed_at = job_ids, time.monotonic()
        while True:
            listed = job_ids & {job.job_id for job in self._client.jobs(state=_RUNNING, limit=1000)}
            now = time.monotonic()
            if listed != running:
                running, changed_at = listed, now
            if now >= changed_at + (MAX_OUTAGE_S if running else DEFERRED_GRACE_S):
                return running
            if running:
                self._check_provider(now)
            time.sleep(MIN_POLL_S + POLL_S_PER_JOB * len(running))

    def _work(self) -> None:
        while (work := self._steps.get()) is not None and not self._is_stopped:
            step, task = work
            try:
                self._outcomes.put((task, step(task)))
            except Exception as error:  # noqa: BLE001 - the main thread reports or raises it
                self._outcomes.put((task, error))

    def _begin(self, step: Step, tasks: Iterable[Task]) -> None:
        for task in tasks:
            self._busy.add(task)
            self._steps.put((step, task))

    def _poll(self) -> None:
        now = time.monotonic()
        if self._running and now >= self._next_poll:
            self._begin(self._jobs.check, self._no_longer_running(now))
            self._check_provider(now)
            self._next_poll = time.monotonic() + MIN_POLL_S + POLL_S_PER_JOB * len(self._running)
        elif not self._running and not self._busy and now >= self._deferred_check:
            self._deferred_check = math.inf
            self._begin(self._jobs.check, self._deferred)

    def _check_provider(self, now: float) -> None:
        """End the run if the provider rejects the key or stays down, since jobs would wait for it indefinitely."""
        if now < self._provider_checked + PROVIDER_CHECK_S:
            return
        self._provider_checked, status = now, self._client.request("GET", "/v1/mode").json()
        causes = [str(endpoint["why"]) for endpoint in status["endpoints"] if endpoint["state"] != "closed"]
        if not causes or status["mode"] == Mode.MOCK:
            self._provider_seen = now
        elif "HTTP 401" in causes[0] or now > self._provider_seen + MAX_OUTAGE_S:
            raise ProviderUnavailable(
                f"Parsing is paused: {sentence(causes[0])} Once that is fixed, run the same command to resume."
            )

    def _no_longer_running(self, now: float) -> list[Task]:
        page = self._client.request("GET", "/v1/documents", params={"state": _RUNNING, "limit": 1000}).json()
        listed, found = {job["job_id"]: job for job in page["items"]}, []
        for task, backoff in self._running.items():
            if job := listed.get(task.job_id):
                self._report.waiting(task.input.shown, job["message"])
            elif task not in self._busy and (page["next_cursor"] is None or now >= backoff.due):
                backoff.pause_s = min(2 * backoff.pause_s + 1, MAX_CHECK_S)
                backoff.due = now + backoff.pause_s
                found.append(task)
        return found

    def _collect(self) -> None:
        try:
            task, outcome = self._outcomes.get(timeout=MIN_POLL_S / 2)
        except queue.Empty:
            return
        self._busy.discard(task)
        backoff, was_deferred = self._running.pop(task, _Backoff()), self._deferred.pop(task, None) is not None
        if isinstance(outcome, Unchanged):
            self._report.unchanged(task.input.shown, task.entry, why=str(outcome))
        elif isinstance(outcome, Copied):
            self._report.written("copied", task.input.shown, task.entry)
        elif isinstance(outcome, Exception):
            self._fail(task, outcome)
        elif outcome.state == JobState.DEFERRED:
            starts_at = outcome.expected_start_at or outcome.due_at
            self._deferred[task] = starts_at, outcome.message, outcome.usd
        elif outcome.has_ended:
            self._provider_seen = time.monotonic()  # in hybrid mode, results arrive during an outage too
            self._report.finished(task.input.shown, task.entry, outcome, is_new=task.is_new)
        else:
            self._running[task] = backoff
        if not (was_deferred and task in self._deferred):
            self._deferred_check = time.monotonic() + DEFERRED_GRACE_S

    def _fail(self, task: Task, error: Exception) -> None:
        if isinstance(error, FileFailed):
            self._report.failed(task.input.shown, str(error))
            return
        if isinstance(error, AuthenticationError) or not isinstance(error, ParsegateError):
            raise error
        if isinstance(error, ConnectionFailed):
            self._client.request("GET", "/healthz")  # ends the run if the trouble is the server, and not this file
        self._report.failed(task.input.shown, describe_error(error))
