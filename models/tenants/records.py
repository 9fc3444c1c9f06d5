"""Removes a tenant's own words from the records that stay. The generators yield after each batch.

Document ids, user ids and tags are often paths and e-mail addresses. The hashed UUIDs stay, because store paths and
tombstones depend on them.
"""

import json
from collections.abc import Iterator, Sequence
from itertools import batched
from typing import Final
from uuid import UUID

from domain.ids import DELETED_USER, NO_USER
from domain.job.local_only import LOCAL_ONLY_TAG, has_local_only_tag
from models.db.database import transaction
from models.money.ledger import lock_exclusively
from models.money.stored_entries import BATCH as USAGE_BATCH
from models.money.stored_entries import store_changed_entries
from models.service_tables import Endpoint, RejectedWebhook, Token
from models.storage.erasures import DELETED_MESSAGE, blank_texts
from models.tables import (
    Attempt,
    Batch,
    Budget,
    BudgetWindow,
    Delivery,
    Document,
    Job,
    JobWebhook,
    LedgerEntry,
    VersionedFile,
)
from models.tenants.contents import BudgetOwner, find_budgets, in_batches, job_batches, own_tokens

BUDGETS_PER_TRANSACTION: Final = 20
"""All postings wait for that transaction."""


def delete_budgets(tenant: str) -> Iterator[None]:
    """Delete the tenant's budgets with their ledger entries, which repeat those of the global budgets.

    Cancel its jobs first, or those that wait for a budget are sent.
    """
    for names in batched([budget.budget for budget in find_budgets(tenant)], BUDGETS_PER_TRANSACTION, strict=False):
        with transaction():
            lock_exclusively()
            for table in (LedgerEntry, BudgetWindow, Budget):
                table.delete().where(table.budget.in_(names)).execute()
        yield


def blank_jobs(tenant: str) -> Iterator[None]:
    """Blank the ids, tags and texts of the tenant's deleted documents, and delete their events."""
    for jobs in job_batches(tenant, Job.erased_at.is_null(False)):
        job_ids = [job.job_id for job in jobs]
        document_ids = sorted({job.document_id for job in jobs})
        with transaction():
            _blank_ids(document_ids)
            _blank_tags(jobs)
            blank_texts(document_ids)
            attempts = Attempt.select(Attempt.attempt_id).where(Attempt.job.in_(job_ids))
            LedgerEntry.update(why=DELETED_MESSAGE).where(
                LedgerEntry.attempt.in_(attempts), LedgerEntry.why != DELETED_MESSAGE
            ).execute()
            Delivery.delete().where(Delivery.job.in_(job_ids)).execute()
            JobWebhook.delete().where(JobWebhook.job.in_(job_ids)).execute()
            RejectedWebhook.delete().where(RejectedWebhook.job_id.in_([str(job_id) for job_id in job_ids])).execute()
        yield
    # The stored usage entries are copies of the user ids and tags.
    while store_changed_entries() == USAGE_BATCH:
        yield


def _blank_ids(document_ids: Sequence[UUID]) -> None:
    is_listed = Document.document_id.in_(document_ids)
    Document.update(external_id=None).where(is_listed, Document.external_id.is_null(False)).execute()
    is_version = Document.versioned_file_id.is_null(False)
    Document.update(versioned_file_id=None, file_version=None).where(is_listed, is_version).execute()
    is_named = Document.external_user_id.is_null() | (Document.external_user_id != DELETED_USER)
    Document.update(external_user_id=DELETED_USER).where(is_listed, Document.user_id != NO_USER, is_named).execute()


def _blank_tags(jobs: Sequence[Job]) -> None:
    """`local-only` stays, because it keeps the commands from uploading the same bytes."""
    tagged = [job for job in jobs if job.tags not in ([], [LOCAL_ONLY_TAG])]
    local_ids = {job.job_id for job in tagged if has_local_only_tag(job.tags)}
    other_ids = {job.job_id for job in tagged} - local_ids
    Job.update(tags=[LOCAL_ONLY_TAG]).where(Job.job_id.in_(local_ids)).execute()
    Job.update(tags=[]).where(Job.job_id.in_(other_ids)).execute()


def delete_versioned_files(tenant: str) -> Iterator[None]:
    """Free the names that the tenant's messages gave as `version_of`."""
    query = VersionedFile.select(VersionedFile.file_id).where(VersionedFile.tenant == tenant)
    for files in in_batches(query, VersionedFile.file_id):
        with transaction():
            VersionedFile.delete().where(VersionedFile.file_id.in_([file.file_id for file in files])).execute()
        yield


def blank_token_users(tenant: str) -> None:
    """Blank the ids of the users that the tenant's tokens were bound to."""
    bound = own_tokens(tenant).select(Token.token_id).where(Token.user_id.is_null(False))
    with transaction():
        Token.update(external_user_id=DELETED_USER).where(Token.token_id.in_(bound)).execute()


def delete_other_events(tenant: str) -> Iterator[None]:
    """Delete the events of the tenant's batches, the alerts about its budgets and receivers, and its receivers."""
    with transaction():
        Batch.update(callback_url=None).where(Batch.tenant == tenant, Batch.callback_url.is_null(False)).execute()
        Endpoint.delete().where(Endpoint.tenant == tenant).execute()
    owner = BudgetOwner(tenant)
    query = Delivery.select().where(Delivery.job.is_null())
    for deliveries in in_batches(query, Delivery.created_at, Delivery.delivery_id):
        own = [delivery.delivery_id for delivery in deliveries if _is_about(delivery, owner)]
        if own:
            with transaction():
                Delivery.delete().where(Delivery.delivery_id.in_(own)).execute()
        yield


def _is_about(delivery: Delivery, owner: BudgetOwner) -> bool:
    data = json.loads(delivery.body or "{}").get("data", {})
    return owner.tenant in (delivery.tenant, data.get("tenant")) or owner.has(data.get("budget", ""))
