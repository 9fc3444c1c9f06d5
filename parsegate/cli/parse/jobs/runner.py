"""Runs the tasks, with a bounded number of jobs in flight and one request to poll them all."""

import queue
import threading
import time
from collections import deque
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, replace
from typing import Final, Protocol

from domain.errors import ProviderUnavailable
from domain.job.states import RUNNING, JobState
from domain.settings import Mode
from parsegate.cli.connection import describe_error
from parsegate.cli.formatting import sentence
from parsegate.cli.parse.jobs.claims import Claim
from parsegate.cli.parse.jobs.job_requests import Copied, Unchanged
from parsegate.cli.parse.plan.planner import Task
from parsegate.cli.parse.report.progress import Report, count, describe_wait
from parsegate.cli.parse.results.writer import FileFailed
from parsegate.cli.parse.server.full_disk import is_store_error
from parsegate.cli.parse.server.interface import Server
from parsegate.cli.parse.server.records import Job
from parsegate.cli.parse.urls.stored_files import NotChecked
from parsegate_client import AuthenticationError, ConnectionFailed, ParsegateError

THREADS: Final = 4
MAX_IN_FLIGHT: Final = 500
"""Five times as many as the provider's largest plan runs at once."""
MIN_POLL_S: Final = 0.2
POLL_S_PER_JOB: Final = 0.005
"""A longer list is requested less often."""
MAX_CHECK_S: Final = 30.0
DEFERRED_GRACE_S: Final = 2.0
"""How long the server gets to admit deferred jobs with the budget that the last running ones released."""
BILL_WAIT_S: Final = 10.0
"""The provider reports a job's cost a moment after its result."""
QUIET_WAIT_S: Final = 3.0
"""Most bills arrive within this time, so a shorter wait for them is not announced."""
PROVIDER_CHECK_S: Final = 3.0
DISK_CHECK_S: Final = 3.0
"""After this long without a finished step, a full disk may be the cause."""
MAX_OUTAGE_S: Final = 600.0
STEP_GRACE_S: Final = 1.0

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
    """Takes each task to its result, its failure, or a wait for budget.

    Args:
        check_disks: raises if the server's disk is full.
    """

    def __init__(
        self, server: Server, jobs: Steps, claim: Claim, report: Report, check_disks: Callable[[], None]
    ) -> None:
        self._claim = claim
        self._check_disks = check_disks
        self._disk_check_at = time.monotonic() + DISK_CHECK_S
        self._server, self._client, self._jobs, self._report = server, server.client, jobs, report
        self._steps: queue.SimpleQueue[tuple[Step, Task] | None] = queue.SimpleQueue()
        self._outcomes: queue.SimpleQueue[tuple[Task, Job | Exception]] = queue.SimpleQueue()
        self._busy: set[Task] = set()
        self._running: dict[Task, _Backoff] = {}
        self._deferred: list[Task] = []
        self._counted: dict[str, Job] = {}
        self._announced: set[str] = set()
        self._next_poll = 0.0
        self._provider_checked = self._provider_seen = time.monotonic()
        self._is_stopped = False
        # Ctrl-C does not wait for a long upload: every step is safe to interrupt and repeat.
        self._threads = [threading.Thread(target=self._work, name="parse", daemon=True) for _ in range(THREADS)]

    def run(self, tasks: Collection[Task], earlier: Iterable[Job]) -> Collection[Job]:
        """Run the tasks, wait for the earlier jobs too, and return the last state of each job whose cost counts.

        Raises the client's error if the server is lost, rejects the token or cannot store a new file.
        """
        self._counted = {job.job_id: job for job in earlier}
        for thread in self._threads:
            thread.start()
        try:
            self._complete(self._start, tasks)
            # A task that failed may have a job all the same.
            self._fetch({task.job_id for task in tasks if task.is_new and task.job_id} - self._counted.keys())
            self._wait_for_rest()
        finally:
            self._is_stopped = True
            for _ in range(THREADS):
                self._steps.put(None)
        for task in self._deferred:
            job = self._counted[str(task.job_id)]
            if task.entry.rest_job_id is None:
                self._report.deferred(task.input.shown, job)
            else:
                self._report.unchanged(task.input.shown, task.shown_entry, why=describe_wait(job))
        return self._counted.values()

    def wait_for_steps(self) -> None:
        """Give the steps that were under way when `run` ended a moment to finish, so that their jobs exist."""
        deadline = time.monotonic() + STEP_GRACE_S
        for thread in self._threads:
            if thread.is_alive():
                thread.join(max(deadline - time.monotonic(), 0))

    def _start(self, task: Task) -> Job:
        job = self._jobs.start(task)
        self._claim.add(self._client, job)
        return job

    def _complete(self, step: Step, tasks: Iterable[Task]) -> None:
        """Take a step for each task, and follow its job until that has ended or is deferred."""
        waiting = deque(tasks)
        while waiting or self._busy or self._running:
            while waiting and len(self._busy) < 2 * THREADS and len(self._running) < MAX_IN_FLIGHT:
                self._begin(step, [waiting.popleft()])
            self._poll()
            self._collect()

    def _wait_for_rest(self) -> None:
        """Wait for earlier jobs and late bills, and for the deferred jobs that start with the budget they release."""
        progress = self._progress()
        changed_at = time.monotonic()
        while self._counted:
            is_last_look = time.monotonic() >= changed_at + self._patience_s()
            self._refresh(with_deferred=is_last_look)
            started = {task for task in self._deferred if self._counted[str(task.job_id)].state != JobState.DEFERRED}
            self._deferred = [task for task in self._deferred if task not in started]
            self._complete(self._jobs.check, started)
            if self._progress() != progress:
                progress = self._progress()
                changed_at = time.monotonic()
            elif is_last_look:
                return
            running = sum(job.is_running for job in self._counted.values())
            lacks_bill = not all(job.settled for job in self._counted.values())
            if running:
                self._announce("jobs", f"Waiting for {count(running, 'earlier job')} to finish. Ctrl-C is safe.")
                self._check_provider()
                self._check_disks_if_stalled()
            elif lacks_bill and time.monotonic() >= changed_at + QUIET_WAIT_S:
                self._announce("bills", "Waiting a few seconds for LlamaParse to report the cost.")
            time.sleep(MIN_POLL_S + POLL_S_PER_JOB * running)

    def _announce(self, subject: str, text: str) -> None:
        """Say what the run waits for, once for each subject."""
        if subject not in self._announced:
            self._announced.add(subject)
            self._report.note(text)

    def _progress(self) -> list[object]:
        return [(job.state, job.credits, job.settled) for job in self._counted.values()]

    def _patience_s(self) -> float:
        """How long to wait while no job makes progress."""
        jobs = self._counted.values()
        if any(job.is_running for job in jobs):
            return MAX_OUTAGE_S
        if not all(job.settled for job in jobs):
            return BILL_WAIT_S
        return 0 if all(job.has_ended for job in jobs) else DEFERRED_GRACE_S

    def _refresh(self, *, with_deferred: bool) -> None:
        """Update the jobs that may have changed. A deferred one can start and end between two lists."""
        page = self._client.request(
            "GET", "/v1/documents", params={"state": ",".join(map(str, RUNNING)), "limit": 1000}
        ).json()
        listed = {job["job_id"]: job for job in page["items"]}
        outdated = []
        for job_id, job in self._counted.items():
            if job_id in listed:
                self._counted[job_id] = Job.from_json(listed[job_id])
            elif job.is_running or not job.settled or (with_deferred and not job.has_ended):
                outdated.append(job_id)
        self._fetch(outdated)

    def _fetch(self, job_ids: Iterable[str]) -> None:
        for job_id in job_ids:
            if (job := self._server.find_job(job_id)) is not None:
                self._counted[job_id] = job
            elif job_id in self._counted:  # It was deleted, so there is nothing to wait for.
                self._counted[job_id] = replace(self._counted[job_id], state=JobState.CANCELLED, settled=True)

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
        if self._running and time.monotonic() >= self._next_poll:
            self._begin(self._jobs.check, self._no_longer_running())
            self._check_provider()
            self._next_poll = time.monotonic() + MIN_POLL_S + POLL_S_PER_JOB * len(self._running)

    def _check_provider(self) -> None:
        """End the run if the provider rejects the key or stays down, since jobs would wait for it indefinitely."""
        now = time.monotonic()
        if now < self._provider_checked + PROVIDER_CHECK_S:
            return
        self._provider_checked, status = now, self._client.request("GET", "/v1/mode").json()
        causes = [str(endpoint["why"]) for endpoint in status["endpoints"] if endpoint["state"] != "closed"]
        if not causes or status["mode"] == Mode.LOCAL:
            self._provider_seen = now
        elif "HTTP 401" in causes[0] or now > self._provider_seen + MAX_OUTAGE_S:
            raise ProviderUnavailable(
                f"Parsing is paused: {sentence(causes[0])} Once that is fixed, run the same command to resume."
            )

    def _check_disks_if_stalled(self) -> None:
        """End the run if the disk is full, since jobs would wait indefinitely to store their results."""
        if time.monotonic() >= self._disk_check_at:
            self._check_disks()
            self._disk_check_at = time.monotonic() + DISK_CHECK_S

    def _no_longer_running(self) -> list[Task]:
        now = time.monotonic()
        page = self._client.request("GET", "/v1/documents/running").json()
        listed = {job["job_id"]: job for job in page["items"]}
        is_complete = not page["has_more"]
        found = []
        for task, backoff in self._running.items():
            if job := listed.get(str(task.job_id)):
                self._report.waiting(task.input.shown, job["message"])
            elif task not in self._busy and (is_complete or now >= backoff.due):
                backoff.pause_s = min(2 * backoff.pause_s + 1, MAX_CHECK_S)
                backoff.due = now + backoff.pause_s
                found.append(task)
        return found

    def _collect(self) -> None:
        try:
            task, outcome = self._outcomes.get(timeout=MIN_POLL_S / 2)
        except queue.Empty:
            self._check_disks_if_stalled()
            return
        self._disk_check_at = time.monotonic() + DISK_CHECK_S
        self._busy.discard(task)
        backoff = self._running.pop(task, _Backoff())
        if isinstance(outcome, Job) and (task.is_new or not outcome.has_ended):
            self._counted[outcome.job_id] = outcome
        if isinstance(outcome, Unchanged):
            self._report.unchanged(task.input.shown, task.shown_entry, why=str(outcome))
        elif isinstance(outcome, NotChecked):
            self._report.not_checked(task.input.source, str(outcome))
            self._report.unchanged(task.input.shown, task.shown_entry)
        elif isinstance(outcome, Copied):
            self._report.written("copied", task.input.shown, task.shown_entry)
        elif isinstance(outcome, Exception):
            self._fail(task, outcome)
        elif outcome.state == JobState.DEFERRED:
            self._deferred.append(task)
        elif outcome.has_ended:
            self._provider_seen = time.monotonic()  # in hybrid mode, results arrive during an outage too
            self._report.read_with_ocr(task.ocr_pages)
            self._report.finished(task.input.shown, task.shown_entry, outcome, is_new=task.is_new)
        else:
            self._running[task] = backoff

    def _fail(self, task: Task, error: Exception) -> None:
        if isinstance(error, FileFailed):
            self._report.failed(task.input.shown, str(error))
            return
        if isinstance(error, AuthenticationError) or not isinstance(error, ParsegateError):
            raise error
        if is_store_error(error):
            if task.job_id is None:
                raise error
            self._check_disks()  # Otherwise only this job's files may be unreadable.
        if isinstance(error, ConnectionFailed):
            self._client.request("GET", "/healthz")  # ends the run if the trouble is the server, and not this file
        self._report.failed(task.input.shown, describe_error(error))
