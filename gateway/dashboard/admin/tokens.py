"""Pages that list, create, edit and revoke API tokens."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from uuid import UUID

import falcon.asgi

from domain.errors import RequestRejected
from domain.ids import DEFAULT_TENANT, CallerId, internal_id
from domain.money.budgets import BudgetKey, BudgetScope, Period
from gateway.dashboard.fields import parse_choice, parse_end, parse_money, parse_name, parse_user
from gateway.dashboard.form_errors import FieldChecks, only_field
from gateway.dashboard.frame import Page, PageLoader, redirect
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.return_paths import HOME
from gateway.dashboard.session import current_session, read_form
from gateway.http.auth import bearer_of
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.resource import requires
from models.admin.tokens import (
    IMPLIED_SCOPES,
    Bearer,
    TokenScope,
    check_all_tenants,
    check_granted_expiry,
    check_granted_user,
    check_new_name,
    check_private,
    create_token,
    describe_access,
    find_bearer_by_id,
    get_token,
    get_token_by_name,
    list_tokens,
    revoke_token,
    update_token,
)
from models.admin.unknown_names import new_tenant_note
from models.db.database import transaction
from models.money.budgets import find_balances
from models.money.new_budgets import set_new_token_budget
from models.service_tables import Token

TOKENS_PATH: Final = "/dashboard/tokens"
SCOPES: Final[Mapping[TokenScope, str]] = {
    TokenScope.READ: "reads the jobs, results and spending of its user, or else of its tenant",
    TokenScope.SUBMIT: "also submits, cancels, retries and deletes jobs",
    TokenScope.ADMIN: "does everything, for all tenants",
}
TENANT_CHOICES: Final = {
    "": "Its own: the token sees only the tenant above, unless it is an admin's.",
    "true": "All tenants: a read token without a user sees every tenant's documents and spending.",
}
VISIBILITIES: Final = {
    "": "Automatic: private for one user's token, and shared for a tenant's or an admin's.",
    "private": "Private: shares no pages with other users, so each pays for the same file. Needs a user id.",
    "tenant": "Shared: reuses the pages of the whole tenant, so a file is paid for once.",
}


@dataclass(frozen=True)
class TokenView:
    """A token formatted for display. `status` is ``active``, ``expired`` or ``revoked``."""

    token_id: UUID
    name: str
    scope: str
    tenant: str
    user: str | None
    is_private: bool
    all_tenants: bool
    status: str
    created: str
    expires: str
    last_used: str

    @classmethod
    def from_token(cls, token: Token, formatter: Formatter) -> TokenView:
        is_expired = token.expires_at is not None and token.expires_at <= formatter.now
        return cls(
            token.token_id,
            token.name,
            token.scope,
            token.tenant,
            None if token.user_id is None else str(token.given_user_id),
            token.is_private,
            token.all_tenants,
            "revoked" if token.revoked_at is not None else "expired" if is_expired else "active",
            formatter.time(token.created_at),
            "never" if token.expires_at is None else formatter.time(token.expires_at),
            "never" if token.last_used_at is None else formatter.time(token.last_used_at),
        )


class TokensPage(Page):
    """``GET /dashboard/tokens``."""

    @requires(TokenScope.ADMIN)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the tokens, active ones first, then newest first."""

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            views = [TokenView.from_token(token, formatter) for token in reversed(list_tokens())]
            return {"tokens": sorted(views, key=lambda view: view.status != "active"), "own": viewer.bearer.token_id}

        await self._render_page(req, resp, "admin/tokens.html", load)


class NewTokenPage(Page):
    """``/dashboard/tokens/new``."""

    @requires(TokenScope.ADMIN)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        await self._render_page(req, resp, "admin/new_token.html", _form_loader({}))

    @requires(TokenScope.ADMIN)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Create a token and show it in this response only. A redirect would put it in a URL or in storage."""
        fields = await read_form(req, current_session(req))
        try:
            token, secret, note = await run_in(self._pool, self._create, fields, bearer_of(req))
        except RequestRejected as error:
            await self._render_page(req, resp, "admin/new_token.html", _form_loader(fields), form_error=error)
            return
        context = {"name": token.name, "secret": secret, "access": describe_access(token), "note": note}
        await self._render_page(req, resp, "admin/token_created.html", lambda *_: context)

    def _create(self, fields: Mapping[str, str], bearer: Bearer) -> tuple[Token, str, str | None]:
        """Return the new token, its secret, and a note if its tenant may be misspelt."""
        now, settings = self._clock(), self._settings
        _check_still_admin(bearer, now)
        given = {name: text for name, text in fields.items() if text.strip()}
        checks = FieldChecks()
        with checks.field("name"):
            name = parse_name("The name", given.get("name", ""))
            check_new_name(name)
        with checks.field("scope"):
            scope = parse_choice("Scope", given.get("scope", ""), TokenScope)
        with checks.field("tenant"):
            tenant = parse_name("The tenant", given.get("tenant", DEFAULT_TENANT))
        with checks.field("user"):
            user = parse_user(given["user"]) if "user" in given else None
            if checks.passed("tenant"):
                check_granted_user(bearer, None if user is None else internal_id(tenant, user))
        all_tenants = "all_tenants" in given
        with checks.field("all_tenants"):
            if all_tenants and checks.passed("scope", "user"):
                check_all_tenants(scope, user)
        is_private = False
        with checks.field("visibility"):
            if checks.passed("scope", "user"):
                is_private = _is_private(given.get("visibility"), scope, user)
        with checks.field("expires"):
            expires_at = _parse_expiry(fields.get("expires", ""), Formatter.at(now, settings))
            check_granted_expiry(bearer, expires_at, self._settings.budget_timezone)
        with checks.field("budget"):
            budget = parse_money("Daily budget", given.get("budget", "unlimited"))
        checks.finish()
        note = new_tenant_note(tenant)
        with transaction():
            # This must come first: creating a budget requires that no other lock is held yet.
            if budget is not None:
                with only_field("budget"):
                    set_new_token_budget(name, budget, settings, now, initiator=bearer.name)
            secret = create_token(
                name,
                scope,
                now=now,
                tenant=tenant,
                expires_at=expires_at,
                user_id=user,
                is_private=is_private,
                all_tenants=all_tenants,
                initiator=bearer.name,
            )
            return get_token_by_name(name), secret, note


class TokenPage(Page):
    """``/dashboard/tokens/{token_id}``."""

    @requires(TokenScope.ADMIN)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, token_id: UUID) -> None:
        await self._render_page(req, resp, "admin/token.html", _token_loader(token_id, {}))

    @requires(TokenScope.ADMIN)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, token_id: UUID) -> None:
        """Change the token's scope and expiry, or revoke it."""
        fields = await read_form(req, current_session(req))
        try:
            done = await run_in(self._pool, self._change, token_id, fields, bearer_of(req))
        except RequestRejected as error:
            load = _token_loader(token_id, fields)
            await self._render_page(req, resp, "admin/token.html", load, form_error=error)
            return
        keeps_access = token_id != bearer_of(req).token_id or fields.get("scope") == TokenScope.ADMIN
        redirect(resp, f"{TOKENS_PATH if keeps_access else HOME}?done={done}")

    def _change(self, token_id: UUID, fields: Mapping[str, str], bearer: Bearer) -> str:
        token, formatter = get_token(token_id), Formatter.at(self._clock(), self._settings)
        _check_still_admin(bearer, formatter.now)
        if fields.get("do") == "revoke":
            if token.revoked_at is None:
                revoke_token(token.name, formatter.now, initiator=bearer.name)
            return "token_revoked"
        checks = FieldChecks()
        with checks.field("scope"):
            scope = parse_choice("Scope", fields.get("scope", ""), TokenScope)
        expires_at, text = token.expires_at, fields.get("expires")
        with checks.field("expires"):
            # The form shows minutes, so an untouched field must not round the stored time.
            if text is not None and text != _expiry_text(token, formatter):
                expires_at = _parse_expiry(text, formatter)
            if _outlives(expires_at, token.expires_at):
                check_granted_expiry(bearer, expires_at, self._settings.budget_timezone)
                check_granted_user(bearer, token.user_id)
        checks.finish()
        update_token(token_id, scope, expires_at, now=formatter.now, initiator=bearer.name)
        return "token_saved"


def _check_still_admin(bearer: Bearer, now: datetime) -> None:
    """Look the session's token up again. A cached look-up would let a revoked or narrowed token create another."""
    current = find_bearer_by_id(bearer.token_id, now)
    if current is None or not current.has_scope(TokenScope.ADMIN):
        raise Problem(403, "scope_missing", "This request requires a token with the 'admin' scope.")


def _is_private(visibility: str | None, scope: TokenScope, user: CallerId | None) -> bool:
    """Read the form's choice, and raise `RequestRejected` if it cannot hold. Without one, a user's token is private."""
    if visibility is None:
        return user is not None and scope is not TokenScope.ADMIN
    if visibility == "tenant":
        return False
    try:
        check_private(scope, user)
    except RequestRejected as error:
        raise RequestRejected(f"{error} Or choose Shared, for a token that sees every user's documents.") from None
    return True


def _outlives(expires_at: datetime | None, other: datetime | None) -> bool:
    return other is not None and (expires_at is None or expires_at > other)


def _parse_expiry(text: str, formatter: Formatter) -> datetime | None:
    return None if text.strip().lower() in {"", "never"} else parse_end("Expires", text, formatter.now, formatter.zone)


def _expiry_text(token: Token, formatter: Formatter) -> str:
    return "" if token.expires_at is None else f"{token.expires_at.astimezone(formatter.zone):%Y-%m-%d %H:%M}"


def _form_loader(fields: Mapping[str, str]) -> PageLoader:
    return lambda _, formatter: {
        "fields": fields,
        "scopes": SCOPES,
        "tenant_choices": TENANT_CHOICES,
        "visibilities": VISIBILITIES,
        "zone": formatter.zone.key,
    }


def _token_loader(token_id: UUID, fields: Mapping[str, str]) -> PageLoader:
    def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
        token = get_token(token_id)
        keys = [BudgetKey(BudgetScope.TOKEN, period, token.name) for period in Period]
        balances = find_balances(keys, formatter.now, formatter.zone)
        return {
            "token": TokenView.from_token(token, formatter),
            "access": describe_access(token),
            "is_own": token_id == viewer.bearer.token_id,
            "fields": {"scope": token.scope, "expires": _expiry_text(token, formatter), **fields},
            "scopes": {
                scope: text for scope, text in SCOPES.items() if scope in IMPLIED_SCOPES[TokenScope(token.scope)]
            },
            "budgets": [(balance.key, formatter.limit(balance)) for balance in balances],
            "zone": formatter.zone.key,
        }

    return load
