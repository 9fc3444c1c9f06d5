"""Build a large database quickly by copying one real job and all its related rows."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any, Final

import psycopg
from psycopg import sql

from domain.money.budgets import BudgetKey, BudgetScope, Period

APART: Final = timedelta(seconds=7)
"""Interval between the copies' creation times."""
EXHAUSTED: Final = BudgetKey(BudgetScope.TENANT, Period.DAY, "waiting")
"""The budget that all deferred jobs are waiting for."""

_KEYS: Final = {"document_id": "d", "job_id": "j", "attempt_id": "a", "delivery_id": "e"}
_TABLES: Final = ("document", "job", "attempt", "result", "history", "delivery", "ledger_entry")
_INDEXES: Final = """
SELECT indexname, indexdef FROM pg_indexes
WHERE schemaname = current_schema() AND tablename = ANY(%s) AND indexname NOT IN (SELECT conname FROM pg_constraint)"""
"""Those that can be made again when all rows are there, which is much faster."""
_OWN: Final = frozenset({"history_id", "entry_id"})
"""Columns that PostgreSQL counts by itself."""
OTHERS: Final[Mapping[str, Mapping[str, str]]] = {
    "job": {
        "work_key": "NULL",
        "created_at": f"created_at - n * interval '{APART}'",
        "correlation_id": "gen_random_uuid()",
    },
    "attempt": {
        "provider_job_id": "'pjb-' || n",
        "file_id": "NULL",
        # At five jobs a second: 432,000 of them today.
        "settled_at": "settled_at - n * interval '200 milliseconds'",
    },
}
_WAITS: Final = {
    "state": "'deferred'",
    "tenant": "'waiting'",
    "turn": "1000000000 + n",
    "waits_for": f"'{EXHAUSTED}'",
    "due_at": "now() + interval '1 day'",
    "work_key": "NULL",
    **dict.fromkeys(("finished_at", "provenance", "parsed_path", "parsed_sha256", "parsed_pages"), "NULL"),
}


def copy_rows(database: psycopg.Connection[Any], table: str, first: int, last: int, others: Mapping[str, str]) -> None:
    """Copies of all rows of a table that belong to the one job, with ids of their own, numbered `first` to `last`."""
    found = database.execute(
        "SELECT column_name FROM information_schema.columns WHERE table_name = %s ORDER BY ordinal_position", (table,)
    ).fetchall()
    columns = [name for (name,) in found if name not in _OWN]
    ids = {name: f"md5('{letter}' || n)::uuid" for name, letter in _KEYS.items()}
    expressions = ids | dict(others)
    # An attempt's id is NULL in the history of its job.
    values = [
        f"CASE WHEN {name} IS NULL THEN NULL ELSE {expressions[name]} END"
        if name in ids
        else expressions.get(name, name)
        for name in columns
    ]
    where = " WHERE kind = 'reserve'" if table == "ledger_entry" else ""
    database.execute(
        sql.SQL("INSERT INTO {} ({}) SELECT {} FROM (SELECT * FROM one_{}{}) one, generate_series({}, {}) n").format(
            sql.Identifier(table),
            sql.SQL(", ").join(map(sql.Identifier, columns)),
            sql.SQL(", ").join(map(sql.SQL, values)),
            sql.SQL(table),
            sql.SQL(where),
            first,
            last,
        )
    )


def grow(url: str, finished: int, waiting: int) -> None:
    """Copy the one job that is there."""
    with psycopg.connect(url) as database:
        # Copies of valid rows need no trigger or foreign key checks.
        database.execute("SET session_replication_role = replica")
        database.execute("SET maintenance_work_mem = '256MB'")
        indexes = database.execute(_INDEXES, (list(_TABLES),)).fetchall()
        for name, _ in indexes:
            database.execute(sql.SQL("DROP INDEX {}").format(sql.Identifier(name)))
        for table in _TABLES:
            database.execute(f"CREATE TEMP TABLE one_{table} AS SELECT * FROM {table}")
        # Into a table that was emptied in the same transaction rows are written once, and not to the log as well.
        database.execute(f"TRUNCATE {', '.join(_TABLES)} CASCADE")
        for table in _TABLES:
            database.execute(f"INSERT INTO {table} SELECT * FROM one_{table}")
            copy_rows(database, table, 1, finished, OTHERS.get(table, {}))
        for table in ("document", "job"):
            copy_rows(
                database, table, finished + 1, finished + waiting, _WAITS if table == "job" else {"tenant": "'waiting'"}
            )
        database.execute("TRUNCATE settled_sum")
        database.execute("INSERT INTO settled_sum SELECT * FROM settled_sum_recounted")
        for _, definition in indexes:
            database.execute(definition)
    with psycopg.connect(url, autocommit=True) as database:
        database.execute("VACUUM ANALYZE")
        database.execute("CHECKPOINT")
