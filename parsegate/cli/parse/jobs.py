"""Gives each input exactly one job, however often the command is interrupted and repeated.

The idempotency key is derived from the input, and the server remembers such a key for as long as it keeps the document.
A submission whose response was never recorded therefore returns the same job when it is repeated.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
from collections.abc import Mapping, Sequence
from typing import Any, Final

from domain.job.documents import UNVERIFIED_WARNING
from domain.job.local_version import LOCAL_VERSION
from domain.job.states import FINAL, WAITING, JobState, Provenance
from domain.settings import Mode
from parsegate.cli.parse.manifest import Entry, Manifest, Origin
from parsegate.cli.parse.outdated import OUTDATED_WARNING, is_all_local, is_outdated, stays_local
from parsegate.cli.parse.outputs import FileFailed, Writer
from parsegate.cli.parse.plan import Task, file_signature, is_retryable, needs_better_parser
from parsegate.cli.parse.server import Server, trial_name
from parsegate_client import APIError, Conflict

Job = Mapping[str, Any]
MAX_USED_KEYS: Final = 20
GONE: Final = (404, 410)


class Unchanged(Exception):
    """The input keeps the result that it has. The message, if any, says why its missing pages were not added."""


class Jobs:
    """The steps of a task. They raise `FileFailed`, `Unchanged` or the client's errors, and are thread-safe."""

    def __init__(
        self, server: Server, manifest: Manifest, writer: Writer, fields: Mapping[str, Any], *, retry_all: bool
    ) -> None:
        self._server, self._client, self._retry_all = server, server.client, retry_all
        self._manifest, self._writer, self._fields = manifest, writer, fields

    def is_lost(self, task: Task) -> bool:
        """Whether the server no longer has the task's job, so that `start` would submit the input again."""
        entry = task.entry
        is_checked = entry.has_gaps or (entry.may_be_outdated and not needs_better_parser(entry, self._server.origin))
        if is_checked and self._writer.is_complete(entry):
            return False
        return entry.job_id is not None and not self._is_elsewhere(entry) and self._find(entry.job_id) is None

    def pays_for_gaps(self, task: Task) -> bool:
        """Whether `start` would pay for pages that the task's result lacks."""
        entry = task.entry
        if not entry.has_gaps or needs_better_parser(entry, self._server.origin):
            return False
        completed = _newest_completed(self._jobs_of(entry.document_id))
        return completed is not None and self._wants_rest(completed)

    def start(self, task: Task) -> Job:
        """Find or create the task's job. A job that failed in an earlier run is retried if that may help."""
        entry = task.entry
        if self._replaces_unverified(entry.warnings):
            entry.generation += 1
            entry.forget_job()
        is_kept = not needs_better_parser(entry, self._server.origin)
        if is_kept and entry.may_be_outdated and (renewal := self._renew(task)) is not None:
            return renewal
        if is_kept and entry.has_gaps:
            jobs = self._jobs_of(entry.document_id)
            if any(job["job_id"] == entry.job_id for job in jobs):
                return self._fill_gaps(task, jobs)
            if self._writer.is_complete(entry):
                raise Unchanged  # A new job would pay for every page again.
        return self._find_or_submit(task)

    def _replaces_unverified(self, warnings: Sequence[str]) -> bool:
        """Whether a result with these warnings was not verified, and this run can verify it for free."""
        is_free = self._server.origin == Origin.LOCAL_PARSER and "document_id" not in self._fields
        return is_free and self._server.verifies_pages and UNVERIFIED_WARNING in warnings

    def _find_or_submit(self, task: Task) -> Job:
        entry = task.entry
        job = self._recorded_job(task)
        if job is not None and self._needs_split(job):
            task.replaces, job = job["job_id"], None
            entry.forget_job()
        was_unfinished = job is not None and task.entry.state not in FINAL
        is_submitted = job is None
        if job is None:
            self._writer.check(task.entry)
            self._cancel_replaced(task)
            job = self._submit(task)
        is_earlier = job["correlation_id"] != task.correlation_id
        has_failed = is_retryable(job["state"], job["reason"], retry_all=self._retry_all)
        if is_earlier and (has_failed or (is_submitted and is_outdated(job))):
            is_earlier = False
            self._writer.check(task.entry)
            job = self._retry(job)
        elif is_earlier and not was_unfinished and job["state"] == JobState.COMPLETED and job["warnings"]:
            return self._fill_gaps(task, self._jobs_of(job["document_id"]))
        task.is_new = not is_earlier or was_unfinished or job["state"] not in FINAL
        return self._advance(task, job)

    def check(self, task: Task) -> Job:
        """Fetch the task's job, and write its result if it has completed."""
        return self._advance(task, self._get(task.job_id))

    def _renew(self, task: Task) -> Job | None:
        """Parse a result's outdated local pages again, if that is free. Return None to go on as with any other entry.

        Raises:
            Unchanged: the written result stays.
        """
        entry = task.entry
        jobs = self._jobs_of(entry.document_id)
        completed = _newest_completed(jobs)
        is_free = self._server.origin == entry.origin == Origin.LOCAL_PARSER
        if is_free and (completed is None or (is_outdated(completed) and is_all_local(completed))):
            entry.generation += 1
            entry.forget_job()
            return None
        if completed is not None and completed["job_id"] != entry.job_id:
            return self._fill_gaps(task, jobs)  # A retry has renewed it already.
        if completed is not None and not is_outdated(completed):
            entry.local_version = LOCAL_VERSION
            self._manifest.save(entry)
        elif completed is not None and not self._wants_rest(completed):
            is_running = jobs[0]["state"] not in FINAL
            if is_running or self._retry_all or stays_local(self._client, completed, task.input):
                return self._follow_retry(task, jobs[0])
            if self._writer.is_complete(entry):
                entry.warnings.append(OUTDATED_WARNING)
                raise Unchanged
        if self._writer.is_complete(entry) and not entry.has_gaps:
            raise Unchanged
        return None

    def _needs_split(self, job: Job) -> bool:
        """Whether this run asks for `split`, and the budget has kept an earlier job without it from starting."""
        is_held_up = job["state"] in {JobState.DEFERRED, JobState.REJECTED} and not job["parsed_pages"]
        return bool(self._fields.get("split")) and not job["split"] and is_held_up

    def _fill_gaps(self, task: Task, jobs: Sequence[Job]) -> Job:
        """Write a document's best result, and find or create the retry that pays for only the pages that it lacks."""
        entry, latest, completed = task.entry, jobs[0], _newest_completed(jobs)
        assert completed is not None
        was_written = completed["job_id"] == entry.job_id and self._writer.is_complete(entry)
        task.is_new = completed["job_id"] == entry.rest_job_id
        self._advance(task, completed)
        if latest["state"] in FINAL and not self._wants_rest(completed):
            if was_written:
                raise Unchanged
            return completed
        return self._follow_retry(task, latest)

    def _follow_retry(self, task: Task, latest: Job) -> Job:
        """Wait for a document's latest job, or retry it if it has ended. The entry keeps its result meanwhile."""
        entry = task.entry
        if latest["state"] in FINAL:
            self._writer.check(entry)
            try:
                latest = self._retry(latest)
            except Conflict as error:
                raise Unchanged(str(error)) from None
        task.is_new, entry.rest_job_id = True, latest["job_id"]
        self._manifest.save(entry)
        return self._advance(task, self._get(latest["job_id"]))

    def _wants_rest(self, job: Job) -> bool:
        is_truncated = job["truncated"] and job["remaining_pages"]
        is_wanted = is_truncated or (self._retry_all and job["failed_pages"])
        return bool(is_wanted) and self._server.origin != Origin.LOCAL_PARSER

    def _retry(self, job: Job) -> Job:
        return self._get(self._client.retry(job["job_id"]).job_id)

    def _jobs_of(self, document_id: str | None) -> list[Job]:
        """A document's jobs, newest first."""
        return [job.raw for job in self._client.jobs(document_id=document_id)]

    def _get(self, job_id: str | None) -> Job:
        job: Job = self._client.request("GET", f"/v1/documents/{job_id}").json()
        return job

    def _advance(self, task: Task, job: Job) -> Job:
        entry = task.entry
        if job["job_id"] == entry.rest_job_id and job["state"] != JobState.COMPLETED:
            return job  # The entry keeps its result.
        if (entry.job_id, entry.state) != (job["job_id"], job["state"]):
            self._record(task, job)
        if job["state"] == JobState.COMPLETED:
            entry.warnings = list(job["warnings"])
            entry.remaining_pages = job["remaining_pages"] if job["truncated"] else None
            entry.local_version = job.get("local_version") or LOCAL_VERSION
            entry.parsed_pages = job["parsed_pages"] or 0
            if entry.fingerprint in task.fingerprints.equivalents():
                entry.result_fingerprint = task.fingerprints.of_result(job)
            try:
                self._writer.write(entry, may_have_files=job["provenance"] not in {Provenance.MOCK, Provenance.LOCAL})
            finally:
                self._manifest.save(entry)
        return job

    def _record(self, task: Task, job: Job) -> None:
        entry = task.entry
        if entry.job_id != job["job_id"]:
            entry.outputs, entry.rest_job_id = {}, None
        entry.job_id, entry.document_id = job["job_id"], job["document_id"]
        entry.state = JobState(job["state"])
        entry.reason = job["reason"]
        if (job["provenance"] == Provenance.MOCK or job.get("fallback_pages")) and job["state"] in FINAL:
            entry.origin = Origin.LOCAL_PARSER
        self._manifest.save(entry)

    def _recorded_job(self, task: Task) -> Job | None:
        """Return the latest job of the recorded document, which may be a retry, or None if a new one is needed."""
        entry = task.entry
        if entry.job_id is None:
            return None
        filters = {"document_id": entry.document_id, "limit": 1}
        latest = self._client.request("GET", "/v1/documents", params=filters).json()["items"]
        job = self._find(latest[0]["job_id"] if latest else entry.job_id)
        if job is None:
            if self._is_elsewhere(entry) and self._server.name == trial_name(entry.server):
                raise FileFailed(
                    f"Its job {entry.job_id} is live work, which the simulator never takes over. "
                    "Run this without the simulator, or use another output folder."
                )
            if self._is_elsewhere(entry):
                raise FileFailed(
                    f"Its job {entry.job_id} is on another server ({entry.server}). Set PARSEGATE_URL or "
                    "PARSEGATE_DATA_DIR to that one, or use another output folder to pay for it again."
                )
        elif entry.origin == Origin.LOCAL_PARSER and job["job_id"] != entry.job_id and job["mode"] == Mode.REAL:
            entry.origin = self._server.origin  # 'jobs redo' has replaced the fallback result
            return job
        elif not needs_better_parser(entry, self._server.origin):
            return job
        elif job["state"] not in FINAL:
            task.replaces = job["job_id"]
        entry.generation += 1
        entry.forget_job()
        return None

    def _find(self, job_id: str) -> Job | None:
        try:
            return self._get(job_id)
        except APIError as error:
            if error.status not in GONE:
                raise
            return None

    def _is_elsewhere(self, entry: Entry) -> bool:
        """Whether another server has, or may still get, a paid result for the entry."""
        is_paid = entry.origin > Origin.SIMULATOR and entry.state not in FINAL - {JobState.COMPLETED}
        still_exists = "://" in entry.server or os.path.isdir(entry.server)
        return is_paid and entry.server != self._server.name and still_exists

    def _cancel_replaced(self, task: Task) -> None:
        """Cancel an outdated job that has not started, since its result would be paid for and never collected."""
        job = None if task.replaces is None else self._find(task.replaces)
        if job is not None and job["state"] in WAITING:
            with contextlib.suppress(APIError):
                self._client.cancel(job["job_id"])

    def _submit(self, task: Task) -> Job:
        entry = task.entry
        entry.origin, entry.server = self._server.origin, self._server.name
        entry.fingerprint = task.fingerprints.request
        for _ in range(MAX_USED_KEYS):
            try:
                job = self._send(task)
            except APIError as error:
                # The key's document was deleted, or was submitted with other tags.
                if error.code != "idempotency_key_reused" or "document_id" in self._fields:
                    raise
            else:
                # A retry would keep the earlier job's mode, which need not be the free one of this run.
                is_free = self._server.origin == Origin.LOCAL_PARSER and "document_id" not in self._fields
                if not (is_free and is_outdated(job)) and not self._replaces_unverified(job["warnings"]):
                    return job
            entry.generation += 1
        self._manifest.save(entry)
        raise FileFailed("Its earlier jobs were deleted. Run the command again to create a new one.")

    def _send(self, task: Task) -> Job:
        item = task.input
        fields = {**self._fields, "correlation_id": task.correlation_id, "idempotency_key": self._key(task)}
        if item.is_url:
            return self._client.submit(item.location, **fields).raw
        try:
            with open(item.location, "rb") as file:
                self._check_is_unchanged(task)
                job: Job = self._client.submit(file, filename=item.filename, **fields).raw
            self._check_is_unchanged(task)
        except OSError as error:
            raise FileFailed(f"Cannot read it: {error.strerror}.") from None
        return job

    def _check_is_unchanged(self, task: Task) -> None:
        if file_signature(task.input.location) != task.signature:
            raise FileFailed("The file changed during this run. Run the command again.")

    def _key(self, task: Task) -> str:
        entry = task.entry
        # A URL's content may change, so a new output folder gets a new result. So does a request for no caching.
        is_fresh = task.input.is_url or self._fields.get("options", {}).get("disable_cache")
        scope = self._manifest.folder_id if is_fresh else None
        parts = [entry.name, entry.fingerprint, entry.origin, entry.generation, scope, self._fields.get("document_id")]
        return f"parse-{hashlib.sha256(json.dumps(parts).encode()).hexdigest()}"


def _newest_completed(jobs: Sequence[Job]) -> Job | None:
    return next((job for job in jobs if job["state"] == JobState.COMPLETED), None)
