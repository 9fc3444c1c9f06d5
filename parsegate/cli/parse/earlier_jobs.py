"""Makes the jobs that earlier runs left unfinished part of this run's plan, price and cost."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path

from domain.job.states import UNSENT, JobState
from domain.job.transitions import JOINED
from domain.money.amounts import from_credits
from domain.settings import Mode
from parsegate.cli.parse.cancelling import cancel_if_unsent, entries_by_job, unfinished_jobs
from parsegate.cli.parse.decision import Action, Decision
from parsegate.cli.parse.inputs import Input
from parsegate.cli.parse.jobs import Jobs
from parsegate.cli.parse.manifest import Entry, Manifest, filename_of
from parsegate.cli.parse.outputs import FileFailed
from parsegate.cli.parse.plan import Task, Version, read_input
from parsegate.cli.parse.records import Job, JobPrice
from parsegate.cli.parse.report import Report, count
from parsegate.cli.parse.runner import Runner
from parsegate.cli.parse.server import Server
from parsegate_client import APIError, NotFound


class EarlierJobs:
    """The jobs that are unfinished when a run starts. A dry run plans for them too, but cancels none.

    Args:
        excluded: see `Finder.excluded`.
    """

    def __init__(
        self, server: Server, manifest: Manifest, report: Report, excluded: Collection[str], *, dry_run: bool
    ) -> None:
        self._server = server
        self._report = report
        self._dry_run = dry_run
        # An input's source has the links in its folder resolved.
        self._excluded = {os.path.realpath(path) if os.path.isdir(path) else path for path in excluded}
        self._requests = manifest.requests()
        # A shared server may have very many jobs.
        is_needed = server.is_temporary or excluded or manifest.may_have_unfinished_jobs()
        self._jobs = unfinished_jobs(server.client) if is_needed else []
        self._entries = entries_by_job(manifest, self._jobs)
        self._collected: set[str] = set()
        self._continued: list[Job] = []
        for request_id in self._requests.keys() - {job.request_id for job in self._jobs}:
            if not dry_run and self._requests[request_id].server == server.name:
                manifest.remove_request(request_id)

    def resume(self, decisions: dict[Task, Decision], jobs: Jobs) -> None:
        """Decide again for each task whose job was submitted, but never recorded."""
        submitted = {task.entry.name: task for task, decision in decisions.items() if decision.action is Action.SUBMIT}
        for job, [entry, *_] in self._entries.items():
            task = submitted.get(entry.name)
            if task is not None and jobs.resume(task, job, entry):
                decisions[task] = jobs.preview(task)
                del submitted[entry.name]

    def cancel_unwanted(self, versions: Mapping[Input, Version], decisions: Mapping[Task, Decision]) -> None:
        """Cancel this output folder's unsent jobs that the run replaces or excludes, and note which others go on."""
        collected = (decision.job for decision in decisions.values() if decision.action is Action.COLLECT)
        self._collected = {job.job_id for job in collected if job is not None}
        refused = {task.input for task, decision in decisions.items() if decision.action is Action.REFUSE}
        inputs = {item.source: version.content for item, version in versions.items() if item not in refused}
        contents = set(inputs.values())

        def is_dropped(entry: Entry) -> bool:
            was_renamed = entry.content in contents and not os.path.lexists(entry.source)
            places = (entry.source, *map(str, Path(entry.source).parents))
            return entry.source in inputs or was_renamed or not self._excluded.isdisjoint(places)

        others = [job for job in self._jobs if job.job_id not in self._collected]
        dropped = {job for job in others if job in self._entries and all(map(is_dropped, self._entries[job]))}
        cancelled = {job for job in others if job in dropped and self._cancel(job)}
        # Looking for excluded files by their content is slow, so it comes second.
        paths = self._find_excluded_files([job for job in others if job not in cancelled])
        copies = [job for job in others if job in paths and job in self._entries and job not in dropped]
        cancelled |= {job for job in copies if self._cancel(job)}
        if cancelled:
            verb = "Would cancel" if self._dry_run else "Cancelled"
            self._report.note(f"{verb} {count(len(cancelled), 'unsent job')} that this run replaces or excludes.")
        for job in self._jobs:
            if job in cancelled:
                continue
            if job in paths and not self._is_free(job):
                self._warn_of_upload(job, paths[job])
            if self._server.is_temporary:
                is_continued = self._server.has_key or self._is_free(job)
            else:
                is_continued = job in dropped or job.job_id in self._collected
            if is_continued:
                self._continued.append(job)

    def prices(self, keys: Collection[str]) -> Sequence[JobPrice | None]:
        """Price the continued jobs that go to the provider. For `keys`, see `OwnServer.price`."""
        billable = [job for job in self._continued if not self._is_free(job)]
        if billable and self._server.own is not None:
            return self._server.own.price([job.job_id for job in billable], keys)
        return [job.price for job in billable]

    def finish(self, runner: Runner, decisions: Mapping[Task, Decision]) -> int | None:
        """Wait for the continued jobs. Return the millicredits billed during the run, if the server is its own."""
        others = {job.job_id for job in self._continued} - self._collected
        new = {task.job_id for task in decisions if task.is_new and task.job_id is not None}
        with self._report.progress("Finishing earlier jobs"):
            # The budget that the others release may start a job that was reported as deferred.
            if others and (stuck := runner.wait_for(others | new)):
                self._report.note(f"The cost leaves out {count(len(stuck), 'earlier job')} that did not finish.")
        if self._server.own is None:
            for job in filter(None, map(self._server.find_job, others)):
                self._report.add_cost(job)
            return None
        known = [*self._continued, *(decision.job for decision in decisions.values() if decision.job is not None)]
        paid_before = {job.job_id: from_credits(str(job.credits)) for job in known}
        return self._server.own.cost(paid_before.keys() | new) - sum(paid_before.values())

    def _cancel(self, job: Job) -> bool:
        """Cancel a job unless it was sent, or another output folder waits for it too. Return whether it is gone."""
        client = self._server.client
        try:
            if job.state not in UNSENT or any(step["who"] == JOINED for step in client.job(job.job_id).raw["history"]):
                return False
            return self._dry_run or cancel_if_unsent(client, job.job_id).state == JobState.CANCELLED.value
        except APIError as error:
            return isinstance(error, NotFound) or error.code == "document_deleted"

    def _is_free(self, job: Job) -> bool:
        is_local = job.is_local_only or (job.mode or self._server.mode) is Mode.MOCK
        return is_local and (job.state in UNSENT or job.state is JobState.INGESTING)

    def _warn_of_upload(self, job: Job, path: str) -> None:
        problem = f"job {job.job_id} has already sent it to LlamaParse"
        if job.state in UNSENT:
            problem = f"job {job.job_id} will upload it, and is not this run's to cancel"
        self._report.note(f"warning   {os.path.relpath(path)}: It is excluded, but {problem}.")

    def _find_excluded_files(self, jobs: Sequence[Job]) -> dict[Job, str]:
        """Return the path of an excluded file for each job that has its content."""
        by_content: dict[str, list[Job]] = {}
        for job in jobs:
            # An older server gives only the name.
            by_content.setdefault(job.raw_sha256 or job.filename, []).append(job)
        sizes = {job.raw_bytes for job in jobs}
        found: dict[Job, str] = {}
        for path in _files_below(self._excluded) if jobs else ():
            found |= dict.fromkeys(by_content.pop(filename_of(path), ()), path)
            with contextlib.suppress(OSError, FileFailed):
                if os.path.isfile(path) and os.path.getsize(path) in sizes:
                    found |= dict.fromkeys(by_content.pop(read_input(Input(path, path, path, path)).content, ()), path)
        return found


def _files_below(paths: Collection[str]) -> Iterator[str]:
    for path in sorted(paths):
        yield path
        for folder, _, names in os.walk(path):
            yield from (os.path.join(folder, name) for name in sorted(names))
