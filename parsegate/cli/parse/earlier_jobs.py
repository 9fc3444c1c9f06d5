"""Decides which of the jobs that earlier runs left unfinished go on, and withdraws the others.

A list of the jobs that must not be sent is never complete. So a command's own server sends a command's job only if the
plan has it, and a mistake costs a resubmission, which is free. People leave work with a running server on purpose, so
there a run withdraws only its output folder's jobs whose file it names, excludes or no longer finds.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

from domain.job.states import UNSENT, JobState
from domain.settings import Mode
from parsegate.cli.parse import cancelling
from parsegate.cli.parse.decision import Action, Decision
from parsegate.cli.parse.inputs import Input
from parsegate.cli.parse.jobs import Jobs
from parsegate.cli.parse.manifest import Entry, Manifest, filename_of
from parsegate.cli.parse.outputs import FileFailed
from parsegate.cli.parse.plan import Plan, Task, read_input
from parsegate.cli.parse.records import COMMAND_MARK, Job, JobPrice
from parsegate.cli.parse.report import Report, count
from parsegate.cli.parse.server import Server
from parsegate_client import APIError, NotFound

SAMPLE_JOBS: Final = 100
"""A shared server may have very many jobs. A run that can withdraw none only needs to know whether there are any."""


class EarlierJobs:
    """The jobs that are unfinished when a run starts. A dry run plans for them too, but withdraws none.

    After `settle`, `continued` has those that the price and the cost include, and `left_out` the server's others.
    For `excluded`, see `Finder`.
    """

    def __init__(
        self, server: Server, manifest: Manifest, report: Report, excluded: Collection[str], *, dry_run: bool
    ) -> None:
        self.continued: list[Job] = []
        self.left_out: list[Job] = []
        self._server = server
        self._report = report
        self._dry_run = dry_run
        # An input's source has the links in its folder resolved.
        self._excluded = {os.path.realpath(path) if os.path.isdir(path) else path for path in excluded}
        needs_all = server.is_temporary or excluded or manifest.may_have_unfinished_jobs()
        self._jobs = cancelling.unfinished_jobs(server.client, None if needs_all else SAMPLE_JOBS)
        self._entries = cancelling.entries_by_job(manifest, self._jobs)
        self._resubmitted: set[Job] = set()
        requests = manifest.requests()
        for request_id in requests.keys() - {job.request_id for job in self._jobs}:
            if not dry_run and requests[request_id].server == server.name:
                manifest.remove_request(request_id)

    def resume(self, decisions: dict[Task, Decision], jobs: Jobs) -> None:
        """Decide again for each task whose job was submitted, but never recorded."""
        submitted = {task.entry.name: task for task, decision in decisions.items() if decision.action is Action.SUBMIT}
        for job, [entry, *_] in self._entries.items():
            task = submitted.get(entry.name)
            if task is not None and jobs.resume(task, job, entry):
                decisions[task] = jobs.preview(task)
                del submitted[entry.name]

    def settle(self, plan: Plan) -> None:
        """Keep the jobs that the plan collects, withdraw those that the run must not send, and note which go on."""
        planned = self._find_planned(plan)
        unwanted = {job for job in self._jobs if job not in planned and self._is_unwanted(job, plan)}
        remaining = [job for job in self._jobs if job not in unwanted or not self._withdraw(job)]
        if withdrawn := len(self._jobs) - len(remaining):
            verb = "Would cancel" if self._dry_run else "Cancelled"
            self._report.note(
                f"{verb} {count(withdrawn, 'unsent job')} that this run does not need. "
                "That is free, and a run that needs one submits it again."
            )
        # Looking for excluded files by their content is slow, so it comes after the withdrawals.
        self._warn_of_uploads([job for job in remaining if job not in planned and not self._is_free(job)])
        for job in remaining:
            if self._server.is_temporary:
                if self._server.has_key or self._is_free(job):
                    self.continued.append(job)
            elif job in planned or job in unwanted:
                self.continued.append(job)
            elif not self._is_free(job):
                self.left_out.append(job)

    def prices(self) -> Sequence[JobPrice | None]:
        """Price the continued jobs that go to the provider, apart from those whose file is in the quote."""
        billable = [job for job in self.continued if not self._is_free(job) and job not in self._resubmitted]
        if self._server.own is not None:
            billable = self._server.own.with_estimates(billable)
        return [job.price for job in billable]

    def _find_planned(self, plan: Plan) -> set[Job]:
        """Return the jobs that the plan collects, by their id or by submitting the same request."""
        if self._server.own is not None:
            document_ids = self._server.own.document_ids(plan.keys)
            self._resubmitted = {job for job in self._jobs if job.document_id in document_ids}
        collected = (decision.job for decision in plan.decisions.values() if decision.action is Action.COLLECT)
        job_ids = {job.job_id for job in collected if job is not None}
        return self._resubmitted | {job for job in self._jobs if job.job_id in job_ids}

    def _is_unwanted(self, job: Job, plan: Plan) -> bool:
        """Whether a job that the plan does not collect is this run's to withdraw."""
        entries = self._entries.get(job)
        # A run without inputs starts no work, so even its own server sends nothing.
        if self._server.is_temporary and plan.named:
            return entries is not None or self._is_of_any_command([job.correlation_id])
        return entries is not None and all(self._is_dropped(entry, plan) for entry in entries)

    def _is_of_any_command(self, correlation_ids: Sequence[str]) -> bool:
        """Whether only commands made these requests, and this run's own server would send their job."""
        is_marked = all(one.startswith(COMMAND_MARK) for one in correlation_ids)
        return is_marked and self._server.is_temporary and self._server.has_key

    def _is_dropped(self, entry: Entry, plan: Plan) -> bool:
        """Whether the run names an entry's input, excludes it or no longer finds it."""
        is_gone = os.path.isabs(entry.source) and not os.path.lexists(entry.source)
        places = (entry.source, *map(str, Path(entry.source).parents))
        return entry.source in plan.named or is_gone or not self._excluded.isdisjoint(places)

    def _withdraw(self, job: Job) -> bool:
        """Cancel a job unless it was sent, or a caller that this run must respect waits for it. True if it is gone."""
        if job.state not in UNSENT:
            return False
        client = self._server.client
        try:
            others = cancelling.later_callers(client, job.job_id)
            if others and not self._is_of_any_command([job.correlation_id, *others]):
                return False
            if self._dry_run:
                return True
            cancelled = cancelling.cancel_if_unsent(client, job.job_id)
        except APIError as error:
            if self._server.is_temporary:
                raise  # The server must not start with this job.
            return isinstance(error, NotFound) or error.code == "document_deleted"
        if warning := cancelling.describe_upload(cancelled):
            self._report.note(warning)
        return cancelled.state == JobState.CANCELLED.value

    def _is_free(self, job: Job) -> bool:
        is_local = job.is_local_only or (job.mode or self._server.mode) is Mode.MOCK
        return is_local and (job.state in UNSENT or job.state is JobState.INGESTING)

    def _warn_of_uploads(self, jobs: Sequence[Job]) -> None:
        for job, path in self._find_excluded_files(jobs).items():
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
