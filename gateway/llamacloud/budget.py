"""Under the `reject` policy, answer 402 as LlamaCloud does when a submission exceeds the remaining budget."""

import time
from functools import partial

from domain.errors import RequestRejected
from domain.job.local_only import own_mode
from domain.job.plan import Plan
from domain.job.submission import Submission
from domain.money.budgets import ASK_ADMINISTRATOR, applicable_budgets
from domain.money.document_price import price_document
from domain.money.pricing import pricing_terms
from domain.settings import Mode, OnExhausted, Routing
from gateway.dependencies import Dependencies
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.http.uploads import Upload
from gateway.resource import Service
from gateway.v1.money.local_pages import TIME_LIMIT_S, UNCLASSIFIED, LocalPageCounter
from gateway.v1.money.page_counts import Counted, PageCounter
from gateway.v1.money.quote import check_fits
from models.admin.tokens import Bearer
from models.jobs.known_pages import plan_submission
from models.money.headroom import free_without_headroom


class BudgetPrecheck(Service):
    """An advisory check. The ledger makes the final decision and may still reject the job later."""

    def __init__(self, dependencies: Dependencies, counting: PageCounter) -> None:
        super().__init__(dependencies)
        self._counting = counting
        self._local_pages = LocalPageCounter(dependencies.pool, dependencies.parsers)

    async def check(self, submission: Submission, upload: Upload | None, bearer: Bearer) -> None:
        """Reject a submission that does not fit. Pages that another job has paid for, or is paying for, are free.

        Args:
            upload: None if the source is fetched later; it is then priced as one page.

        Raises:
            Problem: 402, or 503 if too many documents are being counted.
        """
        if self._settings.on_budget_exhausted is not OnExhausted.REJECT:
            return
        if await run_in(self._pool, self._is_free, submission):
            return
        counted = None
        if upload is not None:
            counted = await self._counting.count_stored(
                self._store, upload.path, submission.display_name, submission.tenant
            )
            counted = counted.in_mode_of(submission)
        reason = await run_in(self._pool, self._rejection_reason, submission, counted, bearer)
        reused = 0
        if reason is not None and upload is not None and counted is not None:
            plan = await run_in(self._pool, self._plan, submission, upload, counted)
            reused = len(plan.wait_for) + sum(map(len, plan.copy.values()))
            if reused and counted.pages.guessed:
                return  # The document may have no other pages.
            reason = await run_in(self._pool, self._rejection_reason, submission, counted, bearer, reused)
        if reason is not None and submission.effective_routing is Routing.AUTO:
            if upload is None or counted is None:
                return  # Every page may turn out to be free.
            open_file, deadline = partial(self._store.open, upload.path), time.monotonic() + TIME_LIMIT_S
            counted = await self._local_pages.count(submission, counted, open_file, deadline)
            if counted.routing_note == UNCLASSIFIED:
                return
            reason = await run_in(self._pool, self._rejection_reason, submission, counted, bearer, reused)
        if reason is not None:
            advice = "" if bearer.reach.sees_global_money else f". {ASK_ADMINISTRATOR}"
            raise Problem(402, "budget_exhausted", f"The budget is exhausted: {reason}{advice}")

    def _is_free(self, submission: Submission) -> bool:
        return (own_mode(submission) or self._dependencies.read_mode().mode) is Mode.LOCAL

    def _plan(self, submission: Submission, upload: Upload, counted: Counted) -> Plan:
        return plan_submission(
            self._settings,
            self._clock(),
            sha256=upload.content.sha256,
            filename=counted.upload_name,
            tier=submission.tier,
            options=submission.options,
            tenant=submission.tenant,
            private_user=submission.private_user,
            count=counted.pages,
        )

    def _rejection_reason(
        self, submission: Submission, counted: Counted | None, bearer: Bearer, reused: int = 0
    ) -> str | None:
        now = self._clock()
        terms = pricing_terms(submission.tier, submission.options, self._settings.prices_at(now))
        min_cost = terms.page_price
        if counted is not None:
            try:
                price = price_document(counted.pages, terms, local=counted.local_pages or 0, reused=reused)
            except RequestRejected:
                return None  # no requested page exists, so the job fails at no cost
            if price.is_free:
                return None
            min_cost = price.minimum
        keys = applicable_budgets(submission.tenant, submission.user_id, bearer.name)
        (fit,) = check_fits(self._settings, keys, [min_cost], now, bearer.reach)
        if fit.fits:
            return None
        # Admission lets a job wait for what running jobs have reserved as headroom.
        free_soon = (free_without_headroom(key, now, self._settings.budget_timezone) for key in keys)
        return None if all(free is None or min_cost <= free for free in free_soon) else fit.reason
