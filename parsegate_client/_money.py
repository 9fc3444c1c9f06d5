"""Operations on money: quotes, budgets and usage."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from typing import Any

from parsegate_client._connection import Connection
from parsegate_client._jobs import query
from parsegate_client._steps import Operation, blocking
from parsegate_client._uploads import Source, form_fields, is_url, json_fields, name_of, open_source, part_name
from parsegate_client.records import Budget, FileQuote, Quote, Usage, UsageRow


def quote(
    connection: Connection, source: Source | Sequence[Source] | None, fields: Mapping[str, Any]
) -> Operation[Quote]:
    with ExitStack() as opened:
        if source is None:
            body: dict[str, Any] = {"json": json_fields(fields)}
        else:
            sources = source if isinstance(source, list | tuple) else [source]
            if any(map(is_url, sources)):
                raise ValueError("A URL cannot be quoted. Pass the file, or its page count as pages=.")
            fields = dict(fields)
            filename = fields.pop("filename", None)
            files = yield from blocking(
                lambda: [
                    ("file", (part_name(filename or name_of(each)), open_source(each, opened))) for each in sources
                ]
            )
            body = {"files": files, "data": form_fields(fields)}
        return (yield from connection.json("POST", "/v1/quote", _decode_quote, repeatable=True, **body))


def _decode_quote(body: Any) -> Quote:
    starts_at = None if body.get("starts_at") == "never" else body.get("starts_at")
    files = [FileQuote.from_json(file) for file in body["files"]]
    return replace(Quote.from_json({**body, "starts_at": starts_at}, files=files), raw=body)


def budgets(connection: Connection) -> Operation[list[Budget]]:
    return connection.json("GET", "/v1/budget", lambda body: [Budget.from_json(each) for each in body["budgets"]])


def remove_budget(connection: Connection, name: str) -> Operation[int]:
    return connection.json("DELETE", "/v1/budget", lambda body: int(body["released_jobs"]), params={"budget": name})


def usage(connection: Connection, parameters: Mapping[str, Any]) -> Operation[Usage]:
    def decode(body: Any) -> Usage:
        return Usage.from_json(body, rows=[UsageRow.from_json(row) for row in body["rows"]])

    return connection.json("GET", "/v1/usage", decode, params=query(parameters))
