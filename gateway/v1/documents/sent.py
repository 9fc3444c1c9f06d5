"""``GET /v1/sent``: the files that were uploaded to the provider."""

from datetime import datetime
from typing import Final
from zoneinfo import ZoneInfo

import falcon.asgi
from pydantic import Field

from gateway.http.parameters import IntParameter, TimeBoundParameter, first_unknown, names_of
from gateway.http.problems import Problem
from gateway.http.responses import GivenId, Id, ResponseModel, Time
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.filters import CURSOR, TENANT, encode_position, parse_cursor, parse_reach
from gateway.v1.unknown_tenant import UnknownTenantNote, add_tenant_note
from models.admin.tokens import TokenScope
from models.jobs.listing import JobCursor
from models.jobs.sent_files import ProviderCopy, SentFilter, list_sent
from models.trial.open_data import is_trial

SINCE: Final = TimeBoundParameter("since", "The start of the period: a time, the beginning of a day, or an age (`7d`).")
UNTIL: Final = TimeBoundParameter("until", "The end of the period: a time, the end of a day, or an age.", is_end=True)
LIMIT: Final = IntParameter("limit", "Maximum number of files per page.", default=1000, maximum=1000)
PARAMETERS: Final = (SINCE, UNTIL, TENANT, LIMIT, CURSOR)


class SentFileResponse(ResponseModel):
    """A job's file that was, or may have been, uploaded to the provider."""

    sent_at: Time = Field(description="When the job's first upload began.")
    last_sent_at: Time = Field(description="When its latest upload began, as after an error or an expired upload.")
    tenant: str
    user_id: GivenId = Field(description="Your id for the document's owner.")
    user_name: str | None = Field(description="The user's name, if an app sent one. It is not verified.")
    token: str | None = Field(description="The name of the submitter's token. Null for a queue message.")
    filename: str | None = Field(description="Null once the document is deleted.")
    sha256: str | None = Field(description="The file's hash. Null if an earlier release or a database restore lost it.")
    job_id: Id
    confirmed: bool = Field(description="False if the provider never acknowledged the file. It may still have it.")
    provider_copy: ProviderCopy = Field(
        description="Whether Parsegate has deleted the provider's copy. `unconfirmed` means that it gave up."
    )
    simulated: bool = Field(description="True in a trial, whose files go only to the simulator.")


class SentListResponse(ResponseModel):
    """A page of uploaded files, the latest first. `next_cursor` is null on the last page."""

    items: list[SentFileResponse]
    next_cursor: str | None
    note: UnknownTenantNote = None


class SentFiles(Resource):
    """``GET /v1/sent``."""

    @requires(TokenScope.READ)
    @operation(
        "listSentFiles",
        {200: json_response(SentListResponse)},
        errors=(400, 403),
        parameters=[parameter.openapi for parameter in PARAMETERS],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the files that were uploaded to the provider.

        Returns an item for each job that began an upload, also if its document is deleted. A non-admin token sees only
        its own tenant's files, and a user's token only that user's.

        Raises:
            Problem: 400, a parameter is unknown or malformed. 403, another tenant.
        """
        filters = _parse_filters(req, self._clock(), self._settings.budget_timezone)
        resp.media = await run_in(self._pool, _read_page, filters, LIMIT.parse(req), parse_cursor(req))


def _parse_filters(req: falcon.asgi.Request, now: datetime, zone: ZoneInfo) -> SentFilter:
    if (unknown := first_unknown(req, PARAMETERS)) is not None:
        raise Problem(
            400, "unknown_parameter", f"Unknown parameter {unknown!r}. Valid parameters: {names_of(PARAMETERS)}."
        )
    since = SINCE.parse(req, now, zone)
    until = UNTIL.parse(req, now, zone)
    if since is not None and until is not None and until <= since:
        raise UNTIL.rejection.problem("'until' must be later than 'since'.")
    return SentFilter(parse_reach(req), since, until)


def _read_page(filters: SentFilter, limit: int, after: JobCursor | None) -> SentListResponse:
    rows = list_sent(filters, limit + 1, after)
    shown = rows[:limit]
    next_cursor = None
    if len(rows) > limit:
        next_cursor = encode_position(JobCursor(shown[-1].sent_at, shown[-1].job_id))
    items = [SentFileResponse(**vars(row), simulated=is_trial()) for row in shown]
    response = SentListResponse(items=items, next_cursor=next_cursor)
    if not items:
        add_tenant_note(response, filters.reach)
    return response
