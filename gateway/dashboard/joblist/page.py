"""The job list, and the form that submits files."""

import asyncio
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import replace
from typing import Any, Final
from urllib.parse import parse_qs, urlsplit
from uuid import uuid4

import falcon.asgi

from domain.errors import RequestRejected
from domain.job.states import JobState
from domain.money.pricing import DEFAULT_TIER
from domain.settings import Mode
from domain.wire.charsets import codec_name
from gateway.dashboard.form_errors import InvalidFields
from gateway.dashboard.frame import Page, redirect, single_param, text_params
from gateway.dashboard.job_view import JOBS_PATH, job_views
from gateway.dashboard.joblist.kept_page import KEPT_PATH
from gateway.dashboard.joblist.outcomes import ActionResult
from gateway.dashboard.joblist.search import PARAMETERS, job_filter
from gateway.dashboard.joblist.upload import MAX_FILES, FileSubmitter
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.return_paths import page_of_form
from gateway.dashboard.sent_notes import describe_uploads
from gateway.dashboard.words.encodings import COMMON_ENCODINGS, UNKNOWN_ENCODING
from gateway.dashboard.words.local_files import LOCAL_MODE
from gateway.dependencies import Dependencies
from gateway.http.forms import Fields
from gateway.resource import requires
from gateway.v1.documents.filters import decode_cursor, encode_cursor
from gateway.v1.money.page_counts import PageCounter
from models.admin.tokens import TokenScope
from models.jobs.listing import list_jobs

PAGE_SIZE: Final = 50


class JobsPage(Page):
    """``/dashboard/jobs``."""

    def __init__(self, dependencies: Dependencies, searches: asyncio.Semaphore, counting: PageCounter) -> None:
        super().__init__(dependencies)
        self._files = FileSubmitter(dependencies, counting)
        self._upload_page = UploadPage(dependencies)
        self._searches = searches

    @requires(TokenScope.READ)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the jobs that match the search, newest first."""
        search, after = text_params(req, PARAMETERS), decode_cursor(single_param(req, "cursor") or "")

        def load_forms(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            upload = _upload_form({}, self._dependencies.read_mode().mode, formatter)
            return {"filters": search, "states": list(JobState), "upload": upload}

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            filters = job_filter(search, viewer, formatter)
            lists_sent = bool(filters.is_sent)
            jobs = list_jobs(replace(filters, with_deleted_uploads=lists_sent), PAGE_SIZE + 1, after)
            uploads = describe_uploads([job.job_id for job in jobs], viewer.reach, formatter) if lists_sent else {}
            return load_forms(viewer, formatter) | {
                "jobs": job_views(jobs[:PAGE_SIZE], formatter, viewer.reach),
                "uploads": uploads,
                "more": encode_cursor(jobs[PAGE_SIZE - 1]) if len(jobs) > PAGE_SIZE else None,
                "is_later": after is not None,
                "whose": viewer.describe_within(search["tenant"]),
                "budget": filters.waits_for,
            }

        try:
            async with self._searches if search["q"] else nullcontext():
                await self._render_page(req, resp, "joblist/jobs.html", load)
        except InvalidFields as error:
            await self._render_page(req, resp, "joblist/jobs.html", load_forms, form_error=error)
            resp.status = falcon.HTTP_400

    @requires(TokenScope.SUBMIT)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Submit the uploaded files. One file leads to its job, and several to a list of their outcomes."""
        try:
            fields, outcomes = await self._files.submit(req)
        except RequestRejected as error:
            await self._upload_page.show(req, resp, parse_qs(urlsplit(page_of_form(req)).query), error)
            return
        if any(name and codec_name(name) is None for name in fields.get("encoding", [])):  # Every file was refused.
            await self._upload_page.show(req, resp, fields, InvalidFields({"encoding": UNKNOWN_ENCODING}))
        elif len(outcomes) > 1:
            await self._render_page(
                req, resp, "joblist/outcomes.html", lambda *_: _summary(outcomes), address=KEPT_PATH
            )
        elif outcomes[0].problem is None:
            why = outcomes[0].stays_local
            done = "ordered" if why in (None, LOCAL_MODE) else why  # The job's page shows local mode in any case.
            redirect(resp, f"{JOBS_PATH}/{outcomes[0].job_id}?done={done}")
        else:
            await self._upload_page.show(req, resp, fields, InvalidFields({"file": outcomes[0].problem}))


class UploadPage(Page):
    """``GET /dashboard/upload``. Its form is sent to the job list's address."""

    @requires(TokenScope.SUBMIT)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Show the form. Query parameters choose its options, as after a new login."""
        await self.show(req, resp, parse_qs(req.query_string))

    async def show(
        self,
        req: falcon.asgi.Request,
        resp: falcon.asgi.Response,
        chosen: Fields,
        form_error: RequestRejected | None = None,
    ) -> None:
        """Show the form with the options that were `chosen`."""

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            mode = self._dependencies.read_mode().mode
            return {"upload": _upload_form(chosen, mode, formatter)}

        await self._render_page(req, resp, "joblist/upload.html", load, form_error=form_error)


def _upload_form(chosen: Fields, mode: Mode, formatter: Formatter) -> dict[str, Any]:
    page_prices = formatter.settings.prices_at(formatter.now).tiers
    return {
        "new_id": uuid4(),  # a form that is sent twice creates each job once
        "tiers": {tier: formatter.amount(price) for tier, price in page_prices.items()},
        "tier": chosen.get("tier", [DEFAULT_TIER])[0],
        "routing": chosen.get("routing", [formatter.settings.routing])[0],
        "encoding": chosen.get("encoding", [""])[0],
        "encodings": COMMON_ENCODINGS,
        "is_local": mode is Mode.LOCAL,
        "max_files": MAX_FILES,
    }


def _summary(outcomes: Sequence[ActionResult]) -> dict[str, Any]:
    return {"outcomes": outcomes, "noun": "file", "verb": "submitted", "back": JOBS_PATH}
