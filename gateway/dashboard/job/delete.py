"""Deletes a job's document, after a page that says what is removed."""

from __future__ import annotations

from typing import Any
from uuid import UUID

import falcon.asgi

from domain.job.states import FINAL
from gateway.dashboard.frame import Page, redirect
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.session import current_session, read_form
from gateway.http.authorization import changeable_job
from gateway.resource import requires
from gateway.v1.documents.erasure import Eraser
from models.admin.tokens import TokenScope
from models.jobs.records import states_of_document
from models.jobs.sent_files import was_document_sent


class DeleteDocumentPage(Page):
    """``/dashboard/jobs/{job_id}/delete``."""

    @requires(TokenScope.SUBMIT)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Ask for confirmation."""

        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            job = changeable_job(job_id, viewer.bearer)
            states = states_of_document(job.document_id)
            return {
                "job": job,
                "jobs": len(states),
                "unfinished": sum(state not in FINAL for state in states),
                "was_sent": was_document_sent(job.document_id),
            }

        await self._render_page(req, resp, "job_delete.html", load)

    @requires(TokenScope.SUBMIT)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Delete the document, like ``DELETE /v1/documents/{job_id}``."""
        await read_form(req, current_session(req))
        await Eraser(self._dependencies).delete(req, job_id)
        redirect(resp, f"{JOBS_PATH}?done=deleted")
