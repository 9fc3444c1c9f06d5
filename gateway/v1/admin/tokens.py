"""``/v1/tokens``: list, create and revoke API tokens."""

from contextlib import suppress
from datetime import datetime
from decimal import Decimal
from typing import Annotated, Final, Literal, Self
from uuid import UUID
from zoneinfo import ZoneInfo

import falcon.asgi
from pydantic import AfterValidator, BaseModel, Field

from domain.errors import NotFound, RequestRejected
from domain.ids import CallerId, internal_id
from domain.money.amounts import MAX_USD, Amount, Unit
from domain.time_ranges import DEADLINE_RULE, parse_deadline
from gateway.http.auth import bearer_of
from gateway.http.bodies import read_json, validate_object
from gateway.http.middleware import recheck_token
from gateway.http.responses import GivenId, Id, ResponseModel, Time
from gateway.http.text_formats import DeadlineText
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from models.admin.tokens import (
    Bearer,
    TokenScope,
    check_grant,
    create_token,
    get_token,
    get_token_by_name,
    list_tokens,
    revoke_token,
)
from models.admin.unknown_names import new_tenant_note
from models.db.database import transaction
from models.money.new_budgets import set_new_token_budget
from models.service_tables import Token

MAX_BODY_BYTES: Final = 16 * 1024
MAX_NAME_CHARS: Final = 200
USAGE: Final = 'Send JSON such as {"name": "uploads", "scope": "submit", "expires_at": "90d"}.'

Status = Literal["active", "expired", "revoked"]


def _check_name(name: str) -> str:
    if not name.isprintable() or name != name.strip():
        raise ValueError("must be printable, and must not start or end with a space")
    return name


Name = Annotated[str, Field(min_length=1, max_length=MAX_NAME_CHARS), AfterValidator(_check_name)]


class NewToken(BaseModel, extra="forbid"):
    """The terms of a new token."""

    name: Name = Field(description="A name without a slash that no token has had.")
    scope: TokenScope = Field(description="What the token allows. `admin` covers all tenants.")
    tenant: Name | None = Field(None, description="Its tenant. The default is that of the calling token.")
    user_id: CallerId | None = Field(None, description="Limits it to this user's documents, spending and budget.")
    private: bool = Field(False, strict=True, description="With `user_id`: it shares no pages with other users.")
    all_tenants: bool = Field(
        False, strict=True, description="With the scope `read` and no user: it reads every tenant's data."
    )
    expires_at: DeadlineText | None = Field(None, description="A time, or a lifetime such as `90d`.")
    budget_usd: float | None = Field(None, ge=0, le=float(MAX_USD), strict=True, description="Its daily budget.")


class TokenResponse(ResponseModel):
    """A token without its secret. `last_used_at` is accurate to a minute."""

    token_id: Id
    name: str
    scope: TokenScope
    tenant: str
    user_id: GivenId | None
    private: bool
    all_tenants: bool
    status: Status
    created_at: Time
    expires_at: Time | None
    revoked_at: Time | None
    last_used_at: Time | None

    @classmethod
    def from_token(cls, token: Token, now: datetime) -> Self:
        return cls(
            token_id=token.token_id,
            name=token.name,
            scope=TokenScope(token.scope),
            tenant=token.tenant,
            user_id=token.given_user_id,
            private=token.is_private,
            all_tenants=token.all_tenants,
            status=_status(token, now),
            created_at=token.created_at,
            expires_at=token.expires_at,
            revoked_at=token.revoked_at,
            last_used_at=token.last_used_at,
        )


class CreatedTokenResponse(TokenResponse):
    """A new token with its secret."""

    token: str = Field(repr=False, description="The secret. It is not stored, and cannot be shown again.")
    note: str | None = Field(description="A warning for people, if the token starts a tenant that resembles another.")


class TokensResponse(ResponseModel):
    """All tokens, oldest first."""

    items: list[TokenResponse]


class Tokens(Resource):
    """``GET``, ``POST /v1/tokens``."""

    @requires(TokenScope.ADMIN)
    @operation("listTokens", {200: json_response(TokensResponse)})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List tokens.

        Includes expired and revoked tokens, and never a secret.
        """
        resp.media = await run_in(self._pool, self._list)

    @requires(TokenScope.ADMIN)
    @operation("createToken", {201: json_response(CreatedTokenResponse)}, errors=(409, 415, 422), body={JSON: NewToken})
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Create a token.

        Only this response has the secret. The new token cannot expire later than the calling one, and must be bound to
        the same user if the calling one is bound to a user.

        Raises:
            Problem: 400, 415.
            RequestConflict: 409, the name is taken.
            RequestRejected: 422, a field is invalid, goes beyond the calling token's rights, or would replace a budget.
        """
        terms = validate_object(NewToken, await read_json(req, MAX_BODY_BYTES, USAGE))
        resp.media = await run_in(self._pool, self._create, terms, bearer_of(req))
        resp.status = falcon.HTTP_201

    def _list(self) -> TokensResponse:
        now = self._clock()
        return TokensResponse(items=[TokenResponse.from_token(token, now) for token in list_tokens()])

    def _create(self, terms: NewToken, bearer: Bearer) -> CreatedTokenResponse:
        now = self._clock()
        tenant = terms.tenant or bearer.tenant
        expires_at = _parse_expiry(terms.expires_at, now, self._settings.budget_timezone)
        user_id = None if terms.user_id is None else internal_id(tenant, terms.user_id)
        check_grant(bearer, expires_at, user_id, self._settings.budget_timezone)
        note = new_tenant_note(tenant)
        with transaction():
            # This must come first: creating a budget requires that no other lock is held yet.
            if terms.budget_usd is not None:
                limit = Amount(Decimal(str(terms.budget_usd)), Unit.USD)
                set_new_token_budget(terms.name, limit, self._settings, now, initiator=bearer.name)
            secret = create_token(
                terms.name,
                terms.scope,
                now=now,
                tenant=tenant,
                expires_at=expires_at,
                user_id=terms.user_id,
                is_private=terms.private,
                all_tenants=terms.all_tenants,
                initiator=bearer.name,
            )
            created = TokenResponse.from_token(get_token_by_name(terms.name), now)
        return CreatedTokenResponse(**dict(created), token=secret, note=note)


class TokenItem(Resource):
    """``DELETE /v1/tokens/{token_id}``."""

    @requires(TokenScope.ADMIN)
    @operation("revokeToken", {200: json_response(TokenResponse)}, errors=(404,))
    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, token_id: UUID) -> None:
        """Revoke a token.

        It stops working within seconds, and its jobs continue. Revoking it again changes nothing.

        Raises:
            NotFound: there is no such token.
        """
        await recheck_token(req)
        resp.media = await run_in(self._pool, self._revoke, token_id, bearer_of(req))

    def _revoke(self, token_id: UUID, bearer: Bearer) -> TokenResponse:
        now = self._clock()
        name = get_token(token_id).name
        with suppress(NotFound):  # already revoked
            revoke_token(name, now, initiator=bearer.name)
        return TokenResponse.from_token(get_token(token_id), now)


def _status(token: Token, now: datetime) -> Status:
    if token.revoked_at is not None:
        return "revoked"
    if token.expires_at is not None and token.expires_at <= now:
        return "expired"
    return "active"


def _parse_expiry(text: str | None, now: datetime, zone: ZoneInfo) -> datetime | None:
    if text is None:
        return None
    try:
        return parse_deadline(text, now, zone)
    except ValueError:
        raise RequestRejected(f"expires_at must be {DEADLINE_RULE}.") from None
