"""Operator pages: mode and rate limits, dead letters, and rejected webhooks."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta
from functools import partial
from typing import Any, Final

import falcon
import falcon.asgi

from domain.errors import RequestRejected
from domain.job.price_fields import refuse_ignored
from domain.job.waiting import WaitCause, wait_cause_of
from domain.ratelimit.policy import configured_limits
from domain.settings import Mode
from gateway.dashboard.fields import parse_choice
from gateway.dashboard.form_errors import only_field
from gateway.dashboard.frame import Page, redirect
from gateway.dashboard.home.dead_letter_count import DeadLetterCount
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.paging import Paging
from gateway.dashboard.purchase_lists import PurchaseLists
from gateway.dashboard.return_paths import confirming_page
from gateway.dashboard.service_limits import LimitView
from gateway.dashboard.session import current_session, read_form
from gateway.dashboard.words.reasons import REASONS
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.loose_fields import query_fields
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.admin.dead_letters import LIMIT, REPLAY_IS_UNCHANGED, DeadLetterService
from gateway.v1.admin.limits import LimitsResource
from gateway.v1.admin.operations import ModeResource, check_mode
from gateway.webhooks.rejections import RejectionLog
from models.admin.credit_outage import is_out_of_credits
from models.admin.rejected_webhooks import count_rejections, latest_rejections
from models.admin.runtime_settings import read_flags
from models.admin.tokens import TokenScope
from models.db.database import server_now
from models.jobs.fallbacks import RECENT_DAYS, REDO_COMMAND, list_fallbacks
from models.jobs.listing import JobFilter, list_jobs
from models.jobs.local_switch import count_exempt_jobs, count_waiting_jobs
from models.jobs.unbought import LISTED_DAYS
from models.ratelimit.breakers import list_breakers
from models.ratelimit.status import WaitingJob, list_limits, list_waiting_jobs
from models.tables import Job

MAX_WAITING: Final = 50
MAX_FALLBACKS: Final = 20
MAX_REJECTED: Final = 100
MODES: Final[Mapping[Mode, str]] = {
    Mode.REAL: "Documents go to LlamaParse, and wait if it is unavailable.",
    Mode.HYBRID: "Documents go to LlamaParse. During an outage, the local parser stands in.",
    Mode.LOCAL: "Documents are parsed locally, for free. One exception: a new job for which an admin token asks for "
    "the mode real or hybrid is still sent to LlamaParse, and billed.",
}


class ServicePage(Page):
    """``/dashboard/service``."""

    def __init__(self, dependencies: Dependencies, purchases: PurchaseLists) -> None:
        super().__init__(dependencies)
        self._purchases = purchases
        self._mode = ModeResource(dependencies)
        self._limits = LimitsResource(dependencies)

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Show the mode, provider status, rate limits and waiting jobs."""
        await self._render_page(req, resp, "service.html", partial(self._load, req, {}))

    @requires(TokenScope.ADMIN)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Switch the mode or set a limit, depending on the form that was sent."""
        fields, pool = await read_form(req, current_session(req)), self._pool
        try:
            if "mode" in fields:
                done = "mode"
                with only_field("mode"):
                    mode = parse_choice("The mode", fields["mode"], Mode)
                    check_mode(mode, self._settings)
                if mode is Mode.LOCAL and "confirmed" not in fields and await self._review_switch(req, resp):
                    return
                await run_in(pool, self._mode.switch, mode, bearer_of(req).name)
            else:
                done, body = "limits", {fields.get("limit", ""): fields.get("value", "").strip() or "default"}
                with only_field("value"):
                    await run_in(pool, self._limits.apply, body, bearer_of(req))
        except RequestRejected as error:
            await self._render_page(req, resp, "service.html", partial(self._load, req, fields), form_error=error)
            return
        redirect(resp, confirming_page(req, done))

    async def _review_switch(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> bool:
        """Say what a switch to local mode does to the waiting jobs. Return False if there are none."""
        waiting = await run_in(self._pool, count_waiting_jobs)
        if not any(waiting):
            return False
        context = {"waiting": waiting, "mode": Mode.LOCAL, "description": MODES[Mode.LOCAL]}
        await self._render_page(req, resp, "mode_review.html", lambda *_: context)
        return True

    def _load(
        self, req: falcon.asgi.Request, fields: Mapping[str, str], viewer: Viewer, formatter: Formatter
    ) -> dict[str, Any]:
        now = server_now()
        limits = list_limits(configured_limits(self._settings), now)
        waiting_page = Paging(req, "waiting", MAX_WAITING).read(
            lambda limit: list_waiting_jobs(limit, viewer.reach, limits, now=formatter.now, zone=formatter.zone)
        )
        waiting = waiting_page.rows
        visible = list_jobs(JobFilter(job_ids=[each.job_id for each in waiting]), MAX_WAITING)
        jobs = {job.job_id: job for job in visible}
        mode = self._mode.show()
        return {
            **(_exempt_jobs(viewer, formatter) if mode.is_local_by_choice else {}),
            **({} if mode.mode is Mode.LOCAL else self._unbought_documents(req, viewer, formatter)),
            **self._fallbacks(req, viewer, formatter),
            "mode": mode,
            "is_out_of_credits": is_out_of_credits(mode.mode, formatter.now),
            "waiting_page": waiting_page,
            "modes": MODES,
            "fields": fields,
            "endpoints": [
                (view, formatter.time(view.breaker.opened_at) if view.breaker.opened_at is not None else None)
                for view in list_breakers(now)
            ],
            "limits": [LimitView.from_status(each) for each in limits],
            "waiting": [
                (_with_budget_cause(each, job), job.document.filename, formatter.time(each.at) if each.at else "None")
                for each in waiting
                if (job := jobs.get(each.job_id))
            ],
        }

    def _unbought_documents(self, req: falcon.asgi.Request, viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
        """What local mode left without a paid result."""
        taken = self._purchases.taken(viewer.reach, formatter.now)
        page = Paging(req, "taken", MAX_FALLBACKS).cut(taken.jobs)
        return {"taken": taken, "taken_page": page, "taken_days": LISTED_DAYS}

    def _fallbacks(self, req: falcon.asgi.Request, viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
        page = Paging(req, "fallbacks", MAX_FALLBACKS).read(partial(list_fallbacks, viewer.reach, formatter.now))
        return {
            "fallback_count": self._purchases.fallbacks(viewer.reach, formatter.now).count,
            "fallbacks": page,
            "fallback_obstacles": self._purchases.find_obstacles(page.rows),
            "fallback_days": RECENT_DAYS,
            "redo_command": REDO_COMMAND,
        }


def _exempt_jobs(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
    """How many jobs asked for the provider in spite of local mode. A setting does not record when that began."""
    switch = read_flags().local_switch
    since = formatter.now - timedelta(days=RECENT_DAYS) if switch is None else switch.at
    return {"exempt_count": count_exempt_jobs(viewer.reach, since), "exempt_since": formatter.time(since)}


def _with_budget_cause(waiting: WaitingJob, job: Job) -> WaitingJob:
    """Tell a job that waits for a budget from one that waits for its turn, which share a queue."""
    return replace(waiting, cause=WaitCause.BUDGET) if wait_cause_of(job) is WaitCause.BUDGET else waiting


class DeadLettersPage(Page):
    """``/dashboard/dead-letters``."""

    def __init__(self, dependencies: Dependencies, count: DeadLetterCount) -> None:
        super().__init__(dependencies)
        self._dead_letters = DeadLetterService(dependencies)
        self._count = count

    @requires(TokenScope.ADMIN)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List dead letters with the cost of replaying each. Their order varies, so the list has no pages."""
        limit = LIMIT.parse(req)

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            listing = self._dead_letters.list(limit)
            return {
                "letters": [letter.to_json() for letter in listing.items],
                "times": {letter.id: formatter.time(letter.at) for letter in listing.items if letter.at is not None},
                "headings": {letter.id: _split_reason(letter.reason) for letter in listing.items},
                "total": sum(listing.counts.values()),
                "higher_limit": LIMIT.maximum if limit < LIMIT.maximum else None,
                "has_broker": self._has_exchange,
            }

        await self._render_page(req, resp, "dead_letters.html", load)

    @requires(TokenScope.ADMIN)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Replay or drop a dead letter."""
        fields = await read_form(req, current_session(req))
        action = {"replay": self._dead_letters.replay, "drop": self._dead_letters.drop}.get(fields.get("do", ""))
        if action is None:
            raise Problem(422, "unknown_action", "Unknown action. Use 'replay' or 'drop'.")
        if fields["do"] == "replay":
            refuse_ignored([*query_fields(req), *fields.items()], {}, REPLAY_IS_UNCHANGED)
        await run_in(self._pool, action, fields.get("letter", ""), bearer_of(req))
        self._count.forget()
        redirect(resp, confirming_page(req, "replayed" if fields["do"] == "replay" else "dropped"))


def _split_reason(reason: str) -> tuple[str, str]:
    """Return a heading and an explanation. Another publisher's reason may not start with a known code."""
    code, _, explanation = reason.partition(": ")
    if code in REASONS:
        return REASONS[code], explanation
    return reason, ""


class WebhooksPage(Page):
    """``GET /dashboard/webhooks``."""

    def __init__(self, dependencies: Dependencies, rejections: RejectionLog) -> None:
        super().__init__(dependencies)
        self._rejections = rejections

    @requires(TokenScope.ADMIN)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Show rejected webhooks: totals by reason, and the most recent ones."""
        await self._rejections.flush()

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            listed = Paging(req, "rejected", MAX_REJECTED).read(latest_rejections)
            return {
                "totals": count_rejections(),
                "rejected_page": listed,
                "rejected": [(formatter.time(row.at), row) for row in listed.rows],
            }

        await self._render_page(req, resp, "webhooks.html", load)
