"""Document deletion: personal data is blanked at once, then each file is removed and its removal recorded.

Attempts keep their reservations until they are settled. The document's row stays as a tombstone, so that a late message
cannot submit it again.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any, Final
from uuid import UUID

from peewee import fn

from domain.job.states import FINAL
from domain.job.submission import archive_path, pages_path, parsed_path
from models.admin.audit_log import ChangeKind
from models.db.database import is_postgres, reading, transaction
from models.jobs import attempts
from models.jobs.cancel import cancel_job
from models.jobs.corrections import superseded_files
from models.jobs.duplicates import end_sharing
from models.jobs.records import lock_document, message_columns
from models.outbox.deliveries import EVENTS
from models.outbox.service_events import ServiceEvents
from models.recovery.orphans import find_orphans
from models.storage import partial_results
from models.storage.deletion_notices import DeletedDocument, announce_deletion
from models.storage.purge import ROUTINE_PAUSE, needs_purging, next_rewrite, purge
from models.storage.store import Store
from models.tables import Delivery, Document, ErasedItem, Erasure, History, Job, JobWebhook
from models.tenants.closure import is_being_deleted

DELETED_MESSAGE: Final = "its document was deleted"
RETENTION: Final = "retention"
"""The `asked_by` of a document that expired."""
FIRST_RETRY: Final = timedelta(seconds=60)
"""When the scheduler picks up an erasure whose message was lost."""
DELETED_FILENAME: Final = "deleted"
MORE_DATA_ARRIVED: Final = "More data for this document arrived during the deletion and will be removed next."


class ResourceKind(StrEnum):
    RAW_FILE = "raw_file"
    RESULT = "result"
    PROVIDER_FILE = "provider_file"
    PROVIDER_JOB = "provider_job"
    WEBHOOK_PAYLOADS = "webhook_payloads"


class Removal(StrEnum):
    """The outcome of removing one resource."""

    REMOVED = "removed"
    ABSENT = "absent"
    GIVEN_UP = "given_up"


@dataclass(frozen=True)
class ProviderResource:
    """A file or job at the provider.

    With `by_external_id`, `resource_id` is our id for an upload, and its files must be looked up. `may_be_uploading`
    means that the upload has not been answered.
    """

    kind: ResourceKind
    base_url: str
    resource_id: str
    by_external_id: bool = False
    may_be_uploading: bool = False

    @property
    def url(self) -> str:
        if self.by_external_id:
            return f"{self.base_url}/api/v1/beta/files?external_file_id={self.resource_id}"
        path = "api/v1/beta/files" if self.kind is ResourceKind.PROVIDER_FILE else "api/v2/parse"
        return f"{self.base_url}/{path}/{self.resource_id}"


def open_erasure(document_id: UUID, *, initiator: str, why: str, now: datetime, instance: str, exchange: bool) -> None:
    """Delete a document on request: cancel its unfinished jobs and hide it. Idempotent.

    The first request is announced, even if the document has already expired.
    """
    with transaction():
        document = lock_document(document_id)
        if document.deleted_at is None:
            _cancel_jobs(document_id, initiator=initiator, now=now, instance=instance, exchange=exchange)
            _delete(document_id, initiator=initiator, why=why, now=now, is_routine=False)
        else:
            _expedite(document_id, now)
        if _record_first_request(document_id, now):
            deleted = DeletedDocument.of(document)
            events = ServiceEvents(instance, exchange=exchange)
            announce_deletion(
                deleted, ChangeKind.DOCUMENT_DELETED, initiator=initiator, why=why, now=now, events=events
            )


def _record_first_request(document_id: UUID, now: datetime) -> bool:
    """Return False if someone has asked for the deletion before."""
    query = Erasure.update(requested_at=now).where(Erasure.document == document_id, Erasure.requested_at.is_null())
    return bool(query.execute())


def open_held_erasure(
    document_id: UUID, *, initiator: str, why: str, now: datetime, due_at: datetime, instance: str
) -> None:
    """Like `open_erasure`, for one of many: the erasure waits until `due_at`, and is not announced."""
    with transaction():
        if lock_document(document_id).deleted_at is None:
            _cancel_jobs(document_id, initiator=initiator, now=now, instance=instance, exchange=False)
            _blank(document_id, now)
            Erasure.create(
                document=document_id, asked_at=now, requested_at=now, asked_by=initiator, why=why, due_at=due_at
            )


def _cancel_jobs(document_id: UUID, *, initiator: str, now: datetime, instance: str, exchange: bool) -> None:
    for job in _lock_unfinished_jobs(document_id):
        cancel_job(job.job_id, initiator=initiator, now=now, instance=instance, exchange=exchange)


def _expedite(document_id: UUID, now: datetime) -> None:
    """Make an unfinished erasure that retention began as prompt as a requested one."""
    Erasure.update(is_routine=False, due_at=now + FIRST_RETRY).where(
        Erasure.document == document_id, Erasure.is_routine, Erasure.due_at.is_null(False)
    ).execute()


def _lock_unfinished_jobs(document_id: UUID) -> Sequence[Job]:
    """Lock the unfinished jobs. A job that is ending concurrently is waited for and left out."""
    query = Job.select().where(Job.document == document_id, Job.state.not_in(FINAL)).order_by(Job.job_id)
    return list(query.for_update() if is_postgres() else query)


def open_expired_erasure(document_id: UUID, until: datetime, *, why: str, now: datetime) -> bool:
    """Delete a document if all its jobs had ended by `until`. Return False otherwise."""
    with transaction():
        if lock_document(document_id).deleted_at is not None:
            return False
        if (
            Job.select()
            .where(Job.document == document_id, Job.finished_at.is_null() | (Job.finished_at > until))
            .exists()
        ):
            return False
        _delete(document_id, initiator=RETENTION, why=why, now=now, is_routine=True)
        return True


def _delete(document_id: UUID, *, initiator: str, why: str, now: datetime, is_routine: bool) -> None:
    _blank(document_id, now)
    # Not due yet: the caller enqueues the erasure or runs it, and concurrent runs would misreport files as absent.
    Erasure.create(
        document=document_id, asked_at=now, asked_by=initiator, why=why, is_routine=is_routine, due_at=now + FIRST_RETRY
    )


def _blank(document_id: UUID, now: datetime) -> None:
    Document.update(
        deleted_at=now,
        filename=DELETED_FILENAME,
        folded_filename=None,
        source=None,
        metadata=None,
        user_name=None,
        user_email=None,
    ).where(Document.document_id == document_id).execute()
    Job.update(
        erased_at=now,
        user_metadata=None,
        reader_format=None,
        callback_url=None,
        partial_bytes=0,
        replaced_filename=None,
        claims=None,
    ).where(Job.document == document_id).execute()
    end_sharing(Job.document == document_id, now)
    blank_texts([document_id])


def blank_texts(document_ids: Sequence[UUID]) -> None:
    """Blank the free text about documents: an error may quote a name, URL or content in any form."""
    is_own = Job.document.in_(document_ids)
    Job.update(**message_columns(DELETED_MESSAGE), warnings=None).where(is_own).execute()
    # Not a subquery: without statistics, as after an import, PostgreSQL would read the whole history for it.
    job_ids = list(Job.select(Job.job_id).where(is_own).scalars())
    History.update(why=DELETED_MESSAGE).where(History.job_id.in_(job_ids), History.why != DELETED_MESSAGE).execute()


def find_expired(until: datetime, limit: int | None) -> Sequence[UUID]:
    """Return undeleted documents whose jobs had all ended by `until`, oldest first."""
    other: Any = Job.alias()
    younger = other.select().where(
        other.document == Job.document, other.finished_at.is_null() | (other.finished_at > until)
    )
    query = Job.select(Job.document).where(Job.finished_at <= until, Job.erased_at.is_null(), ~fn.EXISTS(younger))
    with reading():
        return [row.document_id for row in query.order_by(Job.finished_at).limit(limit)]


def count_due(until: datetime, limit: int) -> int:
    """Count the erasures due by `until`, up to `limit`."""
    query = Erasure.select(Erasure.document).where(Erasure.due_at <= until).limit(limit)
    with reading():
        return int(query.count())


def has_pending_removals() -> bool:
    """True if an erasure needs more than a rewrite of the database file."""
    with reading():
        return bool(Erasure.select().where(Erasure.due_at.is_null(False), Erasure.awaited_rewrite.is_null()).exists())


def get_erasure(document_id: UUID) -> Erasure | None:
    """Return a document's erasure joined with the document, or None if it was not deleted."""
    with reading():
        found: Erasure | None = (
            Erasure.select(Erasure, Document).join(Document).where(Erasure.document == document_id).get_or_none()
        )
    return found


def list_deleted_ids() -> Sequence[UUID]:
    """Return the id of every deleted document, the latest deletion first."""
    query = Erasure.select(Erasure.document).order_by(Erasure.asked_at.desc())
    with reading():
        return [erasure.document_id for erasure in query.iterator()]


def list_removals(document_id: UUID) -> Sequence[ErasedItem]:
    """Return the recorded removals, oldest first."""
    with reading():
        return list(ErasedItem.select().where(ErasedItem.document == document_id).order_by(ErasedItem.item_id))


def record_removal(document_id: UUID, what: ResourceKind, place: str, outcome: Removal, now: datetime) -> None:
    """Record a removal. The first outcome for a resource is kept."""
    with transaction():
        ErasedItem.insert(
            document=document_id, what=what, place=place, outcome=outcome, at=now
        ).on_conflict_ignore().execute()


def remove_stored(store: Store, document: Document, now: datetime) -> bool:
    """Remove a deleted document's file and results from our store, and record each removal.

    Recorded places are looked at again, because a restore of the store brings files back.
    Return True if the document's file or its result was there.
    """
    user_id, document_id = document.user_id, document.document_id
    for job_id in _job_ids(document_id):
        # Files left by interrupted writes.
        store.delete_staged(f"{job_id}.")
    for path in superseded_files(document):
        store.delete(path)
    partial_results.delete_all(store, document)
    places = {
        document.raw_path: ResourceKind.RAW_FILE,
        parsed_path(user_id, document_id): ResourceKind.RESULT,
        pages_path(user_id, document_id): ResourceKind.RESULT,
        archive_path(user_id, document_id): ResourceKind.RESULT,
    }
    known = {resource.place for resource in list_removals(document_id)}
    present = {place for place in places if store.exists(place)}
    for place, what in places.items():
        if place in present or place not in known:
            store.delete(place)
            record_removal(document_id, what, place, Removal.REMOVED if place in present else Removal.ABSENT, now)
    return bool(present)


def _job_ids(document_id: UUID) -> Sequence[UUID]:
    with reading():
        return [job.job_id for job in Job.select(Job.job_id).where(Job.document == document_id)]


def remaining_at_provider(document_id: UUID) -> Sequence[ProviderResource]:
    """Return the document's resources still at the provider, jobs before their files.

    A crash during an upload leaves a file with an unknown id, so uploads are also looked up by external id.
    """
    known = {(resource.what, resource.place) for resource in list_removals(document_id)}
    jobs, files, uploads = [], [], []
    for attempt in attempts.for_document(document_id):
        if attempt.base_url is None:
            continue
        if attempt.provider_job_id is not None and not attempt.borrowed:
            jobs.append(ProviderResource(ResourceKind.PROVIDER_JOB, attempt.base_url, attempt.provider_job_id))
        if attempt.file_id is not None:
            files.append(ProviderResource(ResourceKind.PROVIDER_FILE, attempt.base_url, attempt.file_id))
        external_id, may_be_uploading = str(attempt.attempt_id), attempt.file_id is None
        uploads.append(
            ProviderResource(
                ResourceKind.PROVIDER_FILE,
                attempt.base_url,
                external_id,
                by_external_id=True,
                may_be_uploading=may_be_uploading,
            )
        )
    resources = dict.fromkeys([*jobs, *_orphan_resources(document_id), *files, *uploads])
    return [resource for resource in resources if (resource.kind, resource.url) not in known]


def _orphan_resources(document_id: UUID) -> Iterator[ProviderResource]:
    """Yield the resources of attempts that a database restore lost."""
    for provider_job_id, orphan in find_orphans(document_id).items():
        # The document id is not enough: a lost document's id may have been reused.
        if not orphan.base_url or orphan.job_id not in _job_ids(document_id):
            continue
        if orphan.attempt_id is not None and attempts.by_ids([orphan.attempt_id]):
            continue  # erased with the document that adopted it
        yield ProviderResource(ResourceKind.PROVIDER_JOB, orphan.base_url, provider_job_id)
        if orphan.attempt_id is not None:
            external_id = str(orphan.attempt_id)
            yield ProviderResource(ResourceKind.PROVIDER_FILE, orphan.base_url, external_id, by_external_id=True)


def has_unsettled_attempts(document_id: UUID) -> bool:
    """Return True while an attempt needs its provider job to learn the cost.

    An attempt settled at its estimate does not count: a deletion does not wait for a correction.
    """
    return any(attempt.settled_at is None for attempt in attempts.for_document(document_id))


def blank_deliveries(document_id: UUID) -> bool:
    """Blank the document's finished deliveries. Return False while any are pending."""
    with transaction():
        job_ids = Job.select(Job.job_id).where(Job.document == document_id)
        closed = Delivery.select(Delivery.delivery_id, Delivery.target).where(
            Delivery.job.in_(job_ids), Delivery.due_at.is_null(), Delivery.body != ""
        )
        for delivery in list(closed):
            # A receiver's URL may contain secrets. The placeholder must be unique per delivery.
            target = EVENTS if delivery.target == EVENTS else f"deleted:{delivery.delivery_id}"
            Delivery.update(body="", last_error=None, target=target).where(
                Delivery.delivery_id == delivery.delivery_id
            ).execute()
        if Delivery.select().where(Delivery.job.in_(job_ids), Delivery.due_at.is_null(False)).exists():
            return False
        JobWebhook.delete().where(JobWebhook.job.in_(job_ids)).execute()
        return True


def purge_database(document_id: UUID, now: datetime) -> bool:
    """Remove the remains of a document from SQLite's files. Return False if the erasure must run again for that."""
    if not needs_purging():
        return True
    with transaction():
        if _depends_on_provider(document_id):
            postpone_erasure(document_id, now, why=MORE_DATA_ARRIVED)
            return False
        erasure = Erasure.get(Erasure.document == document_id)
        rewrite = erasure.awaited_rewrite
        if rewrite is None or _has_remaining_texts(document_id):
            rewrite = next_rewrite()
            Erasure.update(awaited_rewrite=rewrite).where(Erasure.document == document_id).execute()
        _blank_remaining(document_id)
        if is_being_deleted(erasure.document.tenant):
            # The tenant's deletion rewrites the database once for all of its documents, and finishes their erasures.
            postpone_erasure(document_id, now + ROUTINE_PAUSE, why="Waiting for the deletion of its tenant.")
            return False
    delay = purge(rewrite, now, is_routine=erasure.is_routine)
    if delay is None:
        return True
    with transaction():
        # An erasure that was reopened or expedited meanwhile keeps its earlier time.
        current = Erasure.get(Erasure.document == document_id)
        if (current.awaited_rewrite, current.is_routine) == (rewrite, erasure.is_routine):
            postpone_erasure(document_id, delay.until, why=delay.why)
    return False


def _depends_on_provider(document_id: UUID) -> bool:
    return bool(remaining_at_provider(document_id)) or has_unsettled_attempts(document_id)


def _has_remaining_texts(document_id: UUID) -> bool:
    jobs = list(Job.select(Job.options, Job.message, Job.warnings).where(Job.document == document_id))
    return any(job.options or job.warnings or job.message != DELETED_MESSAGE for job in jobs)


def _blank_remaining(document_id: UUID) -> None:
    # Unsettled attempts needed the options until now.
    Job.update(options={}).where(Job.document == document_id).execute()
    # Again: a call that was in flight at the deletion may have recorded an error since.
    blank_texts([document_id])


def finish_erasure(document_id: UUID, now: datetime) -> bool:
    """Mark the erasure finished. Return False if more has appeared; the row lock excludes a concurrent reopening."""
    with transaction():
        if is_postgres():
            # Lock the jobs first, as callers of `reopen_erasure` do, to avoid a deadlock.
            list(Job.select(Job.job_id).where(Job.document == document_id).order_by(Job.job_id).for_update())
            Erasure.select().where(Erasure.document == document_id).for_update().get()
        if _depends_on_provider(document_id):
            return False
        _blank_remaining(document_id)
        Erasure.update(finished_at=now, due_at=None, last_error=None).where(
            Erasure.document == document_id, Erasure.due_at.is_null(False)
        ).execute()
        return True


def finish_erasures_sharing_rewrite(document_id: UUID, now: datetime) -> Sequence[Erasure]:
    """Finish and return the routine erasures that waited only for the rewrite that this document has just had.

    They can be half a day's documents, whose messages would otherwise all reach the workers at once.
    """
    if not needs_purging():
        return []
    with transaction():
        rewrite = Erasure.get(Erasure.document == document_id).awaited_rewrite
        query = Erasure.update(finished_at=now, due_at=None, last_error=None).where(
            Erasure.due_at.is_null(False), Erasure.is_routine, Erasure.awaited_rewrite <= rewrite
        )
        return list(query.returning(Erasure.document, Erasure.why).execute())


def postpone_erasure(document_id: UUID, due_at: datetime, *, why: str) -> None:
    with transaction():
        Erasure.update(due_at=due_at, last_error=why[:500], tries=Erasure.tries + 1).where(
            Erasure.document == document_id, Erasure.due_at.is_null(False)
        ).execute()


def reopen_erasure(document_id: UUID, now: datetime) -> None:
    """Make an erasure due again, for example after a late upload response. Does nothing for an undeleted document."""
    with transaction():
        Erasure.update(due_at=now, finished_at=None, awaited_rewrite=None).where(
            Erasure.document == document_id
        ).execute()
