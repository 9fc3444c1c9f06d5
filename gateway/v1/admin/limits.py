"""``/v1/limits``: the rate limits for provider calls. A change takes effect in every process as soon as it commits."""

from collections.abc import Mapping
from typing import Annotated, Any, Final, Literal, Self, TypedDict

import falcon.asgi
from pydantic import ConfigDict, Field

from domain.ratelimit.policy import configured_limits
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import read_json
from gateway.http.parameters import IntParameter
from gateway.http.problems import Problem
from gateway.http.responses import (
    Id,
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from models.admin.tokens import Bearer, TokenScope
from models.db.database import server_now
from models.ratelimit.limiter import RateLimiter
from models.ratelimit.overrides import MAX_IN_FLIGHT, NAMES, NONE, prepare_overrides
from models.ratelimit.status import LimitStatus, list_limits, list_waiting_jobs

MAX_BODY: Final = 16 * 1024
WAITING: Final = IntParameter(
    "waiting", "Maximum number of waiting jobs to return.", default=100, minimum=0, maximum=1000
)
USAGE: Final = (
    'Send JSON such as {"parse": "50/10"}. Valid names: '
    + ", ".join(NAMES)
    + ". Each value is COUNT/SECONDS, a number, or default."
)

_RATE: Final = "[1-9][0-9]{0,8}/[1-9][0-9]{0,8}"

Default = Literal["default"]
NoLimit = Literal["none"] | None
Rates = Annotated[str, Field(pattern=f"^{_RATE}(,{_RATE})*$", examples=["50/10", "50/10,200/60"])]
InFlight = Annotated[int, Field(ge=1, le=MAX_IN_FLIGHT)] | Annotated[str, Field(pattern="^[1-9][0-9]{0,5}$")]


class LimitsChange(TypedDict, total=False):
    """The limits to set. Each value is COUNT/SECONDS, or `default` to use the configured limit."""

    __pydantic_config__ = ConfigDict(extra="forbid", json_schema_extra={"minProperties": 1})  # type: ignore[misc]

    parse: Rates | Default
    upload: Rates | Default
    read: Rates | Default
    hourly: Rates | Default | NoLimit
    in_flight: InFlight | Default | NoLimit


class WindowUsageResponse(ResponseModel):
    """The number of calls made in the current window."""

    window: str
    calls: int


class LearnedLimitResponse(ResponseModel):
    """A lower limit learned from a 429 response."""

    ceiling: int
    seconds: int
    cut_at: Time

    @classmethod
    def from_status(cls, view: LimitStatus) -> Self | None:
        learned = view.learned
        if learned is None or learned.cut_at is None or learned.ceiling is None:
            return None
        return cls(ceiling=learned.ceiling, seconds=learned.window_s, cut_at=learned.cut_at)


class LimitResponse(ResponseModel):
    """A rate limit's current state, with an explanation of what is limiting calls."""

    name: str
    in_force: str
    configured: str
    set_by: str | None
    set_at: Time | None
    used: list[WindowUsageResponse]
    under_way: int
    waiting: int
    next_slot_at: Time | None
    learned: LearnedLimitResponse | None
    explanation: str

    @classmethod
    def from_status(cls, view: LimitStatus) -> Self:
        return cls(
            name=view.name,
            in_force=view.in_force,
            configured=view.configured,
            set_by=view.set_by,
            set_at=view.set_at,
            used=[WindowUsageResponse(window=str(rate), calls=count) for rate, count in view.used],
            under_way=view.under_way,
            waiting=view.waiting,
            next_slot_at=view.next_at,
            learned=LearnedLimitResponse.from_status(view),
            explanation=view.explanation,
        )


class WaitingJobResponse(ResponseModel):
    """A job waiting for a rate limit: which limit, until when, and why."""

    job_id: Id
    limit: str
    at: Time | None = Field(description="When it is tried next. Null if only a higher budget limit can start it.")
    why: str
    cause: str = Field(
        description="What it waits for: `outage`, `key_rejected`, `provider_pause`, `credits`, `hourly`, `in_flight`, "
        "or else its `limit`."
    )


class LimitsResponse(ResponseModel):
    """The effective rate limits and the jobs waiting for them."""

    parse: str | None
    upload: str | None
    read: str | None
    hourly: str | None
    in_flight: int | None
    limits: list[LimitResponse]
    waiting: list[WaitingJobResponse]


class LimitsResource(Resource):
    """``GET|PUT /v1/limits``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._limiter = RateLimiter(configured_limits(dependencies.settings), server_now)

    @requires(TokenScope.READ)
    @operation("getLimits", {200: json_response(LimitsResponse)}, errors=(400,), parameters=[WAITING.openapi])
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get rate limits.

        Returns the effective, configured and learned value of each limit, what is currently limiting calls, and the
        waiting jobs with their reasons. A non-admin token sees only its own tenant's jobs.

        Raises:
            Problem: 400, the number is malformed.
        """
        max_waiting = WAITING.parse(req)
        resp.media = await run_in(self._pool, self._list_limits, bearer_of(req), max_waiting)

    @requires(TokenScope.ADMIN)
    @operation("setLimits", {200: json_response(LimitsResponse)}, errors=(415, 422), body={JSON: LimitsChange})
    async def on_put(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Set rate limits.

        If any value is invalid, no limit is changed.

        Raises:
            Problem: 400, 415, 422.
            RequestRejected: 422, a limit that does not exist or is malformed.
        """
        body = await read_json(req, MAX_BODY, USAGE)
        if not isinstance(body, dict) or not body:
            raise Problem(422, "malformed_limits", USAGE)
        resp.media = await run_in(self._pool, self.apply, body, bearer_of(req))

    def apply(self, body: Mapping[str, object], bearer: Bearer) -> LimitsResponse:
        """Set limits and return all of them. Blocks.

        Raises:
            RequestRejected: a limit is unknown or malformed.
        """
        self._limiter.reconfigure(prepare_overrides(body, bearer.name))
        return self._list_limits(bearer, WAITING.default)

    def _list_limits(self, bearer: Bearer, max_waiting: int) -> LimitsResponse:
        views = list_limits(self._limiter.limits, server_now())
        zone = self._settings.budget_timezone
        waiting = list_waiting_jobs(max_waiting, bearer.reach, views, now=self._clock(), zone=zone)
        values = {view.name: _effective_value(view) for view in views}
        return LimitsResponse(
            parse=values["parse"],
            upload=values["upload"],
            read=values["read"],
            hourly=values["hourly"],
            in_flight=values["in_flight"],
            limits=[LimitResponse.from_status(view) for view in views],
            waiting=[WaitingJobResponse.model_validate(job) for job in waiting],
        )


def _effective_value(view: LimitStatus) -> Any:
    if view.in_force == NONE:
        return None
    return int(view.in_force) if view.name == "in_flight" else view.in_force
