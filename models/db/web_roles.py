"""Keeps Parsegate's tables closed to the roles of a web API that serves the same PostgreSQL database.

Supabase and Neon grant every new table in ``public`` to those roles, and so to an application's visitors.
"""

import sys
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from peewee import DatabaseError

from domain.config.trial_locations import trial_schema
from models.db.database import after_commit, database, reading, savepoint

WEB_ROLES: Final = ("anon", "anonymous", "authenticated")
_PUBLIC: Final = "PUBLIC"
_RIGHTS: Final = """
    WITH named AS (
        SELECT pg_class.oid FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
        WHERE nspname = ANY(%(schemas)s::text[]) AND relname = ANY(%(names)s::text[]) AND relkind IN ('r', 'p', 'v')
    ), own AS (
        SELECT oid, relnamespace, relowner, relacl FROM pg_class WHERE oid IN (
            SELECT oid FROM named
            UNION
            SELECT objid FROM pg_depend JOIN named ON refobjid = named.oid
            WHERE classid = 'pg_class'::regclass AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i')
        ) AND relkind IN ('r', 'p', 'v', 'S')
    )
    SELECT DISTINCT
        rolname::text,
        own.oid::regclass::text,
        CASE holder WHEN 0 THEN 'PUBLIC' ELSE holder::regrole::text END,
        holder = relowner,
        has_schema_privilege(pg_roles.oid, relnamespace, 'USAGE')
    FROM pg_roles, own, LATERAL (
        SELECT grantee FROM aclexplode(relacl)
        UNION SELECT grantee FROM pg_attribute, aclexplode(attacl) WHERE attrelid = own.oid AND NOT attisdropped
        UNION SELECT oid FROM pg_roles WHERE oid = relowner OR rolname IN ('pg_read_all_data', 'pg_write_all_data')
    ) AS holders (holder)
    WHERE rolname = ANY(%(roles)s::text[]) AND rolname NOT IN (current_user, session_user)
        AND CASE holder WHEN 0 THEN true ELSE pg_has_role(pg_roles.oid, holder, 'USAGE') END
    ORDER BY 1, 2, 3"""
"""The columns of `_Right`.

`own` has the named tables and views, and the sequences that depend on them automatically (`a`) or as an identity (`i`).
`holders` has each role with a right on one of them: by a grant on it or on a column, as its owner, or as one of the two
built-in roles that reach every table. The holder 0 is PUBLIC.
"""


class _Right(NamedTuple):
    """A web role's access to a table, view or sequence.

    Attributes:
        relation: its name, quoted for SQL.
        holder: the role that was given the right: the web role itself, one that it inherits from, or `PUBLIC`.
        is_ownership: the holder owns the relation.
        is_usable: the web role may also use the schema.
    """

    role: str
    relation: str
    holder: str
    is_ownership: bool
    is_usable: bool

    @property
    def is_revocable(self) -> bool:
        """An owner's rights stay, because Parsegate may be using them."""
        return self.holder == self.role and not self.is_ownership


@dataclass(frozen=True)
class Exposure:
    """How a web role can reach Parsegate's tables, and the fix. Neither ends with a full stop."""

    problem: str
    fix: str


def revoke_web_roles(names: Sequence[str]) -> None:
    """Revoke the web roles' own rights on these tables and views, and on their sequences. Use inside a transaction.

    After the commit, it reports on standard error what it revoked and what remains. A refusal raises nothing.
    """
    before = _find_rights(names)
    if not before:
        return
    roles_by_relation: defaultdict[str, list[str]] = defaultdict(list)
    for right in before:
        if right.is_revocable:
            roles_by_relation[right.relation].append(right.role)
    # One statement for each, so that a refusal leaves no other relation open.
    for relation, roles in roles_by_relation.items():
        with suppress(DatabaseError), savepoint():
            database.execute_sql(f"REVOKE ALL ON {relation} FROM {', '.join(roles)}".replace("%", "%%"))
    # PostgreSQL only warns of some refusals, so look again.
    after = _find_rights(names)
    after_commit(partial(_report, revoked=set(before) - set(after), remaining=after))


def find_exposures(names: Sequence[str], *, is_aside: bool) -> list[Exposure]:
    """Describe each way in which a web role can reach these tables and views, or their sequences.

    Args:
        is_aside: the open schema is a trial's, beside the configured one.
    """
    with reading():
        return _describe(_find_rights(names, is_aside=is_aside))


def _find_rights(names: Sequence[str], *, is_aside: bool = False) -> list[_Right]:
    """The web roles' rights in the configured schema and in its trial's."""
    [(current, existing)] = database.execute_sql("SELECT current_schema(), array_agg(nspname::text) FROM pg_namespace")
    if is_aside:
        schemas = [current, *(schema for schema in existing if trial_schema(schema) == current)]
    else:
        schemas = [current, trial_schema(current)]
    values = {"schemas": schemas, "names": list(names), "roles": list(WEB_ROLES)}
    return [_Right(*row) for row in database.execute_sql(_RIGHTS, values)]


def _report(*, revoked: set[_Right], remaining: list[_Right]) -> None:
    lines = []
    if revoked:
        roles = ", ".join(sorted({right.role for right in revoked}))
        lines.append(f"Revoked the rights of {roles} on Parsegate's tables, which a web API could otherwise serve.")
    for exposure in _describe(remaining):
        lines.append(f"warning: {exposure.problem}. To fix it, {exposure.fix}.")
    for line in lines:
        print(line, file=sys.stderr, flush=True)


def _describe(rights: list[_Right]) -> list[Exposure]:
    groups: defaultdict[tuple[str, str], list[_Right]] = defaultdict(list)
    for right in rights:
        if right.is_usable:
            groups[right.role, right.holder].append(right)
    exposures = []
    for first, *others in groups.values():
        relations = first.relation
        if others:
            relations += f" and {len(others)} more"
        problem = f"The role {first.role} has rights on Parsegate's tables ({relations}), so a web API can serve them"
        exposures.append(Exposure(problem, _suggest_fix(first)))
    return exposures


def _suggest_fix(right: _Right) -> str:
    revoke = f"REVOKE ALL ON {right.relation} FROM {right.holder}"
    if right.is_revocable:
        return (
            "run 'parsegate db migrate' as the tables' owner; "
            f"if the rights remain, let the role that granted them run '{revoke} CASCADE', for each table"
        )
    if right.holder == _PUBLIC:
        return f"revoke the rights that it inherits from PUBLIC, as in '{revoke}', for each table"
    if right.holder == right.role:
        return f"change the owner, as in 'ALTER TABLE {right.relation} OWNER TO parsegate', for each table"
    return f"end the membership through which it inherits them, as in 'REVOKE {right.holder} FROM {right.role}'"
