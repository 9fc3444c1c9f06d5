"""Queries that are compiled to SQL once. Peewee takes longer to build a wide query than PostgreSQL takes to run it."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import cache
from typing import Any

from peewee import Field, FieldAlias, Function, JSONField, ModelCursorWrapper, ModelObjectCursorWrapper, Node, Value, fn

from models.db.database import Base, database, is_postgres


class Prepared[Row]:
    """A query with placeholders. Run it inside `reading` or a transaction.

    Args:
        build: returns the query, given one placeholder per field. It must use them all, and nothing else that varies.
        fields: convert the values.
    """

    def __init__(self, build: Callable[..., Any], *fields: Field) -> None:
        self._build, self._fields = build, tuple[Any, ...](fields)
        self._statements: dict[bool, _Statement] = {}

    def rows(self, *values: object) -> list[Row]:
        """Return the matching rows."""
        statement, cursor = self._execute(values)
        if statement.read is None:
            statement.read = _reader(statement.query, cursor)
        return list(map(statement.read, cursor.fetchall()))

    def raw_rows(self, *values: object) -> list[tuple[Any, ...]]:
        """Return the matching rows as the driver does, for a caller that converts only some of the columns."""
        return list(self._execute(values)[1].fetchall())

    def run(self, *values: object) -> int:
        """Run a write and return the number of changed rows.

        An insert must name every column that has a default, because defaults are evaluated once, at compile time.
        """
        return int(self._execute(values)[1].rowcount)

    def first(self, *values: object) -> Row | None:
        """Return the first matching row, or None."""
        found = self.rows(*values)
        return found[0] if found else None

    def _execute(self, values: tuple[object, ...]) -> tuple[_Statement, Any]:
        on_postgres = is_postgres()
        statement = self._statements.get(on_postgres) or self._statements.setdefault(on_postgres, self._prepare())
        converted = [_parameter(field, value) for field, value in zip(self._fields, values, strict=True)]
        parameters = [converted[part.number] if type(part) is _Placeholder else part for part in statement.parameters]
        return statement, database.obj.run_sql(statement.sql, parameters)

    def _prepare(self) -> _Statement:
        placeholders: list[Any] = [Value(_Placeholder(number), converter=False) for number in range(len(self._fields))]
        for number, field in enumerate(self._fields):
            if isinstance(field, JSONField) and not is_postgres():
                placeholders[number] = fn.json(placeholders[number])
        query = self._build(*placeholders)
        sql, parameters = query.sql()
        used = {part.number for part in parameters if isinstance(part, _Placeholder)}
        assert used == set(range(len(self._fields))), "every value must be a part of the query"
        # With a literal LIMIT and a parameter, PostgreSQL may cache a plan that expects an early match and scans the
        # table.
        if not (is_postgres() and self._fields):
            sql, parameters = _with_constants(sql, parameters)
        return _Statement(query, sql, parameters)


@dataclass
class _Statement:
    query: Any
    sql: str
    parameters: Sequence[Any]
    read: Callable[[Any], Any] | None = None


def _parameter(field: Any, value: object) -> Any:
    converted: Any = field.db_value(value)
    # On SQLite, Peewee wraps JSON text in json(). The compiled query already has that call.
    return converted.arguments[0] if isinstance(converted, Function) and converted.arguments else converted


def _with_constants(sql: str, parameters: Sequence[Any]) -> tuple[str, Sequence[Any]]:
    """Inline integer and enum constants, and return the SQL with the remaining parameters.

    SQLite recompiles a statement on every run if a parameter could affect its plan, as a state does with a partial
    index (https://sqlite.org/c3ref/prepare.html). PostgreSQL replans while a large table's LIMIT is a parameter.
    """
    (text, *pieces), remaining = sql.split(database.param), []
    for part, piece in zip(parameters, pieces, strict=True):
        if type(part) is int:
            text += f"{part}{piece}"
        elif isinstance(part, StrEnum) and part.isidentifier():
            text += f"'{part}'{piece}"
        else:
            text += database.param + piece
            remaining.append(part)
    return text, remaining


def _reader(query: Any, cursor: Any) -> Callable[[Any], Any]:
    """Return a function that converts a cursor row to what `query.execute()` would yield: a model or a tuple.

    Columns are mapped to fields only once, because for a wide table that takes longer than the query.
    """
    wrapper = query._get_cursor_wrapper(cursor)
    wrapper.initialize()
    wrapper.cursor = None
    if isinstance(wrapper, ModelCursorWrapper | ModelObjectCursorWrapper) and all(map(_is_plain, wrapper.fields)):
        joins = getattr(wrapper, "src_to_dest", [])
        if not joins:
            return _model_reader(wrapper.model, wrapper.fields)
        [(_, name, other, _, is_outer, is_foreign_key), *more] = joins
        field_count = len(wrapper.model._meta.fields) + len(other._meta.fields)
        if is_foreign_key and not is_outer and not more and len(wrapper.fields) == field_count:
            return _model_reader(wrapper.model, wrapper.fields, name, other)
    read: Callable[[Any], Any] = wrapper.process_row
    return read


def _is_plain(field: Any) -> bool:
    """True for a model's own column, as opposed to an expression or an alias."""
    return isinstance(field, Field) and not isinstance(field, FieldAlias)


def _model_reader(
    model: type[Base], fields: Sequence[Any], foreign_key: str | None = None, other: type[Base] | None = None
) -> Callable[[Any], Any]:
    """Return a function that builds models from rows, bypassing Peewee's slow field-by-field assignment.

    Args:
        foreign_key: the field that refers to the joined model `other`.
    """
    own, others = (
        [(number, field.name, field.python_value) for number, field in enumerate(fields) if field.model is owner]
        for owner in (model, other)
    )

    def read(row: Any) -> Any:
        found: Any = model(__no_default__=True)
        found.__data__ = {name: convert(row[number]) for number, name, convert in own}
        if other is not None:
            related: Any = other(__no_default__=True)
            related.__data__ = {name: convert(row[number]) for number, name, convert in others}
            found.__rel__[foreign_key] = related
        return found

    return read


class PreparedUpdate:
    """An UPDATE that is compiled once per set of changed columns. Run it in a transaction.

    Args:
        where: returns the condition, given one placeholder per field.
    """

    def __init__(self, model: type[Base], where: Callable[..., Any], *fields: Field) -> None:
        self._model, self._where, self._fields = model, where, fields
        self._queries: dict[tuple[str, ...], Prepared[Any]] = {}

    def run(self, changes: Mapping[str, Any], *values: object) -> int:
        """Apply `changes`, keyed by field name, to the rows that match `values`. Return the number of changed rows."""
        if any(isinstance(value, Node) for value in changes.values()):  # an SQL expression cannot be a parameter
            return int(self._model.update(**changes).where(self._where(*values)).execute())
        names = tuple(sorted(changes))
        if names not in self._queries:
            self._queries[names] = self._prepare(names)
        return self._queries[names].run(*(changes[name] for name in names), *values)

    def _prepare(self, names: tuple[str, ...]) -> Prepared[Any]:
        def build(*placeholders: Any) -> Any:
            assignments = dict(zip(names, placeholders, strict=False))
            return self._model.update(**assignments).where(self._where(*placeholders[len(names) :]))

        return Prepared(build, *(self._model._meta.fields[name] for name in names), *self._fields)


def create[Model: Base](model: type[Model], **values: Any) -> Model:
    """Insert a row like `Model.create`, in a transaction. After an `IntegrityError`, the transaction must roll back."""
    row, is_added = _insert(model, values, or_ignore=False)
    assert is_added
    return row


def create_once[Model: Base](model: type[Model], **values: Any) -> Model | None:
    """Insert a row in a transaction. Return None if it conflicts with an existing one."""
    row, is_added = _insert(model, values, or_ignore=True)
    return row if is_added else None


def padded(ids: Sequence[Any]) -> list[Any]:
    """Pad an IN list to a power of two by repeating its last id, so that a few compiled queries serve every length."""
    return [*ids, *[ids[-1]] * ((1 << (len(ids) - 1).bit_length()) - len(ids))]


def _insert[Model: Base](model: type[Model], values: Mapping[str, Any], *, or_ignore: bool) -> tuple[Model, bool]:
    row: Any = model(**values)
    added = _insert_query(model, tuple(row.__data__), or_ignore=or_ignore).rows(*row.__data__.values())
    if added and row._meta.auto_increment:
        [(row._pk,)] = added
    row._dirty.clear()
    return row, bool(added)


@cache
def _insert_query(model: Any, names: tuple[str, ...], *, or_ignore: bool) -> Prepared[Any]:
    fields = [model._meta.fields[name] for name in names]

    def build(*placeholders: Any) -> Any:
        query = model.insert(dict(zip(fields, placeholders, strict=True)))
        return (query.on_conflict_ignore() if or_ignore else query).returning(*model._meta.get_primary_keys()).tuples()

    return Prepared(build, *fields)


class _Placeholder:
    def __init__(self, number: int) -> None:
        self.number = number
