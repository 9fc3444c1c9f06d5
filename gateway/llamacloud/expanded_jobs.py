"""Finds a parse job, and sends it with the result parts that a request names in `expand`."""

import json
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from typing import Any, Final
from uuid import UUID

import falcon.asgi

from domain.errors import NotFound, ResultLost, StoreUnavailable
from domain.job.coverage import shows_result
from domain.job.states import FINAL, JobState
from domain.reach import Reach
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.parameters import ListParameter
from gateway.http.responses import (
    ResponseModel,
)
from gateway.http.result_bodies import build_body, is_large
from gateway.http.threads import run_in
from gateway.llamacloud.expansions import (
    Expansion,
    ResultLinks,
    expand,
    join_fields,
    null_fields,
    reads_content,
    validate_expansions,
)
from gateway.llamacloud.links import LIFETIME_S, LinkSigner
from gateway.llamacloud.parameters import INVALID
from gateway.llamacloud.views import (
    CreditsResponse,
    ParseJobResponse,
    parse_id,
    settled_credits,
    with_parsegate_metadata,
    with_warnings,
)
from gateway.openapi.description import json_response
from gateway.resource import Service
from gateway.v1.results.completeness import HEADERS, completeness_headers
from gateway.v1.results.parts import open_parts
from gateway.v1.results.provenance import provenance_headers
from models.jobs import attempts
from models.jobs.records import find_job
from models.jobs.redo import job_with_result
from models.storage.completeness import completeness_of
from models.storage.store import Store
from models.tables import Job

LIFETIME: Final = timedelta(seconds=LIFETIME_S)
STATE_HEADER: Final = {"Parsegate_State": "The job's state in the `/v1` API."}

EXPAND: Final = ListParameter(
    "expand", "The parts of the result to include.", schema=list[Expansion], rejection=INVALID
)
IMAGE_FILENAMES: Final = ListParameter(
    "image_filenames", "Comma-separated. List only these in `images_content_metadata`.", schema=str, rejection=INVALID
)
PART_PARAMETERS: Final = (EXPAND.openapi, IMAGE_FILENAMES.openapi)


class ExpandedJob(ResponseModel):
    """A job and the parts requested with `expand`. A part is null until it is available.

    Fields that the provider always sends, such as `raw_parameters`, are passed through.
    """

    job: ParseJobResponse
    markdown: dict[str, Any] | None = None
    text: dict[str, Any] | None = None
    items: dict[str, Any] | None = None
    metadata: dict[str, Any] | None = None
    forms: dict[str, Any] | None = None
    job_metadata: dict[str, Any] | None = None
    markdown_full: str | None = None
    text_full: str | None = None
    images_content_metadata: dict[str, Any] | None = None
    result_content_metadata: dict[str, Any] | None = None


EXPANDED_JOB: Final = replace(json_response(ExpandedJob, **STATE_HEADER), optional_headers=HEADERS)


@dataclass(frozen=True)
class RequestedParts:
    """The values of `expand` and `image_filenames`."""

    names: Sequence[str]
    image_filenames: Collection[str]


class ExpandedJobs(Service):
    def __init__(self, dependencies: Dependencies, links: LinkSigner) -> None:
        super().__init__(dependencies)
        self._links = links

    async def find(self, req: falcon.asgi.Request, job_id: str) -> tuple[Job, RequestedParts]:
        """Return the job and the parts that a request asks for.

        Raises:
            NotFound: 404.
            Problem: 400, an expansion is unknown.
        """
        requested = EXPAND.parse(req)
        filenames = {name.strip() for name in IMAGE_FILENAMES.parse(req)}
        job = await run_in(self._pool, get_tenant_job, parse_id(job_id), bearer_of(req).tenant_reach)
        return job, RequestedParts(validate_expansions(requested), filenames)

    async def send(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job: Job, parts: RequestedParts) -> None:
        """Send an `ExpandedJob`. Raises a 400 `Problem` if the result cannot have one of the parts."""
        names = parts.names
        result_job, view, headers = await run_in(self._pool, _describe, job, names)
        links = self._links.result_links(req, job.job_id, self._host_clock() + LIFETIME)
        is_completed = job.state == JobState.COMPLETED
        pieces = partial(_pieces, view, result_job if is_completed else None, names, parts.image_filenames, links)
        in_child = is_completed and reads_content(names) and await run_in(self._pool, is_large, result_job)
        body = await build_body(self._dependencies, req, result_job, pieces, in_child=in_child)
        await body.send(resp)
        resp.content_type = falcon.MEDIA_JSON
        resp.set_headers(headers)


def get_tenant_job(job_id: UUID | None, reach: Reach) -> Job:
    """Return a job that is in reach. Raise `NotFound` if there is none or its document was deleted."""
    job = None if job_id is None else find_job(job_id)
    if job is None or not reach.covers(job.tenant, job.document.user_id) or job.document.deleted_at is not None:
        raise NotFound("Job not found")
    return job


def state_headers(job: Job) -> dict[str, str]:
    provenance = provenance_headers(job) if job.provenance and shows_result(job) else {}
    return {"Parsegate-State": str(job.state), **provenance}


def _describe(job: Job, names: Sequence[str]) -> tuple[Job, bytes, dict[str, str]]:
    """Return the job that holds the result, the response's field `job` as JSON, and the response's headers."""
    result_job = job
    if job.state == JobState.COMPLETED:
        # A re-parse by the provider replaces the earlier result.
        result_job = job_with_result(job)
        job.provenance = result_job.provenance
    completeness = completeness_of(result_job)
    view = with_parsegate_metadata(with_warnings(ParseJobResponse.from_job(job), completeness), job)
    if "usage" in names:
        view.usage = CreditsResponse(
            credits=settled_credits(job, job.state in FINAL and attempts.is_settled(job.job_id))
        )
    return result_job, json.dumps(view.to_json()).encode(), state_headers(job) | completeness_headers(completeness)


def _pieces(
    view: bytes,
    result_job: Job | None,
    names: Sequence[str],
    image_filenames: Collection[str],
    links: ResultLinks,
    store: Store,
) -> Iterator[bytes]:
    """An `ExpandedJob` as JSON. `result_job` is None unless the job has completed."""
    fields = null_fields(names)
    if result_job is not None:
        # A job's status stays available while its result can't be read.
        tolerated = () if fields else (ResultLost, StoreUnavailable)
        with suppress(*tolerated), open_parts(store, result_job) as parts:
            fields = expand(parts, names, image_filenames, links)
    return join_fields({"job": view, **fields})
