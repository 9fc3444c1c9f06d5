"""What each `Idempotency-Key` was first sent with, for as long as its request may come again."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Final
from uuid import UUID

from domain.errors import OrderConflict
from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.service_tables import IdempotencyKey

KEY_RETENTION: Final = timedelta(hours=24)
"""How long a key is held to what it was sent with. An order without an id of its own has the key's for ever."""
IN_FLIGHT: Final = ""
"""What a key stands for while its first request is being worked on."""
LEASE: Final = timedelta(seconds=30)
"""After so long the process that works on it may have ended: another one may begin."""


def acquire_key(key_id: UUID, now: datetime) -> bool:
    """Say that a key's request is being worked on; False if another process does so already.

    Raises:
        StoreUnavailable: the database is away.
    """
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
    """A key's request was answered: if it made nothing, the key is free again.

    Raises:
        StoreUnavailable: the database is away.
    """
    with transaction():
        IdempotencyKey.delete().where(IdempotencyKey.key_id == key_id, IdempotencyKey.stands_for == IN_FLIGHT).execute()


def bind_key(key_id: UUID, stands_for: str, now: datetime) -> None:
    """Hold a key to what it is sent with; call it in the transaction that makes that.

    Args:
        key_id: of the key and of who sent it.
        stands_for: what is made, such as ``document <id>``.

    Raises:
        OrderConflict: it was sent with something else.
    """
    # Whoever comes at the same moment with the same key waits here.
    IdempotencyKey.insert(key_id=key_id, stands_for=stands_for, made_at=now).on_conflict_ignore().execute()
    IdempotencyKey.update(stands_for=stands_for, made_at=now).where(
        IdempotencyKey.key_id == key_id, IdempotencyKey.stands_for == IN_FLIGHT
    ).execute()
    first = IdempotencyKey.get_by_id(key_id).stands_for
    if first != stands_for:
        raise OrderConflict(f"This idempotency key was already used for {first}. Use that id or a new key.")


def delete_expired_keys(now: datetime) -> int:
    """Forget keys whose requests will not come again; answers how many. Quick when there are none.

    Raises:
        StoreUnavailable: the database is away.
    """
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
