"""Liveness, readiness and the parsing mode."""

import asyncio
from contextlib import suppress
from datetime import datetime
from importlib.metadata import version
from typing import Annotated, Final, Literal, Self

import falcon.asgi
from pydantic import BaseModel, ConfigDict, Field, ValidationError

from domain.config.sources import redact_url
from domain.errors import Misconfigured, StoreUnavailable
from domain.job.local_version import LOCAL_VERSION
from domain.ratelimit.breaker import BreakerState
from domain.ratelimit.policy import EndpointGroup, configured_limits
from domain.reach import EVERYTHING
from domain.settings import Mode, Settings
from domain.spelling import spelled_as
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import read_json
from gateway.http.problems import Problem
from gateway.http.responses import (
    Omittable,
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from models.admin.runtime_settings import clear_exhausted, instance_id, read_exhausted, read_flags, set_mode
from models.admin.tokens import TokenScope
from models.db.database import server_now
from models.db.startup import find_missing_setting
from models.jobs.local_switch import cancel_stopped_jobs, count_waiting_jobs, list_jobs_for_provider
from models.jobs.queue import wake_deferred, wake_next
from models.jobs.unbought import LISTED_DAYS, count_unbought
from models.lifecycle import Environment
from models.migrations import check_schema
from models.outbox.service_events import ServiceEvents
from models.ratelimit.breakers import EndpointStatus, list_breakers
from models.ratelimit.limiter import RateLimiter
from models.trial.open_data import is_trial

DATABASE_TIMEOUT_S: Final = 5.0
MAX_BODY: Final = 64 * 1024
_VERSION: Final = version("parsegate")


class Health(ResponseModel):
    """The gateway process is running."""

    status: Literal["ok"]


class Readiness(ResponseModel):
    """Whether the gateway can accept work. `missing` lists the reasons if it cannot."""

    status: Literal["ready", "unavailable"]
    missing: list[str]


class ModeChange(BaseModel):
    """The mode to switch to."""

    model_config = ConfigDict(extra="forbid", defer_build=True)

    mode: Annotated[Mode, spelled_as(Mode)]


class ProviderEndpointResponse(ResponseModel):
    """A provider endpoint and the state of its circuit breaker."""

    endpoint: EndpointGroup
    state: BreakerState
    since: Time | None
    why: str | None
    is_key_rejected: bool = Field(description="True if calls are stopped because the API key was rejected.")
    next_try_at: Time | None

    @classmethod
    def from_status(cls, view: EndpointStatus) -> Self:
        breaker = view.breaker
        return cls(
            endpoint=view.group,
            state=view.state,
            since=breaker.opened_at,
            why=breaker.why or None,
            is_key_rejected=breaker.is_key_rejected,
            next_try_at=breaker.probe_at,
        )


class ModeResponse(ResponseModel):
    """The current mode and the provider's status. `simulator` is true if the server uses the trial data."""

    mode: Mode
    source: str
    is_local_by_choice: bool = Field(
        description="True if a setting or a switch names local mode. A job that is accepted then stays local."
    )
    version: str = Field(description="The server's version.")
    provider: str | None
    simulator: bool
    local_version: int = Field(description="The version of the server's local parser.")
    endpoints: list[ProviderEndpointResponse]
    out_of_credits_until: Time | None


class SwitchResponse(ModeResponse):
    """The new mode, and what the switch did to other jobs. A count of zero is left out."""

    cancelled_jobs: Omittable[int] = Field(
        default=None, description="Unsent jobs that asked for `real` or `hybrid`, which local mode cancels."
    )
    taken_jobs: Omittable[int] = Field(
        default=None, description="Unsent jobs without a mode of their own, which local mode parses locally."
    )
    unbought_jobs: Omittable[int] = Field(
        default=None,
        description=f"On leaving local mode: the documents that it parsed or cancelled in the last {LISTED_DAYS} days "
        "while they waited for the provider, and that were not bought since.",
    )


class Healthz(Resource, public=True):
    """``GET /healthz``. Checks no dependencies."""

    @operation("getHealth", {200: json_response(Health)})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Check liveness.

        Always returns 200 while the process is running.
        """
        resp.media = Health(status="ok")


class Readyz(Resource, public=True):
    """``GET /readyz``."""

    @operation("getReadiness", {200: json_response(Readiness), 503: json_response(Readiness)})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Check readiness.

        Returns 200 if the gateway can accept work, or 503 with the reasons.
        """
        missing = await check_readiness(self._dependencies)
        resp.media = Readiness(status="unavailable" if missing else "ready", missing=missing)
        if missing:
            resp.status = falcon.HTTP_503


async def check_readiness(dependencies: Dependencies) -> list[str]:
    """Return the reasons why the gateway cannot accept work, or an empty list if it can."""
    problems = await asyncio.gather(_check_database(dependencies), _check_store(dependencies))
    missing = [problem for problem in problems if problem is not None]
    if not dependencies.publisher.ready:
        missing.append("RabbitMQ is disconnected or is blocking publishers")
    if queues := dependencies.idle_queues():
        missing.append(f"the worker cannot consume these queues: {', '.join(queues)}")
    return missing


async def _check_database(dependencies: Dependencies) -> str | None:
    try:
        async with asyncio.timeout(DATABASE_TIMEOUT_S):
            await run_in(dependencies.pool, check_schema)
    except StoreUnavailable, TimeoutError:
        return "the database is unavailable"
    except Misconfigured as error:
        return str(error)
    return None


async def _check_store(dependencies: Dependencies) -> str | None:
    try:
        # The check gives up sooner, so a timeout means that every thread is waiting for the database.
        with suppress(TimeoutError):
            async with asyncio.timeout(DATABASE_TIMEOUT_S):
                await run_in(dependencies.pool, dependencies.store.check)
    except StoreUnavailable:
        return "the file store is unavailable"
    return None


class ModeResource(Resource):
    """``GET|PUT /v1/mode``. A change reaches every process within a second."""

    @requires(TokenScope.READ)
    @operation("getMode", {200: json_response(ModeResponse)})
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Get the mode.

        Returns the current mode, where it was set, and the status of the provider's endpoints.
        """
        resp.media = await run_in(self._pool, self.show)

    @requires(TokenScope.ADMIN)
    @operation("setMode", {200: json_response(SwitchResponse)}, errors=(415, 422), body={JSON: ModeChange})
    async def on_put(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Switch the mode.

        Switching to `real` or `hybrid` also closes any open circuit breakers. Switching to local mode cancels the
        unsent jobs that asked for `real` or `hybrid`, and gives the other unsent jobs to the local parser.

        Raises:
            Problem: 422 for an unknown mode, or one that lacks a setting.
        """
        mode = await _read_mode_body(req)
        check_mode(mode, self._settings)
        resp.media = await run_in(self._pool, self.switch, mode, bearer_of(req).name)

    def switch(self, mode: Mode, initiator: str) -> SwitchResponse:
        """Set the mode. Any but local mode also resets the breakers and exhausted credits, as after an outage."""
        now = self._clock()
        counts = {"taken_jobs": count_waiting_jobs().taken} if mode is Mode.LOCAL else {}
        waiting = list_jobs_for_provider() if mode is Mode.LOCAL else []
        set_mode(mode, self._dependencies.configured_mode, initiator=initiator, now=now)
        if (switch := read_flags().local_switch) is not None:
            environment = Environment(now, instance_id(now), self._has_exchange)
            counts["cancelled_jobs"] = cancel_stopped_jobs(switch, waiting, environment)
        if mode is not Mode.LOCAL:
            counts["unbought_jobs"] = count_unbought(EVERYTHING, now)
            self._limiter(now).close_breakers()
            if clear_exhausted():
                wake_deferred(now)
        wake_next(now)  # in mock mode, deferred jobs need no budget
        fields = dict(self.show())
        fields.update({name: count for name, count in counts.items() if count})
        return SwitchResponse(**fields)

    def _limiter(self, now: datetime) -> RateLimiter:
        events = ServiceEvents(instance_id(now), exchange=self._has_exchange)
        return RateLimiter(configured_limits(self._settings), server_now, on_change=events.breaker_changed)

    def show(self) -> ModeResponse:
        """Return the mode and the provider's status. Blocks."""
        mode = self._dependencies.read_mode()
        account = read_exhausted()
        exhausted_until = account.until if account is not None and account.until > self._clock() else None
        return ModeResponse(
            mode=mode.mode,
            source=mode.source,
            is_local_by_choice=mode.is_local_by_choice,
            version=_VERSION,
            provider=redact_url(self._settings.base_url) if self._settings.api_key is not None else None,
            simulator=is_trial(),
            local_version=LOCAL_VERSION,
            endpoints=[ProviderEndpointResponse.from_status(view) for view in list_breakers(self._clock())],
            out_of_credits_until=exhausted_until,
        )


def check_mode(mode: Mode, settings: Settings) -> None:
    """Check that the settings required by a mode are present.

    Raises:
        Problem: 422.
    """
    name = find_missing_setting(mode, settings)
    if name is not None:
        raise Problem(422, "setting_missing", f"Mode {mode.value!r} requires {name}. Set it and restart Parsegate.")


async def _read_mode_body(req: falcon.asgi.Request) -> Mode:
    body = await read_json(req, MAX_BODY, 'Send a JSON body, such as {"mode": "mock"}.')
    try:
        return ModeChange.model_validate(body).mode
    except ValidationError:
        modes = ", ".join(mode.value for mode in Mode)
        raise Problem(422, "unknown_mode", f'Invalid mode. Send {{"mode": ...}} with one of {modes}.') from None
