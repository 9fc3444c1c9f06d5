"""Queries whose SQL is made once. Peewee takes longer to write one of forty columns than PostgreSQL to answer it."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final, Generic, TypeVar

from peewee import Field, FieldAlias, ModelCursorWrapper, ModelObjectCursorWrapper, Node, Value

from models.db.database import Base, database, is_postgres

_Row = TypeVar("_Row")
_Model = TypeVar("_Model", bound=Base)


class Prepared(Generic[_Row]):
    """A query with values left open. Call it inside `reading` or a transaction.

    Args:
        make: the query, given a placeholder for each of `fields`. It must use each, and nothing that changes.
        fields: how the values are converted.
    """

    def __init__(self, build: Callable[..., Any], *fields: Field) -> None:
        self._build, self._fields = build, tuple[Any, ...](fields)
        self._statements: dict[bool, _Statement] = {}

    def rows(self, *values: object) -> list[_Row]:
        """What matches these values."""
        statement, cursor = self._execute(values)
        if statement.read is None:
            statement.read = _reader(statement.query, cursor)
        return list(map(statement.read, cursor.fetchall()))

    def run(self, *values: object) -> int:
        """Write with these values; answers how many rows that changed.

        An insert must name every column that has a default: a default is evaluated once, when the SQL is made.
        """
        return int(self._execute(values)[1].rowcount)

    def first(self, *values: object) -> _Row | None:
        """The first row that matches."""
        found = self.rows(*values)
        return found[0] if found else None

    def _execute(self, values: tuple[object, ...]) -> tuple[_Statement, Any]:
        on_postgres = is_postgres()
        statement = self._statements.get(on_postgres) or self._statements.setdefault(on_postgres, self._prepare())
        converted = [field.db_value(value) for field, value in zip(self._fields, values, strict=True)]
        parameters = [converted[part.number] if type(part) is _Placeholder else part for part in statement.parameters]
        return statement, database.obj.run_sql(statement.sql, parameters)

    def _prepare(self) -> _Statement:
        placeholders = [Value(_Placeholder(number), converter=False) for number in range(len(self._fields))]
        query = self._build(*placeholders)
        sql, parameters = query.sql()
        used = {part.number for part in parameters if isinstance(part, _Placeholder)}
        assert used == set(range(len(self._fields))), "every value must be a part of the query"
        # With a known LIMIT and an open value, PostgreSQL may keep a plan that hopes for an early row, and reads all.
        if not (is_postgres() and self._fields):
            sql, parameters = _with_constants(sql, parameters)
        return _Statement(query, sql, parameters)


@dataclass
class _Statement:
    query: Any
    sql: str
    parameters: Sequence[Any]
    read: Callable[[Any], Any] | None = None


def _with_constants(sql: str, parameters: Sequence[Any]) -> tuple[str, Sequence[Any]]:
    """A statement with our own numbers and states written into it, and the parameters that are left.

    SQLite compiles a statement anew each time if a parameter could decide its plan, as a state does with a partial
    index (https://sqlite.org/c3ref/prepare.html). PostgreSQL plans anew while the LIMIT on a large table is one.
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
    """What makes a row of this query's cursor into what `query.execute()` would answer: a model, or a tuple.

    How columns become fields is found out once: for forty of them it takes longer than the query.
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
    """True for a column of a model, which is neither calculated nor another name's."""
    return isinstance(field, Field) and not isinstance(field, FieldAlias)


def _model_reader(
    model: type[Base], fields: Sequence[Any], foreign_key: str | None = None, other: type[Base] | None = None
) -> Callable[[Any], Any]:
    """Makes rows into models. Peewee, which sets field by field, takes as long for it as the query.

    Args:
        refers_by: the foreign key by which `other`, whose fields are among these too, is found.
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
    """Updates of some rows, each of the columns that it is called with. Call it in a transaction.

    Args:
        where: what chooses the rows, given a placeholder for each of `fields`.
    """

    def __init__(self, model: type[Base], where: Callable[..., Any], *fields: Field) -> None:
        self._model, self._where, self._fields = model, where, fields
        self._queries: dict[tuple[str, ...], Prepared[Any]] = {}

    def run(self, changes: Mapping[str, Any], *values: object) -> int:
        """Set columns where these values match; answers how many rows that changed.

        Args:
            changes: by the names of the fields.
        """
        if any(isinstance(self._model._meta.fields[name].db_value(value), Node) for name, value in changes.items()):
            # On SQLite a JSON value is a function call, which can't be a parameter.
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


def create(model: type[_Model], **values: Any) -> _Model:
    """Add a row, as `Model.create` does. Call it in a transaction.

    Raises:
        IntegrityError: it conflicts with another one; the transaction must be rolled back.
    """
    row, is_added = _insert(model, values, or_ignore=False)
    assert is_added
    return row


def create_once(model: type[_Model], **values: Any) -> _Model | None:
    """Add a row; None if there is one that it conflicts with. Call it in a transaction."""
    row, is_added = _insert(model, values, or_ignore=True)
    return row if is_added else None


_INSERTS: Final[dict[tuple[type[Base], bool, tuple[str, ...]], Prepared[Any]]] = {}


def _insert(model: type[_Model], values: Mapping[str, Any], *, or_ignore: bool) -> tuple[_Model, bool]:
    row: Any = model(**values)
    meta: Any = model._meta
    data, fields, keys = dict(row.__data__), meta.fields, meta.get_primary_keys()
    names = tuple(data)

    def build(*placeholders: Any) -> Any:
        query = model.insert(**dict(zip(names, placeholders, strict=True)))
        return (query.on_conflict_ignore() if or_ignore else query).returning(*keys).tuples()

    if any(isinstance(fields[name].db_value(value), Node) for name, value in data.items()):
        # On SQLite JSON is a call of a function, and so no value.
        added = list(build(*data.values()).execute())
    else:
        query = _INSERTS.setdefault((model, or_ignore, names), Prepared(build, *(fields[name] for name in names)))
        added = query.rows(*data.values())
    if added and meta.auto_increment:
        [(row._pk,)] = added
    row._dirty.clear()
    return row, bool(added)


class _Placeholder:
    """Stands for a value."""

    def __init__(self, number: int) -> None:
        self.number = number
