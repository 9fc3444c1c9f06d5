"""Parse the query parameters and create requests of the LlamaCloud-compatible API."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Annotated, Any, Final
from uuid import UUID

import falcon.asgi
from pydantic import Field

from domain.errors import RequestRejected
from domain.money.pricing import billable_pages, check_options
from gateway.http.bodies import check_text
from gateway.http.problems import Problem
from gateway.llamacloud.views import MAX_METADATA_ENTRIES, parse_id
from gateway.openapi.description import Parameter

DEFAULT_PAGE_SIZE: Final = 50
MAX_PAGE_SIZE: Final = 1000
PageSize = Annotated[int, Field(ge=1, le=MAX_PAGE_SIZE)]
PAGINATION_PARAMETERS: Final = (
    Parameter("page_size", PageSize, f"Maximum number of items per page. Default: {DEFAULT_PAGE_SIZE}."),
    Parameter("page_token", str, "The `next_page_token` of the previous page."),
)
MAX_KEY_CHARS: Final = 64
MAX_VALUE_CHARS: Final = 512
NON_OPTION_FIELDS: Final = frozenset(
    {"tier", "file_id", "source_url", "user_metadata", "client_name", "webhook_configurations"}
)
"""Fields of a create request that are not parse options. `client_name` only identifies the client."""
Metadata = Annotated[
    dict[Annotated[str, Field(max_length=MAX_KEY_CHARS)], Annotated[str, Field(max_length=MAX_VALUE_CHARS)]],
    Field(max_length=MAX_METADATA_ENTRIES),
]
UNSUPPORTED_FIELDS: Final[Mapping[str, str]] = {
    "configuration_id": "Parsegate cannot price a saved configuration. Send its options instead.",
    "http_proxy": "Parsegate fetches documents itself and does not use the caller's proxy.",
    "webhook_configuration_ids": "Saved webhooks exist only in LlamaCloud. Send webhook_configurations instead.",
}


def parse_create_request(body: object) -> tuple[dict[str, Any], dict[str, str] | None, object]:
    """Split a create request into submission fields, user metadata and unvalidated webhook configurations.

    Raises:
        RequestRejected: a field is missing, malformed or cannot be priced.
    """
    if not isinstance(body, dict):
        raise RequestRejected("The request body must be a JSON object.")
    given = {name: value for name, value in body.items() if value is not None}
    for name, hint in UNSUPPORTED_FIELDS.items():
        if given.get(name):
            raise RequestRejected(f"{name} is not supported. {hint}", reason="not_priced")
        given.pop(name, None)
    for name in ("tier", "version"):
        if not isinstance(given.get(name), str):
            raise RequestRejected(f"{name} is required.")
    if given.get("fast_options") == {}:
        del given["fast_options"]  # an SDK field that has no options yet
    options = {name: value for name, value in given.items() if name not in NON_OPTION_FIELDS}
    ranges = options.get("page_ranges")
    if isinstance(ranges, dict) and isinstance(ranges.get("target_pages"), str):
        try:
            billable_pages(1, {"target_pages": ranges["target_pages"]})
        except RequestRejected as error:
            location = {"loc": ["body", "page_ranges", "target_pages"]}
            raise Problem(422, error.reason, str(error), members=location) from None
    check_options(given["tier"], options)
    metadata = _parse_metadata(given.get("user_metadata"))
    return {"tier": given["tier"], "options": options}, metadata, given.get("webhook_configurations")


def _parse_metadata(metadata: object) -> dict[str, str] | None:
    if metadata is None:
        return None
    if not isinstance(metadata, dict) or len(metadata) > MAX_METADATA_ENTRIES:
        raise RequestRejected(f"user_metadata must be an object with at most {MAX_METADATA_ENTRIES} entries.")
    for name, value in metadata.items():
        if not isinstance(value, str) or len(name) > MAX_KEY_CHARS or len(value) > MAX_VALUE_CHARS:
            raise RequestRejected(
                f"user_metadata must map keys of at most {MAX_KEY_CHARS} characters to strings "
                f"of at most {MAX_VALUE_CHARS} "
                "characters."
            )
    return dict(metadata)


def page_size_param(req: falcon.asgi.Request) -> int:
    return int_param(req, "page_size", default=DEFAULT_PAGE_SIZE, maximum=MAX_PAGE_SIZE)


def int_param(req: falcon.asgi.Request, name: str, *, default: int, maximum: int) -> int:
    """Return an integer from 1 to `maximum`, or `default` if absent. Raise a 422 `Problem` otherwise."""
    value = text_param(req, name)
    if value is None:
        return default
    if not value.isascii() or not value.isdigit() or len(value) > 9 or not 0 < int(value) <= maximum:
        raise Problem(422, "bad_parameter", f"{name} must be a whole number from 1 to {maximum}.")
    return int(value)


def list_param(req: falcon.asgi.Request, name: str) -> list[str]:
    """Return a list given as repeated `name` or `name[]` parameters, or comma-separated."""
    values: list[str] = []
    for key in (name, f"{name}[]"):
        for value in req.get_param_as_list(key, default=[]):
            values += [part for part in value.split(",") if part]
    for value in values:
        _check(name, value)
    return values


def id_list_param(req: falcon.asgi.Request, name: str) -> Sequence[UUID] | None:
    """Return a list of ids, or None if absent. Malformed ids are dropped, so they match nothing."""
    values = list_param(req, name)
    return [parsed for parsed in map(parse_id, values) if parsed is not None] if values else None


def time_param(req: falcon.asgi.Request, name: str) -> datetime | None:
    """Return an RFC 3339 time, taken as UTC if it has no offset. Raise a 422 `Problem` if it is malformed."""
    value = text_param(req, name)
    if value is None:
        return None
    try:
        # An unescaped plus sign arrives as a space. Any character is valid between the date and the time.
        parsed = datetime.fromisoformat(value.replace(" ", "+"))
        return parsed.replace(tzinfo=UTC) if parsed.tzinfo is None else parsed.astimezone(UTC)
    except (ValueError, OverflowError, TypeError):
        raise Problem(422, "bad_parameter", f"{name} must be a timestamp, such as 2026-11-25T18:00:00Z.") from None


def text_param(req: falcon.asgi.Request, name: str) -> str | None:
    """Return a parameter's value. Raise a 422 `Problem` if it is repeated or contains invalid characters."""
    value = req.params.get(name)
    if isinstance(value, list):
        raise Problem(422, "bad_parameter", f"Parameter {name!r} was given {len(value)} times. Send it once.")
    if value is not None:
        _check(name, value)
    return value


def _check(name: str, value: str) -> None:
    try:
        check_text(value)
    except ValueError as error:
        raise Problem(422, "bad_parameter", f"Invalid {name}: {error}") from None
