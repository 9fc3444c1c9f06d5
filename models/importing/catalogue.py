"""Reads the tables and their rules from the databases' catalogues, so that a new migration needs no change here."""

import sqlite3
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

from psycopg import Connection

from domain.config.trial_locations import quote_name
from models.importing.errors import CannotImport
from models.migrations import created_objects

_COLUMNS: Final = """
    SELECT column_name, udt_name FROM information_schema.columns
    WHERE table_schema = current_schema() AND table_name = %s AND is_generated = 'NEVER' ORDER BY ordinal_position"""
_TRIGGERS: Final = """
    SELECT format('ALTER TABLE %%s DISABLE TRIGGER %%I', tgrelid::regclass, tgname),
        format('ALTER TABLE %%s ENABLE %%s TRIGGER %%I',
            tgrelid::regclass, CASE tgenabled WHEN 'A' THEN 'ALWAYS' END, tgname)
    FROM pg_trigger WHERE tgrelid = ANY(%s::regclass[]) AND NOT tgisinternal AND tgenabled IN ('O', 'A')"""
_FOREIGN_KEYS: Final = """
    SELECT format('ALTER TABLE %%s DROP CONSTRAINT %%I', conrelid::regclass, conname),
        format('ALTER TABLE %%s ADD CONSTRAINT %%I %%s', conrelid::regclass, conname, pg_get_constraintdef(oid))
    FROM pg_constraint WHERE conrelid = ANY(%s::regclass[]) AND contype = 'f'"""
_INDEXES: Final = """
    SELECT format('DROP INDEX %%s', indexrelid::regclass), pg_get_indexdef(indexrelid)
    FROM pg_index WHERE indrelid = ANY(%s::regclass[]) AND NOT indisunique"""


@dataclass(frozen=True)
class Table:
    """A table that both databases have. `types` has each column's type in PostgreSQL."""

    name: str
    types: Mapping[str, str]

    @property
    def quoted_name(self) -> str:
        return quote_name(self.name)

    @property
    def quoted_columns(self) -> str:
        return ", ".join(map(quote_name, self.types))


def read_tables(source: sqlite3.Connection, target: Connection[Any]) -> list[Table]:
    """Return the tables to copy. Those of other applications in the same schema are not among them.

    Raises:
        CannotImport: only one of the databases has a table or column.
    """
    tables = []
    for name in find_own_tables(source):
        types = dict(target.execute(_COLUMNS, (name,)).fetchall())
        columns = {column for (column,) in source.execute("SELECT name FROM pragma_table_info(?)", (name,))}
        if unmatched := columns ^ types.keys():
            raise CannotImport(
                f"Only one of the two databases has these columns of the table {name}: {', '.join(sorted(unmatched))}. "
                "Give both the same columns, and import again."
            )
        if name != "schema_migration":
            tables.append(Table(name, types))
    return tables


def find_own_tables(source: sqlite3.Connection) -> list[str]:
    """The source's tables that a migration created."""
    created = {name for kind, name in created_objects() if kind == "TABLE"}
    return [name for name in _table_names(source) if name in created]


def find_other_tables(source: sqlite3.Connection) -> list[str]:
    """The source's remaining tables, such as those of a replication tool."""
    return sorted(set(_table_names(source)) - set(find_own_tables(source)))


def _table_names(source: sqlite3.Connection) -> list[str]:
    query = "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*'"
    return [name for (name,) in source.execute(query)]


@contextmanager
def bulk_loading(target: Connection[Any], tables: Sequence[Table]) -> Iterator[None]:
    """Suspend the tables' triggers, foreign keys and plain indexes within a transaction. Their owner may do that.

    The triggers would count storage and usage a second time. Keys and indexes are faster to build afterwards, and the
    tables can then be filled in any order.
    """
    names = [table.quoted_name for table in tables]
    statements = []
    for query in (_TRIGGERS, _FOREIGN_KEYS, _INDEXES):
        statements += target.execute(query, (names,)).fetchall()
    for suspend, _ in statements:
        target.execute(suspend)
    yield
    for _, restore in reversed(statements):
        target.execute(restore)
