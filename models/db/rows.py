"""Reads and builds model instances through Peewee's private API, which only this package may use."""

from collections.abc import Mapping
from typing import Any

from models.db.database import Base


def build_row[Model: Base](model: type[Model], columns: Mapping[str, Any], **related: Base) -> Model:
    """A model instance with these columns and related rows. Peewee's constructor takes as long as the query."""
    row: Any = model(__no_default__=True)
    row.__data__ = dict(columns)
    row.__rel__.update(related)
    return row  # type: ignore[no-any-return]


def columns_of(row: Base) -> dict[str, Any]:
    """Return a copy of a row's values by field name. A foreign key has its id, so nothing is queried."""
    return dict(row.__data__)


def refresh_row(row: Base, columns: Mapping[str, Any]) -> None:
    """Give an instance the values that were just written to its row. The database is not touched."""
    row.__data__.update(columns)


def fields_of(model: type[Base]) -> dict[str, Any]:
    """Return a model's fields by name, in the order in which `select` returns them."""
    return {field.name: field for field in model._meta.sorted_fields}


def primary_key_of(model: type[Base]) -> Any:
    """Return the field that is a model's primary key."""
    return model._meta.primary_key
