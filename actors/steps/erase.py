"""Erase a deleted document's files, both in our store and at the provider."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final
from uuid import UUID

from actors.context import Context, log
from domain.errors import CallRefused, Misconfigured, NotFound, OddAnswer, ParsegateError, Transient
from llamaparse.client import LlamaParseClient
from models.storage import erasures
from models.storage.erasures import ProviderResource, Removal, ResourceKind
from models.tables import Erasure

GIVE_UP_AFTER: Final = timedelta(days=30)
"""How long a removal at the provider is retried before it is recorded as given up."""
MAX_RETRY_DELAY_S: Final = 3600.0
MAX_UPLOAD_DURATION: Final = timedelta(minutes=20)
"""Longer than the client's upload deadline plus the lag of the provider's file list."""
LIST_UNSUPPORTED: Final = frozenset({"http_404", "http_405", "http_422"})
MAX_LIST_CALLS: Final = 20


def erase_document(services: Context, document_id: UUID) -> None:
    """Remove and record what remains of a deleted document, and reschedule whatever cannot be removed yet."""
    erasure = erasures.get_erasure(document_id)
    if erasure is None or erasure.due_at is None:
        return
    erasures.remove_stored(services.store, erasure.document, services.clock())
    blocker = _remove_at_provider(services, erasure) or _blank_payloads(document_id, services.clock())
    if blocker is None and not erasures.finish_erasure(document_id, services.clock()):
        blocker = "More data for this document arrived during the deletion and will be removed next."
    if blocker is None:
        log.info("document deleted", document_id=str(document_id), why=erasure.why)
    else:
        due_at = services.retry_at(erasure.tries, max_s=MAX_RETRY_DELAY_S)
        erasures.postpone_erasure(document_id, due_at, why=blocker)


def needs_provider_call(services: Context, document_id: UUID) -> bool:
    """Return True if erasing the document now would call the provider."""
    erasure = erasures.get_erasure(document_id)
    if erasure is None or erasure.due_at is None or services.provider is None:
        return False
    base_url = services.provider.base_url
    remaining = [resource for resource in erasures.remaining_at_provider(document_id) if resource.base_url == base_url]
    return bool(remaining) and not erasures.has_unsettled_attempts(document_id)


def _remove_at_provider(services: Context, erasure: Erasure) -> str | None:
    """Remove the document's jobs and files at the provider. Return the reason if any must wait."""
    document_id = erasure.document_id
    if erasures.has_unsettled_attempts(document_id):
        return "Waiting for the provider to report the outcome and cost of the document's attempts."
    blocker = None
    for resource in erasures.remaining_at_provider(document_id):
        if resource.may_be_uploading and services.clock() < erasure.asked_at + MAX_UPLOAD_DURATION:
            blocker = f"{resource.url}: an upload may still be in progress."
            continue
        try:
            outcome = _remove(services, resource)
        except (Transient, Misconfigured, CallRefused) as error:
            if services.clock() < erasure.asked_at + GIVE_UP_AFTER:
                blocker = f"{resource.url}: {error}"
                continue
            log.error("gave up deleting at the provider", place=resource.url, error=str(error))
            outcome = Removal.GIVEN_UP
        erasures.record_removal(document_id, resource.kind, resource.url, outcome, services.clock())
    return blocker


def _remove(services: Context, resource: ProviderResource) -> Removal:
    provider = services.provider
    if provider is None or provider.base_url != resource.base_url:
        raise Misconfigured(f"This worker is not configured for the provider at {resource.base_url}.")
    try:
        if resource.by_external_id:
            return _remove_uploads(provider, resource.resource_id)
        if resource.kind is ResourceKind.PROVIDER_JOB:
            provider.delete_job(resource.resource_id)
        else:
            provider.delete_file(resource.resource_id)
    except (CallRefused, NotFound) as error:
        if _is_absent(error):
            return Removal.ABSENT
        raise
    return Removal.REMOVED


def _remove_uploads(provider: LlamaParseClient, external_file_id: str) -> Removal:
    """Remove the files uploaded under our external id, and never any other file that the list returns.

    Raises OddAnswer if deleted files stay listed.
    """
    outcome = Removal.ABSENT
    for _ in range(MAX_LIST_CALLS):
        try:
            found = provider.list_files(external_file_id=external_file_id).items
        except CallRefused as error:
            if error.reason not in LIST_UNSUPPORTED:
                raise
            log.warning("could not list uploaded files", external_file_id=external_file_id, error=str(error))
            return Removal.GIVEN_UP
        matching = [file.id for file in found if file.external_file_id == external_file_id]
        for file_id in matching:
            _delete_file(provider, file_id)
        if len(matching) < len(found):
            # The provider ignored the filter, so our files may exist without being listed.
            log.warning("could not distinguish uploads from other files", external_file_id=external_file_id)
            return Removal.GIVEN_UP
        if not matching:
            return outcome
        outcome = Removal.REMOVED
    raise OddAnswer("The provider still lists files that it reported as deleted.")


def _delete_file(provider: LlamaParseClient, file_id: str) -> None:
    try:
        provider.delete_file(file_id)
    except (CallRefused, NotFound) as error:
        if not _is_absent(error):
            raise


def _is_absent(error: ParsegateError) -> bool:
    return isinstance(error, NotFound) or error.reason in {"http_404", "http_410"}


def _blank_payloads(document_id: UUID, now: datetime) -> str | None:
    if not erasures.blank_deliveries(document_id):
        return "events about it are still being delivered"
    erasures.record_removal(document_id, ResourceKind.WEBHOOK_PAYLOADS, "database", Removal.REMOVED, now)
    return None
