"""API tokens. Only their SHA-256 is stored, so a copy of the database grants no access."""

import secrets
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, Final
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

from peewee import IntegrityError

from domain.clock import format_local, format_utc
from domain.errors import NotFound, RequestConflict, RequestRejected, StoreUnavailable
from domain.ids import CallerId, external_id, internal_id, token_digest
from domain.job.submission import DEFAULT_TENANT, NO_USER
from domain.reach import EVERYTHING, Reach
from models.admin.audit_log import OPERATOR, ChangeKind, record_change
from models.admin.unknown_names import describe_unknown_token
from models.db.database import reading, transaction
from models.service_tables import Token
from models.tenants.closure import check_not_being_deleted

PREFIX: Final = "pg_"
LAST_USED_PRECISION: Final = timedelta(minutes=1)
EXPIRY_NOTICE: Final = timedelta(days=7)
IN_USE_FOR: Final = timedelta(days=30)
"""A token counts as in use for this long after a request, so that a monthly client's does too."""


class TokenScope(StrEnum):
    """What a token allows; `admin` allows everything, `submit` also reads."""

    SUBMIT = "submit"
    READ = "read"
    ADMIN = "admin"


IMPLIED_SCOPES: Final = {
    TokenScope.ADMIN: frozenset(TokenScope),
    TokenScope.SUBMIT: frozenset({TokenScope.SUBMIT, TokenScope.READ}),
    TokenScope.READ: frozenset({TokenScope.READ}),
}


@dataclass(frozen=True)
class Bearer:
    """The authenticated caller.

    If `user_id` is set, all its submissions belong to that user and use that budget, and unless it is an admin, it sees
    no other user's data. If it is also private, it shares no pages with other users.
    """

    token_id: UUID
    name: str
    scope: TokenScope
    tenant: str
    user_id: UUID | None = None
    external_user_id: str | None = None
    is_private: bool = False
    all_tenants: bool = False

    @property
    def given_user_id(self) -> CallerId | None:
        """`user_id` as the caller knows it."""
        return self.external_user_id or self.user_id

    @property
    def sees_all_tenants(self) -> bool:
        """True for an admin, and for a `read` token with `all_tenants`."""
        return self.all_tenants or self.has_scope(TokenScope.ADMIN)

    @property
    def reach(self) -> Reach:
        """Whose data the caller can see."""
        return EVERYTHING if self.sees_all_tenants else self.tenant_reach

    @property
    def tenant_reach(self) -> Reach:
        """`reach` within the token's own tenant. The compatible APIs show no other tenant, even to an admin."""
        if self.has_scope(TokenScope.ADMIN):
            return Reach(self.tenant)
        return Reach(self.tenant, self.user_id, self.is_private)

    def has_scope(self, scope: TokenScope) -> bool:
        return scope in IMPLIED_SCOPES[self.scope]


def create_token(
    name: str,
    scope: TokenScope,
    *,
    now: datetime,
    tenant: str = DEFAULT_TENANT,
    expires_at: datetime | None = None,
    user_id: CallerId | None = None,
    is_private: bool = False,
    all_tenants: bool = False,
    initiator: str = OPERATOR,
) -> str:
    """Create a token and return it. It cannot be retrieved later.

    Raises RequestRejected if the name is taken or contains a slash, if `expires_at` is in the past, or if the token
    cannot be private or have `all_tenants`. Raises RequestConflict if the tenant is being deleted.
    """
    _check_name(name)
    _check_expiry(expires_at, now)
    if is_private:
        check_private(scope, user_id)
    if all_tenants:
        check_all_tenants(scope, user_id)
    if scope is not TokenScope.ADMIN:
        check_not_being_deleted(tenant)
    token = PREFIX + secrets.token_urlsafe(32)
    try:
        with transaction():
            Token.create(
                token_id=uuid4(),
                name=name,
                token_sha256=token_digest(token),
                scope=scope,
                tenant=tenant,
                created_at=now,
                expires_at=expires_at,
                user_id=None if user_id is None else internal_id(tenant, user_id),
                external_user_id=external_id(user_id),
                is_private=is_private,
                all_tenants=all_tenants,
            )
            expiry = None if expires_at is None else format_utc(expires_at)
            details: dict[str, Any] = {
                "scope": scope.value,
                "tenant": tenant,
                "expires_at": expiry,
                "user_id": None if user_id is None else str(user_id),
            }
            if is_private:
                details["private"] = True
            if all_tenants:
                details["all_tenants"] = True
            record_change(ChangeKind.TOKEN_CREATED, name, initiator=initiator, now=now, after=details)
    except IntegrityError:
        raise _name_is_taken(name) from None
    return token


def check_new_name(name: str) -> None:
    """Raise `RequestRejected` if `create_token` would refuse this name."""
    _check_name(name)
    with reading():
        if Token.select().where(Token.name == name).exists():
            raise _name_is_taken(name)


def _check_name(name: str) -> None:
    if "/" in name:
        # "token:team/day" would be ambiguous: it also names the daily budget of the token "team".
        raise RequestRejected(f"Invalid token name {name!r}. Remove the slash, which budgets use in token:NAME/day.")


def _name_is_taken(name: str) -> RequestConflict:
    message = f"The token name {name!r} is taken. Choose another; names of revoked tokens cannot be reused."
    return RequestConflict(message, reason="token_name_taken")


def check_private(scope: TokenScope, user_id: CallerId | None) -> None:
    """Raise `RequestRejected` if a token with this scope and user cannot be private."""
    if scope is TokenScope.ADMIN:
        raise RequestRejected("An admin token sees everything, so it cannot be private. Use the scope submit or read.")
    # Documents without a user are stored under `NO_USER`, so that id would give access to all of them.
    if user_id in (None, NO_USER):
        raise RequestRejected("A private token needs a user. Name the user whose documents it may see.")


def check_all_tenants(scope: TokenScope, user_id: CallerId | None) -> None:
    """Raise `RequestRejected` if a token with this scope and user cannot have `all_tenants`."""
    if scope is not TokenScope.READ:
        raise RequestRejected("A token for all tenants needs the scope read. An admin token sees them all anyway.")
    if user_id is not None:
        raise RequestRejected("A token for all tenants sees every user's documents, so it cannot be bound to a user.")


def describe_access(token: Token) -> str:
    """Say whose data a token can see."""
    if token.scope == TokenScope.ADMIN or token.all_tenants:
        return "This token can see the documents and spending of every user in every tenant."
    if token.user_id is None:
        return f"This token can see the documents and spending of every user in tenant {token.tenant}."
    own = f"This token can see only the documents and spending of user {token.given_user_id} in tenant {token.tenant}."
    if token.is_private:
        return f"{own} It is private, so it shares no pages with other users."
    return f"{own} It shares pages with the tenant's other users, so a file is paid for once."


def check_grant(bearer: Bearer, expires_at: datetime | None, user_id: UUID | None, zone: ZoneInfo) -> None:
    """Keep a token from escaping its own expiry or user through a token that it creates. Raises `RequestRejected`."""
    check_granted_expiry(bearer, expires_at, zone)
    check_granted_user(bearer, user_id)


def check_granted_expiry(bearer: Bearer, expires_at: datetime | None, zone: ZoneInfo) -> None:
    """Raise `RequestRejected` if a token would outlive the one that grants it."""
    own = get_token(bearer.token_id)
    if own.expires_at is not None and (expires_at is None or expires_at > own.expires_at):
        raise RequestRejected(
            f"Your token expires at {format_local(own.expires_at, zone)} and cannot grant access beyond that. "
            "Give an earlier expiry, or use 'parsegate token create'."
        )


def check_granted_user(bearer: Bearer, user_id: UUID | None) -> None:
    """Raise `RequestRejected` if a user's token would grant one that is not bound to that user."""
    own = get_token(bearer.token_id)
    if own.user_id not in {None, user_id}:
        raise RequestRejected(f"Your token is bound to user {own.given_user_id}, so this one must be bound to it too.")


def find_bearer(token: str, now: datetime) -> Bearer | None:
    """Return the token's bearer and record the use. Return None if the token is unknown, revoked or expired."""
    return _find(Token.token_sha256 == token_digest(token), now)


def find_bearer_by_id(token_id: UUID, now: datetime) -> Bearer | None:
    """Like `find_bearer`, for a caller that has already presented the token."""
    return _find(Token.token_id == token_id, now)


def _find(condition: Any, now: datetime) -> Bearer | None:
    with reading():
        row = Token.get_or_none(condition, Token.revoked_at.is_null())
    if row is None or (row.expires_at is not None and row.expires_at <= now):
        return None
    if row.last_used_at is None or now - row.last_used_at >= LAST_USED_PRECISION:
        # On a full disk, the dashboard must still open to say so.
        with suppress(StoreUnavailable), transaction():
            Token.update(last_used_at=now).where(Token.token_id == row.token_id).execute()
    return Bearer(
        row.token_id,
        row.name,
        TokenScope(row.scope),
        row.tenant,
        row.user_id,
        row.external_user_id,
        row.is_private,
        row.all_tenants,
    )


def list_tokens() -> Sequence[Token]:
    """Return all tokens, oldest first."""
    with reading():
        return list(Token.select().order_by(Token.created_at))


def list_expiring(now: datetime, limit: int, *, token_id: UUID | None = None) -> Sequence[Token]:
    """Return the tokens that are in use and expire soon, earliest first. `token_id` limits the search to one."""
    query = Token.select().where(
        Token.revoked_at.is_null(),
        Token.expires_at > now,
        Token.expires_at <= now + EXPIRY_NOTICE,
        Token.last_used_at > now - IN_USE_FOR,
    )
    if token_id is not None:
        query = query.where(Token.token_id == token_id)
    with reading():
        return list(query.order_by(Token.expires_at, Token.name).limit(limit))


def get_token(token_id: UUID) -> Token:
    """Return a token's record, or raise `NotFound`."""
    with reading():
        row: Token | None = Token.get_or_none(Token.token_id == token_id)
    if row is None:
        raise NotFound(f"Token {token_id} not found.")
    return row


def get_token_by_name(name: str) -> Token:
    """Return a token's record, or raise `NotFound`."""
    with reading():
        row: Token | None = Token.get_or_none(Token.name == name)
    if row is None:
        raise NotFound(describe_unknown_token(name))
    return row


def is_private_token(name: str | None) -> bool:
    """Whether the token with this name is private. False for None, which stands for a message."""
    if name is None:
        return False
    with reading():
        return bool(Token.select().where(Token.name == name, Token.is_private).exists())


def update_token(
    token_id: UUID, scope: TokenScope, expires_at: datetime | None, *, now: datetime, initiator: str
) -> None:
    """Narrow an active token's scope or change its expiry. Its holder never gains permissions this way.

    Raises:
        NotFound: there is no such token.
        RequestRejected: the token is revoked or expired, `scope` allows more than it has, or `expires_at` is in the
        past.
    """
    _check_expiry(expires_at, now)
    is_active = Token.revoked_at.is_null() & (Token.expires_at.is_null() | (Token.expires_at > now))
    is_narrowed = Token.scope.in_([wider for wider in TokenScope if scope in IMPLIED_SCOPES[wider]])
    with transaction():
        row = get_token(token_id)
        update = Token.update(scope=scope, expires_at=expires_at)
        if not update.where(Token.token_id == token_id, is_active, is_narrowed).execute():
            raise RequestRejected(
                "A token cannot be given a wider scope, or be changed once it is revoked or expired. Create a new one."
            )
        before, after = _terms(row.scope, row.expires_at), _terms(scope, expires_at)
        if before != after:
            record_change(ChangeKind.TOKEN_CHANGED, row.name, initiator=initiator, now=now, before=before, after=after)


def _terms(scope: str, expires_at: datetime | None) -> dict[str, str | None]:
    return {"scope": str(scope), "expires_at": None if expires_at is None else format_utc(expires_at)}


def _check_expiry(expires_at: datetime | None, now: datetime) -> None:
    if expires_at is not None and expires_at <= now:
        raise RequestRejected("The expiry time is in the past. Use a later time.")


def revoke_token(name: str, now: datetime, *, initiator: str = OPERATOR) -> None:
    """Revoke a token. Raises NotFound if no active token has this name."""
    with transaction():
        revoked = Token.update(revoked_at=now).where(Token.name == name, Token.revoked_at.is_null()).execute()
        if not revoked:
            raise NotFound(f"No active token is named {name!r}.")
        record_change(ChangeKind.TOKEN_REVOKED, name, initiator=initiator, now=now)
