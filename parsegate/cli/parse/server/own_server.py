"""The server that a command runs for itself. It continues every unfinished job in its database."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, replace
from functools import cached_property, partial

from peewee import chunked

from domain.config.sources import TOKEN_FILE
from domain.errors import ParsegateError
from domain.job.coverage import needed_pages
from domain.job.states import FINAL, AttemptState, JobState, Provenance
from domain.money.amounts import to_credits
from domain.money.page_limits import plan_missing_pages, plan_pages
from domain.money.pricing import pricing_terms
from domain.settings import Mode, Settings
from gateway.http.idempotency import id_for_key
from models.admin.tokens import Bearer, find_bearer
from models.db.database import reading, server_now
from models.db.startup import store_url
from models.jobs.local_kinds import count_for_job
from models.jobs.local_only import IDS_PER_QUERY, is_local_only
from models.storage.erasures import has_pending_removals
from models.storage.store import Store
from models.tables import Attempt, Document, Job
from parsegate.cli.parse.server import records
from parsegate.runtime.data_folder import read_line
from parsegate.runtime.local_work import describe_leaving_work
from parsegate.runtime.supervisor import RunningServer
from parsegate_local.file_types.non_documents import detect_non_document
from parsegate_local.pool import ParserPool


@dataclass
class OwnServer:
    """Starts idle, and no other command can join it until `start_work`. Its database is open in this process.

    One that `is_offline` was started for ``--mode local``, without the API key. Its workers read `background_jobs`.
    """

    settings: Settings
    running: RunningServer
    note: Callable[[str], None]
    is_offline: bool
    background_jobs: set[str]
    is_working: bool = False
    has_begun_cleanup: bool = False

    def begin_cleanup(self) -> None:
        """Run the clean-up's first batch now, so that the plan does not count on the results that it deletes."""
        if self.settings.retention_days is None or self.must_stay_idle():
            return
        self.running.apply_retention()
        self.has_begun_cleanup = True

    def must_stay_idle(self) -> bool:
        """Whether it lacks the API key for a job, a bill or a deletion that is waiting for the provider."""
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

    def start_work(self, background: Sequence[records.Job]) -> None:
        """Start the workers. The `background` jobs go on too, but leave the others a parser."""
        self.background_jobs.update(job.job_id for job in background)
        if (warning := describe_leaving_work(self.settings)) is not None:
            self.note(warning)
        self.running.start_work()
        self.is_working = True

    @cached_property
    def bearer(self) -> Bearer:
        """The token that this command uses."""
        bearer = find_bearer(read_line(self.settings.data_dir / TOKEN_FILE) or "", server_now())
        assert bearer is not None  # The server created it, and has accepted it since.
        return bearer

    @cached_property
    def stopped_local_parses(self) -> set[str]:
        """The ids of the jobs that the local parser had begun. It finishes them, whatever the mode is now."""
        is_local = (Attempt.state == AttemptState.OPEN) & (Attempt.provenance == Provenance.STAND_IN)
        query = Job.select(Job.job_id).join(Attempt).where(Job.state == JobState.INGESTING, is_local)
        with reading():
            return {str(row.job_id) for row in query}

    def document_ids(self, keys: Collection[str]) -> set[str]:
        """Return the ids of the documents that this command's idempotency keys stand for."""
        return {str(id_for_key(self.bearer.token_id, key)) for key in keys}

    def with_estimates(self, jobs: Sequence[records.Job]) -> list[records.Job]:
        """Count the pages that no worker has counted yet, and keep one of the jobs that need the same pages."""
        by_id = {job.job_id: job for job in jobs}
        distinct: dict[object, Job] = {}
        for job_ids in chunked(by_id, IDS_PER_QUERY):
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
                is_withheld = row.documents_only and detect_non_document(file, row.document.filename)
                counted = parsers.count(file, row.document.filename)
                has_long_sheet = partial(parsers.has_long_sheet, file, row.document.filename)
                counted = count_for_job(row, counted, is_withheld=is_withheld, has_long_sheet=has_long_sheet)
            row.pages = plan_pages(counted, pricing_terms(row.tier, row.options, prices)).wanted
            row.pages_guessed = counted.guessed
            row.page_count = asdict(counted) if counted.guessed else None
            estimate = plan_missing_pages(row, prices).estimate
        except ParsegateError:
            return job  # Its URL is not fetched yet, or the job will fail with this error.
        return replace(job, estimate_credits=float(to_credits(estimate)), pages_guessed=counted.guessed)
