"""What a run can ask of its server, whichever process runs that."""

import os
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from domain.job.local_version import FIRST_LOCAL_VERSION
from domain.job.states import FINAL, JobState
from domain.settings import Mode
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_mode import CommandMode
from parsegate.cli.parse.record.manifest import Origin
from parsegate.cli.parse.server.records import Job, JobPrice
from parsegate_client import APIError, Client

UNFINISHED_STATES: Final = ",".join(state.value for state in JobState if state not in FINAL)
_GONE: Final = (404, 410)


class Host:
    """The process that runs a server. This one is another process, which a run neither controls nor looks into.

    `OwnServer` is the command's own process.

    Attributes:
        is_temporary: it stops when this command ends.
        is_working: this command has started its workers.
        max_file_bytes: the size of the largest file that it accepts, if that is known.
    """

    is_temporary = False
    is_working = False
    max_file_bytes: int | None = None

    def begin_cleanup(self) -> None:
        """Run the clean-up's first batch now, so that the plan does not count on the results that it deletes."""

    def spare_documents(self, keys: Collection[str], contents: Collection[str], job_ids: Collection[str]) -> bool:
        """Keep the clean-up from the documents with these keys, contents or jobs. Return whether one has expired."""
        return False

    def must_stay_idle(self) -> bool:
        """Whether it lacks the API key for a job, a bill or a deletion that is waiting for the provider."""
        return False

    def needs_workers(self) -> bool:
        """Whether this command must start the workers even if its plan has no work for them."""
        return False

    def start_work(self, background: Sequence[Job]) -> None:
        """Start the workers. The `background` jobs go on too, but leave the others a parser."""

    def stop_work(self) -> None:
        """Stop the workers. The server still answers requests."""

    def document_ids(self, keys: Collection[str]) -> set[str]:
        """Return the ids of the documents that this command's idempotency keys are known to stand for."""
        return set()

    def is_commands_job(self, job: Job) -> bool:
        """Whether only commands of the run's tenant asked for a job, and it waits for this command to start work."""
        return False

    def is_parsing_locally(self, job: Job, *, is_local_now: bool) -> bool:
        """Whether the local parser has begun a job, and so finishes it."""
        return is_local_now and job.state == JobState.INGESTING

    def prices(self, billable: Sequence[Job], continued: Sequence[Job]) -> list[JobPrice | None]:
        """Price the `billable` ones of the unfinished jobs that a run continues."""
        return [job.price for job in billable]


@dataclass(frozen=True)
class Server:
    """A server that is ready for documents.

    Args:
        name: its configured URL, or its data folder. The trial's data has another name than the live data.
        parser: what parses its documents, in words.
        provider_origin: the origin of the pages that it buys, even if this run buys none.
        is_trial: it uses the trial's data.
        is_scratch: its data is deleted when this command ends.
        verifies_pages: its local parser is known to verify pages.
        local_version: that of its local parser.
        active_mode: for the jobs that have none of their own.
        mode: that of this command's submissions.
        has_key: its gateway has an API key. Another server's workers may have one even if it has none.
        host: the process that runs it.
        is_joined: another process runs it on this command's data folder.
        token_log: see `Choices`.
    """

    client: Client
    name: str
    origin: Origin
    parser: str
    provider_origin: Origin = Origin.PROVIDER
    is_trial: bool = False
    is_scratch: bool = False
    verifies_pages: bool = False
    local_version: int = FIRST_LOCAL_VERSION
    active_mode: Mode = Mode.REAL
    mode: CommandMode = field(default_factory=CommandMode)
    has_key: bool = True
    host: Host = field(default_factory=Host)
    is_joined: bool = False
    token_log: HomeLog | None = None

    def job(self, job_id: str | None) -> Job:
        return Job.from_json(self.client.request("GET", f"/v1/documents/{job_id}").json())

    def find_job(self, job_id: str) -> Job | None:
        """Return a job, or None if the server has deleted it or never had it."""
        try:
            return self.job(job_id)
        except APIError as error:
            if error.status not in _GONE:
                raise
            return None

    def jobs_of(self, document_id: str | None) -> list[Job]:
        """Return a document's jobs, newest first."""
        return [Job.from_json(job.raw) for job in self.client.jobs(document_id=document_id)]

    def pages_of(self, job_id: str) -> list[Mapping[str, Any]]:
        """Return the pages of a job's JSON result."""
        response = self.client.request("GET", f"/v1/documents/{job_id}/result", params={"format": "json"})
        return list(response.json()["pages"])

    def is_other(self, name: str) -> bool:
        """Whether a recorded name is that of another server, which may still exist."""
        return name != self.name and ("://" in name or os.path.isdir(name))


def trial_name(name: str) -> str:
    """Return the name of a server's trial data, given that of its live data."""
    return f"{name} (trial)"
