"""The filters and pagination cursor of ``GET /v1/documents``."""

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
from domain.reach import Reach
from domain.spelling import canonical_name
from gateway.http.auth import bearer_of
from gateway.http.parameters import (
    BoolParameter,
    CallerIdParameter,
    IntParameter,
    TextParameter,
    TimeBoundParameter,
    UuidParameter,
    first_unknown,
    names_of,
)
from gateway.http.problems import Problem
from models.jobs.listing import JobCursor, JobFilter
from models.tables import Job

MAX_TEXT_LENGTH: Final = 200
MAX_CONCURRENT_SEARCHES: Final = 2
"""A text search scans every file name, and must not starve other requests."""
LIMIT: Final = IntParameter("limit", "Maximum number of jobs per page.", default=50, maximum=1000)
_STATE: Final = f"({'|'.join(JobState)})"
States = Annotated[str, Field(pattern=f"^{_STATE}(,{_STATE})*$")]
DOCUMENT: Final = CallerIdParameter("document_id", "Return only jobs for this document.")
VERSION_OF: Final = CallerIdParameter("version_of", "Return only jobs for the versions of the file with this name.")
USER: Final = CallerIdParameter("user_id", "Return only this user's jobs.")
BATCH: Final = UuidParameter("batch_id", "Return only jobs in this batch.")
LATEST: Final = BoolParameter("latest", "Leave out jobs that a retry or re-parse has replaced.")
STATE: Final = TextParameter(
    "state", "Return only jobs in these states, comma-separated.", max_length=MAX_TEXT_LENGTH, schema=States
)
ID_PREFIX: Final = TextParameter(
    "id_prefix",
    "Return only jobs whose id starts with these hex digits, at least four. Adds `deleted_job_ids`.",
    max_length=MAX_TEXT_LENGTH,
    schema=Annotated[str, Field(pattern=PREFIX_PATTERN)],
)
SINCE: Final = TimeBoundParameter(
    "since", "Return only jobs submitted since a time, the beginning of a day, or an age (`7d`)."
)
TENANT: Final = TextParameter(
    "tenant",
    "Return only this tenant's jobs. Other tenants require the admin scope or `all_tenants`.",
    max_length=MAX_TEXT_LENGTH,
)
SEARCH: Final = TextParameter(
    "q",
    "Search by parts of the file name in any order, by the start of a job id, or by document or correlation id.",
    max_length=MAX_TEXT_LENGTH,
)
CURSOR: Final = TextParameter("cursor", "The `next_cursor` of the previous page.", max_length=MAX_TEXT_LENGTH)
LIST_PARAMETERS: Final = (
    STATE,
    DOCUMENT,
    VERSION_OF,
    USER,
    BATCH,
    LATEST,
    ID_PREFIX,
    SINCE,
    TENANT,
    SEARCH,
    LIMIT,
    CURSOR,
)


def parse_filters(req: falcon.asgi.Request, now: datetime, zone: ZoneInfo) -> JobFilter:
    """Parse the request's filters. They are limited to the token's reach.

    Raises:
        Problem: 400 unknown or invalid parameter, 403 another tenant.
    """
    if (unknown := first_unknown(req, LIST_PARAMETERS)) is not None:
        raise Problem(
            400, "unknown_parameter", f"Unknown parameter {unknown!r}. Valid parameters: {names_of(LIST_PARAMETERS)}."
        )
    return JobFilter(
        reach=parse_reach(req),
        states=_states(req),
        document_id=DOCUMENT.parse(req),
        version_of=VERSION_OF.parse(req),
        user_id=USER.parse(req),
        batch_id=BATCH.parse(req),
        text=SEARCH.parse(req),
        id_prefix=_id_prefix(req),
        since=SINCE.parse(req, now, zone),
        latest=LATEST.parse(req),
    )


def parse_reach(req: falcon.asgi.Request) -> Reach:
    """Return the token's reach within the requested tenant. Raise a 403 `Problem` for a tenant beyond it."""
    tenant = TENANT.parse(req)
    reach = bearer_of(req).reach.narrowed_to(tenant)
    if tenant not in (None, reach.tenant):
        raise Problem(403, "foreign_tenant", "This token cannot list another tenant's jobs.")
    return reach


def parse_cursor(req: falcon.asgi.Request) -> JobCursor | None:
    """Return the position after which the page starts, or None. Raise a 400 `Problem` for an invalid cursor."""
    cursor = CURSOR.parse(req)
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
    except ValueError, OverflowError:
        return None


def encode_cursor(job: Job) -> str:
    """Return the opaque, stable cursor of the page that follows a job."""
    return encode_position(JobCursor(job.created_at, job.job_id))


def encode_position(position: JobCursor) -> str:
    """Return the cursor that `decode_cursor` turns back into this position."""
    return urlsafe_b64encode(f"{position.created_at.isoformat()} {position.job_id}".encode()).decode().rstrip("=")


def _states(req: falcon.asgi.Request) -> list[JobState] | None:
    text = STATE.parse(req)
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
    text = ID_PREFIX.parse(req)
    try:
        return None if text is None else parse_id_prefix(text)
    except ValueError:
        raise Problem(400, "bad_parameter", f"id_prefix must be {PREFIX_RULE}.") from None
