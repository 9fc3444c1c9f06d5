"""``GET /v1/audit``: the audit log of administrative changes."""

from typing import Any, Final

import falcon.asgi
from pydantic import Field

from gateway.http.parameters import ChoiceParameter, IntParameter
from gateway.http.responses import (
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import json_response
from gateway.resource import Resource, operation, requires
from models.admin.audit_log import ChangeKind, list_changes
from models.admin.tokens import TokenScope

WHAT: Final = ChoiceParameter("what", "Return only changes of this kind.", choices=ChangeKind)
LIMIT: Final = IntParameter("limit", "Maximum number of changes to return.", default=100, maximum=1000)
MAX_ID: Final = 9_223_372_036_854_775_807
BEFORE: Final = IntParameter(
    "before", "Return only changes older than this `change_id`.", default=MAX_ID, maximum=999_999_999_999_999_999
)


class AuditEntryResponse(ResponseModel):
    """An audit log entry. `before` and `after` are the old and new values, or null if there is none."""

    change_id: int
    at: Time
    who: str = Field(validation_alias="initiator")
    what: ChangeKind
    subject: str
    before: Any
    after: Any


class AuditLogResponse(ResponseModel):
    """A page of the audit log, newest first. `next_before` is null on the last page."""

    items: list[AuditEntryResponse]
    next_before: int | None


class Audit(Resource):
    """``GET /v1/audit``."""

    @requires(TokenScope.ADMIN)
    @operation(
        "listChanges",
        {200: json_response(AuditLogResponse)},
        errors=(400,),
        parameters=[WHAT.openapi, BEFORE.openapi, LIMIT.openapi],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List audit log entries.

        Returns changes to budgets, the mode, rate limits, tokens and keys, and manual settlements, newest first.

        Raises:
            Problem: 400, a parameter is malformed.
        """
        limit = LIMIT.parse(req)
        before = BEFORE.parse(req)
        what = WHAT.parse(req)
        changes = await run_in(self._pool, lambda: list_changes(limit + 1, what=what, before=before))
        shown = changes[:limit]
        resp.media = AuditLogResponse(
            items=[AuditEntryResponse.model_validate(change) for change in shown],
            next_before=shown[-1].change_id if len(changes) > limit else None,
        )
