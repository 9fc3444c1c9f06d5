"""The server that a command runs for itself. It continues every unfinished job in its database."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator
from contextlib import closing
from dataclasses import asdict, dataclass
from typing import Any, Final

from peewee import chunked

from domain.config.sources import TOKEN_FILE
from domain.errors import ParsegateError
from domain.job.coverage import inherited_pages, needed_pages
from domain.job.page_sets import EMPTY
from domain.job.states import FINAL, AttemptState
from domain.money.page_limits import plan_pages, replan_pages
from domain.money.pricing import pricing_terms
from domain.money.upper_bounds import covers_job
from domain.settings import Mode, Settings
from gateway.http.idempotency import id_for_key
from models.admin.tokens import find_bearer
from models.db.database import reading, server_now
from models.db.startup import store_url
from models.jobs.local_only import IDS_PER_QUERY, is_local_only
from models.storage.store import Store
from models.tables import Attempt, Document, Erasure, Job
from parsegate.cli.parse.records import JobPrice
from parsegate.cli.parse.report import count
from parsegate.runtime.data_folder import read_line
from parsegate.runtime.local_work import describe_leaving_work
from parsegate.runtime.supervisor import RunningServer
from parsegate_local.pool import ParserPool

BILL_WAIT_S: Final = 10.0
"""The provider reports a job's cost a moment after its result."""
BILL_POLL_S: Final = 0.2


@dataclass(frozen=True)
class OwnServer:
    """Starts idle. Its database is open in this process."""

    settings: Settings
    running: RunningServer
    note: Callable[[str], None]

    def start_work(self, *, is_quoted: bool) -> None:
        """Run jobs from now on. `is_quoted` says whether the command has shown the price of the unfinished ones."""
        with reading():
            number = 0 if is_quoted else Job.select().where(Job.state.not_in(list(FINAL))).count()
        if number:
            jobs = count(number, "unfinished job")
            self.note(f"Continuing {jobs} of earlier runs in {self.settings.data_dir}, which the quote leaves out.")
        if (warning := describe_leaving_work(self.settings)) is not None:
            self.note(warning)
        self.running.start_work()

    def price(self, job_ids: Collection[str], keys: Collection[str]) -> list[JobPrice | None]:
        """Price the pages that each job still lacks, as if none were routed or reused. None if that is not possible.

        Args:
            keys: the idempotency keys of the command's submissions. A job that one of them brings back is left out.
        """
        bearer = find_bearer(read_line(self.settings.data_dir / TOKEN_FILE) or "", server_now())
        repeated = set() if bearer is None else {id_for_key(bearer.token_id, key) for key in keys}
        jobs = _rows(Job.select(Job, Document).join(Document), job_ids)
        # Of the jobs that need the same pages of the same work, only one pays.
        distinct = {
            (job.work_key or job.job_id, str(needed_pages(job))): job for job in jobs if job.document_id not in repeated
        }
        with closing(ParserPool(max_children=1, settings=self.settings)) as parsers:
            return [self._price(job, parsers) for job in distinct.values()]

    def _price(self, job: Job, parsers: ParserPool) -> JobPrice | None:
        prices = self.settings.prices_at(server_now())
        try:
            if job.pages is None:
                with Store(store_url(self.settings), spool=self.settings.data_dir).open(job.document.raw_path) as file:
                    counted = parsers.count(file, job.document.filename)
                job.pages = plan_pages(counted, pricing_terms(job.tier, job.options, prices)).wanted
                job.pages_guessed = counted.guessed
                job.page_count = asdict(counted) if counted.guessed else None
            plan = replan_pages(job.pages, job.page_count, job.tier, job.options, prices)
        except ParsegateError:
            return None  # Its URL is not fetched yet, or the job will fail with this error.
        needed = needed_pages(job) - (inherited_pages(job) or EMPTY)
        expected = max(1, plan.estimated - (job.parsed_pages or 0)) if job.pages_guessed else plan.estimated
        pages = min(len(needed), expected)
        return JobPrice(plan.amount(pages), is_upper_bound=covers_job(job, pages, needed))

    def cost(self, job_ids: Collection[str]) -> int:
        """Return the millicredits that the jobs have cost so far, once the provider has billed their results."""
        is_unbilled = (Attempt.state == AttemptState.COMPLETED) & Attempt.settled_at.is_null()
        query = Job.select(Job.job_id).join(Attempt, on=Attempt.job == Job.job_id).where(is_unbilled).distinct()
        deadline = time.monotonic() + BILL_WAIT_S
        while (unbilled := list(_rows(query, job_ids))) and time.monotonic() < deadline:
            time.sleep(BILL_POLL_S)
        if unbilled:
            self.note(f"The cost leaves out {count(len(unbilled), 'job')} whose bill LlamaParse has not reported yet.")
        return sum(job.cost for job in _rows(Job.select(Job.cost), job_ids))


def _rows(query: Any, job_ids: Collection[str]) -> Iterator[Job]:
    for some in chunked(job_ids, IDS_PER_QUERY):
        with reading():
            jobs = list(query.where(Job.job_id.in_(some)))
        yield from jobs


def has_work_for_provider() -> bool:
    """Whether a job, a bill or a deletion is waiting for the provider."""
    is_not_local = (Job.mode.is_null() | (Job.mode != Mode.MOCK)) & ~is_local_only()
    with reading():
        return bool(
            Job.select().where(Job.state.not_in(list(FINAL)), is_not_local).exists()
            or Attempt.select().where(Attempt.due_at.is_null(False), Attempt.base_url.is_null(False)).exists()
            or Erasure.select().where(Erasure.due_at.is_null(False)).exists()
        )
