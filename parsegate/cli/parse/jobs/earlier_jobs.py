"""Decides which of the jobs that earlier runs left unfinished go on, and withdraws the others.

A list of the jobs that must not be sent is never complete. So a command's own server sends a command's job only if the
plan has it, and a mistake costs a resubmission, which is free. People leave work with a running server on purpose, so
there a run withdraws only its output folder's jobs whose file it names, excludes or no longer finds.
"""

import os
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Final

from domain.job.callers import Caller
from domain.job.states import UNSENT, JobState
from domain.settings import Mode
from parsegate.cli.parse.decisions.actions import Action, Decision
from parsegate.cli.parse.inputs.excluded_files import Excluded
from parsegate.cli.parse.jobs import cancelling
from parsegate.cli.parse.jobs.cancelling import Withdrawal
from parsegate.cli.parse.jobs.claims import Claim
from parsegate.cli.parse.jobs.job_requests import Jobs
from parsegate.cli.parse.plan.planner import Plan, Task
from parsegate.cli.parse.record.manifest import Entry, Manifest
from parsegate.cli.parse.report.progress import Report, count
from parsegate.cli.parse.server.interface import Server
from parsegate.cli.parse.server.records import Job, JobPrice
from parsegate_client import APIError, NotFound

SAMPLE_JOBS: Final = 100
"""A shared server may have very many jobs. A run that can withdraw none only needs to know whether there are any."""


class EarlierJobs:
    """The jobs that are unfinished when a run starts. A dry run plans for them too, but withdraws none.

    For `excluded`, see `Finder`. `apply_plan` sorts the jobs that go on into the attributes.

    Attributes:
        continued: the run waits for them, and its price and its cost include them.
        left_out: a running server's other jobs that may be billed.
        resubmitted: those of `continued` that the plan brings back by submitting the same request.
        background: the free jobs that the run does not need, and so does not wait for.
    """

    def __init__(
        self, server: Server, manifest: Manifest, report: Report, excluded: Collection[str], *, dry_run: bool
    ) -> None:
        self.continued: list[Job] = []
        self.left_out: list[Job] = []
        self.background: list[Job] = []
        self._server = server
        self._host = server.host
        self._claim = Claim.of(manifest)
        self._report = report
        self._dry_run = dry_run
        self._excluded = Excluded(excluded)
        needs_all = server.host.is_temporary or excluded or manifest.may_have_unfinished_jobs()
        self._jobs = cancelling.unfinished_jobs(server.client, None if needs_all else SAMPLE_JOBS)
        self._entries = cancelling.entries_by_job(manifest, self._jobs)
        self.resubmitted: set[Job] = set()
        if not dry_run:
            self._forget_finished_requests(manifest)

    def forget(self, job_ids: Collection[str]) -> None:
        """Leave out jobs that the run has cancelled while it made its plan."""
        self._jobs = [job for job in self._jobs if job.job_id not in job_ids]
        self._entries = {job: entries for job, entries in self._entries.items() if job.job_id not in job_ids}

    def resume(self, decisions: dict[Task, Decision], jobs: Jobs) -> None:
        """Decide again for each task whose job was submitted, but never recorded."""
        submitted = {task.entry.name: task for task, decision in decisions.items() if decision.action is Action.SUBMIT}
        for job, [entry, *_] in self._entries.items():
            task = submitted.get(entry.name)
            if task is None:
                continue
            is_resumed = jobs.resume(task, job, entry)
            if is_resumed:
                decisions[task] = jobs.preview(task)
                del submitted[entry.name]

    def apply_plan(self, plan: Plan) -> None:
        """Keep the jobs that the plan collects, withdraw those that the run must not send, and note which go on."""
        self.resubmitted = self._find_resubmitted(plan)
        planned = self.resubmitted | self._find_collected(plan)
        withdrawals = []
        unplanned = []
        for job in self._jobs:
            if job in planned:
                self._continue(job)
                continue
            is_unwanted = self._is_unwanted(job, plan)
            withdrawal = self._withdraw(job) if is_unwanted else None
            if withdrawal is not None:
                withdrawals.append(withdrawal)
            elif self._is_free(job):
                self.background.append(job)
            elif is_unwanted or self._host.is_temporary:
                unplanned.append(job)
                self._continue(job)
            else:
                unplanned.append(job)
                self.left_out.append(job)
        self._report_withdrawals(withdrawals)
        # Looking for excluded files by their content is slow, so it comes after the withdrawals.
        self._warn_of_uploads(unplanned)

    def prices(self) -> Sequence[JobPrice | None]:
        """Price the continued jobs that go to the provider, apart from those whose file is in the quote."""
        billable = [job for job in self.continued if not self._is_free(job) and not self._is_in_quote(job)]
        return self._host.prices(billable, self.continued)

    def _forget_finished_requests(self, manifest: Manifest) -> None:
        unfinished = {job.request_id for job in self._jobs}
        for request_id, entry in manifest.requests().items():
            if entry.server == self._server.name and request_id not in unfinished:
                manifest.remove_request(request_id)

    def _find_resubmitted(self, plan: Plan) -> set[Job]:
        """Return the jobs that the plan brings back by submitting the same request."""
        document_ids = self._host.document_ids(plan.keys)
        return {job for job in self._jobs if job.document_id in document_ids}

    def _find_collected(self, plan: Plan) -> set[Job]:
        """Return the jobs that the plan collects by their id."""
        job_ids = set()
        for decision in plan.decisions.values():
            if decision.action is Action.COLLECT and decision.job is not None:
                job_ids.add(decision.job.job_id)
        return {job for job in self._jobs if job.job_id in job_ids}

    def _is_in_quote(self, job: Job) -> bool:
        """Whether the quote of one of the run's files covers the job. It does not cover a retry on another tier."""
        if job not in self.resubmitted:
            return False
        if job.redoes is None:
            return True
        return all(other.tier == job.tier for other in self._server.jobs_of(job.document_id))

    def _continue(self, job: Job) -> None:
        """Have the run wait for a job, unless its own server lacks the API key to finish it."""
        lacks_key = self._host.is_temporary and not self._server.has_key
        if self._is_free(job) or not lacks_key:
            self.continued.append(job)

    def _is_unwanted(self, job: Job, plan: Plan) -> bool:
        """Whether a job that the plan does not collect is this run's to withdraw."""
        # A run without inputs starts no work, so even its own server sends nothing.
        starts_own_server = self._host.is_temporary and bool(plan.named)
        entries = self._entries.get(job)
        if entries is None:
            return starts_own_server and self._is_of_any_command(job)
        # An output folder also collects a retry or a redo that another caller asked for.
        if starts_own_server and job.requested_by != Caller.OTHER:
            return True
        return all(self._is_dropped(entry, plan) for entry in entries)

    def _is_of_any_command(self, job: Job) -> bool:
        """Whether only commands of the run's tenant asked for a job, and the run's own server would send it."""
        return self._server.has_key and self._host.is_commands_job(job)

    def _is_dropped(self, entry: Entry, plan: Plan) -> bool:
        """Whether the run names an entry's input, excludes it or no longer finds it."""
        if entry.source in plan.named or self._excluded.covers(entry.source):
            return True
        is_file = os.path.isabs(entry.source)
        return is_file and not os.path.lexists(entry.source)

    def _withdraw(self, job: Job) -> Withdrawal | None:
        """Cancel a job. Return None if it goes on, because it was sent or another caller waits for it."""
        if job.state not in UNSENT:
            return None
        try:
            # On a running server, another caller may have joined while the plan was made.
            return self._cancel_unless_needed(self._server.job(job.job_id))
        except APIError as error:
            if self._host.is_temporary:
                raise  # The server must not start with this job.
            if isinstance(error, NotFound) or error.code == "document_deleted":
                return Withdrawal(replace(job, uploaded=False), paid_pages=0, may_be_billed=False)
            return None

    def _cancel_unless_needed(self, job: Job) -> Withdrawal | None:
        client = self._server.client
        if not self._dry_run:
            job = self._claim.withdraw(client, job)
        if self._claim.is_shared(job) and not self._is_of_any_command(job):
            return None
        if not self._dry_run:
            job = Job.from_json(cancelling.cancel_if_unsent(client, job.job_id).raw)
            if job.state is not JobState.CANCELLED:
                return None
        return Withdrawal.of(client, job)

    def _is_free(self, job: Job) -> bool:
        mode = job.mode or self._server.active_mode
        is_local = job.is_local_only or job.is_non_document or mode == Mode.LOCAL
        if job.state in UNSENT:
            return is_local
        return self._host.is_parsing_locally(job, is_local_now=is_local)

    def _report_withdrawals(self, withdrawals: Sequence[Withdrawal]) -> None:
        if not withdrawals:
            return
        kinds = Counter("partly parsed job" if one.paid_pages else "unsent job" for one in withdrawals)
        jobs = " and ".join(count(number, kind) for kind, number in sorted(kinds.items()))
        verb = "Would cancel" if self._dry_run else "Cancelled"
        self._report.note(
            f"{verb} {jobs} that this run does not need. That is free, and a run that needs one submits it again."
        )
        for withdrawal in withdrawals:
            if note := withdrawal.describe():
                self._report.note(note)

    def _warn_of_uploads(self, jobs: Sequence[Job]) -> None:
        for job, path in self._excluded.find_files(jobs).items():
            problem = f"job {job.job_id} has already sent it to LlamaParse"
            if job.state in UNSENT:
                problem = f"job {job.job_id} will upload it, and is not this run's to cancel"
            self._report.note(f"warning   {os.path.relpath(path)}: It is excluded, but {problem}.")
