"""Stops a tenant's work and deletes its files and documents. The generators yield after each batch.

Every document is hidden and removed from the store at once. Its erasure is then held back, and released a few at a
time, because it shares a queue and the provider's rate limit with other tenants' results.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

from domain.clock import Clock
from domain.errors import RequestConflict
from domain.job.states import FINAL, WAITING
from models.db.database import reading, transaction
from models.jobs.cancel import cancel_job
from models.jobs.schedule import LONGEST_WAIT, TENANT_DELETED
from models.storage import erasures
from models.storage.files import delete_file
from models.storage.store import Store
from models.tables import Delivery, Erasure, Job, UploadFile
from models.tenants.contents import in_batches, job_batches, pending_erasures, running_erasures

HELD_FOR: Final = timedelta(days=7)
RELEASE_BATCH: Final = 10
"""How many erasures are released together, and so the most that a result finds ahead of it in the queue."""
MAX_RUNNING: Final = 200
"""No erasure is released while this many are due soon in the whole installation, such as retries in an outage."""
SOON: Final = timedelta(seconds=60)


def cancel_jobs(tenant: str, *, initiator: str, now: datetime, instance: str) -> Iterator[None]:
    """Cancel the tenant's jobs without sending events. Waiting ones go first, or the budget freed would start them."""
    for condition in (Job.state.in_(list(WAITING)), Job.state.not_in(FINAL)):
        for jobs in job_batches(tenant, condition):
            for job in jobs:
                with suppress(RequestConflict), transaction():  # The job may have just ended.
                    cancel_job(job.job_id, initiator=initiator, now=now, instance=instance, exchange=False)
                    Delivery.delete().where(Delivery.job == job.job_id).execute()
            yield


def delete_uploads(tenant: str, store: Store) -> Iterator[None]:
    """Delete the files that the tenant uploaded through the SDK or the OCR API."""
    query = UploadFile.select().where(UploadFile.tenant == tenant)
    for files in in_batches(query, UploadFile.created_at, UploadFile.file_id):
        for file in files:
            store.delete(file.path)
            delete_file(file, has_expired=True)  # The tenant's deletion rewrites the database itself.
        yield


def delete_documents(tenant: str, store: Store, *, initiator: str, clock: Clock, instance: str) -> Iterator[None]:
    """Delete the tenant's documents from the store, and hold their erasures back."""
    for jobs in job_batches(tenant, Job.erased_at.is_null()):
        for document_id in dict.fromkeys(job.document_id for job in jobs):
            now = clock()
            erasures.open_held_erasure(
                document_id, initiator=initiator, why=TENANT_DELETED, now=now, due_at=now + HELD_FOR, instance=instance
            )
            erasure = erasures.get_erasure(document_id)
            assert erasure is not None
            erasures.remove_stored(store, erasure.document, now)
        yield


def release_erasures(tenant: str, now: datetime, calls_per_s: float) -> None:
    """Release the next batch of held erasures, unless the last batch of any tenant is still under way.

    Their times are spread out, so that they call the provider no faster than `calls_per_s`.
    """
    if _has_untried_erasures(now):
        return
    room = MAX_RUNNING - erasures.count_due(now + SOON, MAX_RUNNING)
    is_still_held = Erasure.due_at > now + LONGEST_WAIT
    held = pending_erasures(tenant).select(Erasure.document).where(is_still_held).order_by(Erasure.due_at.desc())
    with reading():
        document_ids = list(held.limit(min(room, RELEASE_BATCH)).scalars())
    if not document_ids:
        return
    with transaction():
        due_at = now
        for document_id in document_ids:
            Erasure.update(due_at=due_at).where(Erasure.document == document_id, is_still_held).execute()
            calls = len(erasures.remaining_at_provider(document_id))
            due_at += timedelta(seconds=calls / calls_per_s)


def _has_untried_erasures(now: datetime) -> bool:
    """True if a released erasure has not run yet. One that ran and must wait does not hold up the others."""
    is_released = Erasure.due_at <= now + LONGEST_WAIT
    query = Erasure.select().where(is_released, Erasure.why == TENANT_DELETED, Erasure.last_error.is_null())
    with reading():
        return bool(query.exists())


def retry_erasures(tenant: str, now: datetime) -> None:
    """End the backoff of the erasures that had to wait, by holding them for the next release."""
    waiting = running_erasures(tenant).select(Erasure.document).where(Erasure.last_error.is_null(False))
    with transaction():
        Erasure.update(due_at=now + HELD_FOR, last_error=None).where(
            Erasure.document.in_(waiting), Erasure.due_at.is_null(False)
        ).execute()


def is_held(erasure: Erasure, now: datetime) -> bool:
    """True if an erasure has yet to be released."""
    return erasure.due_at is not None and erasure.due_at > now + LONGEST_WAIT


def find_running(tenant: str) -> Sequence[Erasure]:
    """Return the next of `running_erasures`."""
    query = running_erasures(tenant).order_by(Erasure.due_at)
    with reading():
        return list(query.limit(MAX_RUNNING))


def finish_rewritten(tenant: str, rewrite: int, now: datetime) -> None:
    """Finish the tenant's erasures that waited only for this rewrite of the database."""
    rewritten = pending_erasures(tenant).select(Erasure.document).where(Erasure.awaited_rewrite <= rewrite)
    with transaction():
        Erasure.update(finished_at=now, due_at=None, last_error=None).where(Erasure.document.in_(rewritten)).execute()
