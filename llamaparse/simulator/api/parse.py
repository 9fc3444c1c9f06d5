"""``/api/v2/parse``: create, list, get, wait, cancel, delete and the versions."""

import asyncio
import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Final

import falcon.asgi

from llamaparse.simulator.api.expansions import render_expansions, validate_expansions
from llamaparse.simulator.api.http import (
    Resource,
    datetime_param,
    decode_json,
    list_param,
    page_size_param,
    paginate_rows,
    read_json,
    send_json,
    validate,
)
from llamaparse.simulator.api.network_faults import request_state
from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.api.uploads import Form, read_form
from llamaparse.simulator.api.views import job_view
from llamaparse.simulator.errors import (
    GATEWAY_TIMEOUT,
    INTERNAL,
    OUT_OF_CREDITS,
    TOO_MANY_REQUESTS,
    ApiError,
    validation_error,
)
from llamaparse.simulator.provider.files import StoredFile
from llamaparse.simulator.provider.job import Job, JobStatus
from llamaparse.simulator.provider.prices import VERSIONS
from llamaparse.simulator.simulator import Simulator

NO_CREDITS_KEY_PREFIX: Final = "llx-broke"
"""Such a key's account has no credits: creating a job returns 402, and everything else works."""
MAX_HOLD_S: Final = 30.0
"""The longest hold of a long poll, and the default. The provider documents neither."""

Request = falcon.asgi.Request
Response = falcon.asgi.Response


class JobCreator:
    """Job creation as both create routes share it: admission, validation and fault injection."""

    def __init__(self, simulator: Simulator) -> None:
        self._simulator = simulator

    def admit(self, req: Request) -> None:
        """Check credits and the rate limit. As at the provider, this happens before the body is read.

        Raises:
            ApiError: 402 or 429.
        """
        if req.context.key.startswith(NO_CREDITS_KEY_PREFIX) or self._simulator.faults.fires("payment-required"):
            raise ApiError(*OUT_OF_CREDITS)
        if not self._simulator.may_create():
            raise ApiError(*TOO_MANY_REQUESTS)

    def parse_params(self, data: object, *location: str) -> ParseParams:
        """Validate a request. Raises `ApiError`: 422, or 404 for a saved configuration, since none exist here."""
        settings = self._simulator.settings
        limits: Mapping[str, int] = {
            "entries": settings.metadata_max_entries,
            "key": settings.metadata_max_key_chars,
            "value": settings.metadata_max_value_chars,
        }
        params = validate(lambda: ParseParams.model_validate(data, context=limits), *location)
        if params.configuration_id is not None:
            raise ApiError(404, f"Configuration {params.configuration_id} not found")
        if params.webhook_configuration_ids:
            raise ApiError(404, f"Webhook configuration {params.webhook_configuration_ids[0]} not found")
        return params

    async def create(self, req: Request, resp: Response, params: ParseParams, source: StoredFile | None) -> None:
        """Create the job and respond. Faults may delay or skip either step.

        Raises:
            ApiError: 403, 500 or 504, from a fault.
        """
        simulator, fires, project_id = self._simulator, self._simulator.faults.fires, req.context.project_id
        if source is not None:
            simulator.check_access(source.sha256, f"file {source.id}")
        if fires("create-500-before"):
            raise ApiError(*INTERNAL)
        if fires("create-504-late-job"):
            simulator.create_late(params, project_id, source)
            raise ApiError(*GATEWAY_TIMEOUT)
        if fires("create-answer-late"):
            simulator.create_late(params, project_id, source)
            request_state(req.scope).dropped = True
            return
        job = simulator.jobs.find_cached_job(params, project_id, source) if source else None
        if job is not None and fires("cache-returns-earlier-job"):
            simulator.tally.earlier_jobs_returned += 1
        else:
            job = simulator.jobs.create(params, project_id, source)
        if fires("create-500-after"):
            raise ApiError(*INTERNAL)
        request_state(req.scope).dropped = fires("create-answer-lost")
        if fires("webhook-before-answer"):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(simulator.settings.webhook_before_answer_wait_s):
                    await simulator.jobs.wait_until_done(job)
        send_json(resp, job_view(job))


@dataclass(frozen=True)
class JobFilter:
    """The filters of a list request. None or empty matches everything."""

    on_or_after: datetime | None
    on_or_before: datetime | None
    status: JobStatus | None
    ids: frozenset[str]

    @classmethod
    def from_request(cls, req: Request) -> JobFilter:
        """Read the filters. Raises a 422 `ApiError` if one is invalid."""
        status = req.get_param("status")
        if status is not None and status not in JobStatus.__members__:
            raise validation_error(("query", "status"), f"Input should be one of {', '.join(JobStatus)}", "enum")
        return cls(
            on_or_after=datetime_param(req, "created_at_on_or_after"),
            on_or_before=datetime_param(req, "created_at_on_or_before"),
            status=JobStatus(status) if status else None,
            ids=frozenset(list_param(req, "job_ids")),
        )

    def matches(self, job: Job) -> bool:
        return (
            (self.on_or_after is None or job.created_at >= self.on_or_after)
            and (self.on_or_before is None or job.created_at <= self.on_or_before)
            and (self.status is None or job.status is self.status)
            and (not self.ids or job.id in self.ids)
        )


class ParseJobs:
    def __init__(self, simulator: Simulator, creator: JobCreator) -> None:
        self._simulator = simulator
        self._creator = creator

    async def on_post(self, req: Request, resp: Response) -> None:
        self._creator.admit(req)
        params = self._creator.parse_params(await read_json(req), "body")
        if (params.file_id is None) == (params.source_url is None):
            raise validation_error(("body",), "Exactly one of file_id and source_url must be provided")
        source = None
        if params.file_id is not None:
            source = self._simulator.files.get(params.file_id, req.context.project_id)
        elif not (params.source_url or "").startswith(("http://", "https://")):
            raise validation_error(("body", "source_url"), "URL scheme should be 'http' or 'https'", "url_scheme")
        await self._creator.create(req, resp, params, source)

    async def on_get(self, req: Request, resp: Response) -> None:
        settings, job_filter = self._simulator.settings, JobFilter.from_request(req)
        rows = [job for job in self._simulator.jobs.list_for_project(req.context.project_id) if job_filter.matches(job)]
        size = page_size_param(req, settings.page_size, settings.max_page_size)
        send_json(resp, paginate_rows(rows, job_view, lambda job: job.sequence, size, req.get_param("page_token")))


class ParseUpload:
    def __init__(self, simulator: Simulator, creator: JobCreator) -> None:
        self._simulator = simulator
        self._creator = creator

    async def on_post(self, req: Request, resp: Response) -> None:
        self._creator.admit(req)
        form = await read_form(req, self._simulator.files, self._simulator.settings.max_file_bytes)
        try:
            params = self._form_params(form)
        except ApiError:
            form.discard()
            raise
        source = self._simulator.files.add(form.file, req.context.project_id, form.filename, purpose="parse")
        self._simulator.tally.uploads += 1
        await self._creator.create(req, resp, params, source)

    def _form_params(self, form: Form) -> ParseParams:
        location = ("body", "configuration")
        if (raw := form.fields.get("configuration")) is None:
            raise validation_error(location, "Field required", "missing")
        params = self._creator.parse_params(decode_json(raw, *location), *location)
        if params.file_id is not None or params.source_url is not None:
            raise validation_error(location, "file_id and source_url can't be combined with an upload")
        return params


class ParseJob(Resource):
    async def on_get(self, req: Request, resp: Response, job_id: str) -> None:
        simulator = self._simulator
        job = simulator.jobs.get(job_id, req.context.project_id)
        simulator.check_access(job.id, f"job {job.id}")
        names = validate_expansions(list_param(req, "expand"), job.params, simulator.faults)

        def link(name: str) -> str:
            return simulator.links.sign(req, f"results/{job.id}/{name}", simulator.settings.link_lifetime_s)

        view = job_view(job)
        credits = simulator.jobs.reported_credits(job)
        if "usage" in names:
            view["usage"] = {"credits": credits}
        if simulator.faults.fires("get-without-metadata"):
            del view["user_metadata"]
        image_names = frozenset(list_param(req, "image_filenames"))
        send_json(resp, {"job": view} | render_expansions(job, simulator.outputs(job), names, image_names, link))

    async def on_get_completion(self, req: Request, resp: Response, job_id: str) -> None:
        """The long poll: answer as `on_get` does, once the job meets `condition` or `timeout_seconds` have passed."""
        simulator = self._simulator
        simulator.tally.long_polls += 1
        if simulator.faults.fires("long-poll-missing"):
            raise falcon.HTTPRouteNotFound
        until_running = _waits_until_running(req)
        hold_s = _hold_s(req)
        job = simulator.jobs.get(job_id, req.context.project_id)
        is_skipped = simulator.faults.fires("long-poll-skipped")
        if not is_skipped:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(hold_s):
                    await (job.started if until_running else job.ended).wait()
        await self.on_get(req, resp, job_id)
        if job.is_terminal or (until_running and job.status is JobStatus.RUNNING):
            resp.set_header("X-Wait-Outcome", "met")
        else:
            resp.set_header("X-Wait-Outcome", "skipped" if is_skipped else "timeout")

    async def on_delete(self, req: Request, resp: Response, job_id: str) -> None:
        self._simulator.tally.delete_requests += 1
        job = self._simulator.jobs.get(job_id, req.context.project_id)
        self._simulator.jobs.delete(job)
        send_json(resp, {"id": job.id, "project_id": job.project_id})


def _waits_until_running(req: Request) -> bool:
    """Read a long poll's `condition`. Raises a 422 `ApiError` if it is invalid."""
    condition = req.get_param("condition", default="terminal")
    if condition not in {"running", "terminal"}:
        raise validation_error(("query", "condition"), "Input should be 'running' or 'terminal'", "enum")
    return condition == "running"


def _hold_s(req: Request) -> float:
    """Read a long poll's `timeout_seconds`. Raises a 422 `ApiError` if it is invalid."""
    with contextlib.suppress(ValueError):
        seconds = float(req.get_param("timeout_seconds") or MAX_HOLD_S)
        if seconds >= 0:
            return min(seconds, MAX_HOLD_S)
    raise validation_error(("query", "timeout_seconds"), "Input should be a number that is not negative")


class ParseCancel(Resource):
    async def on_post(self, req: Request, resp: Response, job_id: str) -> None:
        self._simulator.tally.cancel_requests += 1
        job = self._simulator.jobs.get(job_id, req.context.project_id)
        self._simulator.jobs.cancel(job)
        send_json(resp, job_view(job))


class ParseVersions:
    async def on_get(self, _req: Request, resp: Response) -> None:
        by_tier: dict[str, object] = {tier: list(versions) for tier, versions in VERSIONS.items()}
        latest = {tier: versions[0] for tier, versions in VERSIONS.items()}
        send_json(resp, by_tier | {"latest": latest})
