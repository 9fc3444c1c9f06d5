"""``/v1/budget``: what may be spent, what is, and what is to be expected."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any, Final, Literal
from uuid import UUID

import falcon.asgi
from typing_extensions import TypedDict

from domain.errors import NotFound
from domain.money.amounts import ZERO, format_usd, name_credits, to_usd
from domain.money.budgets import GLOBAL_DAY, BudgetKey, Window, window_at
from domain.money.budgets import Scope as Whose
from domain.money.forecast import Forecast
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import NotFinite, media_type, parse_json, read_body
from gateway.http.problems import Problem
from gateway.http.serializers import Time, credits_number, number, time_text, usd_number
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, Operation, answer
from gateway.v1.money.budget_change import USAGE, BudgetChange, BudgetChangeBody, read_change
from models.admin.runtime_settings import refill_account
from models.admin.tokens import Bearer, Scope
from models.db.database import transaction
from models.jobs.queue import Blocked, next_waiting, wake_deferred
from models.money.budgets import Balance, balance, balances, grant_extra, is_known, set_budget
from models.money.forecasts import forecasts

MAX_BODY: Final = 64 * 1024
_AT_ONCE: Final = timedelta(seconds=1)


class WindowSaid(TypedDict):
    """A budget's current day or month."""

    name: str
    starts_at: Time
    ends_at: Time


class ForecastSaid(TypedDict):
    """The projected spending at the end of the window, and how reliable the projection is."""

    expected_usd: float
    low_usd: float
    high_usd: float
    past_days: int
    reaches_limit_at: Time | None


class BudgetTop(TypedDict):
    """What the global daily budget says of itself."""

    spent_usd: float
    reserved_usd: float
    free_usd: float | None
    window: WindowSaid
    note: str | None
    forecast: ForecastSaid | None


class BudgetSaid(BudgetTop):
    """A budget and its current window. A limit is a number or `unlimited`; if unlimited, `free_*` is null.

    `unit` is the unit in which the limit was set.
    """

    budget: str
    name: str
    unit: Literal["usd", "credits"]
    limit_usd: float | Literal["unlimited"]
    limit_credits: float | Literal["unlimited"]
    extra_usd: float
    extra_until: Time | None
    spent_credits: float
    reserved_credits: float
    free_credits: float | None
    changed_by: str
    changed_at: Time


class BudgetsSaid(BudgetTop):
    """The global daily budget and every budget visible to the token. The limit is null if no daily budget is set."""

    daily_limit_usd: float | Literal["unlimited"] | None
    budgets: list[BudgetSaid]


class BudgetResource:
    """``GET|PUT /v1/budget``. A change is in force with its commit, on every process."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.READ, "PUT": Scope.ADMIN}
    operations: Mapping[str, Operation] = {
        "GET": Operation("getBudget", {200: answer(BudgetsSaid)}),
        "PUT": Operation("setBudget", {200: answer(BudgetsSaid)}, fails=(404, 415, 422), body={JSON: BudgetChangeBody}),
    }

    def __init__(self, dependencies: Dependencies) -> None:
        self._pool, self._clock, self._settings = dependencies.pool, dependencies.clock, dependencies.settings
        self._zone = dependencies.settings.budget_timezone
        self._nudge = dependencies.nudge

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get budgets.

        Returns the global daily budget and every budget visible to the token, each with its current window.
        """
        resp.media = await run_in(self._pool, self._show, bearer_of(req))

    async def on_put(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Set a budget's limit or grant a temporary increase.

        Raising a limit resumes deferred jobs. If the budget's tenant, user or token is unknown, its `note` says so,
        because the name may be misspelled.

        Raises:
            Problem: 400, 415.
            OrderRefused: 422.
            NotFound: 404, an increase of a budget that is not set.
        """
        body, bearer = await _read_json(req), bearer_of(req)
        key, waiting = await run_in(self._pool, self._change, body, bearer.name)
        if waiting is not None:
            await self._nudge("check_budget", job_id=waiting)
        resp.media = await run_in(self._pool, self._show, bearer, key)

    def _show(self, bearer: Bearer, changed: BudgetKey | None = None) -> BudgetsSaid:
        now = self._clock()
        visible = [found for found in balances(now, self._zone) if may_see(bearer, found)]
        expected = forecasts(visible, now, self._zone)
        view = _View(now, self._settings.prices_at(now).usd_per_credit)
        budgets = [view.budget(found, expected[found.key]) for found in visible]
        if changed is not None and not is_known(changed):
            _note_unknown(changed, budgets)
        daily = next((one for one in budgets if one["budget"] == str(GLOBAL_DAY)), None)
        if daily is None:
            window = view.window(window_at(GLOBAL_DAY.period, now, self._zone))
            return {"daily_limit_usd": None, **_unset(window), "budgets": budgets}
        return {"daily_limit_usd": daily["limit_usd"], **_top(daily), "budgets": budgets}

    def _change(self, body: object, who: str) -> tuple[BudgetKey, UUID | None]:
        """Change a budget, and answer which; if that makes room, wake who waits, and answer the first of them."""
        now = self._clock()
        change = read_change(body, self._settings.prices_at(now).usd_per_credit)
        with transaction():
            before = self._find(change, now)
            self._apply(change, who, now)
            after = balance(change.key, now, self._zone)
        if not _has_more_room(before, after):
            return change.key, None
        # In a transaction of its own: whoever locks a job and a window locks the job first.
        refill_account()
        first = next_waiting(Blocked()) if wake_deferred(now) else None
        return change.key, None if first is None else first.job_id

    def _find(self, change: BudgetChange, now: datetime) -> Balance | None:
        try:
            return balance(change.key, now, self._zone)
        except NotFound:
            return None

    def _apply(self, change: BudgetChange, who: str, now: datetime) -> None:
        if not change.is_extra:
            set_budget(change.key, change.amount, who=who, now=now, zone=self._zone, usd=change.usd)
        else:
            until = change.until or now + _AT_ONCE
            grant_extra(change.key, change.amount or ZERO, until, who=who, now=now, zone=self._zone)


def _note_unknown(key: BudgetKey, budgets: Sequence[BudgetSaid]) -> None:
    nobody = (
        "No token has this name" if key.scope is Whose.TOKEN else f"No token or job belongs to this {key.scope.value}"
    )
    for one in budgets:
        if one["budget"] == str(key):
            one["note"] = " ".join(filter(None, [one["note"], f"{nobody} yet. Check the spelling."]))


def _unset(window: WindowSaid) -> BudgetTop:
    return {
        "spent_usd": 0,
        "reserved_usd": 0,
        "free_usd": None,
        "window": window,
        "note": "No daily budget is set, so no documents are sent to the provider.",
        "forecast": None,
    }


def _top(daily: BudgetSaid) -> BudgetTop:
    return {
        "spent_usd": daily["spent_usd"],
        "reserved_usd": daily["reserved_usd"],
        "free_usd": daily["free_usd"],
        "window": daily["window"],
        "note": daily["note"],
        "forecast": daily["forecast"],
    }


@dataclass(frozen=True)
class _View:
    """Budgets as JSON, at a price of a credit."""

    now: datetime
    usd_per_credit: Decimal

    def budget(self, balance: Balance, expected: Forecast) -> BudgetSaid:
        """A budget with its window."""
        return {
            "budget": str(balance.key),
            "name": balance.key.words,
            "unit": "credits" if balance.in_credits else "usd",
            "limit_usd": self._limit(balance.amount, self._limit_usd(balance)),
            "limit_credits": self._limit(balance.amount, credits_number(balance.amount or 0)),
            "extra_usd": self._usd(balance.extra),
            "extra_until": time_text(balance.extra_until) if balance.extra else None,
            "spent_usd": self._usd(balance.spent),
            "spent_credits": credits_number(balance.spent),
            "reserved_usd": self._usd(balance.reserved),
            "reserved_credits": credits_number(balance.reserved),
            "free_usd": None if balance.free is None else self._usd(balance.free),
            "free_credits": None if balance.free is None else credits_number(balance.free),
            "window": self.window(balance.window),
            "note": self._note(balance),
            "forecast": self._forecast(expected),
            "changed_by": balance.changed_by,
            "changed_at": time_text(balance.changed_at),
        }

    def window(self, window: Window) -> WindowSaid:
        """A window."""
        return {
            "name": window.name,
            "starts_at": time_text(window.starts_at),
            "ends_at": time_text(window.ends_at),
        }

    def _forecast(self, expected: Forecast) -> ForecastSaid:
        return {
            "expected_usd": self._usd(expected.expected),
            "low_usd": self._usd(expected.low),
            "high_usd": self._usd(expected.high),
            "past_days": expected.past_days,
            "reaches_limit_at": time_text(expected.reaches_limit_at),
        }

    def _note(self, balance: Balance) -> str | None:
        taken = balance.spent + balance.reserved
        if balance.limit is None or taken < balance.limit:
            return None
        limit, used = (
            name_credits(amount) if balance.in_credits else format_usd(to_usd(amount, self.usd_per_credit))
            for amount in (balance.limit, taken)
        )
        words = f"{used} is spent or reserved, and the limit is {limit}." if taken else f"The limit is {limit}."
        if not balance.amount:
            # The next window has no room either.
            return f"{words} No new jobs start until the limit is raised."
        ends = f"{balance.window.ends_at:%Y-%m-%d %H:%M} UTC"
        return f"{words} No new jobs start before {ends} unless the limit is raised."

    def _limit_usd(self, balance: Balance) -> float:
        return self._usd(balance.amount or 0) if balance.usd is None else number(balance.usd)

    def _limit(self, amount: int | None, shown: float) -> Literal["unlimited"] | float:
        return "unlimited" if amount is None else shown

    def _usd(self, amount: int) -> int | float:
        return usd_number(amount, self.usd_per_credit)


def may_see(bearer: Bearer, found: Balance) -> bool:
    """True for an admin's token, for what is everybody's, and for the token's own, its tenant's and its user's."""
    own = {Whose.GLOBAL: "", Whose.TENANT: bearer.tenant, Whose.USER: str(bearer.user_id), Whose.TOKEN: bearer.name}
    return bearer.may(Scope.ADMIN) or found.key.subject == own[found.key.scope]


def _has_more_room(before: Balance | None, after: Balance) -> bool:
    """True if somebody who waits may go now. Without a daily budget nobody may; any other new one only narrows."""
    if before is None:
        return after.key == GLOBAL_DAY
    if before.limit is None:
        return False
    return after.limit is None or after.limit > before.limit


async def _read_json(req: falcon.asgi.Request) -> Any:
    if media_type(req) != "application/json":
        raise Problem(415, "unsupported_media_type", USAGE)
    try:
        return parse_json(await read_body(req, MAX_BODY))
    except NotFinite as error:
        raise Problem(422, "order_refused", f"A limit must be a finite number: {error}") from None
    except ValueError as error:
        raise Problem(400, "malformed_json", f"Invalid request body: {error}") from None
