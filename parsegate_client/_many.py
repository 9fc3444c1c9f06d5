"""The parts of `parse_many` that do not depend on threads or tasks."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from parsegate_client import _results
from parsegate_client._connection import Connection
from parsegate_client._results import Part
from parsegate_client._steps import Operation
from parsegate_client._uploads import Source
from parsegate_client.records import Result

CONCURRENCY: Final = 8
Input = Source | tuple[Source, Mapping[str, Any]]
"""A document, alone or with fields of its own."""


@dataclass(frozen=True)
class Outcome:
    """The `result` or the `error` for one input of `parse_many`. `index` is the input's position."""

    index: int
    source: Source = field(repr=False)
    result: Result | None = None
    error: Exception | None = None


def check_arguments(sources: object, concurrency: int, fields: Mapping[str, Any]) -> None:
    if isinstance(sources, str | bytes) or hasattr(sources, "read"):
        raise TypeError("parse_many takes an iterable of documents. Use parse for one document.")
    if concurrency < 1:
        raise ValueError("concurrency must be at least 1.")
    for name in ("document_id", "idempotency_key"):
        if fields.get(name) is not None:
            raise ValueError(f"Documents cannot share one {name}. Pass each as (source, {{{name!r}: ...}}).")


def parse_one(
    connection: Connection,
    index: int,
    item: Input,
    timeout: float | None,
    include: Collection[Part],
    fields: Mapping[str, Any],
) -> Operation[Outcome]:
    source, own_fields = item if isinstance(item, tuple) else (item, {})
    try:
        result = yield from _results.parse(connection, source, timeout, include, {**fields, **own_fields})
    except Exception as error:  # noqa: BLE001 - the caller gets it in the outcome
        return Outcome(index, source, error=error)
    return Outcome(index, source, result)
