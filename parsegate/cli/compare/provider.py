"""Gets the provider's result for each sampled page, through the jobs that ``parse`` uses.

Each page has a job of its own, whose idempotency key comes from the file's content and the page's number. So no later
run pays for a page again, whichever other pages it samples.
"""

import contextlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from typing import Any, Final

from domain.errors import ADD_CREDITS, NO_CREDITS
from domain.job.documents import ParsedPage
from domain.job.states import JobState
from domain.job.waiting import WaitCause
from domain.result.margins import with_margins
from parsegate.cli.compare.survey import SampledPage
from parsegate.cli.formatting import sentence
from parsegate.cli.parse.decisions.actions import Action, Decision, Reason
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.jobs.job_requests import Jobs
from parsegate.cli.parse.kept_local.run_memory import OpenMemory
from parsegate.cli.parse.plan.fingerprints import Fingerprints
from parsegate.cli.parse.plan.planner import Plan, Task
from parsegate.cli.parse.planned_run import PlannedRun
from parsegate.cli.parse.pricing.quote import check_fields, price_plan
from parsegate.cli.parse.record.manifest import Entry, Manifest, Origin
from parsegate.cli.parse.report.progress import Report
from parsegate.cli.parse.results.writer import Writer
from parsegate.cli.parse.server.interface import Server
from parsegate.cli.parse.server.joined_server import PlanPrice
from parsegate.cli.parse.server.records import Job
from parsegate_client import APIError
from parsegate_local.file_types.text_kind import is_plain_text
from parsegate_local.writing.plain_text import text_as_markdown

FORMATS: Final = ("json",)
FALLBACK: Final = "The server fell back to the local parser, so there is no provider result to compare with."
NO_BUDGET: Final = "The budget does not cover this page. Raise the budget, or run the command again later."
OVER_THE_LIMIT: Final = "This page costs more than a budget's whole limit. Raise the limit, and run the command again."
BUY_CREDITS: Final = f"{NO_CREDITS}. To compare this page, {ADD_CREDITS}, and run the command again."


@dataclass(frozen=True)
class ProviderPage:
    """The provider's Markdown for a page, or else the `problem`."""

    markdown: str = ""
    problem: str = ""


@dataclass(frozen=True)
class ProviderResults:
    """The outcome for each sampled page, in their order, and the millicredits that this run paid."""

    pages: Sequence[ProviderPage]
    cost: int


class PageJobs:
    """Has a task for each sampled page, and gives it the steps that have its page selection."""

    def __init__(
        self,
        sample: Sequence[SampledPage],
        server: Server,
        manifest: Manifest,
        memory: OpenMemory,
        fields: Mapping[str, Any],
    ) -> None:
        self._sample = sample
        self._manifest = manifest
        self._by_task: dict[Task, Jobs] = {}
        self._fields = fields
        self._page_fields: dict[Task, Mapping[str, Any]] = {}
        writer = Writer(manifest, server.client, FORMATS)
        for page in sample:
            selection = {} if page.is_whole_file else {"options": {"page_ranges": {"target_pages": str(page.number)}}}
            page_fields = {**fields, **selection}
            jobs = Jobs(server, manifest, writer, memory, page_fields, retry_all=False, is_routed=False)
            task = _task(page, page_fields)
            self._by_task[task] = jobs
            self._page_fields[task] = page_fields

    def plan(self, inputs: Sequence[Input]) -> Plan:
        """Every page is submitted, and its key brings back any earlier job."""
        decisions = dict.fromkeys(self._by_task, Decision(Action.SUBMIT, Reason.NO_JOB))
        keys = [jobs.key(task) for task, jobs in self._by_task.items()]
        return Plan({item.source for item in inputs}, decisions, keys)

    def price(self, server: Server) -> PlanPrice:
        """Price the sampled pages that the server does not have yet."""
        sample = check_fields(server.client, self._fields)
        usd = Decimal(0)
        for task, fields in self._page_fields.items():
            decisions = {task: Decision(Action.SUBMIT, Reason.NO_JOB)}
            usd += price_plan(server.client, decisions, fields, sample, with_routing=False).usd
        return PlanPrice(usd)

    def carry_out(self, run: PlannedRun) -> ProviderResults:
        """Run a job for each page. Raises the client's error if the server is lost."""
        outcomes = _Outcomes(self._manifest, self._sample)
        cost = run.carry_out(self, outcomes)
        for task in self._by_task:
            if task.entry.state == JobState.DEFERRED and task.entry.job_id is not None:
                # It would be paid for when there is budget, with no report to show it.
                with contextlib.suppress(APIError):
                    run.server.client.cancel(task.entry.job_id)
        return ProviderResults([outcomes.pages[page.name] for page in self._sample], cost.total + cost.deferred)

    def start(self, task: Task) -> Job:
        job = self._by_task[task].start(task)
        # An earlier run's job fell back to the local parser. Starting again replaces such a job.
        while task.entry.origin == Origin.LOCAL_PARSER and not task.is_new:
            job = self._by_task[task].start(task)
        return job

    def check(self, task: Task) -> Job:
        return self._by_task[task].check(task)


def _task(page: SampledPage, fields: Mapping[str, Any]) -> Task:
    name = f"compare-{page.file.digest}-{page.number}"
    item = replace(page.file.input, shown=page.name)
    if not page.is_whole_file and not item.label.lower().endswith(".pdf"):  # the provider goes by the name
        item = replace(item, label=f"{item.label}.pdf")
    fingerprints = Fingerprints(page.file.digest, item.filename, fields, is_routed=False)
    return Task(item, Entry(name, name, item.filename, fingerprints.request), page.file.signature, fingerprints)


def _markdown(entries: Sequence[Mapping[str, Any]], sampled: SampledPage, origin: int) -> str:
    """Join the provider's pages as the local parser does: each distinct header, the body, each distinct footer."""
    pages = [
        with_margins(ParsedPage(entry["page_number"], entry["markdown"], entry["text"]), entry) for entry in entries
    ]
    headers = list(dict.fromkeys(page.header for page in pages))
    footers = list(dict.fromkeys(page.footer for page in pages))
    if origin == Origin.SIMULATOR:  # It makes them up for pages that have none.
        headers = [header for header in headers if header in sampled.local.text]
        footers = [footer for footer in footers if footer in sampled.local.text]
    if sampled.is_sheet:
        bodies = [page.markdown or page.text for page in pages]
    else:
        is_text_file = _is_text_file(sampled.file.input)
        bodies = [_body(page, is_text_file=is_text_file) for page in pages]
    return "\n\n".join(filter(None, [*headers, *bodies, *footers]))


def _body(page: ParsedPage, *, is_text_file: bool) -> str:
    """Return a page's Markdown. Plain text is escaped, or a renderer would take some of its signs for markup."""
    if not page.markdown:
        return text_as_markdown(page.text)
    is_unescaped = is_text_file and "".join(page.markdown.split()) in "".join(page.text.split())
    return text_as_markdown(page.markdown) if is_unescaped else page.markdown


def _is_text_file(item: Input) -> bool:
    with contextlib.suppress(OSError), open(item.location, "rb") as content:
        return is_plain_text(content, item.filename)
    return False


class _Outcomes(Report):
    """Collects each page's result instead of announcing its file."""

    def __init__(self, manifest: Manifest, sample: Sequence[SampledPage]) -> None:
        super().__init__(manifest.folder, FORMATS)
        self._sample = {page.name: page for page in sample}
        self._results = manifest.folder
        self.pages: dict[str, ProviderPage] = {}

    def finished(self, name: str, entry: Entry, job: Job, *, is_new: bool) -> None:
        if job.state != JobState.COMPLETED:
            self.failed(name, f"{sentence(job.message or job.state.value)} ({job.reason}, job {job.job_id})")
            return
        if entry.origin == Origin.LOCAL_PARSER:
            self.failed(name, FALLBACK)
            return
        pages = json.loads((self._results / entry.outputs["json"][0]).read_bytes())["pages"]
        failure = next((page for page in pages if not page["success"]), None)
        if len(pages) != 1 and not self._sample[name].is_whole_file:
            self.failed(name, f"The provider returned {len(pages):,} pages instead of one.")
        elif failure is not None:
            self.failed(name, f"The provider could not parse it: {sentence(failure['error'] or 'no reason given')}")
        else:
            self.pages[name] = ProviderPage(_markdown(pages, self._sample[name], entry.origin))
            self._count("parsed")

    def failed(self, name: str, message: str) -> None:
        self.pages[name] = ProviderPage(problem=message)
        super().failed(name, message)

    def unchanged(self, name: str, entry: Entry, *, why: str = "") -> None:
        self.failed(name, f"The provider's result is incomplete. {why}".rstrip())

    def deferred(self, name: str, job: Job) -> None:
        if job.waits_for == WaitCause.CREDITS:
            self.failed(name, BUY_CREDITS)
        elif job.needs_higher_limit:
            self.failed(name, OVER_THE_LIMIT)
        elif job.waits_for == WaitCause.BUDGET:
            self.failed(name, NO_BUDGET)
        else:
            self.failed(name, f"{sentence(job.message or 'Its job could not start')} Run the command again later.")
