"""Cancels a run's unsent jobs at Ctrl-C, so that no later start of a server uploads them."""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from domain.job.callers import Caller
from domain.job.states import UNSENT, JobState
from parsegate.cli.parse.jobs.cancelling import Withdrawal, cancel_if_unsent, entries_by_job, unfinished_jobs
from parsegate.cli.parse.plan.planner import Plan
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.report.progress import count
from parsegate.cli.parse.server.records import Job
from parsegate_client import Client, NotFound


@dataclass
class Interruption:
    """Cancels the jobs of a run's plan that are not sent yet, and that no other caller waits for.

    Args:
        resubmitted: the ids of the earlier jobs that the plan brings back, and so has joined itself.
    """

    client: Client
    manifest: Manifest
    plan: Plan
    resubmitted: Collection[str]
    withdrawals: list[Withdrawal] = field(default_factory=list)
    _remaining: list[Job] = field(default_factory=list)

    def cancel_jobs(self) -> None:
        """Raises the client's errors. A submission may arrive meanwhile, so this repeats until it finds nothing."""
        while True:
            self._remaining = self._unfinished_jobs()
            cancelled = [self._cancel(job) for job in self._remaining if self._may_cancel(job)]
            if not any(cancelled):
                return

    def describe(self) -> str:
        """Say what was cancelled, and what goes on."""
        sentences = [f"Cancelled {count(len(self.withdrawals), 'unsent job')}."]
        waiting = sum(job.state in UNSENT for job in self._remaining)
        if started := len(self._remaining) - waiting:
            sentences.append(f"Not cancelled, because work has begun: {count(started, 'job')}.")
        if waiting:
            sentences.append(f"Not cancelled, because another caller waits: {count(waiting, 'job')}.")
        return " ".join(sentences)

    def _unfinished_jobs(self) -> list[Job]:
        jobs = unfinished_jobs(self.client)
        names = {task.entry.name for task in self.plan.decisions}
        job_ids = {*self.resubmitted, *(task.job_id for task in self.plan.decisions)}
        for job, entries in entries_by_job(self.manifest, jobs).items():
            if any(entry.name in names for entry in entries):
                job_ids.add(job.job_id)
        job_ids.update(decision.job.job_id for decision in self.plan.decisions.values() if decision.job is not None)
        return [job for job in jobs if job.job_id in job_ids]

    def _may_cancel(self, job: Job) -> bool:
        if job.state not in UNSENT or job.requested_by == Caller.OTHER:
            return False
        return job.joined_by is None or (job.job_id in self.resubmitted and job.is_only_for_commands)

    def _cancel(self, job: Job) -> bool:
        try:
            after = Job.from_json(cancel_if_unsent(self.client, job.job_id).raw)
        except NotFound:
            return False  # It was deleted.
        if after.state is not JobState.CANCELLED:
            return False
        self.withdrawals.append(Withdrawal.of(self.client, after))
        return True


@contextlib.contextmanager
def uninterrupted() -> Iterator[None]:
    """Ignore Ctrl-C, which people press more than once."""
    previous = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, previous)
