"""Copies the rows from SQLite into PostgreSQL, and compares the two databases."""

# ruff: noqa: S608 - the names in the statements come from the catalogue, and are quoted

import re
import sqlite3
from collections import Counter
from collections.abc import Callable
from typing import Any, Final

from psycopg import Connection, DataError, Error, IntegrityError

from domain.config.trial_locations import quote_name
from domain.wire.strict_json import storable_text
from models.importing.catalogue import Table, bulk_loading, read_tables
from models.importing.errors import CannotImport

BATCH_ROWS: Final = 500
_JSON_ESCAPE: Final = re.compile(r"\\\\|\\ud[89ab]..\\ud[c-f]..|(?P<unstorable>\\u0000|\\ud[89a-f]..)", re.IGNORECASE)
"""An escaped backslash and a surrogate pair come first, so that no part of them is taken for an unstorable escape."""
_COPY_POSITION: Final = re.compile(r"line (?P<line>\d+)(?P<column>, column \w+)?")
_RESPELL_USAGE_KEYS: Final = r"""
    UPDATE usage_entry SET
        tags = job.tags::text,
        user_key = CASE WHEN strpos(user_key, E'\n') > 0 THEN user_key ELSE usage_entry.user_id::text END
    FROM job WHERE job.job_id = usage_entry.job_id"""
"""These hold JSON and a UUID as text, which the databases spell differently. A report would list each user twice."""
_LEDGER_TOTALS: Final = (
    "SELECT kind, sum(amount), sum(reserved_change), sum(spent_change) FROM ledger_entry GROUP BY kind",
    "SELECT budget, sum(reserved), sum(spent) FROM budget_window GROUP BY budget",
    "SELECT state, sum(billed) FROM attempt GROUP BY state",
    "SELECT state, count(*), sum(cost) FROM job GROUP BY state",
)


class RowCopy:
    """A copy between two connections. Each must be in a transaction, and the caller commits them.

    Attributes:
        repaired: for each column, the number of values with a character that PostgreSQL cannot store.
    """

    def __init__(self, source: sqlite3.Connection, target: Connection[Any]) -> None:
        self._source = source
        self._target = target
        self._tables = read_tables(source, target)
        self.repaired = Counter[str]()

    def count(self) -> int:
        """The number of rows to copy."""
        return sum(self._source.execute(_count_query(table)).fetchone()[0] for table in self._tables)

    def copy(self, advance: Callable[[int], None]) -> None:
        """Replace the target's rows, and report each batch. Raises `CannotImport` if PostgreSQL rejects a value."""
        names = ", ".join(table.quoted_name for table in self._tables)
        self._target.execute(f"TRUNCATE {names}")
        with bulk_loading(self._target, self._tables):
            for table in self._tables:
                try:
                    self._copy_table(table, advance)
                except (DataError, IntegrityError) as error:
                    raise CannotImport(self._describe_rejection(table, error)) from error
            self._target.execute(_RESPELL_USAGE_KEYS)
        for table in self._tables:
            self._continue_sequence(table)
        self._target.execute(f"ANALYZE {names}")

    def compare(self) -> None:
        """Raise `CannotImport` unless both databases have the same row counts and ledger totals."""
        for query in (*map(_count_query, self._tables), *_LEDGER_TOTALS):
            if set(self._source.execute(query)) != set(self._target.execute(query)):
                raise CannotImport(f"The copy was discarded, because it differs from the original in: {query}")

    def _copy_table(self, table: Table, advance: Callable[[int], None]) -> None:
        rows = self._source.execute(_select_query(table))
        statement = f"COPY {table.quoted_name} ({table.quoted_columns}) FROM STDIN (FREEZE)"
        texts = [(index, name) for index, name in enumerate(table.types) if table.types[name] in {"text", "jsonb"}]
        with self._target.cursor().copy(statement) as copy:
            while batch := rows.fetchmany(BATCH_ROWS):
                for row in map(list, batch):
                    for index, column in texts:
                        value = row[index]
                        if isinstance(value, str) and ("\0" in value or "\\u" in value):
                            row[index] = self._repair(table, column, value)
                    copy.write_row(row)
                advance(len(batch))

    def _repair(self, table: Table, column: str, value: str) -> str:
        """Replace NULs and unpaired surrogates, as Parsegate does in the provider's results."""
        repaired = storable_text(value)
        if table.types[column] == "jsonb":
            repaired = _JSON_ESCAPE.sub(lambda escape: "\ufffd" if escape["unstorable"] else escape[0], repaired)
        if repaired != value:
            self.repaired[f"{table.name}.{column}"] += 1
        return repaired

    def _continue_sequence(self, table: Table) -> None:
        """Go on from SQLite's counter. The highest id is not enough, because other rows name deleted ones."""
        counter = self._source.execute("SELECT seq FROM sqlite_sequence WHERE name = ?", (table.name,)).fetchone()
        if counter is None:
            return
        query = "SELECT attname FROM pg_attribute WHERE attrelid = %s::regclass AND attidentity <> ''"
        for (column,) in self._target.execute(query, (table.quoted_name,)):
            # Unlike `setval`, this is undone by a rollback.
            self._target.execute(f"ALTER TABLE {table.quoted_name} ALTER {quote_name(column)} RESTART {counter[0] + 1}")

    def _describe_rejection(self, table: Table, error: Error) -> str:
        place = f"the table {table.name}"
        if position := _COPY_POSITION.search(error.diag.context or ""):
            [row] = self._source.execute(f"{_select_query(table)} LIMIT 1 OFFSET ?", (int(position["line"]) - 1,))
            first_column = next(iter(table.types))
            place += f"{position['column'] or ''}, where {first_column} = {row[0]!r}"
        return (
            f"PostgreSQL rejects a value in {place}: {error.diag.message_primary or error}. "
            "Correct it with sqlite3, and import again."
        )


def _select_query(table: Table) -> str:
    return f"SELECT {table.quoted_columns} FROM {table.quoted_name}"


def _count_query(table: Table) -> str:
    return f"SELECT count(*) FROM {table.quoted_name}"
