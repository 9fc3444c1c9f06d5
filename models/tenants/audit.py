"""Blanks a tenant's document ids, user ids and receivers in the audit log. The entries themselves stay."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final
from uuid import UUID

from domain.ids import DELETED_USER, internal_id, parse_caller_id
from domain.money.budgets import BudgetScope, parse_budget_key
from models.admin.audit_log import ChangeKind
from models.db.database import reading, transaction
from models.jobs.records import find_document, find_job
from models.service_tables import Change
from models.storage.erasures import DELETED_MESSAGE
from models.tables import Delivery, Document, Erasure
from models.tenants.contents import BudgetOwner, in_batches

DELETED_URL: Final = "deleted"
DELETED_ID: Final = "deleted"


def blank_audit_log(tenant: str) -> Iterator[None]:
    """Blank the entries, and yield after each batch. Call it while the documents still have their own ids."""
    owner = BudgetOwner(tenant)
    for changes in in_batches(Change.select(), Change.change_id):
        with reading():
            blanked = {change.change_id: _blanked_columns(change, owner) for change in changes}
        if any(blanked.values()):
            with transaction():
                for change_id, columns in blanked.items():
                    if columns:
                        Change.update(**columns).where(Change.change_id == change_id).execute()
        yield


def blank_receivers(tenant: str) -> None:
    """Blank the URLs that only this tenant has used. Call it while its deliveries still have them."""
    with reading():
        changes = list(Change.select().where(Change.what == ChangeKind.ENDPOINT_ENABLED, Change.subject != DELETED_URL))
    for change in changes:
        address = change.subject.partition("?")[0]
        users = Delivery.select(Delivery.tenant).where(Delivery.target.startswith(address)).distinct()
        with reading():
            is_own = list(users.scalars()) == [tenant]
        if is_own:
            with transaction():
                Change.update(subject=DELETED_URL).where(Change.change_id == change.change_id).execute()


def _blanked_columns(change: Change, owner: BudgetOwner) -> dict[str, Any]:
    """Return the new columns of an entry that is about the tenant, and none for any other."""
    tenant = owner.tenant
    match change.what:
        case ChangeKind.DOCUMENT_DELETED:
            return _blank_deleted_id(change, tenant) | _blank_owner(change, tenant)
        case ChangeKind.DOCUMENT_BLOCKED:
            owner_columns = _blank_owner(change, tenant)
            return {"subject": DELETED_ID, **owner_columns} if owner_columns else {}
        case ChangeKind.DOCUMENT_LOCAL_ONLY:
            job = find_job(UUID(change.after.removeprefix("job ")))
            return {"subject": str(job.document_id)} if job is not None and job.tenant == tenant else {}
        case ChangeKind.DEAD_LETTER_REPLAYED | ChangeKind.DEAD_LETTER_DROPPED:
            blanked = {**change.before, "document_id": None, "reason": DELETED_MESSAGE}
            return {"before": blanked} if _is_own_letter(change.before, tenant) else {}
        case ChangeKind.TOKEN_CREATED:
            has_own_user = change.after.get("tenant") == tenant and change.after.get("user_id") is not None
            return {"after": {**change.after, "user_id": DELETED_USER}} if has_own_user else {}
        case ChangeKind.BUDGET_LIMIT | ChangeKind.BUDGET_INCREASE:
            return _blank_budget(change, owner)
        case _:
            return {}


def _blank_deleted_id(change: Change, tenant: str) -> dict[str, Any]:
    # Other tenants may have the same id, so the time tells whose entry this is.
    query = Document.select(Document.document_id, Document.tenant).join(Erasure)
    is_same_time = (Erasure.asked_at == change.at) | (Erasure.requested_at == change.at)
    query = query.where(Document.external_id == change.subject, is_same_time)
    return next(({"subject": str(document.document_id)} for document in query if document.tenant == tenant), {})


def _blank_owner(change: Change, tenant: str) -> dict[str, Any]:
    """Blank the user of a deletion or a block. Up to release 0.16, an entry named no owner."""
    if change.before is None or change.before["tenant"] != tenant:
        return {}
    user_id = None if change.before["user_id"] is None else DELETED_USER
    return {"before": {"tenant": tenant, "user_id": user_id}}


def _is_own_letter(letter: dict[str, Any], tenant: str) -> bool:
    if letter.get("job_id") is not None:
        job = find_job(UUID(letter["job_id"]))
        return job is not None and job.tenant == tenant
    if letter.get("document_id") is not None:
        document = find_document(internal_id(tenant, parse_caller_id(letter["document_id"])))
        return document is not None and document.tenant == tenant
    return False


def _blank_budget(change: Change, owner: BudgetOwner) -> dict[str, Any]:
    if not owner.has(change.subject):
        return {}
    key = parse_budget_key(change.subject)
    if key.scope is not BudgetScope.USER:
        return {}
    return {"subject": str(replace(key, subject=DELETED_USER, tenant=owner.tenant))}
