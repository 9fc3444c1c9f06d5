"""The filters and pagination cursor of ``GET /v1/documents``."""

from __future__ import annotations

from base64 import urlsafe_b64decode, urlsafe_b64encode
from datetime import datetime
from typing import Annotated, Final
from uuid import UUID
from zoneinfo import ZoneInfo

import falcon.asgi
from pydantic import Field

from domain.clock import parse_utc
from domain.job.id_prefix import PREFIX_PATTERN, PREFIX_RULE, parse_id_prefix
from domain.job.states import JobState
from domain.spelling import canonical_name
from domain.time_ranges import BOUND_HINT, parse_bound
from gateway.http.auth import bearer_of
from gateway.http.bodies import check_text
from gateway.http.parameters import BoolParameter, CallerIdParameter, IntParameter, UuidParameter, single_param
from gateway.http.problems import Problem
from gateway.http.serializers import TimeBound
from gateway.openapi.description import Parameter
from models.admin.tokens import TokenScope
from models.jobs.listing import JobCursor, JobFilter
from models.tables import Job

MAX_TEXT_LENGTH: Final = 200
MAX_CONCURRENT_SEARCHES: Final = 2
"""A text search scans every file name, and must not starve other requests."""
LIMIT: Final = IntParameter("limit", 50, 1, 1000, "Maximum number of jobs per page.")
Text = Annotated[str, Field(min_length=1, max_length=MAX_TEXT_LENGTH)]
_STATE: Final = f"({'|'.join(JobState)})"
States = Annotated[str, Field(pattern=f"^{_STATE}(,{_STATE})*$")]
DOCUMENT: Final = CallerIdParameter("document_id", "Return only jobs for this document.")
USER: Final = CallerIdParameter("user_id", "Return only this user's jobs.")
BATCH: Final = UuidParameter("batch_id", "Return only jobs in this batch.")
LATEST: Final = BoolParameter("latest", "Leave out jobs that a retry or re-parse has replaced.")
LIST_PARAMETERS: Final = (
    Parameter("state", States, "Return only jobs in these states, comma-separated."),
    *(parameter.openapi for parameter in (DOCUMENT, USER, BATCH, LATEST)),
    Parameter(
        "id_prefix",
        Annotated[str, Field(pattern=PREFIX_PATTERN)],
        "Return only jobs whose id starts with these hex digits, at least four. Adds `deleted_job_ids`.",
    ),
    Parameter("since", TimeBound, "Return only jobs submitted since a time, the beginning of a day, or an age (`7d`)."),
    Parameter("tenant", Text, "Return only this tenant's jobs. Other tenants require the admin scope."),
    Parameter("q", Text, "Search by part of the file name, or by job, document or correlation id."),
    LIMIT.openapi,
    Parameter("cursor", Text, "The `next_cursor` of the previous page."),
)
PARAMETER_NAMES: Final = frozenset(parameter.name for parameter in LIST_PARAMETERS)


def parse_filters(req: falcon.asgi.Request, now: datetime, zone: ZoneInfo) -> JobFilter:
    """Parse the request's filters. Without the admin scope, they are limited to the token's tenant.

    Raises:
        Problem: 400 unknown or invalid parameter, 403 another tenant.
    """
    unknown = sorted(set(req.params) - PARAMETER_NAMES)
    if unknown:
        raise Problem(
            400, "unknown_parameter", f"Unknown parameter {unknown[0][:80]!r}. Valid parameters: {_valid_names()}."
        )
    bearer, tenant = bearer_of(req), _text(req, "tenant")
    if not bearer.has_scope(TokenScope.ADMIN):
        if tenant not in (None, bearer.tenant):
            raise Problem(403, "foreign_tenant", "This token cannot list another tenant's jobs.")
        tenant = bearer.tenant
    return JobFilter(
        tenant=tenant,
        states=_states(req),
        document_id=DOCUMENT.parse(req),
        user_id=USER.parse(req),
        batch_id=BATCH.parse(req),
        text=_text(req, "q"),
        id_prefix=_id_prefix(req),
        since=_since(req, now, zone),
        latest=LATEST.parse(req),
    )


def parse_limit(req: falcon.asgi.Request) -> int:
    return LIMIT.parse(req)


def parse_cursor(req: falcon.asgi.Request) -> JobCursor | None:
    """Return the position after which the page starts, or None. Raise a 400 `Problem` for an invalid cursor."""
    cursor = _text(req, "cursor")
    if cursor is None:
        return None
    position = decode_cursor(cursor)
    if position is None:
        raise Problem(400, "bad_cursor", "Invalid cursor. Pass next_cursor from the previous page unchanged.")
    return position


def decode_cursor(cursor: str) -> JobCursor | None:
    """Return the position that a cursor encodes, or None if it is invalid."""
    try:
        created_at, _, job_id = urlsafe_b64decode(cursor.encode() + b"==").decode().partition(" ")
        return JobCursor(parse_utc(created_at), UUID(job_id))
    except (ValueError, OverflowError):
        return None


def encode_cursor(job: Job) -> str:
    """Return the opaque, stable cursor of the page that follows a job."""
    return urlsafe_b64encode(f"{job.created_at.isoformat()} {job.job_id}".encode()).decode().rstrip("=")


def _states(req: falcon.asgi.Request) -> list[JobState] | None:
    text = _text(req, "state")
    if text is None:
        return None
    try:
        return [JobState(canonical_name(name, JobState)) for name in text.split(",")]
    except ValueError:
        states = ", ".join(JobState)
        raise Problem(
            400, "unknown_state", f"Invalid state. Use one or more of these, comma-separated: {states}."
        ) from None


def _id_prefix(req: falcon.asgi.Request) -> str | None:
    text = _text(req, "id_prefix")
    try:
        return None if text is None else parse_id_prefix(text)
    except ValueError:
        raise Problem(400, "bad_parameter", f"id_prefix must be {PREFIX_RULE}.") from None


def _since(req: falcon.asgi.Request, now: datetime, zone: ZoneInfo) -> datetime | None:
    text = _text(req, "since")
    try:
        return None if text is None else parse_bound(text, now, zone)
    except ValueError:
        raise Problem(400, "bad_parameter", f"Invalid value {text!r:.42} for 'since'. {BOUND_HINT}") from None


def _text(req: falcon.asgi.Request, name: str) -> str | None:
    text = single_param(req, name)
    if text is None:
        return None
    try:
        check_text(text)
    except ValueError as error:
        raise Problem(400, "bad_parameter", f"Invalid {name}: {error}") from None
    if not 0 < len(text) <= MAX_TEXT_LENGTH:
        raise Problem(400, "bad_parameter", f"{name} must have 1 to {MAX_TEXT_LENGTH} characters.")
    return text


def _valid_names() -> str:
    return ", ".join(sorted(PARAMETER_NAMES))
