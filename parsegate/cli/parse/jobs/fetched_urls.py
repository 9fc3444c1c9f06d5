"""Compares what the server fetched from a URL with what the command saw there, before that replaces a result."""

from typing import Final

from domain.job.states import UNSENT, JobState
from parsegate.cli.formatting import sentence
from parsegate.cli.parse.jobs.cancelling import cancel_if_unsent
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.record.urls import UrlState
from parsegate.cli.parse.server.records import Job
from parsegate.cli.parse.urls import transitions
from parsegate.cli.parse.urls.stored_files import NotChecked
from parsegate_client import Client

OTHER_BYTES: Final = (
    "Its host sent the server other bytes than it sent this command. The result stays until the host changes again."
)


def check_fetch(manifest: Manifest, client: Client, source: str, job: Job) -> None:
    """Record the bytes of a URL's completed job.

    Raises:
        NotChecked: the job was for a change, and did not get its bytes. The URL has its earlier entry again.
    """
    recorded = manifest.urls.get(source)
    is_for_change = recorded.state is UrlState.REPLACING
    if is_for_change and job.raw_sha256 not in {None, recorded.host_sha256}:
        if job.state in UNSENT:
            job = Job.from_json(cancel_if_unsent(client, job.job_id).raw)
        if job.has_ended:  # Otherwise the run waits, since its cost must include the bill.
            transitions.decline(manifest, recorded, OTHER_BYTES)
            raise NotChecked(OTHER_BYTES)
    elif is_for_change and job.raw_sha256 is None and job.state == JobState.FAILED:
        transitions.keep_result(manifest, recorded)
        raise NotChecked(
            f"It has changed, but the server could not fetch it. {sentence(job.message or str(job.reason))}"
        )
    elif job.is_completed and job.document_id != recorded.document_id:
        transitions.note_result(manifest, recorded, job)
