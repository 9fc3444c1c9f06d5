"""Says that a tenant, a user or a token matches nothing, and what was probably meant.

The notes name other tenants and users, so only an admin may see them.
"""

from __future__ import annotations

from typing import Final

from domain.ids import DEFAULT_TENANT, CallerId, parse_caller_id
from domain.money.budgets import BudgetKey, BudgetScope, user_budget
from domain.spelling import near_match, spelling_advice
from models.db.database import reading
from models.service_tables import TenantDeletion, Token
from models.tables import Document, Job, UploadFile

MAX_CANDIDATES: Final = 10_000
"""How many tenants or users are compared with a name."""
_TENANTS_WITH_JOBS: Final = f"""
WITH RECURSIVE every(tenant, number) AS (
    SELECT min(tenant), 1 FROM job
    UNION ALL
    SELECT (SELECT min(tenant) FROM job WHERE job.tenant > every.tenant), number + 1
    FROM every WHERE every.tenant IS NOT NULL AND number < {MAX_CANDIDATES}
) SELECT tenant FROM every WHERE tenant IS NOT NULL"""  # noqa: S608
"""A loose index scan: one lookup for each tenant, however many jobs there are."""


def known_tenants() -> set[str]:
    """Return the default tenant, and those that have a token or a job."""
    with reading():
        with_jobs = [tenant for (tenant,) in Job.raw(_TENANTS_WITH_JOBS).tuples()]
        return {DEFAULT_TENANT, *with_jobs, *Token.select(Token.tenant).distinct().scalars()}


def describe_unknown_tenant(tenant: str) -> str:
    return f"No tenant is named {tenant[:80]!r}. {spelling_advice(tenant, known_tenants())}"


def describe_unknown_token(name: str) -> str:
    with reading():
        names = list(Token.select(Token.name).scalars())
    return f"No token is named {name[:80]!r}. {spelling_advice(name, names)}"


def tenant_note(tenant: str | None) -> str | None:
    """Return a note if a tenant has never had a token, a job or a file. A budget for it proves nothing."""
    if tenant is None or tenant == DEFAULT_TENANT:
        return None
    tables = (Token, Job, UploadFile, TenantDeletion)
    with reading():
        is_known = any(table.select().where(table.tenant == tenant).exists() for table in tables)
    return None if is_known else describe_unknown_tenant(tenant)


def budget_note(key: BudgetKey) -> str | None:
    """Return a note if no token or job belongs to a budget's tenant, user or token, so that it limits nobody."""
    match key.scope:
        case BudgetScope.TENANT:
            note = tenant_note(key.subject)
        case BudgetScope.TOKEN:
            note = _token_note(key.subject)
        case BudgetScope.USER:
            note = _user_note(key)
        case _:
            note = None
    return note and f"This budget limits nobody yet. {note}"


def _token_note(name: str) -> str | None:
    with reading():
        is_known = Token.select().where(Token.name == name).exists()
    return None if is_known else describe_unknown_token(name)


def _user_note(key: BudgetKey) -> str | None:
    user_id = parse_caller_id(key.subject)
    tenants = _tenants_of(user_id)
    if key.tenant in tenants or (tenants and key.spans_tenants):
        return None
    missing = f"No token or job belongs to the user {key.subject!r}"
    if key.tenant:
        missing += f" in the tenant {key.tenant!r}"
    if not tenants and (similar := near_match(key.subject, _known_users())) is not None:
        user_id = parse_caller_id(similar)
        tenants = _tenants_of(user_id)
    if not tenants:
        return f"{missing}. Check the id and its tenant, including upper and lower case."
    tenant = near_match(key.tenant, tenants) or min(tenants)
    meant = user_budget(tenant, user_id, key.period)
    return f"{missing}. Did you mean {meant.subject!r} in the tenant {tenant!r}? That budget is {meant}."


def _tenants_of(user_id: CallerId) -> set[str]:
    """Return the tenants in which a token or a document has this user."""
    tenants: set[str] = set()
    with reading():
        for table in (Token, Document):
            column = table.external_user_id if isinstance(user_id, str) else table.user_id
            tenants.update(table.select(table.tenant).where(column == user_id).distinct().scalars())
    return tenants


def _known_users() -> set[str]:
    """Return the users' ids, except UUIDs: nobody types those, and similar ones are unrelated."""
    users: set[str] = set()
    with reading():
        for table in (Token, Document):
            query = table.select(table.external_user_id).where(table.external_user_id.is_null(False))
            users.update(query.distinct().limit(MAX_CANDIDATES).scalars())
    return users
