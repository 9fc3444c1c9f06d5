"""Helpers shared by the resources: request parsing, JSON responses and pagination."""

import base64
import json
import re
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Final, NoReturn

import falcon
import falcon.asgi
from pydantic import TypeAdapter, ValidationError

from llamaparse.simulator.errors import ApiError, validation_error
from llamaparse.simulator.simulator import Simulator

MAX_JSON_BYTES: Final = 1024 * 1024


class Resource:
    """The handlers of one route, which serve a simulator's state."""

    def __init__(self, simulator: Simulator) -> None:
        self._simulator = simulator


def send_json(resp: falcon.asgi.Response, value: object, status: int = 200) -> None:
    """Send JSON as ASCII, because text may contain a lone surrogate, which UTF-8 cannot encode."""
    resp.status = status
    resp.content_type = falcon.MEDIA_JSON
    resp.data = json.dumps(value).encode("ascii")


async def read_json(req: falcon.asgi.Request) -> object:
    """Read the request body as JSON.

    Raises:
        ApiError: 413 if it is too long, 422 if it is not JSON.
    """
    raw = await req.stream.read(MAX_JSON_BYTES + 1)
    if len(raw) > MAX_JSON_BYTES:
        raise ApiError(413, "Request body too large")
    return decode_json(raw, "body")


def decode_json(raw: bytes, *location: str) -> object:
    """Decode strict JSON: no NaN, infinity or lone surrogates.

    Raises:
        ApiError: 422.
    """
    try:
        text = raw.decode()
        value: object = json.loads(text, parse_constant=_reject_constant)
        json.dumps(value, ensure_ascii=False).encode()
    except json.JSONDecodeError as error:
        raise validation_error((*location, error.pos), f"JSON decode error: {error.msg}", "json_invalid") from error
    except (ValueError, RecursionError) as error:
        raise validation_error(location, f"JSON decode error: {error}", "json_invalid") from error
    return value


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")


def validate[T](check: Callable[[], T], *location: str) -> T:
    """Return the result of `check`.

    Raises:
        ApiError: 422 with pydantic's errors, each prefixed with `location`.
    """
    try:
        return check()
    except ValidationError as error:
        errors = error.errors(include_url=False, include_input=False, include_context=False)
        detail = [{"type": e["type"], "loc": [*location, *e["loc"]], "msg": e["msg"]} for e in errors]
        raise ApiError(422, detail) from error


def list_param(req: falcon.asgi.Request, name: str) -> list[str]:
    """Read a query parameter that may be repeated or comma-separated."""
    return [part for value in req.get_param_as_list(name) or () for part in value.split(",") if part]


def datetime_param(req: falcon.asgi.Request, name: str) -> datetime | None:
    """Read an ISO 8601 query parameter, as UTC if it has no offset.

    Raises:
        ApiError: 422.
    """
    text = req.get_param(name)
    if text is None:
        return None
    parsed = validate(lambda: TypeAdapter(datetime).validate_python(text), "query", name)
    return parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)


def paginate_rows[T](
    rows: Sequence[T],
    view: Callable[[T], object],
    sequence: Callable[[T], int],
    size: int,
    token: str | None,
    location: str = "query",
) -> dict[str, object]:
    """Render one page of rows that are sorted newest first.

    The token identifies the previous page's last row rather than an offset, so new rows do not shift pages.

    Raises:
        ApiError: 422 for an invalid token.
    """
    if token is not None:
        last = _decode_page_token(token, location)
        rows = [row for row in rows if sequence(row) < last]
    page = rows[:size]
    next_token = None
    if len(rows) > size:
        next_token = base64.urlsafe_b64encode(f"before:{sequence(page[-1])}".encode()).decode()
    return {"items": [view(row) for row in page], "next_page_token": next_token, "total_size": None}


def _decode_page_token(token: str, location: str) -> int:
    try:
        text = base64.b64decode(token.encode(), altchars=b"-_", validate=True).decode()
    except ValueError:
        text = ""
    if (match := re.fullmatch(r"before:([0-9]{1,18})", text)) is None:
        raise validation_error((location, "page_token"), "Invalid page token")
    return int(match[1])


def page_size_param(req: falcon.asgi.Request, default: int, maximum: int) -> int:
    """Read `page_size`. Raises a 422 `ApiError` unless it is from 1 to `maximum`."""
    text = req.get_param("page_size")
    if text is None:
        return default
    if re.fullmatch(r"[0-9]{1,9}", text) is None or not 1 <= int(text) <= maximum:
        raise validation_error(("query", "page_size"), f"Input should be a whole number from 1 to {maximum}")
    return int(text)
