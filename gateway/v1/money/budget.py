"""``/v1/budget``: budget limits, spending and forecasts."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

import falcon.asgi

from domain.errors import NotFound
from domain.money.amounts import ZERO
from domain.money.budgets import GLOBAL_DAY, BudgetKey, BudgetScope, Period, parse_budget_key, user_budget, window_at
from domain.spelling import near_match
from gateway.http.auth import bearer_of
from gateway.http.bodies import NotFinite, media_type, parse_json, read_body
from gateway.http.parameters import BoolParameter, TextParameter
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.money.budget_change import USAGE, BudgetChange, BudgetChangeBody, parse_budget_change
from gateway.v1.money.budget_responses import BudgetResponse, BudgetsResponse, RemovalResponse
from gateway.v1.money.own_budgets import own_budgets
from models.admin.runtime_settings import clear_exhausted
from models.admin.tokens import Bearer, TokenScope
from models.admin.unknown_names import budget_note, idle_budget_note
from models.db.database import transaction
from models.jobs.budget_waits import count_by_budget, count_over_limit
from models.jobs.queue import Blocked, next_waiting, wake_deferred, wake_over_limit
from models.money.budgets import (
    Balance,
    find_balances,
    get_balance,
    grant_extra,
    list_balances,
    list_inherited_balances,
    remove_budget,
    remove_own_limit,
    set_budget,
)
from models.money.dollar_limits import in_dollars
from models.money.forecasts import forecast_budgets
from models.money.price_history import budget_rate_history
from models.money.released_jobs import count_fitting, demands_on

MAX_BODY: Final = 64 * 1024
MAX_LISTED_USERS: Final = 10
"""How many of those under a default limit a list shows, so that it stays readable with hundreds."""
ALL_USERS: Final = BoolParameter("all_users", "List all who have spent under `each-user` or `each-tenant`. For admins.")
BUDGET: Final = TextParameter("budget", "The budget to remove, such as `tenant:acme/month`.")
_EXPIRE_IMMEDIATELY: Final = timedelta(seconds=1)


class BudgetResource(Resource):
    """``GET|PUT|DELETE /v1/budget``. A change takes effect in every process as soon as it commits."""

    @requires(TokenScope.READ)
    @operation("getBudget", {200: json_response(BudgetsResponse)}, errors=(400,), parameters=[ALL_USERS.openapi])
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get budgets.

        Returns every budget visible to the token, each with its current window.
        Only an admin token, or a token of the tenant `default` that has no user, sees the global budgets. For any
        other, the top-level amounts are those of its tenant or user, and `budgets` may be empty. Of the users under
        `each-user`, and of the tenants under `each-tenant`, an admin token gets the ten who have spent most.
        """
        all_users = ALL_USERS.parse(req)
        resp.media = await run_in(self._pool, lambda: self._list_budgets(bearer_of(req), all_users=all_users))

    @requires(TokenScope.ADMIN)
    @operation(
        "setBudget", {200: json_response(BudgetsResponse)}, errors=(404, 415, 422), body={JSON: BudgetChangeBody}
    )
    async def on_put(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Set a budget's limit or grant a temporary increase.

        Raising a limit resumes deferred jobs. If the budget's tenant, user or token is unknown, its `note` says so,
        and names a near match.

        Raises:
            Problem: 400, 415.
            RequestRejected: 422.
            NotFound: 404, an increase of a budget that is not set.
        """
        bearer = bearer_of(req)
        changed = await self.apply(await _read_json(req), bearer)
        resp.media = await run_in(self._pool, self._list_budgets, bearer, changed)

    @requires(TokenScope.ADMIN)
    @operation(
        "removeBudget",
        {200: json_response(RemovalResponse)},
        errors=(400, 404, 422),
        parameters=[replace(BUDGET.openapi, required=True)],
    )
    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Remove a budget.

        Its limit and increase go, and its amounts stay. A tenant or user then has the limit of `each-tenant` or
        `each-user`, if that is set. Waiting jobs start if they now fit.

        Raises:
            Problem: 400.
            NotFound: 404, the budget has no limit of its own.
            RequestRejected: 422, the name is invalid, or is `global/day`.
        """
        name = BUDGET.parse(req)
        if name is None:
            raise Problem(400, "bad_parameter", "Name the budget to remove, as in ?budget=tenant:acme/month.")
        resp.media = await self.remove(parse_budget_key(name), bearer_of(req))

    async def remove(self, key: BudgetKey, bearer: Bearer) -> RemovalResponse:
        """Remove a budget, and resume the jobs that it held up."""
        removal = await run_in(self._pool, self._remove, key, bearer.name)
        await self._resume_waiting()
        return removal

    async def apply(self, body: object, bearer: Bearer) -> BudgetKey:
        """Apply the change that a request body describes, and resume the jobs that it makes room for."""
        key, may_have_room = await run_in(self._pool, self._change, body, bearer.name)
        if may_have_room:
            await self._resume_waiting()
        return key

    async def _resume_waiting(self) -> None:
        """Call it after the change has committed, because the lock order is job first, then budget window."""
        job_id = await run_in(self._pool, self._wake_deferred)
        if job_id is not None:
            await self._dependencies.enqueue("check_budget", job_id=job_id)

    def _wake_deferred(self) -> UUID | None:
        """Make the deferred jobs due, and return the first of them."""
        clear_exhausted()
        first = next_waiting(Blocked()) if wake_deferred(self._clock()) else None
        return None if first is None else first.job_id

    def _remove(self, key: BudgetKey, initiator: str) -> RemovalResponse:
        now, zone = self._clock(), self._settings.budget_timezone
        demands = demands_on(key)
        if not remove_budget(key, initiator=initiator, now=now, zone=zone):
            if self._find_balance(key, now) is None:
                raise NotFound(f"No limit is set for {key.description}.{_similar_budget(key, now, zone)}")
            raise NotFound(f"{key.title} has no limit of its own. It follows {key.default}.")
        released = count_fitting(demands, now, zone)
        default = find_default(key, now, zone)
        return RemovalResponse(
            budget=str(key),
            follows=None if default is None else str(default),
            released_jobs=released,
            waiting_jobs=len(demands) - released,
        )

    def _list_budgets(
        self, bearer: Bearer, changed: BudgetKey | None = None, *, all_users: bool = False
    ) -> BudgetsResponse:
        now, zone = self._clock(), self._settings.budget_timezone
        visible = visible_balances(bearer, now, zone)
        users = inherited_by_default(bearer, visible, now, zone)
        for balances in users.values():
            visible += balances if all_users else balances[:MAX_LISTED_USERS]
        if changed is not None and (balance := self._find_balance(changed, now)) is not None:
            visible.append(balance)
        visible = list({entry.key: entry for entry in visible}.values())
        expected = forecast_budgets(visible, now, zone)
        waiting = count_by_budget(expected, bearer.reach)
        rates = budget_rate_history(self._settings)
        budgets = [
            BudgetResponse.from_balance(
                entry,
                expected[entry.key],
                in_dollars(entry, rates, now),
                inherited=users.get(entry.key),
                waiting_jobs=waiting[entry.key],
                jobs_over_limit=count_over_limit(entry, bearer.reach) if waiting[entry.key] else 0,
                now=now,
                zone=zone,
            )
            for entry in visible
        ]
        if bearer.has_scope(TokenScope.ADMIN):
            _add_idle_notes(visible, budgets, changed)
        if not bearer.reach.sees_global_money:
            return own_budgets(budgets, bearer.reach, self._settings, now)
        return BudgetsResponse.from_budgets(budgets, window_at(GLOBAL_DAY.period, now, zone), zone)

    def _change(self, body: object, initiator: str) -> tuple[BudgetKey, bool]:
        """Apply a change. Return the budget's key, and whether deferred jobs may now fit."""
        now = self._clock()
        change = parse_budget_change(
            body, self._settings.prices_at(now).usd_per_credit, now, self._settings.budget_timezone
        )
        with transaction():
            before = self._find_balance(change.key, now)
            self._apply(change, initiator, now)
            after = self._find_balance(change.key, now)
        if after is not None and after.largest_job is not None:
            wake_over_limit(change.key, after.largest_job, now)  # They were promised the next reset.
        return change.key, _was_raised(change.key, before, after) or self._may_override_default(change.key, now)

    def _find_balance(self, key: BudgetKey, now: datetime) -> Balance | None:
        try:
            return get_balance(key, now, self._settings.budget_timezone)
        except NotFound:
            return None

    def _may_override_default(self, key: BudgetKey, now: datetime) -> bool:
        """True for a user's budget in every tenant, while ``each-user`` is set. It lifts the inherited limits."""
        return key.spans_tenants and find_default(key, now, self._settings.budget_timezone) is not None

    def _apply(self, change: BudgetChange, initiator: str, now: datetime) -> None:
        if change.is_default:
            remove_own_limit(change.key, initiator=initiator, now=now, zone=self._settings.budget_timezone)
        elif not change.is_extra:
            set_budget(
                change.key,
                change.amount,
                initiator=initiator,
                now=now,
                zone=self._settings.budget_timezone,
                usd=change.usd,
            )
        else:
            until = change.until or now + _EXPIRE_IMMEDIATELY
            grant_extra(
                change.key,
                change.amount or ZERO,
                until,
                initiator=initiator,
                now=now,
                zone=self._settings.budget_timezone,
                usd=change.usd,
            )


def _similar_budget(key: BudgetKey, now: datetime, zone: ZoneInfo) -> str:
    """A sentence that names a budget which is set for a similar subject, if there is one."""
    by_subject = {each.key.subject: each.key for each in list_balances(now, zone) if each.key.scope is key.scope}
    subject = near_match(key.subject, by_subject)
    return "" if subject is None else f" Did you mean {by_subject[subject]}?"


def _add_idle_notes(balances: Sequence[Balance], budgets: Sequence[BudgetResponse], changed: BudgetKey | None) -> None:
    """Say which budgets limit nobody. That which was just changed also gets its near match."""
    for balance, budget in zip(balances, budgets, strict=True):
        note = None
        if balance.key == changed:
            note = budget_note(balance.key)
        elif not balance.is_inherited:
            note = idle_budget_note(balance.key)
        if note is not None:
            budget.note = " ".join(filter(None, [budget.note, note]))


def find_default(key: BudgetKey, now: datetime, zone: ZoneInfo) -> BudgetKey | None:
    """Return the budget whose limit would replace this one's, if that has a limit."""
    defaults = [] if key.default is None else find_balances([key.default], now, zone)
    return next((default.key for default in defaults if default.amount is not None), None)


def visible_balances(bearer: Bearer, now: datetime, zone: ZoneInfo) -> list[Balance]:
    """Return the budgets that were set and that a token can see, and those that its tenant and user inherit."""
    visible = [entry for entry in list_balances(now, zone) if can_see_budget(bearer, entry)]
    own = [BudgetKey(BudgetScope.TENANT, period, bearer.tenant) for period in Period]
    if bearer.given_user_id is not None:
        own += [user_budget(bearer.tenant, bearer.given_user_id, period) for period in Period]
    inherited = [entry for entry in find_balances(own, now, zone) if entry.is_inherited]
    return visible + [entry for entry in inherited if can_see_budget(bearer, entry)]


def inherited_by_default(
    bearer: Bearer, visible: Sequence[Balance], now: datetime, zone: ZoneInfo
) -> dict[BudgetKey, Sequence[Balance]]:
    """Return the users or tenants that have spent under each default, highest first. None for one tenant's token."""
    if not bearer.sees_all_tenants:
        return {}
    defaults = (entry.key for entry in visible if entry.key.scope.is_default and entry.amount is not None)
    return {key: list_inherited_balances(key, now, zone) for key in defaults}


def can_see_budget(bearer: Bearer, entry: Balance) -> bool:
    """Whether a token may see a budget.

    A token for all tenants sees every budget. Others see their own and their user's. Only a token without a user sees
    its tenant's, because other users spend from it.
    """
    if entry.key.scope is BudgetScope.GLOBAL:
        return bearer.reach.sees_global_money
    if entry.key.scope is BudgetScope.TENANT and bearer.reach.user_id is not None:
        return False
    own = {
        BudgetScope.TENANT: bearer.tenant,
        BudgetScope.USER: str(bearer.user_id),
        BudgetScope.TOKEN: bearer.name,
        # A user's token sees the user's inherited budget instead.
        BudgetScope.EACH_USER: "" if bearer.user_id is None else None,
        # A tenant's token sees the tenant's inherited budget instead.
        BudgetScope.EACH_TENANT: None,
    }
    is_own = entry.key.internal_subject == own[entry.key.scope] and entry.key.tenant in {"", bearer.tenant}
    return bearer.sees_all_tenants or is_own


def _was_raised(key: BudgetKey, before: Balance | None, after: Balance | None) -> bool:
    """True if deferred jobs may now fit.

    Nothing runs without a global daily budget; any other new budget only restricts.
    """
    if before is None:
        return key == GLOBAL_DAY
    if before.limit is None:
        return False
    return after is None or after.limit is None or after.limit > before.limit


async def _read_json(req: falcon.asgi.Request) -> Any:
    if media_type(req) != "application/json":
        raise Problem(415, "unsupported_media_type", USAGE)
    try:
        return parse_json(await read_body(req, MAX_BODY))
    except NotFinite as error:
        raise Problem(422, "order_refused", f"A limit must be a finite number: {error}") from None
    except ValueError as error:
        raise Problem(400, "malformed_json", f"Invalid request body: {error}") from None
