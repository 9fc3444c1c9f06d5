"""The `Idempotency-Key` header (draft-ietf-httpapi-idempotency-key-header).

A key maps to a UUID. A submission without an id takes that UUID, so the submission itself records the key. If the
submission has its own id, the key is bound to that id in the database.
"""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from datetime import datetime
from typing import Annotated, Final
from uuid import UUID, uuid5

import falcon.asgi
from pydantic import Field

from domain.errors import RequestConflict
from domain.job.local_choice import MODE_CONFLICTS
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.middleware import header_text, raw_headers
from gateway.http.problems import Problem
from gateway.http.threads import run_in
from gateway.openapi.description import Parameter
from models.db.database import transaction
from models.jobs.idempotency import acquire_key, bind_key, release_key, was_key_used

MAX_KEY_LENGTH: Final = 255
_PRINTABLE: Final = "!-~\u00a1-\u00ac\u00ae-\u00ff"
IDEMPOTENCY_KEY: Final = Parameter(
    "Idempotency-Key",
    Annotated[str, Field(pattern=f"^[{_PRINTABLE}]([ {_PRINTABLE}]{{0,{MAX_KEY_LENGTH - 2}}}[{_PRINTABLE}])?$")],
    "Makes the request safe to retry. "
    "The same key with the same request returns the same response, whatever has happened to the job since.",
    "header",
)


def derived_id(req: falcon.asgi.Request) -> UUID | None:
    """Derive a UUID from the request's token and `Idempotency-Key`. Raise a 400 `Problem` for an invalid key."""
    if not raw_headers(req, b"idempotency-key"):
        return None
    key = header_text(req, "Idempotency-Key")
    if key is None or not 0 < len(key) <= MAX_KEY_LENGTH or not key.isprintable():
        raise Problem(
            400, "bad_idempotency_key", f"Send one Idempotency-Key of 1 to {MAX_KEY_LENGTH} printable characters."
        )
    return id_for_key(bearer_of(req).token_id, key)


def id_for_key(token_id: UUID, key: str) -> UUID:
    """The id of what a token's request with an idempotency key creates, unless the request names one."""
    return uuid5(token_id, key)


@contextmanager
def idempotent_transaction(key_id: UUID | None, stands_for: str, now: datetime) -> Iterator[bool]:
    """Open a transaction that binds the request's key, if it has one, to what the block creates.

    Yields True if this is the key's first use.

    Raises:
        RequestConflict: the key is bound to something else.
    """
    with transaction():
        yield key_id is not None and bind_key(key_id, stands_for, now)


class InFlightKeys:
    """Keys whose first request is still running, in this gateway or any other."""

    def __init__(self, dependencies: Dependencies) -> None:
        self._ids: set[UUID] = set()
        self._pool, self._clock = dependencies.pool, dependencies.clock
        self._is_embedded = dependencies.settings.amqp_url is None

    @asynccontextmanager
    async def lock(self, req: falcon.asgi.Request) -> AsyncIterator[None]:
        """Lock the request's key for the duration of the block.

        Raises:
            Problem: 400 invalid key, 409 a request with this key is running (section 2.6 of the draft), 422 the
                block raised `RequestConflict` for a request with a key.
        """
        key_id = derived_id(req)
        if key_id is None:
            yield
            return
        if key_id in self._ids:
            raise _in_flight()
        self._ids.add(key_id)
        try:
            async with self._lock_in_database(key_id):
                yield
        except RequestConflict as error:
            if error.reason in MODE_CONFLICTS:
                raise  # It is not about the key, and another key would not help.
            # Programs rely on this status and code for every conflict, and take a 409 to mean "still in progress".
            detail = str(error)
            if await run_in(self._pool, was_key_used, key_id):
                detail = f"{detail.rstrip('.')}. A different request needs a new Idempotency-Key."
            raise Problem(422, "idempotency_key_reused", detail) from None
        finally:
            self._ids.discard(key_id)

    @asynccontextmanager
    async def _lock_in_database(self, key_id: UUID) -> AsyncIterator[None]:
        if self._is_embedded:
            yield
            return
        if not await run_in(self._pool, lambda: acquire_key(key_id, self._clock())):
            raise _in_flight()
        try:
            yield
        finally:
            await run_in(self._pool, release_key, key_id)


def _in_flight() -> Problem:
    detail = "A request with this Idempotency-Key is still in progress. Try again after it finishes."
    return Problem(409, "request_in_flight", detail, headers={"Retry-After": "1"})
