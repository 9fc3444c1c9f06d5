"""The pages about documents: the list with its search, one job's story, and what may be done there."""

from __future__ import annotations

import asyncio
import hmac
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import urlencode
from uuid import UUID, uuid4

import falcon
import falcon.asgi

from domain.errors import OrderConflict, OrderRefused
from domain.job.completeness import Completeness
from domain.job.states import FINAL, JobState
from domain.job.submission import Order
from domain.money.pricing import TIERS
from domain.ratelimit.policy import limits_of
from domain.wire.dead_letters import MALFORMED_ORDER
from domain.wire.strict_json import check_text
from gateway.dashboard.frame import NONE, Page, go_to, one_of
from gateway.dashboard.money import Amount, Reader, Writer
from gateway.dashboard.session import FOREIGN_FORM, FORM_KEY, read_form, session_of
from gateway.dashboard.timeline import story_of
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import visible_job
from gateway.http.problems import Problem, sentence
from gateway.http.threads import run_in
from gateway.http.uploads import Upload, UploadDesk
from gateway.v1.documents.actions import JobCancel, JobRetry
from gateway.v1.documents.filters import MOST_SEARCHES, MOST_TEXT, cursor_of, place_at
from gateway.v1.documents.resource import place, uploaded_fields
from gateway.v1.documents.submission import FIELDS, OrderDesk, text_size
from gateway.v1.results.resource import Result
from models.admin.tokens import Bearer, Scope
from models.jobs.listing import Wanted, list_jobs
from models.jobs.queue_position import queue_place_of
from models.jobs.records import Accepted
from models.jobs.redo import WITHOUT_RESULT, with_result
from models.storage.completeness import completeness_by_job, completeness_of
from models.tables import Job

SHOWN: Final = 50
"""Jobs on a page of the list."""
JOBS: Final = "/dashboard/jobs"


@dataclass(frozen=True)
class JobSeen:
    """A job in the list.

    Args:
        says: why it waits, or how it failed; None if there is nothing to say.
        warnings: what its result lacks.
    """

    job_id: UUID
    filename: str
    tenant: str
    state: JobState
    provenance: str | None
    tier: str
    pages: str
    cost: Amount
    ordered: str
    says: str | None
    warnings: Sequence[str]

    @classmethod
    def of(cls, job: Job, writer: Writer, completeness: Completeness) -> JobSeen:
        """A job as it is shown."""
        counted = job.parsed_pages if job.parsed_pages is not None else job.pages
        is_ceiling = job.parsed_pages is None and job.pages_guessed
        return cls(
            job.job_id,
            job.document.filename,
            job.tenant,
            JobState(job.state),
            job.provenance,
            job.tier,
            "" if counted is None else f"at most {counted}" if is_ceiling else str(counted),
            writer.amount(job.cost),
            writer.time(job.created_at),
            job.message,
            completeness["warnings"],
        )


class JobsPage(Page):
    """``/dashboard/jobs``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.READ, "POST": Scope.SUBMIT}

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._orders = OrderDesk(dependencies.settings)
        self._searches = asyncio.Semaphore(MOST_SEARCHES)
        limit, fields = dependencies.settings.max_file_bytes, FIELDS | {FORM_KEY}
        self._uploads = UploadDesk(dependencies.store, dependencies.pool, limit, fields)

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Jobs, newest first, as they were searched for."""
        await self._list(req, resp)

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Order the file of the form, and show its job.

        Raises:
            Problem: 400, 403 the form belongs to another session, 415.
            StoreUnavailable: it can't be taken now.
        """
        try:
            async with self._uploads.receive(req) as upload:
                keys = upload.fields.pop(FORM_KEY, [])
                if len(keys) != 1 or not hmac.compare_digest(keys[0].encode(), session_of(req).form_key.encode()):
                    raise Problem(403, "foreign_form", FOREIGN_FORM)
                order = await self._dependencies.read(
                    req, text_size(upload.fields), lambda: self._orders.order(req, uploaded_fields(upload))
                )
                accepted = await run_in(self._dependencies.pool, self._place, order, upload, bearer_of(req))
        except (OrderRefused, OrderConflict) as error:
            await self._list(req, resp, sentence(str(error)))
            return
        await self._dependencies.nudge_job("check_budget", accepted.job)
        go_to(resp, f"{JOBS}/{accepted.job.job_id}?done=ordered")

    def _place(self, order: Order, upload: Upload, bearer: Bearer) -> Accepted:
        now = self._dependencies.clock()
        return place(order, upload, self._dependencies.store, who=bearer.name, now=now)

    async def _list(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, fault: str | None = None) -> None:
        said = {name: (one_of(req, name) or "").strip()[:MOST_TEXT] for name in ("q", "state", "tenant")}
        after = place_at(one_of(req, "cursor") or "")
        for name, text in said.items():
            try:
                check_text(text)
            except ValueError as error:
                raise Problem(400, "bad_parameter", f"Invalid search parameter '{name}': {error}.") from None

        def look(reader: Reader, writer: Writer) -> dict[str, Any]:
            tenant = (said["tenant"] or None) if reader.is_admin else reader.bearer.tenant
            states = [JobState(said["state"])] if said["state"] in set(JobState) else None
            wanted = Wanted(tenant=tenant, states=states, text=said["q"] or None, user_id=reader.user_id)
            found = list_jobs(wanted, SHOWN + 1, after)
            completeness = completeness_by_job(found)
            asked = {name: text for name, text in said.items() if text}
            return {
                "jobs": [JobSeen.of(job, writer, completeness[job.job_id]) for job in found[:SHOWN]],
                "more": urlencode(asked | {"cursor": cursor_of(found[SHOWN - 1])}) if len(found) > SHOWN else None,
                "is_later": after is not None,
                "said": said,
                "new_id": uuid4(),  # a form that is sent twice orders once
                "states": list(JobState),
                "tiers": list(TIERS),
                "whose": reader.words,
                "is_admin": reader.is_admin,
                "may_order": reader.bearer.may(Scope.SUBMIT),
            }

        # A text is looked for in every name: a few who do that must not keep the others waiting.
        async with self._searches if said["q"] else nullcontext():
            await self._show(req, resp, "jobs.html", look, fault=fault)


class JobPage(Page):
    """``GET /dashboard/jobs/{job_id}``."""

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """A job's whole story.

        Raises:
            NotFound: there is none that the session sees.
            Problem: 410, it was deleted.
        """

        def look(reader: Reader, writer: Writer) -> dict[str, Any]:
            job = visible_job(job_id, reader.bearer)
            waits = queue_place_of(job, limits_of(self._dependencies.settings), writer.now)
            state, may_change = JobState(job.state), reader.bearer.may(Scope.SUBMIT)
            is_own = reader.bearer.user_id in (None, job.document.user_id)
            return {
                "story": [
                    (writer.second(moment.at), moment) for moment in story_of(job_id, writer, is_admin=reader.is_admin)
                ],
                "job": job,
                "seen": JobSeen.of(job, writer, completeness_of(with_result(job))),
                "estimate": None if job.estimate is None else writer.amount(job.estimate),
                "before": waits.before,
                "starts": None if waits.starts_at is None else writer.time(waits.starts_at),
                "may_cancel": may_change and is_own and state not in FINAL,
                "may_retry": may_change and is_own and state in WITHOUT_RESULT and job.reason != MALFORMED_ORDER,
            }

        await self._show(req, resp, "job.html", look)


class JobCancelled(Page):
    """``POST /dashboard/jobs/{job_id}/cancel``."""

    scopes: Mapping[str, Scope] | None = {"POST": Scope.SUBMIT}

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Cancel a job, as ``POST /v1/documents/{job_id}/cancel`` does.

        Raises:
            NotFound, Problem, OrderConflict: as there.
        """
        await read_form(req, session_of(req))
        await run_in(self._dependencies.pool, JobCancel(self._dependencies).cancel, job_id, bearer_of(req))
        go_to(resp, f"{JOBS}/{job_id}?done=cancelled")


class JobRetried(Page):
    """``POST /dashboard/jobs/{job_id}/retry``."""

    scopes: Mapping[str, Scope] | None = {"POST": Scope.SUBMIT}

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Order the document of a job again, as ``POST /v1/documents/{job_id}/retry`` does.

        Raises:
            NotFound, Problem, OrderConflict: as there.
        """
        await read_form(req, session_of(req))
        job = await JobRetry(self._dependencies).retry(job_id, bearer_of(req))
        go_to(resp, f"{JOBS}/{job.job_id}?done=retried")


class JobResult(Result):
    """``GET /dashboard/jobs/{job_id}/result``: the same as on ``/v1``, for who has logged in."""

    operations = NONE
