"""Authentication and scopes: bearer tokens for the API, sessions for the dashboard."""

from collections import Counter, OrderedDict
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from functools import partial
from hashlib import sha256
from math import ceil
from typing import Any, Final, Protocol
from uuid import UUID

import falcon.asgi

from domain.clock import Clock
from domain.settings import Rate
from gateway.dashboard.login_redirect import login_redirect
from gateway.dashboard.session import LoginSession, Sessions, check_origin
from gateway.http.local_requests import is_local_request
from gateway.http.middleware import MAX_DRAINED_BYTES, ON_AUTHENTICATED, header_text, is_dashboard, route_of
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from models.admin.sessions import has_session_ended
from models.admin.tokens import Bearer, TokenScope, find_bearer, find_bearer_by_id

CACHE_S: Final = 2.0
"""How long a revoked token may keep working. The documented bound is 5 s."""
CACHE_SIZE: Final = 1000
MAX_TOKEN_LENGTH: Final = 200


class Protected(Protocol):
    """What authentication reads of a `gateway.resource.Resource`. A method without a scope requires `admin`."""

    scopes: Mapping[str, TokenScope] | None
    is_open_locally: bool


class TokenRateLimiter:
    """Counts each token's requests in fixed windows."""

    def __init__(self, limits: Sequence[Rate], monotonic: Callable[[], float]) -> None:
        self._limits, self._monotonic = limits, monotonic
        self._counts: dict[Rate, tuple[int, Counter[UUID]]] = {limit: (0, Counter()) for limit in limits}

    @property
    def detail(self) -> str:
        return ", ".join(f"{limit.count:,} requests in {limit.seconds} s" for limit in self._limits)

    def count_request(self, token_id: UUID) -> float:
        """Count a request. Return 0 if it is allowed, otherwise the seconds until the token may send again."""
        now, waits = self._monotonic(), [0.0]
        for limit in self._limits:
            window, counts = self._counts[limit]
            if window != int(now // limit.seconds):
                window, counts = int(now // limit.seconds), Counter()
                self._counts[limit] = window, counts
            counts[token_id] += 1
            if counts[token_id] > limit.count:
                waits.append((window + 1) * limit.seconds - now)
        return max(waits)


class Authentication:
    """Middleware that requires a valid token with the resource's scope, within this process's rate `limits`."""

    def __init__(
        self,
        pool: ThreadPoolExecutor,
        clock: Clock,
        monotonic: Callable[[], float],
        limits: Sequence[Rate],
        sessions: Sessions,
        max_drained_bytes: int = 0,
    ) -> None:
        self._max_drained_bytes = max_drained_bytes
        self._pool, self._clock, self._monotonic, self._sessions = pool, clock, monotonic, sessions
        self._rates = TokenRateLimiter(limits, monotonic)
        self._cache: OrderedDict[bytes | UUID, tuple[float, Bearer]] = OrderedDict()

    async def process_resource(
        self, req: falcon.asgi.Request, resp: falcon.asgi.Response, resource: Protected, params: dict[str, Any]
    ) -> None:
        """Authenticate the request before any of its body is read.

        Raises:
            Problem: 401 invalid token, 403 missing scope or cross-site request, 429 rate limited.
            HTTPStatus: a redirect to the dashboard's login page.
            StoreUnavailable: the token cannot be looked up.
        """
        if is_dashboard(route_of(req)):
            check_origin(req)
        if resource.scopes is None or (resource.is_open_locally and is_local_request(req)):
            req.context.look_again = None
            return
        bearer = await self._authenticate(req)
        req.scope[MAX_DRAINED_BYTES] = self._max_drained_bytes
        needed = resource.scopes.get(req.method, TokenScope.ADMIN)
        if not bearer.has_scope(needed):
            raise Problem(403, "scope_missing", f"This request requires a token with the {needed.value!r} scope.")
        wait_s = self._rates.count_request(bearer.token_id)
        if wait_s:
            detail = (
                f"This token exceeded its rate limit of {self._rates.detail}. Retry after the delay in Retry-After."
            )
            raise Problem(429, "too_many_requests", detail, headers={"Retry-After": str(ceil(wait_s))})
        if (on_authenticated := req.scope.get(ON_AUTHENTICATED)) is not None:
            on_authenticated(bearer.token_id)
        req.context.bearer = bearer
        req.context.look_again = partial(self._authenticate, req, known_for_s=0.0)

    async def _authenticate(self, req: falcon.asgi.Request, known_for_s: float = CACHE_S) -> Bearer:
        """Identify the caller, accepting a cached look-up that is at most `known_for_s` old."""
        return await (self._from_cookie if is_dashboard(route_of(req)) else self._from_header)(req, known_for_s)

    async def _from_header(self, req: falcon.asgi.Request, known_for_s: float) -> Bearer:
        scheme, _, token = (header_text(req, "Authorization") or "").partition(" ")
        token = token.strip()
        bearer = None
        if scheme.lower() == "bearer" and 0 < len(token) <= MAX_TOKEN_LENGTH:
            bearer = await self._find(sha256(token.encode()).digest(), partial(find_bearer, token), known_for_s)
        if bearer is None:
            raise Problem(
                401,
                "token_refused",
                "Missing or invalid API token. Send it as 'Authorization: Bearer TOKEN'.",
                headers={"WWW-Authenticate": "Bearer"},
            )
        return bearer

    async def _from_cookie(self, req: falcon.asgi.Request, known_for_s: float) -> Bearer:
        """Authenticate a request by its session cookie, or redirect to the login.

        A cookie is valid only on the dashboard, and a bearer token only outside it.
        """
        session = self._sessions.from_request(req)
        bearer = None if session is None else await self._from_session(session, known_for_s)
        if bearer is None:
            raise login_redirect(req)
        req.context.session = session
        return bearer

    async def _from_session(self, session: LoginSession, known_for_s: float) -> Bearer | None:
        # Not cached, so that Log out takes effect in every process at once.
        if await run_in(self._pool, has_session_ended, session.session_id):
            return None
        return await self._find(session.token_id, partial(find_bearer_by_id, session.token_id), known_for_s)

    async def _find(
        self, key: bytes | UUID, look_up: Callable[[datetime], Bearer | None], known_for_s: float
    ) -> Bearer | None:
        now = self._monotonic()
        found_at, bearer = self._cache.get(key, (0.0, None))
        if bearer is not None and now - found_at < known_for_s:
            return bearer
        bearer = await run_in(self._pool, lambda: look_up(self._clock()))
        self._cache.pop(key, None)
        if bearer is not None:
            self._cache[key] = now, bearer
            if len(self._cache) > CACHE_SIZE:
                self._cache.popitem(last=False)
        return bearer


def bearer_of(req: falcon.asgi.Request) -> Bearer:
    """Return the token of an authenticated request."""
    bearer: Bearer = req.context.bearer
    return bearer
