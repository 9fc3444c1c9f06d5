"""Finds the unfinished jobs of an output folder, and cancels jobs while that is free."""

from __future__ import annotations

import contextlib
import itertools
import shlex
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path

import click

from domain.errors import RequestRejected
from domain.job.states import UNSENT, WAITING, JobState
from domain.job.transitions import JOINED, WAS_UPLOADED
from parsegate.cli.parse.manifest import STATE_FOLDER, Entry, Manifest, open_manifest
from parsegate.cli.parse.records import Job
from parsegate.cli.parse.report import count
from parsegate.cli.parse.server import UNFINISHED_STATES, Server
from parsegate_client import Client, Conflict, NotFound, ParsegateError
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


def later_callers(client: Client, job_id: str) -> list[str]:
    """Return the correlation ids of the requests that got this job after the first one, and so wait for it too."""
    return [step["why"].split()[-1] for step in client.job(job_id).raw["history"] if step["who"] == JOINED]


def jobs_of_folder(client: Client, folder: Path) -> Iterator[str]:
    """Yield the unfinished jobs that only this output folder waits for. Raises `RequestRejected` for another folder."""
    if not (folder / STATE_FOLDER).is_dir():
        raise RequestRejected(f"{folder} is not an output folder of 'parsegate parse'.")
    note = partial(click.echo, err=True)
    with open_manifest(folder, note) as manifest:
        jobs = entries_by_job(manifest, unfinished_jobs(client))
    for job in jobs:
        if later_callers(client, job.job_id):
            note(f"{job.job_id} stays, because another output folder or caller waits for it.")
        else:
            yield job.job_id


def describe_upload(job: ClientJob) -> str | None:
    """Return a warning if the provider has the file of a job that was cancelled while it was unsent."""
    if WAS_UPLOADED not in (job.message or ""):
        return None
    return f"warning   {job.filename}: {WAS_UPLOADED} 'parsegate jobs delete {job.job_id}' removes it sooner."


def cancel_if_unsent(client: Client, job_id: str) -> ClientJob:
    """Cancel a job unless it has started or ended, and return it. Raises the client's errors."""
    with contextlib.suppress(Conflict):
        try:
            return client.cancel_unsent(job_id)
        except NotFound:
            # An older server needs two steps, and could send a reserved job between them.
            if JobState(client.job(job_id).state) in WAITING:
                return client.cancel(job_id)
    return client.job(job_id)


@contextlib.contextmanager
def advising_on_interrupt(server: Server, manifest: Manifest, output: str | None) -> Iterator[None]:
    """Give a `KeyboardInterrupt` a sentence that counts the output folder's unsent jobs and says how to cancel them."""
    try:
        yield
    except KeyboardInterrupt:
        if server.own is not None:
            server.own.running.stop_work()
        advice = ""
        with contextlib.suppress(ParsegateError):
            advice = _describe_waiting(server, manifest, output)
        raise KeyboardInterrupt(advice) from None


def _describe_waiting(server: Server, manifest: Manifest, output: str | None) -> str:
    jobs = () if server.is_scratch else entries_by_job(manifest, unfinished_jobs(server.client))
    unsent = [job.job_id for job in jobs if job.state in UNSENT]
    waiting = f" {count(len(unsent), 'job')} waiting to be sent, {len(jobs) - len(unsent):,} already started."
    if not unsent:
        return waiting
    arguments = ["--unsent", *unsent] if output is None else ["--folder", output]
    if server.is_trial:
        arguments.append("--simulator")
    return f"{waiting} To cancel the waiting ones, run: parsegate jobs cancel {shlex.join(arguments)}"
