"""``/v1/budget``: budget limits, spending and forecasts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any, Final, Literal
from uuid import UUID

import falcon.asgi
from typing_extensions import TypedDict

from domain.errors import NotFound
from domain.money.amounts import ZERO, format_credits_with_unit, format_usd, from_usd, to_usd
from domain.money.budgets import GLOBAL_DAY, BudgetKey, BudgetScope, Window, window_at
from domain.money.forecast import Forecast
from gateway.http.auth import bearer_of
from gateway.http.bodies import NotFinite, media_type, parse_json, read_body
from gateway.http.problems import Problem
from gateway.http.serializers import Time, credits_number, json_number, time_text, usd_number
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.money.budget_change import USAGE, BudgetChange, BudgetChangeBody, parse_budget_change
from models.admin.runtime_settings import clear_exhausted
from models.admin.tokens import Bearer, TokenScope
from models.db.database import transaction
from models.jobs.queue import Blocked, next_waiting, wake_deferred
from models.money.budgets import Balance, get_balance, grant_extra, is_known_subject, list_balances, set_budget
from models.money.forecasts import forecast_budgets

MAX_BODY: Final = 64 * 1024
_EXPIRE_IMMEDIATELY: Final = timedelta(seconds=1)


class WindowResponse(TypedDict):
    """A budget's current day or month."""

    name: str
    starts_at: Time
    ends_at: Time


class ForecastResponse(TypedDict):
    """The projected spending at the end of the window, and how reliable the projection is."""

    expected_usd: float
    low_usd: float
    high_usd: float
    past_days: int
    reaches_limit_at: Time | None


class BudgetSummary(TypedDict):
    """The fields of the global daily budget that are repeated at the top level of the response."""

    spent_usd: float
    reserved_usd: float
    free_usd: float | None
    window: WindowResponse
    note: str | None
    forecast: ForecastResponse | None


class BudgetResponse(BudgetSummary):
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


class BudgetsResponse(BudgetSummary):
    """The global daily budget and every budget visible to the token. The limit is null if no daily budget is set."""

    daily_limit_usd: float | Literal["unlimited"] | None
    budgets: list[BudgetResponse]


class BudgetResource(Resource):
    """``GET|PUT /v1/budget``. A change takes effect in every process as soon as it commits."""

    @requires(TokenScope.READ)
    @operation("getBudget", {200: json_response(BudgetsResponse)})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get budgets.

        Returns the global daily budget and every budget visible to the token, each with its current window.
        """
        resp.media = await run_in(self._pool, self._list_budgets, bearer_of(req))

    @requires(TokenScope.ADMIN)
    @operation(
        "setBudget", {200: json_response(BudgetsResponse)}, errors=(404, 415, 422), body={JSON: BudgetChangeBody}
    )
    async def on_put(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Set a budget's limit or grant a temporary increase.

        Raising a limit resumes deferred jobs. If the budget's tenant, user or token is unknown, its `note` says so,
        because the name may be misspelled.

        Raises:
            Problem: 400, 415.
            RequestRejected: 422.
            NotFound: 404, an increase of a budget that is not set.
        """
        body, bearer = await _read_json(req), bearer_of(req)
        resp.media = await run_in(self._pool, self._list_budgets, bearer, await self.apply(body, bearer))

    async def apply(self, body: object, bearer: Bearer) -> BudgetKey:
        """Apply the change that a request body describes, and resume the jobs that it makes room for."""
        key, next_job_id = await run_in(self._pool, self._change, body, bearer.name)
        if next_job_id is not None:
            await self._dependencies.enqueue("check_budget", job_id=next_job_id)
        return key

    def _list_budgets(self, bearer: Bearer, changed: BudgetKey | None = None) -> BudgetsResponse:
        now = self._clock()
        visible = [
            entry for entry in list_balances(now, self._settings.budget_timezone) if can_see_budget(bearer, entry)
        ]
        expected = forecast_budgets(visible, now, self._settings.budget_timezone)
        serializer = _BudgetSerializer(now, self._settings.prices_at(now).usd_per_credit)
        budgets = [serializer.budget(entry, expected[entry.key]) for entry in visible]
        if changed is not None and not is_known_subject(changed):
            _warn_unknown_subject(changed, budgets)
        daily = next((budget for budget in budgets if budget["budget"] == str(GLOBAL_DAY)), None)
        if daily is None:
            window = serializer.window(window_at(GLOBAL_DAY.period, now, self._settings.budget_timezone))
            return {"daily_limit_usd": None, **_empty_summary(window), "budgets": budgets}
        return {"daily_limit_usd": daily["limit_usd"], **_summary(daily), "budgets": budgets}

    def _change(self, body: object, who: str) -> tuple[BudgetKey, UUID | None]:
        """Apply a change. Return the budget's key and, if raising it resumed deferred jobs, the first of those jobs."""
        now = self._clock()
        change = parse_budget_change(body, self._settings.prices_at(now).usd_per_credit, now)
        with transaction():
            before = self._find_balance(change, now)
            self._apply(change, who, now)
            after = get_balance(change.key, now, self._settings.budget_timezone)
        if not _was_raised(before, after):
            return change.key, None
        # Outside the transaction above, because the lock order is job first, then budget window.
        clear_exhausted()
        first = next_waiting(Blocked()) if wake_deferred(now) else None
        return change.key, None if first is None else first.job_id

    def _find_balance(self, change: BudgetChange, now: datetime) -> Balance | None:
        try:
            return get_balance(change.key, now, self._settings.budget_timezone)
        except NotFound:
            return None

    def _apply(self, change: BudgetChange, who: str, now: datetime) -> None:
        if not change.is_extra:
            set_budget(change.key, change.amount, who=who, now=now, zone=self._settings.budget_timezone, usd=change.usd)
        else:
            until = change.until or now + _EXPIRE_IMMEDIATELY
            grant_extra(
                change.key,
                change.amount or ZERO,
                until,
                who=who,
                now=now,
                zone=self._settings.budget_timezone,
                usd=change.usd,
            )


def _warn_unknown_subject(key: BudgetKey, budgets: Sequence[BudgetResponse]) -> None:
    hint = (
        "No token has this name"
        if key.scope is BudgetScope.TOKEN
        else f"No token or job belongs to this {key.scope.value}"
    )
    hint += " yet. Check the spelling."
    if key.tenant:
        hint += f" This budget applies in tenant {key.tenant}; for a user of another tenant, use user@TENANT:ID."
    for budget in budgets:
        if budget["budget"] == str(key):
            budget["note"] = " ".join(filter(None, [budget["note"], hint]))


def _empty_summary(window: WindowResponse) -> BudgetSummary:
    return {
        "spent_usd": 0,
        "reserved_usd": 0,
        "free_usd": None,
        "window": window,
        "note": "No daily budget is set, so no documents are sent to the provider.",
        "forecast": None,
    }


def _summary(daily: BudgetResponse) -> BudgetSummary:
    return {
        "spent_usd": daily["spent_usd"],
        "reserved_usd": daily["reserved_usd"],
        "free_usd": daily["free_usd"],
        "window": daily["window"],
        "note": daily["note"],
        "forecast": daily["forecast"],
    }


@dataclass(frozen=True)
class _BudgetSerializer:
    """Serializes budgets at a given price per credit."""

    now: datetime
    usd_per_credit: Decimal

    def budget(self, balance: Balance, forecast: Forecast) -> BudgetResponse:
        return {
            "budget": str(balance.key),
            "name": balance.key.description,
            "unit": "credits" if balance.in_credits else "usd",
            "limit_usd": self._limit(balance.amount, self._limit_usd(balance)),
            "limit_credits": self._limit(balance.amount, credits_number(balance.amount or 0)),
            "extra_usd": json_number(self._unrounded_usd(balance.extra, balance.extra_usd)),
            "extra_until": time_text(balance.extra_until) if balance.extra else None,
            "spent_usd": self._usd(balance.spent),
            "spent_credits": credits_number(balance.spent),
            "reserved_usd": self._usd(balance.reserved),
            "reserved_credits": credits_number(balance.reserved),
            "free_usd": self._free_usd(balance),
            "free_credits": None if balance.remaining is None else credits_number(balance.remaining),
            "window": self.window(balance.window),
            "note": self._note(balance),
            "forecast": self._forecast(forecast),
            "changed_by": balance.changed_by,
            "changed_at": time_text(balance.changed_at),
        }

    def window(self, window: Window) -> WindowResponse:
        return {
            "name": window.name,
            "starts_at": time_text(window.starts_at),
            "ends_at": time_text(window.ends_at),
        }

    def _forecast(self, forecast: Forecast) -> ForecastResponse:
        return {
            "expected_usd": self._usd(forecast.expected),
            "low_usd": self._usd(forecast.low),
            "high_usd": self._usd(forecast.high),
            "past_days": forecast.past_days,
            "reaches_limit_at": time_text(forecast.reaches_limit_at),
        }

    def _note(self, balance: Balance) -> str | None:
        committed = balance.spent + balance.reserved
        if balance.limit is None or committed < balance.limit:
            return None
        limit, used = (
            format_credits_with_unit(amount) if balance.in_credits else format_usd(to_usd(amount, self.usd_per_credit))
            for amount in (balance.limit, committed)
        )
        status = f"{used} is spent or reserved, and the limit is {limit}." if committed else f"The limit is {limit}."
        if not balance.amount:
            # With a limit of zero, the next window admits nothing either.
            return f"{status} No new jobs start until the limit is raised."
        ends = f"{balance.window.ends_at:%Y-%m-%d %H:%M} UTC"
        return f"{status} No new jobs start before {ends} unless the limit is raised."

    def _limit_usd(self, balance: Balance) -> float:
        return self._usd(balance.amount or 0) if balance.usd is None else json_number(balance.usd)

    def _free_usd(self, balance: Balance) -> float | None:
        if balance.amount is None:
            return None
        if not balance.remaining:
            return 0
        limit = self._unrounded_usd(balance.amount, balance.usd) + self._unrounded_usd(balance.extra, balance.extra_usd)
        return json_number(limit - to_usd(balance.spent + balance.reserved, self.usd_per_credit))

    def _unrounded_usd(self, amount: int, entered: Decimal | None) -> Decimal:
        """Convert a limit back to dollars, without the loss from rounding it down to millicredits."""
        if entered is not None and from_usd(entered, self.usd_per_credit) == amount:
            return entered
        return to_usd(amount, self.usd_per_credit)

    def _limit(self, amount: int | None, shown: float) -> Literal["unlimited"] | float:
        return "unlimited" if amount is None else shown

    def _usd(self, amount: int) -> int | float:
        return usd_number(amount, self.usd_per_credit)


def can_see_budget(bearer: Bearer, entry: Balance) -> bool:
    """An admin token sees every budget. Others see the global ones, their own, their tenant's and their user's."""
    own = {
        BudgetScope.GLOBAL: "",
        BudgetScope.TENANT: bearer.tenant,
        BudgetScope.USER: str(bearer.user_id),
        BudgetScope.TOKEN: bearer.name,
    }
    is_own = entry.key.internal_subject == own[entry.key.scope] and entry.key.tenant in {"", bearer.tenant}
    return bearer.has_scope(TokenScope.ADMIN) or is_own


def _was_raised(before: Balance | None, after: Balance) -> bool:
    """True if deferred jobs may now fit.

    Nothing runs without a global daily budget; any other new budget only restricts.
    """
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
