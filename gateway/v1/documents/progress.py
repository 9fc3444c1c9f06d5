"""``GET /v1/documents/{job_id}/events``: a job's progress as server-sent events (HTML Standard, 9.2).

Each event is a transition with its history id, so a client that reconnects with `Last-Event-ID` misses none. The last
event, `end`, carries the job. Reconnecting after it returns 204, which tells a browser to stop.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from typing import Annotated, Final, Literal
from uuid import UUID

import falcon.asgi
from falcon.asgi import SSEvent
from pydantic import Field

from domain.errors import StoreUnavailable
from domain.job.states import FINAL, JobState
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import visible_job
from gateway.http.bulkhead import Bulkhead
from gateway.http.middleware import header_text
from gateway.http.problems import Problem
from gateway.http.responses import (
    Omittable,
    ResponseModel,
)
from gateway.http.threads import run_in
from gateway.openapi.description import NO_CONTENT, Parameter, ResponseSpec
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.job_responses import HistoryEntryResponse, job_response
from models.admin.tokens import Bearer, TokenScope, find_bearer_by_id
from models.jobs.records import get_job, history
from models.tables import History, Job

POLL_INTERVAL_S: Final = 0.5
KEEP_ALIVE_S: Final = 2.0
"""An idle stream sends a comment this often, to detect a disconnected client."""
TOKEN_CHECK_S: Final = 2.0
"""The token may be revoked or expire while the stream is open."""
MAX_DURATION_S: Final = 600.0
"""The stream then ends, and the client reconnects."""
MAX_STREAMS: Final = 200
MAX_STREAMS_PER_TOKEN: Final = 50


class JobEventResponse(ResponseModel):
    """A server-sent event. `step` carries a state change as JSON. `end` is the last event and carries the job.

    The final `step` has no id of its own, so a client that disconnects between it and `end` receives both again.
    """

    event: Literal["step", "end"]
    id: Omittable[str] = None
    data: str


class JobEvents(Resource):
    """Streams a job's state changes."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        busy = Problem(
            503, "too_many_streams", "Too many event streams are open. Poll the job instead, or try again later."
        )
        self._streams = Bulkhead.per_caller(MAX_STREAMS, MAX_STREAMS_PER_TOKEN, busy=busy)

    @requires(TokenScope.READ)
    @operation(
        "followJob",
        {200: ResponseSpec({"text/event-stream": JobEventResponse}), 204: NO_CONTENT},
        errors=(400, 404, 410),
        parameters=[
            Parameter(
                "Last-Event-ID",
                Annotated[str, Field(pattern="^[0-9]{1,18}$")],
                "The id of the last event received. The stream resumes after it.",
                "header",
            )
        ],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Stream a job's state changes.

        Sends past and new state changes as server-sent events until the job finishes.

        Raises:
            NotFound: the token cannot see such a job.
            Problem: 400 a malformed `Last-Event-ID`, 503 too many streams are open.
        """
        after = _last_event(req)
        job = await run_in(self._pool, visible_job, job_id, bearer_of(req))
        if job.state in FINAL and not await run_in(self._pool, history, job_id, after):
            resp.status = falcon.HTTP_204
            return
        bearer = bearer_of(req)
        # The stream takes its permit only after the headers are sent, which is too late for a 503.
        self._streams.check(bearer.tenant, bearer.token_id)
        resp.set_headers({"Cache-Control": "no-store", "X-Accel-Buffering": "no"})
        resp.sse = self._stream(job_id, after, bearer)

    async def _stream(self, job_id: UUID, after: int, bearer: Bearer) -> AsyncIterator[SSEvent | None]:
        async with self._streams.permit(bearer.tenant, bearer.token_id, wait_s=MAX_DURATION_S):
            started = last_sent = checked = self._dependencies.monotonic()
            while (now := self._dependencies.monotonic()) - started < MAX_DURATION_S:
                try:
                    if now - checked >= TOKEN_CHECK_S:
                        checked = now
                        if not await run_in(self._pool, self._is_token_valid, bearer.token_id):
                            return
                    job, steps = await run_in(self._pool, _poll, job_id, after)
                    entries = (
                        await run_in(self._pool, HistoryEntryResponse.from_entries, steps, bearer.reach)
                        if steps
                        else []
                    )
                except StoreUnavailable:
                    steps, entries, job = [], [], None
                has_ended = job is not None and job.state in FINAL
                for step, entry in zip(steps, entries, strict=True):
                    after, last_sent = step.history_id, now
                    # The last step's id goes on `end`, so a client that disconnects before `end` still gets it.
                    event_id = None if has_ended and step is steps[-1] else str(after)
                    yield SSEvent(event="step", event_id=event_id, json=entry.to_json())
                if job is not None and has_ended:
                    view = await run_in(self._pool, job_response, job, self._settings, bearer.reach)
                    yield SSEvent(event="end", event_id=str(after), json=view.to_json())
                    return
                if now - last_sent >= KEEP_ALIVE_S:
                    last_sent = now
                    yield SSEvent(comment="keep-alive")
                await asyncio.sleep(POLL_INTERVAL_S)

    def _is_token_valid(self, token_id: UUID) -> bool:
        return find_bearer_by_id(token_id, self._clock()) is not None


def _poll(job_id: UUID, after: int) -> tuple[Job, Sequence[History]]:
    # Read the history last, so that it is never older than the state. Reload the job if it ended in between.
    job, steps = get_job(job_id), history(job_id, after)
    has_ended = any(step.attempt_id is None and JobState(step.after) in FINAL for step in steps)
    return (get_job(job_id) if has_ended and job.state not in FINAL else job), steps


def _last_event(req: falcon.asgi.Request) -> int:
    text = header_text(req, "Last-Event-ID")
    if text is None:
        return 0
    if not text.isascii() or not text.isdigit() or len(text) > 18:
        raise Problem(400, "bad_last_event_id", "Last-Event-ID must be the id of an event from this stream.")
    return int(text)
