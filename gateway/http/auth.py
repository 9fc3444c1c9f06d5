"""Who asks, and whether they may: by a bearer token, or on the dashboard by a session that was opened with one."""

from __future__ import annotations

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
from gateway.dashboard.session import Session, Sessions, ask_to_log_in, check_origin
from gateway.http.middleware import VOUCHED, header_text, is_page, route_of
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.openapi.description import Operation
from models.admin.tokens import Bearer, Scope, find_bearer, find_bearer_by_id

CACHE_S: Final = 2.0
"""How long a token that was just found may go on after it was revoked; the interface promises less than 5 s."""
CACHE_SIZE: Final = 1000
MAX_TOKEN: Final = 200


class Guarded(Protocol):
    """A resource that says who may use it.

    `scopes` maps methods to the scope they need; a method that is not in it needs `admin`. None: everybody may.
    `operations` describes each method for ``/openapi.json``; pages of the dashboard have none.
    """

    scopes: Mapping[str, Scope] | None
    operations: Mapping[str, Operation]


class Rates:
    """How much each token sends, counted in windows one after the other.

    Args:
        monotonic: seconds on a clock that never goes back.
    """

    def __init__(self, limits: Sequence[Rate], monotonic: Callable[[], float]) -> None:
        self._limits, self._monotonic = limits, monotonic
        self._counts: dict[Rate, tuple[int, Counter[UUID]]] = {limit: (0, Counter()) for limit in limits}

    @property
    def words(self) -> str:
        """The limits, for people."""
        return ", ".join(f"{limit.count:,} requests in {limit.seconds} s" for limit in self._limits)

    def wait_s(self, token_id: UUID) -> float:
        """Count a request; seconds until the token may send one again, 0 if it may send this one."""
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
    """Lets a request through to its resource only with a token that has the scope the resource asks for.

    Args:
        monotonic: seconds on a clock that never goes back.
        limits: how many requests a token may send to this process; all of them hold.
        sessions: of the dashboard.
    """

    def __init__(
        self,
        pool: ThreadPoolExecutor,
        clock: Clock,
        monotonic: Callable[[], float],
        limits: Sequence[Rate],
        sessions: Sessions,
    ) -> None:
        self._pool, self._clock, self._monotonic, self._sessions = pool, clock, monotonic, sessions
        self._rates = Rates(limits, monotonic)
        self._known: OrderedDict[bytes | UUID, tuple[float, Bearer]] = OrderedDict()

    async def process_resource(
        self, req: falcon.asgi.Request, resp: falcon.asgi.Response, resource: Guarded, params: dict[str, Any]
    ) -> None:
        """Before the resource, and before a byte of the body is read.

        Raises:
            Problem: 401 without a token in force, 403 without the scope or from another site, 429 beyond its rate.
            HTTPStatus: on the dashboard, without a session in force: to log-in.
            StoreUnavailable: the token can't be looked up now.
        """
        if is_page(route_of(req)):
            check_origin(req)
        if resource.scopes is None:
            req.context.look_again = None
            return
        bearer = await self._sender(req)
        needed = resource.scopes.get(req.method, Scope.ADMIN)
        if not bearer.may(needed):
            raise Problem(403, "scope_missing", f"This request requires a token with the {needed.value!r} scope.")
        wait_s = self._rates.wait_s(bearer.token_id)
        if wait_s:
            words = f"This token exceeded its rate limit of {self._rates.words}. Retry after the delay in Retry-After."
            raise Problem(429, "too_many_requests", words, headers={"Retry-After": str(ceil(wait_s))})
        if (vouch := req.scope.get(VOUCHED)) is not None:
            vouch(bearer.token_id)
        req.context.bearer = bearer
        req.context.look_again = partial(self._sender, req, known_for_s=0.0)

    async def _sender(self, req: falcon.asgi.Request, known_for_s: float = CACHE_S) -> Bearer:
        """Who sends a request, by a token that was in force so many seconds ago, or later."""
        return await (self._visitor if is_page(route_of(req)) else self._bearer)(req, known_for_s)

    async def _bearer(self, req: falcon.asgi.Request, known_for_s: float) -> Bearer:
        scheme, _, token = (header_text(req, "Authorization") or "").partition(" ")
        token = token.strip()
        bearer = None
        if scheme.lower() == "bearer" and 0 < len(token) <= MAX_TOKEN:
            bearer = await self._find(sha256(token.encode()).digest(), partial(find_bearer, token), known_for_s)
        if bearer is None:
            raise Problem(
                401,
                "token_refused",
                "Missing or invalid API token. Send it as 'Authorization: Bearer TOKEN'.",
                headers={"WWW-Authenticate": "Bearer"},
            )
        return bearer

    async def _visitor(self, req: falcon.asgi.Request, known_for_s: float) -> Bearer:
        """Whoever's session it is; a cookie opens nothing but the dashboard, and a bearer token not the dashboard."""
        session = self._sessions.of(req)
        bearer = None if session is None else await self._of_session(session, known_for_s)
        if bearer is None:
            raise ask_to_log_in(req)
        req.context.session = session
        return bearer

    async def _of_session(self, session: Session, known_for_s: float) -> Bearer | None:
        return await self._find(session.token_id, partial(find_bearer_by_id, session.token_id), known_for_s)

    async def _find(
        self, key: bytes | UUID, look_up: Callable[[datetime], Bearer | None], known_for_s: float
    ) -> Bearer | None:
        now = self._monotonic()
        found_at, bearer = self._known.get(key, (0.0, None))
        if bearer is not None and now - found_at < known_for_s:
            return bearer
        bearer = await run_in(self._pool, lambda: look_up(self._clock()))
        self._known.pop(key, None)
        if bearer is not None:
            self._known[key] = now, bearer
            if len(self._known) > CACHE_SIZE:
                self._known.popitem(last=False)
        return bearer


def bearer_of(req: falcon.asgi.Request) -> Bearer:
    """Who sent a request that passed `Authentication`."""
    bearer: Bearer = req.context.bearer
    return bearer
