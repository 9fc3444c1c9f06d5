"""The server that a command runs for itself. It continues every unfinished job in its database."""

from collections.abc import Callable, Collection, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, replace
from datetime import timedelta
from functools import cached_property
from itertools import batched
from typing import Final
from uuid import UUID

from domain.config.sources import TOKEN_FILE
from domain.errors import ParsegateError
from domain.job.coverage import needed_pages
from domain.job.states import FINAL, AttemptState, JobState, Provenance
from domain.money.amounts import to_credits
from domain.money.page_limits import plan_pages, price_missing_pages
from domain.money.pricing import pricing_terms
from domain.settings import Mode, Settings
from gateway.http.idempotency import id_for_key
from models.admin.tokens import Bearer, find_bearer
from models.db.database import reading, server_now
from models.db.startup import store_url
from models.jobs.local_kinds import count_for_job
from models.jobs.local_only import IDS_PER_QUERY, find_by_content, is_local_only
from models.money.assumed_bills import find_assumable_bills
from models.storage.erasures import find_expired, has_pending_removals
from models.storage.store import Store
from models.tables import Attempt, Document, Job
from parsegate.cli.parse.server import records
from parsegate.cli.parse.server.interface import Host
from parsegate.cli.parse.server.records import JobPrice
from parsegate.runtime.data_folder import read_line
from parsegate.runtime.local_work import describe_leaving_work
from parsegate.runtime.supervisor import RunningServer
from parsegate_local.examined_file import ExaminedFile
from parsegate_local.pool import ParserPool

SEARCH_MARGIN: Final = timedelta(minutes=15)
"""A job in doubt gets older between the price and the search for it, for example while the provider is down."""


@dataclass
class OwnServer(Host):
    """Starts idle, and no other command can join it until `start_work`. Its database is open in this process.

    One that `is_offline` was started for ``--mode local``, without the API key.
    """

    settings: Settings
    running: RunningServer
    note: Callable[[str], None]
    is_offline: bool
    has_begun_cleanup: bool = False
    is_temporary = True

    def __post_init__(self) -> None:
        self.max_file_bytes = self.settings.max_file_bytes

    def begin_cleanup(self) -> None:
        if self.settings.retention_days is None or self.must_stay_idle():
            return
        self.running.apply_retention()
        self.has_begun_cleanup = True

    def spare_documents(self, keys: Collection[str], contents: Collection[str], job_ids: Collection[str]) -> bool:
        if self.settings.retention_days is None:
            return False
        needed = {UUID(document_id) for document_id in self.document_ids(keys)}
        for hashes in batched(contents, IDS_PER_QUERY, strict=False):
            needed.update(job.document_id for job in find_by_content(hashes, self.bearer.reach))
        for some in batched(job_ids, IDS_PER_QUERY, strict=False):
            with reading():
                needed.update(row.document_id for row in Job.select().where(Job.job_id.in_(some)))
        self.running.spared_documents.update(needed)
        cutoff = server_now() - timedelta(days=self.settings.retention_days)
        return not needed.isdisjoint(find_expired(cutoff, limit=None))

    def must_stay_idle(self) -> bool:
        if not self.is_offline:
            return False
        if self.has_begun_cleanup:
            return False  # Nothing was waiting before, and its own deletions need its workers.
        is_not_local = (Job.mode.is_null() | (Job.mode != Mode.LOCAL)) & ~is_local_only()
        with reading():
            return bool(
                Job.select().where(Job.state.not_in(list(FINAL)), is_not_local).exists()
                or Attempt.select().where(Attempt.due_at.is_null(False), Attempt.base_url.is_null(False)).exists()
                or has_pending_removals()
            )

    def needs_workers(self) -> bool:
        return self.running.needs_workers()

    def start_work(self, background: Sequence[records.Job]) -> None:
        self.running.background_jobs.update(job.job_id for job in background)
        if (warning := describe_leaving_work(self.settings)) is not None:
            self.note(warning)
        self.running.start_work()
        self.is_working = True

    def stop_work(self) -> None:
        self.running.stop_work()

    @cached_property
    def bearer(self) -> Bearer:
        """The token that this command uses."""
        bearer = find_bearer(read_line(self.settings.data_dir / TOKEN_FILE) or "", server_now())
        assert bearer is not None  # The server created it, and has accepted it since.
        return bearer

    @cached_property
    def _stopped_local_parses(self) -> set[str]:
        """The ids of the jobs that the local parser had begun. It finishes them, whatever the mode is now."""
        is_local = (Attempt.state == AttemptState.OPEN) & (Attempt.provenance == Provenance.STAND_IN)
        query = Job.select(Job.job_id).join(Attempt).where(Job.state == JobState.INGESTING, is_local)
        with reading():
            return {str(row.job_id) for row in query}

    def document_ids(self, keys: Collection[str]) -> set[str]:
        return {str(id_for_key(self.bearer.token_id, key)) for key in keys}

    def is_commands_job(self, job: records.Job) -> bool:
        return job.tenant == self.bearer.tenant and job.is_only_for_commands

    def is_parsing_locally(self, job: records.Job, *, is_local_now: bool) -> bool:
        return job.job_id in self._stopped_local_parses

    def prices(self, billable: Sequence[records.Job], continued: Sequence[records.Job]) -> list[JobPrice | None]:
        prices = {job.job_id: job.price for job in self._with_estimates(billable)}
        unknown = [price for price in prices.values() if price is None]
        assumable = find_assumable_bills(server_now() + SEARCH_MARGIN)
        for job in continued:
            if assumed := assumable.get(job.job_id):
                # The pages may be priced with a file or a duplicate, but the first bill is this job's own.
                price = prices.get(job.job_id) or JobPrice(0, is_upper_bound=True)
                prices[job.job_id] = JobPrice(price.amount + assumed, price.is_upper_bound, assumed)
        return [*filter(None, prices.values()), *unknown]

    def _with_estimates(self, jobs: Sequence[records.Job]) -> list[records.Job]:
        """Count the pages that no worker has counted yet, and keep one of the jobs that need the same pages."""
        by_id = {job.job_id: job for job in jobs}
        distinct: dict[object, Job] = {}
        for job_ids in batched(by_id, IDS_PER_QUERY, strict=False):
            with reading():
                rows = list(Job.select(Job, Document).join(Document).where(Job.job_id.in_(job_ids)))
            distinct |= {self._work_of(row): row for row in rows}
        with closing(ParserPool(max_children=1, settings=self.settings)) as parsers:
            return [self._with_estimate(by_id[str(row.job_id)], row, parsers) for row in distinct.values()]

    def _work_of(self, row: Job) -> object:
        """Return a value that is equal for the jobs of which only one is billed."""
        if row.work_key is None or self.settings.reuse_seconds == 0:
            return row.job_id
        return row.work_key, str(needed_pages(row))

    def _with_estimate(self, job: records.Job, row: Job, parsers: ParserPool) -> records.Job:
        if job.estimate_credits is not None:
            return job
        prices = self.settings.prices_at(server_now())
        try:
            with Store(store_url(self.settings), spool=self.settings.data_dir).open(row.document.raw_path) as file:
                counted = count_for_job(row, ExaminedFile(parsers, file, row.document.filename))
            row.pages = plan_pages(counted, pricing_terms(row.tier, row.options, prices)).wanted
            row.pages_guessed = counted.guessed
            row.page_count = asdict(counted) if counted.guessed else None
            estimate = price_missing_pages(row, prices)
        except ParsegateError:
            return job  # Its URL is not fetched yet, or the job will fail with this error.
        if estimate is None:
            return job
        return replace(job, estimate_credits=float(to_credits(estimate)), pages_guessed=counted.guessed)
