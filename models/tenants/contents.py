"""Finds and counts what a tenant has."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import batched
from typing import Any, Final
from uuid import UUID

from peewee import Tuple, fn

from domain.errors import RequestRejected
from domain.ids import NO_USER
from domain.job.states import FINAL
from domain.money.budgets import BudgetScope, parse_budget_key
from models.admin.tokens import TokenScope
from models.db.database import reading
from models.outbox.deliveries import EVENTS
from models.service_tables import Token
from models.storage.erasures import Removal
from models.tables import Budget, Delivery, Document, ErasedItem, Erasure, Job, LocalChoice, UploadFile, VersionedFile

BATCH: Final = 200
"""Rows per transaction. On SQLite, other writers wait for it."""


@dataclass(frozen=True)
class Contents:
    """What a tenant has. The fields are those of `gateway.v1.admin.tenants.TenantResponse`."""

    tokens: int
    admin_tokens: Sequence[str]
    unfinished_jobs: int
    documents: int
    uploaded_files: int
    deliveries: int
    budgets: int
    pending_erasures: int
    given_up_at_provider: int


def count_contents(tenant: str) -> Contents:
    """Count what a tenant has. This reads all of its jobs."""
    admins = Token.select(Token.name).where(
        Token.tenant == tenant, Token.scope == TokenScope.ADMIN, Token.revoked_at.is_null()
    )
    jobs = Job.select(Job.document).where(Job.tenant == tenant)
    given_up = ErasedItem.select(ErasedItem.document).where(
        ErasedItem.document.in_(jobs), ErasedItem.outcome == Removal.GIVEN_UP
    )
    with reading():
        return Contents(
            tokens=active_tokens(tenant).count(),
            admin_tokens=list(admins.order_by(Token.name).scalars()),
            unfinished_jobs=jobs.where(Job.state.not_in(FINAL)).count(),
            documents=jobs.where(Job.erased_at.is_null()).distinct().count(),
            uploaded_files=UploadFile.select().where(UploadFile.tenant == tenant).count(),
            deliveries=Delivery.select().where(Delivery.tenant == tenant, Delivery.target != EVENTS).count(),
            budgets=sum(not budget.inherited for budget in find_budgets(tenant)),
            pending_erasures=running_erasures(tenant).count(),
            given_up_at_provider=given_up.distinct().count(),
        )


def has_existed(tenant: str) -> bool:
    """True if any record names the tenant."""
    with reading():
        tables = (Job, Token, UploadFile, LocalChoice, VersionedFile)
        has_rows = any(table.select().where(table.tenant == tenant).exists() for table in tables)
        return has_rows or bool(find_budgets(tenant))


def has_stored_data(tenant: str) -> bool:
    """True if the tenant has an uploaded file, or a document that is not deleted."""
    with reading():
        has_document = Job.select().where(Job.tenant == tenant, Job.erased_at.is_null()).exists()
        return bool(has_document or UploadFile.select().where(UploadFile.tenant == tenant).exists())


def own_tokens(tenant: str) -> Any:
    """A query for the tenant's tokens. An admin token serves the whole installation, so it is not among them."""
    return Token.select().where(Token.tenant == tenant, Token.scope != TokenScope.ADMIN)


def active_tokens(tenant: str) -> Any:
    """A query for those of `own_tokens` that are not revoked."""
    return own_tokens(tenant).where(Token.revoked_at.is_null())


def pending_erasures(tenant: str) -> Any:
    """A query for the unfinished erasures of the tenant's documents."""
    is_own = fn.EXISTS(Document.select().where(Document.document_id == Erasure.document, Document.tenant == tenant))
    return Erasure.select().where(Erasure.due_at.is_null(False), is_own)


def running_erasures(tenant: str) -> Any:
    """A query for those of `pending_erasures` that need more than a rewrite of the database."""
    return pending_erasures(tenant).where(Erasure.awaited_rewrite.is_null())


def find_budgets(tenant: str) -> Sequence[Budget]:
    """Return the budgets of the tenant, its users and its tokens, including inherited ones."""
    with reading():
        owner = BudgetOwner(tenant)
        return [budget for budget in Budget.select().iterator() if owner.has(budget.budget)]


@dataclass(frozen=True)
class BudgetOwner:
    """Recognizes a tenant's budgets. That of a user's UUID in every tenant is one if no other tenant has the user."""

    tenant: str

    def has(self, name: str) -> bool:
        """True if `name` is that of one of the budgets. It may be any text."""
        try:
            key = parse_budget_key(name)
        except RequestRejected:
            return False
        if key.scope is BudgetScope.TOKEN:
            return key.subject in self._token_names
        if key.spans_tenants:
            return UUID(key.subject) in self._own_users
        return self.tenant == (key.subject if key.scope is BudgetScope.TENANT else key.tenant)

    @cached_property
    def _token_names(self) -> set[str]:
        with reading():
            return set(own_tokens(self.tenant).select(Token.name).scalars())

    @cached_property
    def _own_users(self) -> set[UUID]:
        """The users of the tenant's documents and tokens, without those that are in use elsewhere."""
        tokens = own_tokens(self.tenant)
        of_documents = Job.select(Document.user_id).join(Document).where(Job.tenant == self.tenant).distinct()
        # Beside a UUID, an external id means that its tenant was deleted.
        other_documents = Document.select(Document.user_id).where(
            Document.tenant != self.tenant, Document.external_user_id.is_null()
        )
        other_tokens = Token.select(Token.user_id).where(
            Token.token_id.not_in(tokens.select(Token.token_id)), Token.external_user_id.is_null()
        )
        with reading():
            users = {*of_documents.scalars(), *tokens.select(Token.user_id).scalars()} - {None, NO_USER}
            users -= set(other_tokens.scalars())
            for batch in batched(list(users), BATCH, strict=False):
                users -= set(other_documents.where(Document.user_id.in_(batch)).distinct().scalars())
        return users


def job_batches(tenant: str, *conditions: Any) -> Iterator[Sequence[Job]]:
    """Yield the tenant's jobs that meet the conditions, oldest first, with only their ids and tags."""
    query = Job.select(Job.job_id, Job.document, Job.created_at, Job.tags).where(Job.tenant == tenant, *conditions)
    return in_batches(query, Job.created_at, Job.job_id)


def in_batches(query: Any, *key: Any) -> Iterator[Sequence[Any]]:
    """Yield a query's rows in the order of a unique key, `BATCH` at a time. They may be changed between batches."""
    rest = query
    while True:
        with reading():
            rows = list(rest.order_by(*key).limit(BATCH))
        if rows:
            yield rows
        if len(rows) < BATCH:
            return
        last = [field.to_value(getattr(rows[-1], field.name)) for field in key]
        rest = query.where(Tuple(*key) > Tuple(*last))
