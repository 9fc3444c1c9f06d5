"""402 as LlamaCloud says it: under the policy `reject`, an order that no budget has room for now is refused at once."""

from __future__ import annotations

from domain.errors import OrderRefused
from domain.job.documents import PageCount
from domain.job.duplicates import work_key_for
from domain.job.submission import Submission
from domain.money.budgets import applicable_budgets
from domain.money.page_limits import plan_pages
from domain.money.pricing import pricing_terms
from domain.settings import Mode, OnExhausted
from gateway.dependencies import Dependencies
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.http.uploads import Upload
from gateway.v1.money.page_counts import PageCounter
from gateway.v1.money.quote import check_fits
from models.admin.runtime_settings import effective_mode
from models.jobs.duplicates import find_duplicate
from models.money.headroom import free_without_headroom


class BudgetPrecheck:
    """Looks ahead; only the ledger decides, and what it has no room for then ends as failed."""

    def __init__(self, dependencies: Dependencies, counting: PageCounter) -> None:
        self._settings, self._configured = dependencies.settings, dependencies.configured_mode
        self._pool, self._clock, self._store = dependencies.pool, dependencies.clock, dependencies.store
        self._counting = counting

    async def check(self, submission: Submission, upload: Upload | None, token: str) -> None:
        """Refuse an order that does not fit.

        Under the other policies it waits, or is parsed here. What gets a copy of a result costs nothing, and fits.

        Args:
            upload: its bytes; None if they are fetched later: then it has one page at least.
            token: the name of the one that it is ordered with.

        Raises:
            Problem: 402; 503, too many documents are being counted.
        """
        if self._settings.on_budget_exhausted is not OnExhausted.REJECT:
            return
        if await run_in(self._pool, self._is_free, submission, upload):
            return
        pages = None
        if upload is not None:
            counted = await self._counting.count_stored(
                self._store, upload.path, submission.display_name, submission.tenant
            )
            pages = counted.pages
        reason = await run_in(self._pool, self._rejection_reason, submission, pages, token)
        if reason is not None:
            raise Problem(402, "budget_exhausted", f"The budget is exhausted: {reason}")

    def _is_free(self, submission: Submission, upload: Upload | None) -> bool:
        if (submission.mode or effective_mode(self._configured).mode) is Mode.MOCK:
            return True
        if upload is None:
            return False
        key = work_key_for(
            self._settings,
            upload.content.sha256,
            submission.display_name,
            submission.tier,
            submission.options,
            submission.tenant,
        )
        return key is not None and find_duplicate(key, self._settings, self._clock()) is not None

    def _rejection_reason(self, submission: Submission, pages: PageCount | None, token: str) -> str | None:
        now = self._clock()
        terms = pricing_terms(submission.tier, submission.options, self._settings.prices_at(now))
        try:
            plan = None if pages is None else plan_pages(pages, terms)
        except OrderRefused:
            return None  # it has none of the pages asked for: its job fails, and costs nothing
        min_cost = terms.page_price if plan is None else plan.amount(plan.minimum)
        keys = applicable_budgets(submission.tenant, submission.user_id, token)
        (fit,) = check_fits(self._settings, keys, [min_cost], now)
        if fit.fits:
            return None
        # Admission lets a job wait for what running jobs have reserved as headroom.
        free_soon = (free_without_headroom(key, now, self._settings.budget_timezone) for key in keys)
        return None if all(free is None or min_cost <= free for free in free_soon) else fit.reason
