"""Finds the unfinished jobs of an output folder, and cancels jobs while that is free."""

import contextlib
import itertools
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click

from domain.errors import RequestRejected
from domain.job.states import UNSENT, JobState
from domain.job.transitions import UPLOAD_BEGAN
from parsegate.cli.budget_time import format_budget_time
from parsegate.cli.parse.jobs.claims import Claim, advise_cancelling
from parsegate.cli.parse.record.manifest import STATE_FOLDER, Entry, Manifest, open_manifest
from parsegate.cli.parse.report.progress import count
from parsegate.cli.parse.server.interface import UNFINISHED_STATES
from parsegate.cli.parse.server.records import Job
from parsegate_client import Client, Conflict
from parsegate_client import Job as ClientJob


def unfinished_jobs(client: Client, limit: int | None = None) -> list[Job]:
    """List the server's unfinished jobs, newest first.

    That is the order to cancel them in, because a cancellation frees budget for the jobs behind it.
    """
    jobs = client.jobs(state=UNFINISHED_STATES, limit=limit or 1000)
    return [Job.from_json(job.raw) for job in itertools.islice(jobs, limit)]


def entries_by_job(manifest: Manifest, jobs: Iterable[Job]) -> dict[Job, list[Entry]]:
    """Return those of the jobs that an output folder asked for, each with the entries of the inputs that it is for."""
    requests = manifest.requests()
    recorded: dict[str | None, list[Entry]] = {}
    for entry in manifest.waiting_entries():
        recorded.setdefault(entry.rest_job_id or entry.job_id, []).append(entry)
    found = {}
    for job in jobs:
        if job.job_id in recorded:
            found[job] = recorded[job.job_id]
        elif job.request_id in requests:
            found[job] = [requests[job.request_id]]
    return found


def jobs_of_folder(client: Client, folder: Path) -> Iterator[str]:
    """Withdraw an output folder's claims, and yield the unfinished jobs that nobody else waits for.

    Raises:
        RequestRejected: it is not an output folder.
    """
    if not (folder / STATE_FOLDER).is_dir():
        raise RequestRejected(f"{folder} is not an output folder of 'parsegate parse'.")
    note = partial(click.echo, err=True)
    with open_manifest(folder, note) as manifest:
        jobs = entries_by_job(manifest, unfinished_jobs(client))
    claim = Claim.of(manifest)
    for job in jobs:
        current = claim.withdraw(client, Job.from_json(client.job(job.job_id).raw))
        if claim.is_shared(current) and current.state in UNSENT:
            advice = advise_cancelling([job.job_id])
            note(f"{job.job_id} stays, because another output folder or caller waits for it. {advice}")
        elif claim.is_shared(current):
            note(f"{job.job_id} stays, because work has begun.")
        else:
            yield job.job_id


@dataclass(frozen=True)
class Withdrawal:
    """A job that is cancelled while that is free, and what its document keeps.

    Args:
        paid_pages: the stored pages that the provider parsed, also for the document's earlier jobs.
        may_be_billed: one of the document's jobs has a bill, or may get one. A retry may still get that result.
    """

    job: Job
    paid_pages: int
    may_be_billed: bool

    @classmethod
    def of(cls, client: Client, job: Job) -> Withdrawal:
        jobs = [job]
        if job.redoes is not None:  # A retry takes the earlier pages over only when a worker starts on it.
            listed = client.jobs(document_id=job.document_id, tenant=job.tenant)
            jobs += [Job.from_json(other.raw) for other in listed]
        paid_pages = max(other.paid_pages for other in jobs)
        may_be_billed = any(other.credits or not other.settled for other in jobs)
        return cls(job, paid_pages, may_be_billed)

    def describe(self) -> str | None:
        """Say which paid pages are kept, or else warn if the provider may have the file."""
        job = self.job
        if self.paid_pages:
            kept = f"Parsegate keeps its {count(self.paid_pages, 'paid page')}"
            if job.kept_until is not None:
                kept += f" until {format_budget_time(job.kept_until)}"
            return f"kept      {job.filename}: {kept}. A run that resumes it pays only for the rest."
        if not job.uploaded:
            return None
        warning = f"warning   {job.filename}: {UPLOAD_BEGAN}"
        if self.may_be_billed:
            return warning
        return f"{warning} 'parsegate jobs delete {job.job_id}' removes it sooner."


def describe_withdrawal(client: Client, job: ClientJob) -> str | None:
    """Return the note, if there is one, for a job that `cancel_if_unsent` returned."""
    if job.state != JobState.CANCELLED.value:
        return None
    return Withdrawal.of(client, Job.from_json(job.raw)).describe()


def cancel_if_unsent(client: Client, job_id: str) -> ClientJob:
    """Cancel a job unless it has started or ended, and return it. Raises the client's errors."""
    with contextlib.suppress(Conflict):
        return client.cancel_unsent(job_id)
    return client.job(job_id)
