"""The simulator's ASGI application: routes, authentication and error responses."""

import logging
import re
import time
import uuid
from collections.abc import Callable
from typing import Any, Final, cast

import falcon
import falcon.asgi

from llamaparse.simulator.api import control, files, parse
from llamaparse.simulator.api.asgi import AsgiApp
from llamaparse.simulator.api.downloads import Downloads
from llamaparse.simulator.api.http import send_json
from llamaparse.simulator.api.identity import Identity
from llamaparse.simulator.api.network_faults import NetworkFaults, error_body
from llamaparse.simulator.errors import INTERNAL, UNAUTHORIZED, ApiError
from llamaparse.simulator.settings import SimulatorSettings
from llamaparse.simulator.simulator import Simulator

logger = logging.getLogger(__name__)

WRONG_KEY: Final = "llx-wrong"
VERSIONS_PATH: Final = "/api/v2/parse/versions"
PROJECT_NAMESPACE: Final = uuid.UUID("5d8f4a52-9a3e-4d0b-8a39-b6a2a6a1f3c7")
"""A project's id is derived from its key in this UUID namespace."""

Request = falcon.asgi.Request
Response = falcon.asgi.Response


class Authentication:
    """Requires ``Authorization: Bearer llx-...`` under /api, except for the versions. Each key is its own project."""

    async def process_request(self, req: Request, _resp: Response) -> None:
        if not req.path.startswith("/api/") or req.path == VERSIONS_PATH:
            return
        match = re.fullmatch(r"[Bb]earer (llx-\S+)", req.get_header("Authorization") or "")
        if match is None or match[1] == WRONG_KEY:
            raise ApiError(*UNAUTHORIZED)
        req.context.key = match[1]
        req.context.project_id = str(uuid.uuid5(PROJECT_NAMESPACE, match[1]))
        if req.get_param("project_id") not in (None, req.context.project_id):
            raise ApiError(404, "Project not found")


class Lifespan:
    """Closes the simulator when the server shuts down."""

    def __init__(self, simulator: Simulator) -> None:
        self._simulator = simulator

    async def process_shutdown(self, _scope: dict[str, object], _event: dict[str, object]) -> None:
        await self._simulator.close()


def create_simulator(settings: SimulatorSettings, clock: Callable[[], float] = time.monotonic) -> Simulator:
    """Create a simulator, with its ASGI application as `Simulator.app`.

    Args:
        clock: monotonic seconds, used for rate limits, cache and link expiry, usage delay and list lag.
    """
    simulator = Simulator(settings, clock)
    simulator.app = _create_app(simulator)
    return simulator


def _create_app(simulator: Simulator) -> AsgiApp:
    app = falcon.asgi.App(middleware=cast(Any, [Authentication(), Lifespan(simulator)]))
    app.add_error_handler(ApiError, _handle_api_error)
    app.add_error_handler(Exception, _handle_unexpected_error)
    app.add_error_handler(falcon.HTTPError, _handle_http_error)
    creator = parse.JobCreator(simulator)
    app.add_route("/api/v2/parse", parse.ParseJobs(simulator, creator))
    app.add_route("/api/v2/parse/upload", parse.ParseUpload(simulator, creator))
    app.add_route(VERSIONS_PATH, parse.ParseVersions())
    app.add_route("/api/v2/parse/{job_id}", parse.ParseJob(simulator))
    app.add_route("/api/v2/parse/{job_id}/completion", parse.ParseJob(simulator), suffix="completion")
    app.add_route("/api/v2/parse/{job_id}/cancel", parse.ParseCancel(simulator))
    app.add_route("/api/v1/beta/files", files.Files(simulator))
    app.add_route("/api/v1/beta/files/query", files.FilesQuery(simulator))
    app.add_route("/api/v1/beta/files/{file_id}", files.FileItem(simulator))
    app.add_route("/api/v1/beta/files/{file_id}/content", files.FileContent(simulator))
    app.add_route("/_sim/stats", control.Stats(simulator))
    app.add_route("/_sim/faults", control.FaultRates(simulator))
    app.add_route("/_sim/pause", control.Pause(simulator))
    app.add_route("/_sim/reset", control.Reset(simulator))
    app.add_route("/_sim/expire-links", control.ExpireLinks(simulator))
    app.add_route("/_sim/forget-jobs", control.ForgetJobs(simulator))
    app.add_route("/_sim/download/{path:path}", Downloads(simulator))
    return Identity(NetworkFaults(cast(AsgiApp, app), simulator))


async def _handle_api_error(_req: Request, resp: Response, error: ApiError, _params: dict[str, object]) -> None:
    send_json(resp, error_body(error.status, error.detail), error.status)


async def _handle_http_error(
    _req: Request, resp: Response, error: falcon.HTTPError, _params: dict[str, object]
) -> None:
    """Render Falcon's own errors, such as an unknown route or method, as the provider does."""
    details = {404: "Not Found", 405: "Method Not Allowed"}
    resp.set_headers(error.headers or {})
    detail = details.get(error.status_code) or error.description or error.title
    send_json(resp, error_body(error.status_code, detail), error.status_code)


async def _handle_unexpected_error(req: Request, resp: Response, error: Exception, _params: dict[str, object]) -> None:
    logger.error("%s %s failed", req.method, req.path, exc_info=error)
    send_json(resp, error_body(*INTERNAL), INTERNAL[0])
