"""Erase a deleted document's files, both in our store and at the provider."""

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.context import Context, log
from actors.recovery.missing_files import provider_jobs_still_needed
from domain.errors import Misconfigured, ProviderRejected, Transient
from llamaparse.provider import Unsearchable
from models.storage import erasures
from models.storage.erasures import ProviderResource, Removal, ResourceKind
from models.storage.placement import has_pending_writes
from models.tables import Erasure
from models.trial.open_data import is_trial

GIVE_UP_AFTER: Final = timedelta(days=30)
"""How long a removal at the provider is retried before it is recorded as given up."""
MAX_RETRY_DELAY_S: Final = 3600.0
MAX_UPLOAD_DURATION: Final = timedelta(minutes=20)
"""Longer than the client's upload deadline plus the lag of the provider's file list."""


def erase_document(context: Context, document_id: UUID) -> None:
    """Remove and record what remains of a deleted document, and reschedule whatever cannot be removed yet."""
    erasure = erasures.get_erasure(document_id)
    if erasure is None or erasure.due_at is None:
        return
    erasures.remove_stored(context.store, erasure.document, context.clock())
    blocker = _remove_at_provider(context, erasure) or _blank_payloads(document_id, context.clock())
    if blocker is None and context.store.remote and has_pending_writes(document_id):
        blocker = "A write of one of the document's files may still be in progress."
    if blocker is None:
        is_purged = erasures.purge_database(document_id, context.clock())
        if not is_purged:
            return
    if blocker is None and not erasures.finish_erasure(document_id, context.clock()):
        blocker = erasures.MORE_DATA_ARRIVED
    if blocker is None:
        others = erasures.finish_erasures_sharing_rewrite(document_id, context.clock())
        for finished in (erasure, *others):
            log.info("document deleted", document_id=str(finished.document_id), why=finished.why)
    else:
        due_at = context.retry_at(erasure.tries, max_s=MAX_RETRY_DELAY_S)
        erasures.postpone_erasure(document_id, due_at, why=blocker)


def _remove_at_provider(context: Context, erasure: Erasure) -> str | None:
    """Remove the document's jobs and files at the provider. Return the reason if any must wait."""
    document_id = erasure.document_id
    if erasures.has_unsettled_attempts(document_id):
        return "Waiting for the provider to report the outcome and cost of the document's attempts."
    blocker = None
    still_needed = provider_jobs_still_needed(context, erasure.document)
    for resource in erasures.remaining_at_provider(document_id):
        if resource.resource_id in still_needed:
            blocker = f"{resource.url}: a duplicate of the document is still downloading this job's files."
            continue
        if resource.may_be_uploading and context.clock() < erasure.asked_at + MAX_UPLOAD_DURATION:
            blocker = f"{resource.url}: an upload may still be in progress."
            continue
        try:
            outcome = _remove(context, resource)
        except (Transient, Misconfigured, ProviderRejected) as error:
            if context.clock() < erasure.asked_at + GIVE_UP_AFTER:
                blocker = f"{resource.url}: {error}"
                continue
            log.error("gave up deleting at the provider", place=resource.url, error=str(error))
            outcome = Removal.GIVEN_UP
        erasures.record_removal(document_id, resource.kind, resource.url, outcome, context.clock())
    return blocker


def _remove(context: Context, resource: ProviderResource) -> Removal:
    provider = context.provider
    if provider is None or provider.base_url != resource.base_url:
        if is_trial():
            return Removal.ABSENT  # An earlier simulator had it, and kept it only in memory.
        raise Misconfigured(f"This worker is not configured for the provider at {resource.base_url}.")
    delete: Callable[[str], bool]
    if resource.by_external_id:
        delete = provider.delete_uploads_of
    else:
        delete = provider.delete if resource.kind is ResourceKind.PROVIDER_JOB else provider.delete_upload
    try:
        return Removal.REMOVED if delete(resource.resource_id) else Removal.ABSENT
    except Unsearchable as error:
        log.warning("could not list uploaded files", external_file_id=resource.resource_id, error=str(error))
        return Removal.GIVEN_UP


def _blank_payloads(document_id: UUID, now: datetime) -> str | None:
    if not erasures.blank_deliveries(document_id):
        return "events about it are still being delivered"
    erasures.record_removal(document_id, ResourceKind.WEBHOOK_PAYLOADS, "database", Removal.REMOVED, now)
    return None
