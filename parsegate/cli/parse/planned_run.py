"""Gives ``parse`` and ``compare`` their server, on which a command spends only on its plan."""

import contextlib
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final

from domain.job.states import UNSENT, JobState
from domain.money.amounts import from_credits
from domain.settings import Mode, Settings
from parsegate.cli.connection import connect
from parsegate.cli.discrepancies import advise_on_discrepancies, count_discrepancies, find_discrepancies
from parsegate.cli.parse.decisions.actions import Action
from parsegate.cli.parse.decisions.outdated_results import note_version
from parsegate.cli.parse.jobs.cancelling import unfinished_jobs
from parsegate.cli.parse.jobs.claims import Claim
from parsegate.cli.parse.jobs.earlier_jobs import EarlierJobs
from parsegate.cli.parse.jobs.interruption import Interruption, uninterrupted
from parsegate.cli.parse.jobs.runner import Runner, Steps
from parsegate.cli.parse.plan.planner import Plan
from parsegate.cli.parse.record.manifest import Manifest, Origin
from parsegate.cli.parse.report.progress import Cost, Report, count
from parsegate.cli.parse.server.full_disk import check_disks, naming_full_disks, restart_error
from parsegate.cli.parse.server.interface import Server
from parsegate.cli.parse.server.joined_server import PlanPrice, keep_to_own_budget
from parsegate.cli.parse.server.opening import open_scratch_server, open_server
from parsegate.cli.parse.server.records import Job
from parsegate_client import ParsegateError
from parsegate_local.process import installation

PRICE_MAY_RISE: Final = (
    "The price may rise: stored documents for these inputs are older than PARSEGATE_RETENTION_DAYS allows. "
    "A real run deletes expired documents before it shows its quote."
)
CANCEL_LATER: Final = "The server sends them, unless you run 'parsegate jobs cancel --folder DIR' or '--unsent JOB_ID'."


@contextlib.contextmanager
def plan_run(
    make_plan: Callable[[Server, EarlierJobs], Plan],
    settings: Settings,
    manifest: Manifest,
    report: Report,
    excluded: Collection[str],
    mode: Mode | None = None,
    *,
    simulator: bool,
    dry_run: bool,
    upload_local: bool = False,
    has_output_folder: bool = False,
) -> Iterator[PlannedRun]:
    """Open a server, make the plan, and withdraw the earlier jobs that it does not need. Raises as `open_server`.

    A command's own server stays idle until `PlannedRun.start_work`, which a dry run must not call: it withdraws
    nothing. For `excluded`, see `Finder`. Ctrl-C cancels the plan's unsent jobs, and its `KeyboardInterrupt` says so.
    """
    with naming_full_disks(settings), contextlib.ExitStack() as servers:
        opening = open_server(settings, simulator=simulator, mode=mode, note=report.note, upload_local=upload_local)
        server = servers.enter_context(opening)
        earlier = EarlierJobs(server, manifest, report, excluded, dry_run=dry_run)
        plan = make_plan(server, earlier)
        earlier.apply_plan(plan)
        _protect_price(server, plan, earlier, report, dry_run=dry_run)
        claim = Claim.of(manifest, has_output_folder=has_output_folder)
        run = PlannedRun(server, plan, earlier, claim, settings, report, servers)
        try:
            yield run
        except KeyboardInterrupt:
            if dry_run:
                raise
            with uninterrupted():
                raise KeyboardInterrupt(run.cancel_unsent_jobs(manifest)) from None
        finally:
            with contextlib.suppress(ParsegateError):
                run.note_jobs_left_waiting()


def _protect_price(server: Server, plan: Plan, earlier: EarlierJobs, report: Report, *, dry_run: bool) -> None:
    """Keep the clean-up of the command's own server from the documents that the run needs. A dry run only warns."""
    contents = {task.fingerprints.content for task in plan.decisions}
    contents.update(job.raw_sha256 for job in earlier.continued if job.raw_sha256)
    # A URL has no hash, so its document is found by the recorded job.
    job_ids = [task.job_id for task in plan.decisions if task.input.is_url and task.job_id]
    has_expired = server.host.spare_documents(plan.keys, contents, job_ids)
    if dry_run and has_expired and server.origin != Origin.LOCAL_PARSER:
        report.note(PRICE_MAY_RISE)


@dataclass
class PlannedRun:
    """A run that has withdrawn the earlier jobs which it does not need. `costs` has what each job added to its cost."""

    server: Server
    plan: Plan
    earlier: EarlierJobs
    _claim: Claim
    _settings: Settings
    _report: Report
    _servers: contextlib.ExitStack
    _runner: Runner | None = None
    costs: dict[str, int] = field(default_factory=dict)

    def check_own_budget(self, price: Callable[[bool], PlanPrice], *, dry_run: bool) -> None:
        """`keep_to_own_budget`, if the run may pay on a joined server."""
        if self.server.is_joined and self._may_pay:
            keep_to_own_budget(self.server.client, self._settings, price, self._report.note, dry_run=dry_run)

    @property
    def _may_pay(self) -> bool:
        actions = {decision.action for task, decision in self.plan.decisions.items() if not task.stays_local}
        return self.server.origin != Origin.LOCAL_PARSER and bool(actions & {Action.SUBMIT, Action.RETRY})

    def start_work(self) -> None:
        """Start the workers of the command's own server, if anything needs them. This may replace `server`."""
        if self.server.host.must_stay_idle():
            self._move_to_scratch_server()
        if any(decision.has_work for decision in self.plan.decisions.values()) or self.server.host.needs_workers():
            self.server.host.start_work(self.earlier.background)

    def carry_out(self, steps: Steps, report: Report) -> Cost:
        """Run the tasks and wait for their bills. Return the cost, and say what it leaves out or did not expect."""
        self._runner = Runner(self.server, steps, self._claim, report, self._handle_stall)
        with report.progress("Parsing", len(self.plan.decisions)):
            jobs = self._runner.run(self.plan.decisions, self.earlier.continued)
        if stuck := sum(job.is_running for job in jobs):
            report.note(f"The cost leaves out {count(stuck, 'job')} that did not finish.")
        if unbilled := sum(not job.is_running and not job.settled for job in jobs):
            report.note(f"The cost leaves out {count(unbilled, 'job')} whose bill LlamaParse has not reported yet.")
        if {job.job_id for job in self.earlier.left_out} - {job.job_id for job in jobs}:
            report.note("The cost leaves out the server's other unfinished jobs, which this run did not ask for.")
        self._note_discrepancies(jobs, report)
        return self._cost(jobs)

    def cancel_unsent_jobs(self, manifest: Manifest) -> str:
        """Stop the run, and cancel its unsent jobs. Return the sentences that say what became of them."""
        self.server.host.stop_work()
        if self._runner is not None:
            self._runner.wait_for_steps()
        if self.server.is_scratch:
            return ""
        resubmitted = {job.job_id for job in self.earlier.resubmitted}
        try:
            # Without retries, because Ctrl-C is ignored meanwhile.
            with connect(self._settings, max_retries=0) as client:
                interruption = Interruption(client, manifest, self._claim, self.plan, resubmitted)
                interruption.cancel_jobs()
        except ParsegateError as error:
            return f"Its unsent jobs could not be cancelled: {error} {CANCEL_LATER}"
        for withdrawal in interruption.withdrawals:
            if note := withdrawal.describe():
                self._report.note(note)
        return interruption.describe()

    def note_jobs_left_waiting(self) -> None:
        """Say what becomes of the run's jobs that its own server has not sent."""
        if not self.server.host.is_working or not self.server.has_key:
            return
        own_ids = {task.job_id for task in self.plan.decisions}
        unsent = (job for job in unfinished_jobs(self.server.client) if job.state in UNSENT)
        waiting = sum(job.job_id in own_ids and job.is_only_for_commands for job in unsent)
        if not waiting:
            return
        up = "parsegate up --simulator" if self.server.is_trial else "parsegate up"
        self._report.note(
            f"This run's server stops now, with {count(waiting, 'job')} waiting. A run for another folder cancels "
            f"waiting jobs. To keep their place in the queue and have them start on time, leave '{up}' running."
        )

    def _handle_stall(self) -> None:
        """Raise if the disk is full, or the command's own server needs a restart.

        Otherwise start missing workers: a result that was removed since the plan may need a job.
        """
        if self.server.host.is_temporary and installation.has_refused.is_set():
            raise restart_error()
        check_disks(self._settings)
        if not self.server.host.is_working:
            self.server.host.start_work(self.earlier.background)

    def _note_discrepancies(self, jobs: Collection[Job], report: Report) -> None:
        if not jobs:
            return
        job_ids = {job.job_id for job in jobs}
        number = sum(drift["job_id"] in job_ids for drift in find_discrepancies(self.server.client))
        if number:
            advice = advise_on_discrepancies(is_trial=self.server.is_trial)
            report.note(f"This run has {count_discrepancies(number)}, so its cost may differ from the quote: {advice}.")

    def _cost(self, jobs: Collection[Job]) -> Cost:
        """A server of its own knows what the run added. On a running one, a job counts in the run that sees it end."""
        own_ids = {task.job_id for task in self.plan.decisions}
        saving = (job for job in jobs if job.job_id in own_ids and job.has_ended and job.settled)
        saved = sum(from_credits(str(job.saved_credits)) for job in saving)
        if not self.server.host.is_temporary:
            deferred = _paid(job for job in jobs if job.state == JobState.DEFERRED)
            self.costs = {job.job_id: _paid([job]) for job in jobs if job.state != JobState.DEFERRED}
            return Cost(sum(self.costs.values()), deferred, saved)
        decided = (decision.job for decision in self.plan.decisions.values() if decision.job is not None)
        before = {job.job_id: _paid([job]) for job in (*decided, *self.earlier.continued)}
        self.costs = {job.job_id: _paid([job]) - before.get(job.job_id, 0) for job in jobs}
        return Cost(sum(self.costs.values()), saved=saved)

    def _move_to_scratch_server(self) -> None:
        note = self._report.note
        note(f"{self._settings.data_dir} has unfinished work for LlamaParse, so this run keeps no jobs there.")
        self._servers.close()
        self.server = self._servers.enter_context(open_scratch_server(self._settings, note))
        self.earlier.continued.clear()
        for task, decision in self.plan.decisions.items():
            if decision.action is Action.SUBMIT:
                task.entry.forget_job()  # The plan replaces it, but the new server cannot tell.
            elif decision.action is Action.KEEP and decision.result is not None:
                note_version(task.entry, decision.result, self.server.local_version)  # Nor that this one is current.


def _paid(jobs: Iterable[Job]) -> int:
    return sum(from_credits(str(job.credits)) for job in jobs)
