"""Submits each file of the upload form as a job of its own."""

from __future__ import annotations

from typing import Any, Final
from uuid import NAMESPACE_OID, uuid5

import falcon.asgi

from domain.job.submission import Submission
from gateway.dashboard.joblist.outcomes import ITEM_ERRORS, ActionResult
from gateway.dashboard.session import FORM_KEY, check_form_key, current_session
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.forms import Fields
from gateway.http.threads import run_in
from gateway.http.uploads import RefusedFile, Upload, UploadReceiver
from gateway.resource import Service
from gateway.v1.documents.resource import accept_document, first_step, uploaded_fields
from gateway.v1.documents.submission import FIELDS, SubmissionValidator, text_size
from models.jobs.records import Accepted

MAX_FILES: Final = 500
UNNAMED: Final = "(no name)"


class FileSubmitter(Service):
    """Streams a form's files to the store and submits them like ``POST /v1/documents``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._validator = SubmissionValidator(dependencies.settings)
        limit = dependencies.settings.max_file_bytes
        fields = FIELDS | {FORM_KEY}
        self._uploads = UploadReceiver(dependencies.store, dependencies.pool, limit, fields)

    async def submit(self, req: falcon.asgi.Request) -> tuple[Fields, list[ActionResult]]:
        """Return the form's fields and each file's outcome. Raise `RequestRejected` if the form itself is invalid."""
        async with self._uploads.receive_many(req, MAX_FILES) as (fields, files):
            keys = fields.pop(FORM_KEY, [])
            check_form_key(keys[0] if len(keys) == 1 else "", current_session(req))
            return fields, [await self._submit_one(req, file, is_alone=len(files) == 1) for file in files]

    async def _submit_one(
        self, req: falcon.asgi.Request, file: Upload | RefusedFile, *, is_alone: bool
    ) -> ActionResult:
        name = file.filename or UNNAMED
        if isinstance(file, RefusedFile):
            return ActionResult.from_error(name, file.error)
        try:
            submission = await self._dependencies.read(
                req, text_size(file.fields), lambda: self._validator.validate(req, _fields_of(file, is_alone=is_alone))
            )
            accepted = await run_in(self._pool, self._accept, submission, file, bearer_of(req).name)
        except ITEM_ERRORS as error:
            return ActionResult.from_error(name, error)
        await self._dependencies.enqueue_job(first_step(accepted.job), accepted.job)
        return ActionResult(name, accepted.job.job_id)

    def _accept(self, submission: Submission, upload: Upload, initiator: str) -> Accepted:
        store, quotas = self._store, self._settings.storage_quotas
        return accept_document(submission, upload, store, quotas, initiator=initiator, now=self._clock())


def _fields_of(upload: Upload, *, is_alone: bool) -> dict[str, Any]:
    """Give each of several files an id that stays the same if the form is sent again."""
    fields = uploaded_fields(upload)
    if not is_alone and "document_id" in fields:
        identity = f"{fields['document_id']}/{upload.filename}/{upload.content.sha256}"
        fields["document_id"] = uuid5(NAMESPACE_OID, identity)
    return fields
