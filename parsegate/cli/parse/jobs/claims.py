"""Runs with the same input share its job. Each has a claim on it, and the last to withdraw cancels the job."""

import contextlib
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from domain.job.callers import Caller
from domain.job.states import UNSENT
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.server.records import Job
from parsegate_client import Client, Conflict, NotFound

_OF_RUN: Final = "run-"
"""Begins the claim of a run without an output folder. No later run can withdraw that one."""
MAX_NAMED_JOBS: Final = 20
"""More ids would make the advice too long to read."""


@dataclass(frozen=True)
class Claim:
    """What an output folder, or a run without one, puts on the unsent jobs that it waits for."""

    name: str

    @classmethod
    def of(cls, manifest: Manifest, *, has_output_folder: bool = True) -> Claim:
        return cls(manifest.folder_id if has_output_folder else _OF_RUN + manifest.folder_id)

    def add(self, client: Client, job: Job) -> None:
        """Claim a job, unless it is too late to cancel it for free."""
        if job.state in UNSENT and self.name not in (job.claims or ()):
            # Without the claim, the worst outcome is a cancellation, which is free.
            with contextlib.suppress(NotFound, Conflict):
                client.request("PUT", self._path(job))

    def withdraw(self, client: Client, job: Job) -> Job:
        """Return the job without this claim. Of two runs that withdraw at once, at least one sees both gone."""
        if self.name not in (job.claims or ()):
            return job
        client.request("DELETE", self._path(job))
        return Job.from_json(client.job(job.job_id).raw)

    def is_shared(self, job: Job, *, is_resubmitted: bool = False) -> bool:
        """Whether another output folder, run or caller waits for a job too.

        Args:
            is_resubmitted: the command's own server had the job at its start, so the earlier runs have ended.
        """
        if job.joined_by == Caller.OTHER:
            return True
        if job.claims is None:  # An earlier release recorded only that some command joined.
            return job.joined_by is not None and not is_resubmitted
        others = [name for name in job.claims if name != self.name]
        if is_resubmitted:
            others = [name for name in others if not name.startswith(_OF_RUN)]
        return bool(others)

    def _path(self, job: Job) -> str:
        return f"/v1/documents/{job.job_id}/claims/{self.name}"


def advise_cancelling(job_ids: Sequence[str]) -> str:
    """Name the command that cancels unsent jobs, even if other callers wait for them."""
    command = f"'parsegate jobs cancel --unsent {' '.join(job_ids[:MAX_NAMED_JOBS])}'"
    if len(job_ids) > MAX_NAMED_JOBS:
        return (
            f"To cancel the first {MAX_NAMED_JOBS} anyway, run {command}. "
            "To withdraw another folder's claims on all of them, use 'parsegate jobs cancel --folder DIR'."
        )
    return f"To cancel {'it' if len(job_ids) == 1 else 'them'} anyway, run {command}."
