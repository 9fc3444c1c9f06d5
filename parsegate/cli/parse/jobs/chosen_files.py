"""Cancels the waiting jobs that would upload a file which a command has just made local."""

from collections.abc import Callable, Collection, Sequence

from domain.ids import DEFAULT_TENANT, NO_USER
from domain.job.states import UNSENT, JobState
from domain.job.submission import safe_filename
from parsegate.cli.formatting import pluralize
from parsegate.cli.parse.jobs.cancelling import Withdrawal, cancel_if_unsent, unfinished_jobs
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


def cancel_earlier_versions(
    client: Client,
    filenames: Collection[str],
    contents: Collection[str],
    note: Callable[[str], None],
    *,
    is_own_installation: bool,
) -> None:
    """Cancel the waiting jobs with one of these names and other contents. The server knows no paths.

    A customer's file may have the same name, so a job is only named unless it can be nobody's but the user's.
    """
    names = set(map(safe_filename, filenames))
    waiting = (job for job in unfinished_jobs(client) if job.state in UNSENT and not job.stays_local)
    remaining = []
    for job in waiting:
        if job.filename not in names or job.raw_sha256 in contents:
            continue
        is_own = is_own_installation and job.tenant == DEFAULT_TENANT and job.user_id in {None, str(NO_USER)}
        try:
            current = Job.from_json(cancel_if_unsent(client, job.job_id).raw) if is_own else job
        except NotFound:
            continue
        if current.state is JobState.CANCELLED:
            _describe_cancelled_namesake(client, current, note)
        else:
            remaining.append(current)
    for job in remaining:
        action = "will upload" if job.state in UNSENT else "has sent"
        note(
            f"warning   {job.filename}: Job {job.job_id} {action} a file of this name, which may be an earlier version."
        )
    if unsent := [job.job_id for job in remaining if job.state in UNSENT]:
        note(advise_cancelling(unsent))


def _describe_cancelled_namesake(client: Client, job: Job, note: Callable[[str], None]) -> None:
    resume = "run its command again" if job.is_only_for_commands else f"run 'parsegate jobs retry {job.job_id}'"
    note(f"cancelled {job.filename}: A waiting job may have had an earlier version. If it was another file, {resume}.")
    if description := Withdrawal.of(client, job).describe():
        note(description)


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
