"""Forms that create, edit and remove budgets, through the same code as ``/v1/budget``."""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any, Final
from urllib.parse import urlencode

import falcon.asgi

from domain.clock import format_utc
from domain.errors import NotFound, RequestRejected
from domain.ids import NO_USER, CallerId
from domain.money.amounts import Amount
from domain.money.budgets import (
    GLOBAL_DAY,
    BudgetKey,
    BudgetScope,
    Period,
    parse_budget_key,
    user_budget,
)
from domain.settings import OnExhausted
from domain.wire.strict_json import check_text
from gateway.dashboard.fields import parse_choice, parse_end, parse_money, parse_name, parse_user
from gateway.dashboard.form_errors import FieldChecks, only_field
from gateway.dashboard.frame import Page, PageLoader, redirect, single_param, text_params
from gateway.dashboard.money import BUDGETS_PATH, Formatter, Viewer, budget_views
from gateway.dashboard.session import current_session, read_form
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.v1.money.budget import BudgetResource, find_default
from models.admin.tokens import TokenScope
from models.admin.unknown_names import budget_note
from models.jobs.budget_waits import count_waiting_for
from models.money.budgets import find_balances, get_balance
from models.money.new_budgets import check_new_limit, format_limit

FIELDS: Final = ("scope", "subject", "tenant", "period", "limit", "extra", "until")


class _BudgetForm(Page, ABC):
    template: str

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._budgets = BudgetResource(dependencies)

    @requires(TokenScope.ADMIN)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Show the form. Query parameters fill it in."""
        fields = {name: text for name, text in text_params(req, FIELDS).items() if text}
        await self._render_page(req, resp, self.template, self._loader(req, fields))

    @requires(TokenScope.ADMIN)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Apply the change, or show the form again with the error and the values entered."""
        fields = await read_form(req, current_session(req))
        try:
            outcome = await self._apply(req, fields)
        except RequestRejected as error:
            load = self._loader(req, fields)
            await self._render_page(req, resp, self.template, load, form_error=error)
            return
        redirect(resp, f"{BUDGETS_PATH}?{urlencode(outcome)}")

    async def _apply(self, req: falcon.asgi.Request, fields: Mapping[str, str]) -> Mapping[str, str | int]:
        """Make the change. Return the query with which the list of budgets confirms it."""
        body = await run_in(self._pool, lambda: self._request_body(req, fields, self._clock()))
        key = await self._budgets.apply(body, bearer_of(req))
        if await run_in(self._pool, budget_note, key) is None:
            return {"done": "budget"}
        return {"done": "budget_unused", "budget": str(key)}

    @abstractmethod
    def _loader(self, req: falcon.asgi.Request, fields: Mapping[str, str]) -> PageLoader:
        """Return the loader of the form's page, filled in with `fields`."""

    @abstractmethod
    def _request_body(self, req: falcon.asgi.Request, fields: Mapping[str, str], now: datetime) -> dict[str, str]:
        """Translate the form into the body of ``PUT /v1/budget``."""


class NewBudgetPage(_BudgetForm):
    """``/dashboard/budgets/new``."""

    template = "admin/new_budget.html"

    def _loader(self, req: falcon.asgi.Request, fields: Mapping[str, str]) -> PageLoader:
        return lambda _, formatter: {"fields": fields, "zone": formatter.zone.key}

    def _request_body(self, req: falcon.asgi.Request, fields: Mapping[str, str], now: datetime) -> dict[str, str]:
        checks = FieldChecks()
        key = _parse_key(fields, checks)
        with checks.field("limit"):
            limit = parse_money("Limit", fields.get("limit", ""))
        checks.finish()
        check_new_limit(key, limit, self._settings, now, advice="Edit it in the list of budgets.")
        return _amount_body(key, "limit", limit)


class EditBudgetPage(_BudgetForm):
    """``/dashboard/budgets/edit?budget=``. A budget's key may contain slashes, so it is not part of the path."""

    template = "admin/edit_budget.html"

    def _loader(self, req: falcon.asgi.Request, fields: Mapping[str, str]) -> PageLoader:
        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            balance = get_balance(_key_of(req), formatter.now, self._settings.budget_timezone)
            # A month's forecast needs the daily limit.
            daily = find_balances([replace(balance.key, period=Period.DAY)], formatter.now, formatter.zone)
            is_local_when_exhausted = self._settings.on_budget_exhausted is OnExhausted.LOCAL
            return {
                "budget": budget_views([balance, *daily], viewer, formatter)[0],
                "waiting": count_waiting_for(balance.key, viewer.reach),
                "fields": {"limit": format_limit(balance), **fields},
                "changed": f"{formatter.time(balance.changed_at)} by {balance.changed_by}",
                "unused_note": budget_note(balance.key),
                "period": balance.key.period,
                "default": find_default(balance.key, formatter.now, formatter.zone),
                "may_remove": not balance.is_inherited and balance.key != GLOBAL_DAY,
                "zone": formatter.zone.key,
                "over_limit": "parsed locally" if is_local_when_exhausted else "rejected",
            }

        return load

    async def _apply(self, req: falcon.asgi.Request, fields: Mapping[str, str]) -> Mapping[str, str | int]:
        if fields.get("do") != "remove":
            return await super()._apply(req, fields)
        try:
            removal = await self._budgets.remove(_key_of(req), bearer_of(req))
        except NotFound:  # The form was sent twice.
            return {"done": "budget_removed"}
        return {"done": "budget_removed", "released": removal.released_jobs}

    def _request_body(self, req: falcon.asgi.Request, fields: Mapping[str, str], now: datetime) -> dict[str, str]:
        key = _key_of(req)
        match fields.get("do"):
            case "limit":
                with only_field("limit"):
                    limit = parse_money("Limit", fields.get("limit", ""))
                return _amount_body(key, "limit", limit)
            case "increase":
                checks = FieldChecks()
                with checks.field("extra"):
                    extra = parse_money("Amount", fields.get("extra", ""), allow_unlimited=False)
                with checks.field("until"):
                    until = parse_end("Until", fields.get("until", ""), now, self._settings.budget_timezone)
                checks.finish()
                return _amount_body(key, "extra", extra) | {"until": format_utc(until)}
            case "remove_increase":
                return {"budget": str(key), "extra_usd": "0"}
        raise RequestRejected("Unknown action. Reload the page and try again.")


def _amount_body(key: BudgetKey, field: str, amount: Amount | None) -> dict[str, str]:
    """Return the body of ``PUT /v1/budget`` that sets a budget's ``limit`` or ``extra``."""
    if amount is None:
        return {"budget": str(key), f"{field}_usd": "unlimited"}
    return {"budget": str(key), f"{field}_{amount.unit}": f"{amount.value.normalize():f} {amount.unit}"}


def _key_of(req: falcon.asgi.Request) -> BudgetKey:
    text = single_param(req, "budget") or ""
    try:
        check_text(text)
    except ValueError as error:
        raise RequestRejected(f"Invalid budget: {error}.") from None
    return parse_budget_key(text)


def _parse_key(fields: Mapping[str, str], checks: FieldChecks) -> BudgetKey:
    """Return the key that the fields name. It is meaningless unless they pass the `checks`."""
    scope, period = BudgetScope.GLOBAL, Period.DAY
    subject, tenant = fields.get("subject", ""), fields.get("tenant", "").strip()
    user_id: CallerId = NO_USER
    with checks.field("scope"):
        scope = parse_choice("Applies to", fields.get("scope", ""), BudgetScope)
    if scope is BudgetScope.USER:
        with checks.field("subject"):
            user_id = parse_user(subject)
        with checks.field("tenant"):
            tenant = tenant and parse_name("The user's tenant", tenant)
    elif scope.has_subject:
        with checks.field("subject"):
            subject = parse_name(f"The {scope} name", subject)
    with checks.field("period"):
        period = parse_choice("Resets", fields.get("period", ""), Period)
    if scope is BudgetScope.USER:
        return user_budget(tenant or None, user_id, period)
    return BudgetKey(scope, period, subject if scope.has_subject else "")
