"""The mark in an SQLite database whose data has moved to PostgreSQL.

It is a row of `schema_migration` with a number that no release will reach, so earlier releases refuse the database too.
"""

import json
import sqlite3
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Final

from domain.clock import format_utc
from models.db.database import database
from models.db.moved_advice import MOVED_ADVICE

MOVED_NUMBER: Final = 9999


@dataclass(frozen=True)
class MovedMark:
    """Where the data went.

    Args:
        import_id: also stored in the target, which it identifies whatever its address.
        address: the target's, without credentials.
    """

    import_id: str
    address: str

    def describe(self) -> str:
        """The error for a process that opens the marked database."""
        return (
            f"The data of this SQLite database has moved to PostgreSQL at {self.address}. "
            f"{MOVED_ADVICE} If 'parsegate db import' was interrupted, run it again."
        )


def read_moved_mark() -> MovedMark | None:
    """Return the mark of the open SQLite database, if it has one."""
    row = database.execute_sql("SELECT name FROM schema_migration WHERE number = ?", (MOVED_NUMBER,)).fetchone()
    if row is None:
        return None
    try:
        return MovedMark(**json.loads(row[0]))
    except ValueError, TypeError:
        return None  # No import wrote this row. The database is still refused, for its schema version.


def write_moved_mark(connection: sqlite3.Connection, mark: MovedMark) -> None:
    """Mark a database, in the connection's transaction."""
    values = (MOVED_NUMBER, json.dumps(asdict(mark)), format_utc(datetime.now(UTC)))
    connection.execute("INSERT OR REPLACE INTO schema_migration VALUES (?, ?, ?)", values)


def delete_moved_mark() -> None:
    """Remove the mark of the open SQLite database."""
    database.execute_sql("DELETE FROM schema_migration WHERE number = ?", (MOVED_NUMBER,))
