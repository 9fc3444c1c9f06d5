"""Says that a tenant, a user or a token matches nothing, and what was probably meant.

The notes name other tenants and users, so only an admin may see them.
"""

from typing import Any, Final

from domain.ids import DEFAULT_TENANT, CallerId, parse_caller_id
from domain.money.budgets import BudgetKey, BudgetScope, parse_budget_key, user_budget
from domain.spelling import near_match, spelling_advice
from models.db.database import reading
from models.service_tables import TenantDeletion, Token
from models.tables import Budget, Document, Job, UploadFile

LIMITS_NOBODY: Final = "This budget limits nobody yet."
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
    return None if tenant is None or _is_known_tenant(tenant) else describe_unknown_tenant(tenant)


def new_tenant_note(tenant: str) -> str | None:
    """Return a note if a token would start a tenant whose name is close to another's, or to that in a budget.

    Call it before the token is created.
    """
    if _is_known_tenant(tenant):
        return None
    similar = near_match(tenant, (known_tenants() | _tenants_with_budgets()) - {tenant})
    if similar is None:
        return None
    return (
        f"This token starts the new tenant {tenant!r}, with jobs and budgets of its own. "
        f"Did you mean {similar!r}? Then revoke it, and create another."
    )


def idle_budget_note(key: BudgetKey) -> str | None:
    """Return a short note if a budget limits nobody. Unlike `budget_note`, it is cheap enough for a list that polls."""
    return f"{LIMITS_NOBODY} No token or job has that name." if _limits_nobody(key) else None


def budget_note(key: BudgetKey) -> str | None:
    """Return a note if a budget limits nobody, with the name that was probably meant."""
    if not _limits_nobody(key):
        return None
    match key.scope:
        case BudgetScope.TENANT:
            note = describe_unknown_tenant(key.subject)
        case BudgetScope.TOKEN:
            note = describe_unknown_token(key.subject)
        case _:
            note = _describe_unknown_user(key)
    return f"{LIMITS_NOBODY} {note}"


def _limits_nobody(key: BudgetKey) -> bool:
    """True if no token or job belongs to a budget's tenant, user or token."""
    match key.scope:
        case BudgetScope.TENANT:
            return not _is_known_tenant(key.subject)
        case BudgetScope.TOKEN:
            return not _is_known_token(key.subject)
        case BudgetScope.USER:
            return not _is_known_user(key)
    return False


def _is_known_tenant(tenant: str) -> bool:
    if tenant == DEFAULT_TENANT:
        return True
    tables = (Token, Job, UploadFile, TenantDeletion)
    with reading():
        return any(table.select().where(table.tenant == tenant).exists() for table in tables)


def _tenants_with_budgets() -> set[str]:
    query = Budget.select(Budget.budget).where(Budget.budget.startswith(f"{BudgetScope.TENANT}:"), ~Budget.inherited)
    with reading():
        return {parse_budget_key(name).subject for name in query.limit(MAX_CANDIDATES).scalars()}


def _is_known_token(name: str) -> bool:
    with reading():
        return bool(Token.select().where(Token.name == name).exists())


def _is_known_user(key: BudgetKey) -> bool:
    user_id = parse_caller_id(key.subject)
    with reading():
        for table in (Token, Document):
            query = table.select().where(_has_user(table, user_id))
            if not key.spans_tenants:
                query = query.where(table.tenant == key.tenant)
            if query.exists():
                return True
    return False


def _has_user(table: Any, user_id: CallerId) -> Any:
    column = table.external_user_id if isinstance(user_id, str) else table.user_id
    return column == user_id


def _describe_unknown_user(key: BudgetKey) -> str:
    user_id = parse_caller_id(key.subject)
    tenants = _tenants_of(user_id)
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
            tenants.update(table.select(table.tenant).where(_has_user(table, user_id)).distinct().scalars())
    return tenants


def _known_users() -> set[str]:
    """Return the users' ids, except UUIDs: nobody types those, and similar ones are unrelated."""
    users: set[str] = set()
    with reading():
        for table in (Token, Document):
            query = table.select(table.external_user_id).where(table.external_user_id.is_null(False))
            users.update(query.distinct().limit(MAX_CANDIDATES).scalars())
    return users
