"""Several dependent writes in one round trip to PostgreSQL, and one after another on SQLite."""

# ruff: noqa: S608 - only names from the table models are written into SQL

import json
from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any, NamedTuple

from peewee import JSONField

from models.db.database import Base, database, is_postgres, retry_on_reconnect, transaction


class Write(NamedTuple):
    """An UPDATE or INSERT whose SQL ends in a WHERE clause, which `on_conflict` follows."""

    sql: str
    parameters: Sequence[Any]
    on_conflict: str = ""


def update(model: type[Base], columns: Mapping[str, Any], **where: Any) -> Write:
    """Set columns of the rows whose fields equal `where`."""
    sql = _update_sql(model, tuple(columns), tuple(where), is_postgres())
    return Write(sql, [*_parameters(model, columns), *_parameters(model, where)])


def insert(model: type[Base], *rows: Mapping[str, Any]) -> Write:
    """Insert rows in order. All must have the same keys, and no defaults of the model are applied."""
    sql = _insert_sql(model, tuple(rows[0]), len(rows), is_postgres())
    return Write(sql, [parameter for row in rows for parameter in _parameters(model, row)])


def insert_once(model: type[Base], row: Mapping[str, Any]) -> Write:
    """Insert a row unless it conflicts with another. Only the first write of a batch can be of this kind."""
    return insert(model, row)._replace(on_conflict=" ON CONFLICT DO NOTHING")


def upsert(model: Any, row: Mapping[str, Any], *, updates: str) -> Write:
    """Insert a row. If its primary key exists, set only the field `updates` of that row."""
    key = model._meta.primary_key.column_name
    column = model._meta.fields[updates].column_name
    on_conflict = f' ON CONFLICT ("{key}") DO UPDATE SET "{column}" = excluded."{column}"'
    return insert(model, row)._replace(on_conflict=on_conflict)


def write_batch(writes: Sequence[Write]) -> bool:
    """Run writes atomically and in order. If the first one matches no row, run none of the others and return False.

    Outside a transaction the batch is repeated if the connection was dropped, so the first write must not match twice.
    """
    if not is_postgres():
        with transaction():
            return all(database.run_sql(write.sql + write.on_conflict, write.parameters).rowcount for write in writes)
    parameters = [parameter for write in writes for parameter in write.parameters]
    sql = _chained(tuple((write.sql, write.on_conflict) for write in writes))
    return retry_on_reconnect(lambda: database.run_sql(sql, parameters).fetchone() is not None)


@cache
def _chained(statements: tuple[tuple[str, str], ...]) -> str:
    # Each step reads the one before it. Otherwise PostgreSQL would run them in no particular order.
    steps = []
    for number, (sql, on_conflict) in enumerate(statements):
        after_previous = f" AND EXISTS (SELECT FROM step{number - 1})" if number else ""
        steps.append(f"step{number} AS ({sql}{after_previous}{on_conflict} RETURNING 1)")
    return f"WITH {', '.join(steps)} SELECT 1 FROM step{len(steps) - 1}"


@cache
def _update_sql(model: Any, names: tuple[str, ...], where: tuple[str, ...], on_postgres: bool) -> str:
    assignments, conditions = (
        [f'"{model._meta.fields[name].column_name}" = {"%s" if on_postgres else "?"}' for name in part]
        for part in (names, where)
    )
    return f'UPDATE "{model._meta.table_name}" SET {", ".join(assignments)} WHERE {" AND ".join(conditions)}'


@cache
def _insert_sql(model: Any, names: tuple[str, ...], rows: int, on_postgres: bool) -> str:
    fields = [model._meta.fields[name] for name in names]
    columns = ", ".join(f'"{field.column_name}"' for field in fields)
    row = ", ".join(f"%s::{field.field_type}" if on_postgres else "?" for field in fields)
    values = ", ".join([f"({row})"] * rows)
    return f'INSERT INTO "{model._meta.table_name}" ({columns}) SELECT * FROM (VALUES {values}) AS new_rows WHERE TRUE'


def _parameters(model: Any, columns: Mapping[str, Any]) -> list[Any]:
    return [None if value is None else _parameter(model._meta.fields[name], value) for name, value in columns.items()]


def _parameter(field: Any, value: Any) -> Any:
    # On SQLite, Peewee turns a JSON value into a function call, which cannot be a parameter.
    return json.dumps(value, separators=(",", ":")) if isinstance(field, JSONField) else field.db_value(value)
