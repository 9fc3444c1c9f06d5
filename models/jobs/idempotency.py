"""Idempotency keys: which request each key was first used for."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID

from domain.errors import OrderConflict
from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.service_tables import IdempotencyKey

KEY_RETENTION: Final = timedelta(hours=24)
"""How long a key stays bound to its request. A document id derived from a key never expires."""
IN_FLIGHT: Final = ""
"""The `stands_for` value of a key whose first request is still running."""
LEASE: Final = timedelta(seconds=30)
"""After this long the request's process may have died, so another request may take the key."""


def acquire_key(key_id: UUID, now: datetime) -> bool:
    """Mark a key's request as running. Return False if another process is already running it."""
    with transaction():
        query = IdempotencyKey.insert(key_id=key_id, stands_for=IN_FLIGHT, made_at=now).on_conflict_ignore()
        if query.as_rowcount().execute():
            return True
        this_key = IdempotencyKey.key_id == key_id
        in_flight = IdempotencyKey.stands_for == IN_FLIGHT
        if (
            IdempotencyKey.update(made_at=now)
            .where(this_key, in_flight, IdempotencyKey.made_at < now - LEASE)
            .execute()
        ):
            return True
        return not IdempotencyKey.select().where(this_key, in_flight).exists()


def release_key(key_id: UUID) -> None:
    """Free a key whose request ended without creating anything."""
    with transaction():
        IdempotencyKey.delete().where(IdempotencyKey.key_id == key_id, IdempotencyKey.stands_for == IN_FLIGHT).execute()


def bind_key(key_id: UUID, stands_for: str, now: datetime) -> None:
    """Bind a key to what its request creates, such as ``document <id>``. Call it in the creating transaction.

    Raises:
        OrderConflict: the key is bound to something else.
    """
    # A concurrent request with the same key blocks here.
    IdempotencyKey.insert(key_id=key_id, stands_for=stands_for, made_at=now).on_conflict_ignore().execute()
    IdempotencyKey.update(stands_for=stands_for, made_at=now).where(
        IdempotencyKey.key_id == key_id, IdempotencyKey.stands_for == IN_FLIGHT
    ).execute()
    first = IdempotencyKey.get_by_id(key_id).stands_for
    if first != stands_for:
        raise OrderConflict(f"This idempotency key was already used for {first}. Use that id or a new key.")


def delete_expired_keys(now: datetime) -> int:
    """Delete expired keys and return their number."""
    before = now - KEY_RETENTION
    with reading():
        if not _EXPIRED.rows(before):
            return 0
    with transaction():
        deleted: int = IdempotencyKey.delete().where(IdempotencyKey.made_at < before).execute()
    return deleted


_EXPIRED: Final[Prepared[Any]] = Prepared(
    lambda before: IdempotencyKey.select(IdempotencyKey.made_at).where(IdempotencyKey.made_at < before).limit(1),
    IdempotencyKey.made_at,
)
