"""Cancels a run's unsent jobs at Ctrl-C, so that no later start of a server uploads them."""

import contextlib
import os
import signal
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from typing import Final

from domain.job.callers import Caller
from domain.job.states import UNSENT, JobState
from parsegate.cli.parse.jobs.cancelling import Withdrawal, cancel_if_unsent, entries_by_job, unfinished_jobs
from parsegate.cli.parse.jobs.claims import Claim, advise_cancelling
from parsegate.cli.parse.plan.planner import Plan
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.report.progress import count
from parsegate.cli.parse.server.records import Job
from parsegate_client import Client, NotFound

_OUTPUT_DESCRIPTORS: Final = (1, 2)


@dataclass
class Interruption:
    """Cancels the jobs of a run's plan that are not sent yet, and that no other caller waits for.

    Args:
        resubmitted: the ids of the earlier jobs that the plan brings back, and so has joined itself.
    """

    client: Client
    manifest: Manifest
    claim: Claim
    plan: Plan
    resubmitted: Collection[str]
    withdrawals: list[Withdrawal] = field(default_factory=list)
    _remaining: list[Job] = field(default_factory=list)

    def cancel_jobs(self) -> None:
        """Raises the client's errors. A submission may arrive meanwhile, so this repeats until it finds nothing."""
        while True:
            self._remaining = self._unfinished_jobs()
            cancelled = [self._cancel(job) for job in self._remaining if job.state in UNSENT]
            if not any(cancelled):
                return

    def describe(self) -> str:
        """Say what was cancelled, and what goes on."""
        sentences = [f"Cancelled {count(len(self.withdrawals), 'unsent job')}."]
        waiting = [job.job_id for job in self._remaining if job.state in UNSENT]
        if started := len(self._remaining) - len(waiting):
            sentences.append(f"Not cancelled, because work has begun: {count(started, 'job')}.")
        if waiting:
            jobs = count(len(waiting), "job")
            sentences.append(f"Not cancelled, because another caller waits, such as another output folder: {jobs}.")
            sentences.append(advise_cancelling(waiting))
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

    def _cancel(self, job: Job) -> bool:
        """Withdraw the run's claim on an unsent job. Return whether that cancelled the job."""
        try:
            job = self.claim.withdraw(self.client, job)
            is_shared = self.claim.is_shared(job, is_resubmitted=job.job_id in self.resubmitted)
            if is_shared or job.requested_by == Caller.OTHER:
                return False
            after = Job.from_json(cancel_if_unsent(self.client, job.job_id).raw)
        except NotFound:
            return False  # It was deleted.
        if after.state is not JobState.CANCELLED:
            return False
        self.withdrawals.append(Withdrawal.of(self.client, after))
        return True


@contextlib.contextmanager
def stopping_like_ctrl_c() -> Iterator[None]:
    """Make SIGTERM and a closed terminal raise `KeyboardInterrupt`. Under ``nohup``, SIGHUP stays ignored."""
    terminals = [descriptor for descriptor in _OUTPUT_DESCRIPTORS if os.isatty(descriptor)]

    def hang_up(*_: object) -> None:
        signal.signal(signal.SIGHUP, signal.SIG_IGN)  # The shell sends one, and then the kernel another.
        # A write to a closed terminal fails, and its error would take the place of the interruption.
        with open(os.devnull, "w") as nowhere:
            for descriptor in terminals:
                if not os.isatty(descriptor):
                    os.dup2(nowhere.fileno(), descriptor)
        raise KeyboardInterrupt

    is_under_nohup = signal.getsignal(signal.SIGHUP) == signal.SIG_IGN
    with (
        _handling(signal.SIGTERM, signal.default_int_handler),
        _handling(signal.SIGHUP, signal.SIG_IGN if is_under_nohup else hang_up),
    ):
        yield


@contextlib.contextmanager
def uninterrupted() -> Iterator[None]:
    """Ignore Ctrl-C, which people press more than once, and the terminal that they close afterwards."""
    with _handling(signal.SIGINT, signal.SIG_IGN), _handling(signal.SIGHUP, signal.SIG_IGN):
        yield


@contextlib.contextmanager
def _handling(number: signal.Signals, handler: Callable[..., object] | signal.Handlers) -> Iterator[None]:
    previous = signal.signal(number, handler)
    try:
        yield
    finally:
        signal.signal(number, previous)
