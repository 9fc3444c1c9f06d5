"""Retries, buys or cancels many jobs: first a review with the possible cost, then the action and its outcomes."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace
from enum import StrEnum
from typing import Any, Final
from uuid import UUID

import falcon.asgi

from domain.errors import RequestConflict
from domain.job.coverage import retryable_pages
from domain.job.local_version import has_outdated_pages
from domain.job.price_fields import Fields, refuse_ignored
from domain.job.states import FINAL, JobState
from gateway.dashboard.fields import parse_choice
from gateway.dashboard.frame import Page, single_param
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dashboard.joblist.kept_page import KEPT_PATH
from gateway.dashboard.joblist.outcomes import ITEM_ERRORS, ActionResult
from gateway.dashboard.joblist.retries import (
    ALREADY_RETRIED,
    GUESS,
    LOCAL,
    REUSED,
    Candidate,
    check_still_free,
    review_context,
)
from gateway.dashboard.joblist.search import PARAMETERS, job_filter
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.retry_offers import check_offer, describe_routed_pages, has_pages_to_buy
from gateway.dashboard.return_paths import safe_next_path
from gateway.dashboard.session import current_session, read_form
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import changeable_job
from gateway.http.loose_fields import query_fields
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.documents.actions import QUOTED_CREDITS, JobCancel, JobRetry
from gateway.v1.documents.retry_quote import RetryQuote, RetryQuotes
from models.admin.tokens import Bearer, TokenScope
from models.jobs.listing import list_jobs
from models.jobs.local_choices import check_only_switched
from models.jobs.redo import WITHOUT_RESULT, check_retryable
from models.tables import Job

MAX_JOBS: Final = 500
"""Per request. Repeat the action for the rest."""
MAX_OTHER_FIELDS: Final = 10
JOB_FIELD: Final = "job-"
"""A selected job is a field named with this prefix and the job's id. After a review, it has `Candidate.promise`."""
MAX_COUNTING_S: Final = 5.0
"""After this long, a review reads no more files to price the jobs that were never counted."""


class Action(StrEnum):
    """What to do with the selected jobs."""

    RETRY = "retry"
    BUY = "buy"
    """Parse with LlamaParse: a retry that uploads a local job."""
    CANCEL = "cancel"


ELIGIBLE: Final[Mapping[Action, frozenset[JobState]]] = {
    Action.RETRY: frozenset(WITHOUT_RESULT),
    Action.BUY: FINAL,
    Action.CANCEL: frozenset(JobState) - FINAL,
}
VERBS: Final[Mapping[Action, str]] = {Action.RETRY: "retried", Action.BUY: "submitted", Action.CANCEL: "cancelled"}


class BulkAction(Page):
    """``POST /dashboard/jobs/bulk?back=``. `back` is the page on which the jobs were selected."""

    def __init__(self, dependencies: Dependencies, searches: asyncio.Semaphore, quotes: RetryQuotes) -> None:
        super().__init__(dependencies)
        self._cancel = JobCancel(dependencies)
        self._retry = JobRetry(dependencies)
        self._searches = searches
        self._quotes = quotes

    @requires(TokenScope.SUBMIT)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Show the review. Once it is confirmed, act on exactly the jobs that it listed."""
        fields = await read_form(req, current_session(req), max_fields=MAX_JOBS + MAX_OTHER_FIELDS)
        action, selected = parse_choice("The action", fields.get("do", ""), Action), _selected(fields)
        bearer = bearer_of(req)
        if action is not Action.CANCEL:
            advice = "A bulk retry repeats each job as it was. For another tier, retry it from its own page."
            refuse_ignored([*query_fields(req), *fields.items()], {}, advice)
        back = safe_next_path(single_param(req, "back") or JOBS_PATH)
        if "confirmed" in fields:
            outcomes = [await self._act(action, job_id, bearer, value) for job_id, value in selected.items()]
            context = {"outcomes": outcomes, "noun": "job", "verb": VERBS[action], "back": back}
            await self._render_page(req, resp, "joblist/outcomes.html", lambda *_: context, address=KEPT_PATH)
            return
        async with self._searches:
            found = list(selected)
            if "all" in fields:
                search = {name: fields.get(name, "") for name in PARAMETERS}
                found = await run_in(self._pool, self._find_matches, action, search, bearer)
            jobs, skipped = await run_in(self._pool, self._find_eligible, action, found[:MAX_JOBS], bearer)
            quotes, refused = await self._quote(action, [] if action is Action.CANCEL else jobs, bearer)

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            review = review_context(quotes, formatter)
            if action is Action.CANCEL:
                review["candidates"] = [Candidate(job, job.tier) for job in jobs]
            has_more = len(found) > MAX_JOBS
            return {**review, "skipped": skipped + refused, "action": action, "back": back, "has_more": has_more}

        await self._render_page(req, resp, "joblist/review.html", load, address=KEPT_PATH)

    def _find_matches(self, action: Action, search: Mapping[str, str], bearer: Bearer) -> list[UUID]:
        """Find the jobs of a search that the action applies to, and one more than `MAX_JOBS` if there are more."""
        filters = job_filter(search, Viewer(bearer), Formatter.at(self._clock(), self._settings))
        states = sorted(ELIGIBLE[action].intersection(filters.states or JobState), key=str)
        filters = replace(filters, states=states, latest=action is not Action.CANCEL, may_be_local=action is Action.BUY)
        return [job.job_id for job in list_jobs(filters, MAX_JOBS + 1)]

    def _find_eligible(
        self, action: Action, job_ids: Sequence[UUID], bearer: Bearer
    ) -> tuple[list[Job], list[ActionResult]]:
        """Return the jobs that the action applies to, and why it skips each of the others."""
        jobs, skipped = [], []
        for job_id in job_ids:
            job = None
            try:
                job = changeable_job(job_id, bearer)
                _check_eligible(action, job)
                if action is not Action.CANCEL:
                    self._check_offer(action, job)
            except ITEM_ERRORS as error:
                skipped.append(_failure(job_id, job, error))
            else:
                jobs.append(job)
        return jobs, skipped

    def _check_offer(self, action: Action, job: Job) -> None:
        """Run for the review and again for the action, because a file may be tagged or chosen in between."""
        check_offer(self._dependencies, job, is_purchase=action is Action.BUY)
        if action is Action.BUY:
            check_only_switched(job)

    async def _quote(
        self, action: Action, jobs: Sequence[Job], bearer: Bearer
    ) -> tuple[list[RetryQuote], list[ActionResult]]:
        """Price each job's retry, or say why there can be none."""
        quotes, refused = [], []
        fields = [("upload_local", action is Action.BUY)]
        counting_ends = self._dependencies.monotonic() + MAX_COUNTING_S
        for job in jobs:
            may_count = self._dependencies.monotonic() < counting_ends
            try:
                quote = await self._quotes.quote(job.job_id, bearer, fields=fields, only_once=True, may_count=may_count)
            except ITEM_ERRORS as error:
                refused.append(_failure(job.job_id, job, error))
                continue
            if quote.plan.is_repeat:
                refused.append(ActionResult(job.document.filename, quote.plan.last.job_id, ALREADY_RETRIED))
            else:
                quotes.append(quote)
        return quotes, refused

    async def _act(self, action: Action, job_id: UUID, bearer: Bearer, value: str) -> ActionResult:
        job, pool = None, self._pool
        try:
            job = await run_in(pool, changeable_job, job_id, bearer)
            if action is Action.CANCEL:
                await run_in(pool, self._cancel.cancel, job_id, bearer)
                return ActionResult(job.document.filename, job_id)
            await run_in(pool, self._check_offer, action, job)
            fields = _retry_fields(action, value)
            if value == REUSED:
                check_still_free(await self._quotes.quote(job_id, bearer, fields=fields, only_once=True))
            retry, is_repeat = await self._retry.retry(job_id, bearer, fields=fields, only_once=True)
        except ITEM_ERRORS as error:
            return _failure(job_id, job, error)
        return ActionResult(job.document.filename, retry.job_id, ALREADY_RETRIED if is_repeat else None)


def _retry_fields(action: Action, promise: str) -> Fields:
    flag = ("upload_local", True) if action is Action.BUY else ("only_if_local", promise == LOCAL)
    if promise.startswith(GUESS):
        return [flag, (QUOTED_CREDITS, promise.removeprefix(GUESS))]
    return [flag]


def _selected(fields: Mapping[str, str]) -> dict[UUID, str]:
    try:
        return {UUID(name.removeprefix(JOB_FIELD)): fields[name] for name in fields if name.startswith(JOB_FIELD)}
    except ValueError:
        raise Problem(400, "malformed_form", "The form data is invalid. Reload the page and try again.") from None


def _check_eligible(action: Action, job: Job) -> None:
    if action is Action.CANCEL:
        if job.state in FINAL:
            raise RequestConflict(f"The job has already ended ({job.state}).")
        return
    if action is Action.BUY:
        if not has_pages_to_buy(job):
            raise RequestConflict(describe_routed_pages(job) or "The job has no local result to replace.")
        return
    check_retryable(job)
    # It was probably selected along with the failed jobs, and the retry of a fallback would upload it.
    is_whole_and_current = job.state == JobState.COMPLETED and not retryable_pages(job) and not has_outdated_pages(job)
    if is_whole_and_current:
        raise RequestConflict("The job already has a result.")


def _failure(job_id: UUID, job: Job | None, error: Any) -> ActionResult:
    if job is None:
        return ActionResult.from_error(str(job_id), error)
    return ActionResult.from_error(job.document.filename, error, job_id)
