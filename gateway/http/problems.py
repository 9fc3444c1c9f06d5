"""Errors as problem details (RFC 9457), with ``/problems/<reason>`` as the stable `type`.

Internal errors get a generic message and a correlation id. The details go only to the log.
"""

import json
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from http import HTTPStatus
from typing import Annotated, Any, Final, Literal, NotRequired, TypedDict
from urllib.parse import quote
from uuid import UUID

import falcon
import falcon.asgi
import structlog
from pydantic import Field

from domain.errors import (
    Misconfigured,
    NotFound,
    ParsegateError,
    Permanent,
    RequestConflict,
    RestartNeeded,
    ResultLost,
    Transient,
    Waiting,
    WrongSchema,
)
from domain.job.submission import Submission
from domain.wire.signatures import BadSignature
from gateway.http.chat_messages import CHAT_MESSAGE, chat_message
from gateway.http.middleware import correlation_id, is_dashboard, route_of
from gateway.http.text_formats import IdText
from gateway.http.urls import url
lazy from gateway.dashboard.html import send_error_page

MEDIA_TYPE: Final = "application/problem+json"


class ProblemDetails(TypedDict):
    """An error as problem details (RFC 9457). `type` ends with the reason code. Some errors have extra fields."""

    type: Annotated[str, Field(description="`/problems/` followed by a stable reason code.")]
    title: Annotated[str, Field(description="A short name for the error.")]
    status: Annotated[int, Field(description="The HTTP status code.")]
    detail: Annotated[str, Field(description="What happened and what to do, for people. The wording may change.")]
    instance: Annotated[str, Field(description="The request's path.")]
    correlation_id: Annotated[
        IdText, Field(description="The request id. It appears in every log line about the request.")
    ]


class LlamaCloudProblem(TypedDict):
    """An error in LlamaCloud's format."""

    detail: Annotated[Any, Field(description="A message, or a list of errors, each with `loc`, `msg` and `type`.")]
    correlation_id: NotRequired[IdText]


class OcrProblem(TypedDict):
    """An error in the format of Mistral's API."""

    message: Annotated[str, Field(description="What happened and what to do, for people. The wording may change.")]
    object: Literal["error"]
    type: Literal["invalid_request_error", "server_error"]
    param: Annotated[str | None, Field(description="The request field that caused the error, if it is known.")]
    code: Annotated[str, Field(description="A stable reason code.")]
    correlation_id: IdText


RETRY_AFTER_S: Final = 5

STATUS_BY_REASON: Final[Mapping[str, int]] = {"file_too_large": 413, "storage_quota_exceeded": 413}
STATUS_BY_CLASS: Final[Mapping[type[ParsegateError], int]] = {
    ParsegateError: 500,
    BadSignature: 401,
    Waiting: 503,
    Transient: 503,
    Permanent: 422,
    RequestConflict: 409,
    NotFound: 404,
    Misconfigured: 500,
    WrongSchema: 503,
}
GENERIC_DETAILS: Final[Mapping[int, str]] = {
    500: "An internal error occurred. The operator can find it in the log by its correlation id.",
    503: (
        "The service is temporarily unavailable and did not accept the request. Try again later. "
        "If this persists, run 'parsegate doctor'."
    ),
}

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


class Problem(falcon.HTTPError):
    """An error response.

    Args:
        reason: a stable code, the last part of the problem's `type`.
        detail: a sentence for people.
        members: extra members of the problem object.
    """

    def __init__(
        self,
        status: int,
        reason: str,
        detail: str,
        *,
        headers: Mapping[str, str] | None = None,
        members: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(status, description=detail, headers=dict(headers or {}))
        self.reason, self.detail, self.members = reason, detail, members or {}

    def __reduce__(self) -> tuple[Any, ...]:
        rebuild = partial(Problem, headers=self.headers, members=self.members)  # type: ignore[arg-type]
        return rebuild, (self.status_code, self.reason, self.detail)


def add_error_handlers(app: falcon.asgi.App[Any, Any], refetch: Callable[[UUID], Awaitable[None]]) -> None:
    """Render every error as problem details, or as a page on the dashboard. `refetch` restores a lost result."""

    async def on_lost_result(
        req: falcon.asgi.Request, resp: falcon.asgi.Response, error: ResultLost, params: dict[str, Any]
    ) -> None:
        await refetch(error.job_id)
        await _on_parsegate_error(req, resp, error, params)

    app.add_error_handler(ResultLost, on_lost_result)
    app.add_error_handler(falcon.HTTPError, _on_http_error)
    app.add_error_handler(ParsegateError, _on_parsegate_error)
    app.add_error_handler(Exception, _on_unexpected_error)


def status_of(error: ParsegateError) -> int:
    by_class = next(STATUS_BY_CLASS[kind] for kind in type(error).__mro__ if kind in STATUS_BY_CLASS)
    return STATUS_BY_REASON.get(error.reason, by_class)


def capitalize_detail(detail: str) -> str:
    """Capitalize a detail, unless it starts with a field name."""
    first = detail.split(" ", 1)[0]
    is_name = not first.isalpha() or first in {*Submission.model_fields, "documents", "pages"}
    return detail if is_name else detail[:1].upper() + detail[1:]


async def _on_http_error(
    req: falcon.asgi.Request, resp: falcon.asgi.Response, error: falcon.HTTPError, _params: dict[str, Any]
) -> None:
    status = error.status_code
    if isinstance(error, Problem):
        _render(req, resp, status, error.reason, error.detail, error.members)
    else:
        reason = HTTPStatus(status).phrase.lower().replace(" ", "_").replace("-", "_")
        _render(req, resp, status, reason, error.description or HTTPStatus(status).description, {})
    if error.headers:
        resp.set_headers(error.headers)


async def _on_parsegate_error(
    req: falcon.asgi.Request, resp: falcon.asgi.Response, error: ParsegateError, _params: dict[str, Any]
) -> None:
    status = status_of(error)
    if status == 409 and is_llamacloud(route_of(req)):
        # The SDK retries a 409.
        status = 422
    if status >= 500:
        log.error("request failed", reason=error.reason, error=str(error), correlation_id=correlation_id(req))
    detail = str(error) if isinstance(error, RestartNeeded) else GENERIC_DETAILS.get(status, str(error))
    _render(req, resp, status, error.reason, detail, {})
    if isinstance(error, Misconfigured) and not isinstance(error, WrongSchema):
        resp.set_header("X-Should-Retry", "false")  # read by the official SDK; an operator must act first
    elif status == 503:
        resp.set_header("Retry-After", str(RETRY_AFTER_S))
    if status == 401:
        resp.set_header("WWW-Authenticate", "Signature")


async def _on_unexpected_error(
    req: falcon.asgi.Request, resp: falcon.asgi.Response, error: Exception, _params: dict[str, Any]
) -> None:
    log.error("unexpected error", exc_info=error, correlation_id=correlation_id(req))
    _render(req, resp, 500, "internal_error", GENERIC_DETAILS[500], {})


def _render(
    req: falcon.asgi.Request,
    resp: falcon.asgi.Response,
    status: int,
    reason: str,
    detail: str,
    members: Mapping[str, Any],
) -> None:
    if is_dashboard(route_of(req)):
        req.context.problem = reason
        send_error_page(req, resp, status, capitalize_detail(detail))
        return
    if is_llamacloud(route_of(req)):
        content: Any = capitalize_detail(detail)
        if status == 422:
            content = [{"loc": members.get("loc", ["body"]), "msg": content, "type": reason}]
        extra = {"correlation_id": correlation_id(req)} if status >= 500 else {}
        _set_body(req, resp, status, reason, {"detail": content, **extra})
        resp.content_type = falcon.MEDIA_JSON
        return
    if is_ocr(route_of(req)):
        if route_of(req).rstrip("/") == "/process":
            detail = members.get(CHAT_MESSAGE) or chat_message(status, reason) or detail
        # It has no `detail`: Mistral's SDK requires a list there, and LibreChat would print that as an object.
        error = OcrProblem(
            message=capitalize_detail(detail),  # First, because Open WebUI shows the whole body.
            object="error",
            type="server_error" if status >= 500 else "invalid_request_error",
            param=members.get("param"),
            code=reason,
            correlation_id=correlation_id(req),
        )
        _set_body(req, resp, status, reason, error)
        resp.content_type = falcon.MEDIA_JSON
        return
    body = {
        "type": f"/problems/{reason}",
        "title": reason.replace("_", " ").capitalize(),
        "status": status,
        "detail": capitalize_detail(detail),
        "instance": url(quote(req.path)),
        "correlation_id": correlation_id(req),
        **members,
    }
    _set_body(req, resp, status, reason, body)
    resp.content_type = MEDIA_TYPE


def is_llamacloud(path: str) -> bool:
    """Whether a path belongs to the LlamaCloud-compatible API, whose errors are ``{"detail": ...}``."""
    return path.startswith("/api/") and not path.startswith("/api/v1/webhooks/")


def is_ocr(path: str) -> bool:
    """Whether a path belongs to the OCR API, whose errors have the format of Mistral's."""
    return f"{path}/".startswith(("/v1/ocr/", "/v1/files/", "/v1/models/", "/process/"))


def _set_body(
    req: falcon.asgi.Request, resp: falcon.asgi.Response, status: int, reason: str, body: Mapping[str, Any]
) -> None:
    req.context.problem = reason
    resp.status = status
    # Escaped to ASCII, because a detail may quote a lone surrogate, which UTF-8 cannot encode.
    resp.data = json.dumps(body).encode()
    resp.text = None
    resp.stream = None
