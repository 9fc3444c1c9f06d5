"""Retries or cancels many jobs: first a review with the possible cost, then the action with each job's outcome."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, Final
from uuid import UUID

import falcon.asgi

from domain.errors import RequestConflict, RequestRejected
from domain.job.coverage import retryable_pages
from domain.job.local_version import has_outdated_pages
from domain.job.price_fields import refuse_ignored
from domain.job.states import FINAL, JobState
from domain.money.page_limits import PagePlan, replan_again
from domain.money.prices import Prices
from domain.money.upper_bounds import covers_job
from gateway.dashboard.fields import parse_choice
from gateway.dashboard.frame import Page
from gateway.dashboard.joblist.outcomes import ITEM_ERRORS, ActionResult
from gateway.dashboard.joblist.search import PARAMETERS, job_filter
from gateway.dashboard.money import Amount, Formatter, Viewer
from gateway.dashboard.session import current_session, read_form
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import changeable_job
from gateway.http.loose_fields import query_fields
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.documents.actions import JobCancel, JobRetry
from models.admin.tokens import Bearer, TokenScope
from models.jobs.listing import list_jobs
from models.jobs.records import latest_job
from models.jobs.redo import WITHOUT_RESULT, check_retryable
from models.tables import Job

MAX_JOBS: Final = 500
"""Per request. Repeat the action for the rest."""
MAX_OTHER_FIELDS: Final = 10
JOB_FIELD: Final = "job-"
"""A selected job is a field named with this prefix and the job's id."""


class Action(StrEnum):
    """What to do with the selected jobs."""

    RETRY = "retry"
    CANCEL = "cancel"


ELIGIBLE: Final[Mapping[Action, frozenset[JobState]]] = {
    Action.RETRY: frozenset(WITHOUT_RESULT),
    Action.CANCEL: frozenset(JobState) - FINAL,
}


@dataclass(frozen=True)
class Candidate:
    """A job that the action applies to. `cost` is the most that a retry reserves; None if that is not known."""

    job: Job
    cost: Amount | None


class BulkAction(Page):
    """``POST /dashboard/jobs/bulk``."""

    def __init__(self, dependencies: Dependencies, searches: asyncio.Semaphore) -> None:
        super().__init__(dependencies)
        self._cancel = JobCancel(dependencies)
        self._retry = JobRetry(dependencies)
        self._searches = searches

    @requires(TokenScope.SUBMIT)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Show the review. Once it is confirmed, act on exactly the jobs that it listed."""
        fields = await read_form(req, current_session(req), max_fields=MAX_JOBS + MAX_OTHER_FIELDS)
        action, job_ids = parse_choice("The action", fields.get("do", ""), Action), _selected(fields)
        if action is Action.RETRY:
            advice = "A bulk retry repeats each job as it was. To change that, use 'parsegate jobs retry'."
            refuse_ignored([*query_fields(req), *fields.items()], {}, advice)
        search = {name: fields.get(name, "") for name in PARAMETERS}
        if "confirmed" in fields:
            outcomes = [await self._act(action, job_id, bearer_of(req)) for job_id in job_ids]
            verb = "retried" if action is Action.RETRY else "cancelled"
            context = {"outcomes": outcomes, "noun": "job", "verb": verb, "filters": search}
            await self._render_page(req, resp, "joblist/outcomes.html", lambda *_: context)
            return

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            found = _matches(action, search, viewer, formatter) if "all" in fields else job_ids
            review = self._review(action, found[:MAX_JOBS], viewer.bearer, formatter)
            return {**review, "action": action, "filters": search, "has_more": len(found) > MAX_JOBS}

        async with self._searches:
            await self._render_page(req, resp, "joblist/review.html", load)

    def _review(self, action: Action, job_ids: Sequence[UUID], bearer: Bearer, formatter: Formatter) -> dict[str, Any]:
        prices = self._settings.prices_at(formatter.now)
        candidates, skipped, total = [], [], 0
        is_upper_bound = True
        for job_id in job_ids:
            job = None
            try:
                job = changeable_job(job_id, bearer)
                _check_eligible(action, job)
            except ITEM_ERRORS as error:
                skipped.append(_failure(job_id, job, error))
                continue
            plan = _retry_plan(job, prices) if action is Action.RETRY else None
            cost = None if plan is None else plan.amount(plan.wanted)
            if plan is not None and not covers_job(job, plan.wanted, retryable_pages(job)):
                is_upper_bound = False
            candidates.append(Candidate(job, None if cost is None else formatter.amount(cost)))
            total += cost or 0
        return {
            "candidates": candidates,
            "skipped": skipped,
            "total": formatter.amount(total),
            "is_upper_bound": is_upper_bound,
            "rate": prices.rate,
        }

    async def _act(self, action: Action, job_id: UUID, bearer: Bearer) -> ActionResult:
        job, pool = None, self._pool
        try:
            job = await run_in(pool, changeable_job, job_id, bearer)
            if action is Action.RETRY:
                result = await self._retry.retry(job_id, bearer, only_once=True)
            else:
                result = await run_in(pool, self._cancel.cancel, job_id, bearer)
        except ITEM_ERRORS as error:
            return _failure(job_id, job, error)
        return ActionResult(job.document.filename, result.job_id)


def _selected(fields: Mapping[str, str]) -> list[UUID]:
    try:
        return [UUID(name.removeprefix(JOB_FIELD)) for name in fields if name.startswith(JOB_FIELD)]
    except ValueError:
        raise Problem(400, "malformed_form", "The form data is invalid. Reload the page and try again.") from None


def _matches(action: Action, search: Mapping[str, str], viewer: Viewer, formatter: Formatter) -> list[UUID]:
    """Find the jobs of a search that the action applies to, and one more than `MAX_JOBS` if there are more."""
    filters = job_filter(search, viewer, formatter)
    states = sorted(ELIGIBLE[action].intersection(filters.states or JobState), key=str)
    filters = replace(filters, states=states, latest=action is Action.RETRY)
    return [job.job_id for job in list_jobs(filters, MAX_JOBS + 1)]


def _check_eligible(action: Action, job: Job) -> None:
    if action is Action.CANCEL:
        if job.state in FINAL:
            raise RequestConflict(f"The job has already ended ({job.state}).")
        return
    check_retryable(job)
    # It was probably selected along with the failed jobs, and the retry of a fallback would upload it.
    is_whole_and_current = job.state == JobState.COMPLETED and not retryable_pages(job) and not has_outdated_pages(job)
    if is_whole_and_current:
        raise RequestConflict("The job already has a result. To replace it, use 'parsegate jobs retry'.")
    if (latest_job(job.document_id) or job).job_id != job.job_id:
        raise RequestConflict("The job was already retried.")


def _retry_plan(job: Job, prices: Prices) -> PagePlan | None:
    """Return the page limits and price of a retry, or None if the document was never counted and priced."""
    if job.pages is None:
        return None
    try:
        return replan_again(job, retryable_pages(job), prices)
    except RequestRejected:
        return None


def _failure(job_id: UUID, job: Job | None, error: Any) -> ActionResult:
    if job is None:
        return ActionResult.from_error(str(job_id), error)
    return ActionResult.from_error(job.document.filename, error, job_id)
