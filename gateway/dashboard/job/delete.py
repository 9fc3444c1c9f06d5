"""Deletes a job's document, after a page that says what is removed and what stays."""

from collections.abc import Sequence
from contextlib import suppress
from hashlib import sha256
from typing import Any
from urllib.parse import urlencode
from uuid import UUID

import falcon.asgi

from domain.errors import NotFound, RequestConflict
from domain.job.states import FINAL
from gateway.dashboard.frame import Page, redirect, text_params
from gateway.dashboard.job_view import JOBS_PATH
from gateway.dashboard.joblist.search import PARAMETERS
from gateway.dashboard.money import Formatter, Viewer
from gateway.dashboard.sent_notes import describe_uploads
from gateway.dashboard.session import current_session, read_form
from gateway.http.auth import bearer_of
from gateway.http.authorization import changeable_job, check_user, may_change, visible_or_deleted_job
from gateway.http.threads import run_in
from gateway.resource import requires
from gateway.uploaded_files import UploadedFiles
from gateway.v1.documents.erasure import Eraser
from models.admin.tokens import Bearer, TokenScope
from models.jobs.records import states_of_document
from models.jobs.sent_files import was_document_sent
from models.storage.files import find_files_of
from models.tables import UploadFile


class DeleteDocumentPage(Page):
    """``/dashboard/jobs/{job_id}/delete``."""

    @requires(TokenScope.SUBMIT)
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Ask for confirmation."""
        await self._ask(req, resp, job_id)

    @requires(TokenScope.SUBMIT)
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID) -> None:
        """Delete the document, like ``DELETE /v1/documents/{job_id}``, and its uploaded files if that was chosen.

        The query has the filters of the job list to return to.
        """
        fields = await read_form(req, current_session(req))
        filters = {name: text for name, text in text_params(req, (*PARAMETERS, "cursor")).items() if text}
        done = "deleted"
        # The files go first: after an error, this page is still there for another try.
        if "files" in fields:
            try:
                await run_in(self._pool, self._delete_files, job_id, fields["files"], bearer_of(req))
            except RequestConflict as error:
                await self._ask(req, resp, job_id, error)
                return
            done = "deleted_with_files"
        await Eraser(self._dependencies).delete(req, job_id)
        redirect(resp, f"{JOBS_PATH}?{urlencode({**filters, 'done': done})}")

    async def _ask(
        self, req: falcon.asgi.Request, resp: falcon.asgi.Response, job_id: UUID, error: RequestConflict | None = None
    ) -> None:
        def load(viewer: Viewer, formatter: Formatter) -> dict[str, Any]:
            job = changeable_job(job_id, viewer.bearer)
            states = states_of_document(job.document_id)
            files = find_files_of(job, viewer.reach)
            deletable = _deletable(files, viewer.bearer)
            return {
                "job": job,
                "jobs": len(states),
                "unfinished": sum(state not in FINAL for state in states),
                "was_sent": was_document_sent(job.document_id),
                "upload": describe_uploads([job_id], viewer.reach, formatter).get(job_id),
                "files": [(file, formatter.time(file.created_at)) for file in files],
                "deletable": deletable,
                "fingerprint": _fingerprint(deletable),
            }

        await self._render_page(req, resp, "job_delete.html", load, form_error=error)

    def _delete_files(self, job_id: UUID, fingerprint: str, bearer: Bearer) -> None:
        """Delete the uploaded files. Raises `RequestConflict` if they are not those that the page offered to delete."""
        job = visible_or_deleted_job(job_id, bearer)
        check_user(job.document.user_id, bearer)
        files = _deletable(find_files_of(job, bearer.reach), bearer)
        if files and fingerprint != _fingerprint(files):
            raise RequestConflict("The uploaded files have changed, so nothing was deleted. Check them again.")
        for file in files:
            with suppress(NotFound):  # It was deleted meanwhile.
                UploadedFiles(self._dependencies).delete(file.file_id, bearer)


def _deletable(files: Sequence[UploadFile], bearer: Bearer) -> list[UploadFile]:
    return [file for file in files if may_change(file.user_id, bearer)]


def _fingerprint(files: Sequence[UploadFile]) -> str:
    """Identify a list of files in one form field, however long it is."""
    return sha256(b"".join(file.file_id.bytes for file in files)).hexdigest()
