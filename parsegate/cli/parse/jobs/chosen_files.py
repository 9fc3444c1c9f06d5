"""Cancels the waiting jobs that would upload a file which ``--mode local`` has just made local."""

from collections.abc import Callable, Sequence

from domain.job.states import UNSENT, JobState
from parsegate.cli.formatting import pluralize
from parsegate.cli.parse.jobs.cancelling import Withdrawal, cancel_if_unsent
from parsegate.cli.parse.jobs.claims import advise_cancelling
from parsegate.cli.parse.server.records import Job
from parsegate_client import APIError, Client, NotFound


def cancel_uploads(client: Client, job_ids: Sequence[str], note: Callable[[str], None]) -> set[str]:
    """Cancel those of the jobs that only ``parse`` or ``compare`` asked for, and return their ids. Name the others."""
    cancelled, remaining = [], []
    # A cancellation frees budget for the jobs behind it, so the newest go first.
    for job_id in reversed(dict.fromkeys(job_ids)):
        try:
            job = _cancel_if_of_command(client, job_id)
        except NotFound:
            continue
        if job.state is JobState.CANCELLED:
            cancelled.append(job)
        elif not job.has_ended:
            remaining.append(job)
    if cancelled:
        note(f"Cancelled {pluralize(len(cancelled), 'waiting job')} that would have uploaded these files.")
    for job in cancelled:
        if description := Withdrawal.of(client, job).describe():
            note(description)
    _name_others(remaining, note)
    return {job.job_id for job in cancelled}


def _cancel_if_of_command(client: Client, job_id: str) -> Job:
    job = Job.from_json(client.job(job_id).raw)
    if not job.is_only_for_commands:
        return job
    try:
        return Job.from_json(cancel_if_unsent(client, job_id).raw)
    except APIError as error:
        if error.status != 403:
            raise
        return job


def _name_others(jobs: Sequence[Job], note: Callable[[str], None]) -> None:
    unsent = [job.job_id for job in jobs if job.state in UNSENT]
    for job in jobs:
        problem = "will upload it, and is another caller's" if job.state in UNSENT else "has sent it to LlamaParse"
        note(f"warning   {job.filename}: Job {job.job_id} {problem}.")
    if unsent:
        note(advise_cancelling(unsent))
