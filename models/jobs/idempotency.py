"""Makes retried requests create one job: by their `Idempotency-Key`, or by a hash of the whole call.

The LlamaCloud SDK retries automatically and sends no key, so its calls are identified by their hash.
"""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any, Final
from uuid import UUID

from domain.errors import RequestConflict
from domain.job.states import JobState
from models.db.compiled_queries import Prepared
from models.db.database import is_postgres, reading, transaction
from models.jobs.corrections import is_same_request
from models.jobs.records import Accepted, first_job_id
from models.service_tables import IdempotencyKey
from models.tables import Batch, CompatibleApiCall, Document, Job

RETENTION: Final = timedelta(hours=24)
"""How long keys and calls are kept. An upload may take hours. A document id derived from a key never expires."""
IN_FLIGHT: Final = ""
"""The `stands_for` value of a key whose first request is still running."""
LEASE: Final = timedelta(seconds=30)
"""After this long the request's process may have died, so another request may take the key."""
_NEVER: Final = datetime(1970, 1, 1, tzinfo=UTC)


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


def bind_key(key_id: UUID, stands_for: str, now: datetime) -> bool:
    """Bind a key to what its request creates, such as ``document <id>``. Call it in the creating transaction.

    Returns True if the key was not bound yet.

    Raises:
        RequestConflict: the key is bound to something else.
    """
    # A concurrent request with the same key blocks here.
    insert = IdempotencyKey.insert(key_id=key_id, stands_for=stands_for, made_at=now).on_conflict_ignore()
    update = IdempotencyKey.update(stands_for=stands_for, made_at=now).where(
        IdempotencyKey.key_id == key_id, IdempotencyKey.stands_for == IN_FLIGHT
    )
    if insert.as_rowcount().execute() or update.execute():
        return True
    first = IdempotencyKey.get_by_id(key_id).stands_for
    if first != stands_for:
        raise RequestConflict(f"This idempotency key was already used for another {first.partition(' ')[0]}.")
    return False


def response_for_key(key_id: UUID | None, accepted: Accepted, *, is_new_key: bool) -> tuple[UUID, JobState]:
    """The job and state to answer a submission with. A key always gets its first answer, whatever has happened since.

    Call it in the transaction of `bind_key`.

    Raises:
        RequestConflict: the key was first used for another of the document's submissions.
    """
    job = accepted.job
    if key_id is None or (accepted.created and job.redoes is None):
        return job.job_id, job.state
    # A document whose id is the key's was created with this key, even if the key's row has expired since.
    if is_new_key and job.document_id != key_id:
        response = {"job_id": str(job.job_id), "state": job.state}
        IdempotencyKey.update(response=response).where(IdempotencyKey.key_id == key_id).execute()
        return job.job_id, job.state
    key = IdempotencyKey.get_or_none(IdempotencyKey.key_id == key_id)
    if key is None or key.response is None:
        job_id, state = first_job_id(job.document_id), JobState.RECEIVED
    else:
        job_id, state = UUID(key.response["job_id"]), JobState(key.response["state"])
    if job_id != job.job_id and not is_same_request(Job.get_by_id(job_id), job):
        raise RequestConflict("This idempotency key was already used for another submission of the document.")
    return job_id, state


def was_key_used(key_id: UUID) -> bool:
    """Whether an earlier request with this key was accepted."""
    queries: tuple[Any, ...] = (
        IdempotencyKey.select().where(IdempotencyKey.key_id == key_id, IdempotencyKey.stands_for != IN_FLIGHT),
        Document.select().where(Document.document_id == key_id),
        Batch.select().where(Batch.batch_id == key_id),
    )
    with reading():
        return any(query.exists() for query in queries)


def create_once(
    call_sha256: str,
    create: Callable[[], UUID],
    *,
    is_repeat: bool,
    arrived_at: datetime,
    now: datetime,
    stale: UUID | None = None,
) -> tuple[UUID, bool]:
    """Return the call's job id, and whether this call created the job.

    A retry gets the job of the previous identical call. A first attempt always creates a job, because the caller may
    want a second one, unless its own retry overtook it.

    Args:
        call_sha256: hash of the caller and the whole body.
        create: creates the job, in this transaction.
        is_repeat: ``x-stainless-retry-count`` is above 0.
        arrived_at: when the call's first byte arrived.
        stale: a job that must no longer be returned.
    """
    with transaction():
        query, known = CompatibleApiCall.select().where(CompatibleApiCall.call_sha256 == call_sha256), None
        while known is None:  # the row may expire concurrently
            CompatibleApiCall.insert(
                call_sha256=call_sha256, job_id=None, was_repeat=False, made_at=_NEVER
            ).on_conflict_ignore().execute()
            # A concurrent identical call blocks here.
            known = (query.for_update() if is_postgres() else query).first()
        overtaken = known.was_repeat and known.made_at >= arrived_at
        if known.job_id not in (None, stale) and (overtaken or (is_repeat and known.made_at > now - RETENTION)):
            return known.job_id, False
        job_id = create()
        CompatibleApiCall.update(job_id=job_id, was_repeat=is_repeat, made_at=now).where(
            CompatibleApiCall.call_sha256 == call_sha256
        ).execute()
        return job_id, True


def find_call_job(call_sha256: str, now: datetime) -> UUID | None:
    """Return the job that a retry of this call would get."""
    this_call = (CompatibleApiCall.call_sha256 == call_sha256) & CompatibleApiCall.job_id.is_null(False)
    with reading():
        found = (
            CompatibleApiCall.select(CompatibleApiCall.job_id)
            .where(this_call, CompatibleApiCall.made_at > now - RETENTION)
            .first()
        )
    return None if found is None else found.job_id


def delete_expired_keys(now: datetime) -> int:
    """Delete expired keys and calls, and return their number. If there are none, nothing is written."""
    before = now - RETENTION
    with reading():
        tables = [table for table, expired in _EXPIRED.items() if expired.rows(before)]
    if not tables:
        return 0
    with transaction():
        return sum(table.delete().where(table.made_at < before).execute() for table in tables)


def _any_expired(table: type[IdempotencyKey | CompatibleApiCall]) -> Prepared[Any]:
    return Prepared(lambda before: table.select(table.made_at).where(table.made_at < before).limit(1), table.made_at)


_EXPIRED: Final = {table: _any_expired(table) for table in (IdempotencyKey, CompatibleApiCall)}
