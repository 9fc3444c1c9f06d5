"""Protects the inputs of a run with ``--tag local-only``, including those that an earlier run parsed.

The output folder's record keeps later runs from submitting such an input without the tag. The server keeps its earlier
job from being uploaded by a retry or a redo, once that job has the tag too.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from domain.job.states import WAITING, JobState, Provenance
from parsegate.cli.parse.inputs import Input
from parsegate.cli.parse.manifest import Entry, Manifest, Origin
from parsegate.cli.parse.outputs import FileFailed
from parsegate.cli.parse.plan import read_input
from parsegate.cli.parse.records import Job
from parsegate.cli.parse.report import Report
from parsegate.cli.parse.server import Server
from parsegate_client import APIError, Conflict, InvalidRequest, PermissionDenied

UPLOADED: Final = "It was uploaded to LlamaParse before, and the tag does not undo that."
MAYBE_UPLOADED: Final = "An earlier run submitted it for LlamaParse, so assume that it was uploaded before."
MAX_NAMESAKES: Final = 10
"""How many of the newest jobs with an input's file name are tried. Each try sends the file to the server."""
MAX_SEARCH_LENGTH: Final = 200
"""The server's limit, in characters."""
_AFTER_UPLOAD: Final = frozenset({JobState.SUBMITTING, JobState.IN_DOUBT, JobState.PARSING})
_BEFORE_UPLOAD: Final = WAITING | {JobState.REJECTED}


@dataclass(frozen=True)
class EarlierJob:
    """An entry with a job for an input, for a copy of it, or for an earlier version of it."""

    input: Input
    entry: Entry
    has_same_content: bool


def record_local_only(inputs: Sequence[Input], manifest: Manifest) -> list[EarlierJob]:
    """Record that the inputs must not be uploaded, and return one job for each document that they already have."""
    by_document: dict[str | None, EarlierJob] = {}
    for item in inputs:
        try:
            _, content = read_input(item)
        except FileFailed:
            content = ""  # The planner reports it. Its path is protected all the same.
        manifest.add_local_only(item.source, item.label, content)
        if (own := manifest.by_source(item.source)) is not None:
            by_document.setdefault(own.document_id, EarlierJob(item, own, has_same_content=False))
        for entry in manifest.by_content(content):
            by_document[entry.document_id] = EarlierJob(item, entry, has_same_content=True)
    return [earlier for earlier in by_document.values() if earlier.entry.job_id is not None]


def protect_jobs(jobs: Sequence[EarlierJob], server: Server, fields: Mapping[str, Any], report: Report) -> None:
    """Give each job's document the tag, and report the outcome. This never parses at the provider or pays."""
    with report.progress("Protecting"):
        for earlier in jobs:
            _protect(earlier, server, fields, report)


def _protect(earlier: EarlierJob, server: Server, fields: Mapping[str, Any], report: Report) -> None:
    name = earlier.input.shown
    entry = earlier.entry
    jobs = server.jobs_of(entry.document_id)
    if (upload := _describe_upload(entry, jobs)) is not None:
        report.note(f"warning   {name}: {upload}")
    if not jobs:
        if server.is_other(entry.server) and entry.origin != Origin.SIMULATOR:
            report.unprotected(
                name, f"Its job {entry.job_id} is on another server ({entry.server}), where it is not protected."
            )
        return
    latest = jobs[0]
    if not latest.is_local_only:
        if server.enforces_local_only and earlier.has_same_content and _add_tag(latest, earlier.input, server, fields):
            report.say(f"protected {name}")
        else:
            _give_up(latest, name, server, report)
    if server.enforces_local_only:
        _protect_namesakes(earlier.input, latest.user_id, server, fields)


def _give_up(job: Job, name: str, server: Server, report: Report) -> None:
    """Cancel a job that cannot get the tag, if it has not started, and report it."""
    if job.state in WAITING:
        with contextlib.suppress(APIError):
            server.client.cancel(job.job_id)
    cause = "it had other content or options" if server.enforces_local_only else "the server is too old"
    report.unprotected(
        name,
        f"Its earlier job is not protected, because {cause}, so a retry or a redo could upload it. "
        f"Remove it with 'parsegate jobs delete {job.job_id}'.",
    )


def _protect_namesakes(item: Input, user_id: str | None, server: Server, fields: Mapping[str, Any]) -> None:
    """Tag the local results of the same file that the record no longer has, which ``jobs redo`` would upload.

    A renewal or another tier leaves such a result behind. The server refuses the tag for any other content.
    """
    filters = {
        "q": item.filename[:MAX_SEARCH_LENGTH],
        "user_id": user_id,
        "state": JobState.COMPLETED.value,
        "limit": MAX_NAMESAKES,
    }
    for body in server.client.request("GET", "/v1/documents", params=filters).json()["items"]:
        job = Job.from_json(body)
        if body["filename"] == item.filename and job.provenance == Provenance.MOCK and not job.is_local_only:
            _add_tag(job, item, server, fields)


def _add_tag(job: Job, item: Input, server: Server, fields: Mapping[str, Any]) -> bool:
    """Repeat a job's submission with the tag. Return whether the server now shows the tag on that job."""
    repeat = {**fields, "document_id": job.document_id, "user_id": job.user_id, "tier": job.tier}
    # The server wants the job's own options but does not show them, so try this run's, and then none.
    candidates: list[Mapping[str, Any]] = [fields["options"], {}] if "options" in fields else [{}]
    for options in candidates:
        with contextlib.suppress(Conflict, InvalidRequest, PermissionDenied, OSError):
            _submit(item, server, repeat | {"options": options})
            return server.job(job.job_id).is_local_only
    return False


def _submit(item: Input, server: Server, fields: Mapping[str, Any]) -> None:
    if item.is_url:
        server.client.submit(item.location, **fields)
        return
    with open(item.location, "rb") as file:
        server.client.submit(file, filename=item.filename, **fields)


def _describe_upload(entry: Entry, jobs: Sequence[Job]) -> str | None:
    """Say whether the provider has had the file already. Return None if nothing suggests that."""
    if any(_was_uploaded(job) for job in jobs):
        return UPLOADED
    if entry.origin <= Origin.SIMULATOR:
        return None
    stayed_here = bool(jobs) and all(job.is_all_local or job.state in _BEFORE_UPLOAD for job in jobs)
    return None if stayed_here else MAYBE_UPLOADED


def _was_uploaded(job: Job) -> bool:
    has_provider_pages = job.is_completed and not job.is_all_local
    return not job.simulated and (has_provider_pages or job.usd > 0 or job.state in _AFTER_UPLOAD)
