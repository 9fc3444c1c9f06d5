"""Submits each file of the upload form as a job of its own."""

from contextlib import suppress
from io import BytesIO
from typing import Any, Final
from uuid import NAMESPACE_OID, uuid5

import falcon.asgi

from domain.errors import DocumentRefused, StoreUnavailable, Waiting
from domain.job.document_extensions import has_document_extension
from domain.job.documents import NON_DOCUMENT
from domain.job.known_files import KnownFiles, Restriction, restricted_fields
from domain.job.non_documents import refusal_of_unknown_type
from domain.job.submission import Submission
from domain.settings import Mode
from gateway.dashboard.joblist.outcomes import ITEM_ERRORS, ActionResult
from gateway.dashboard.session import FORM_KEY, check_form_key, current_session
from gateway.dashboard.words.local_files import LOCAL_MODE, PRIVATE_KEY, PUBLIC_KEY
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.forms import Fields
from gateway.http.threads import run_in
from gateway.http.uploads import RefusedFile, Upload, UploadReceiver
from gateway.resource import Service
from gateway.v1.documents.resource import accept_document, first_step, uploaded_fields
from gateway.v1.documents.submission import FIELDS, SubmissionValidator, text_size
from gateway.v1.money.page_counts import PageCounter
from models.jobs.local_choices import find_known_files
from models.jobs.records import Accepted, upload_path
from models.tables import Job
from parsegate_local.file_types.file_kind import HEAD_BYTES, file_suffix
from parsegate_local.file_types.public_keys import detect_public_key

MAX_FILES: Final = 500
UNNAMED: Final = "(no name)"


class FileSubmitter(Service):
    """Streams a form's files to the store and submits them by the rules of ``parsegate submit``."""

    def __init__(self, dependencies: Dependencies, counting: PageCounter) -> None:
        super().__init__(dependencies)
        self._counting = counting
        self._validator = SubmissionValidator(dependencies.settings)
        limit = dependencies.settings.max_file_bytes
        fields = FIELDS | {FORM_KEY}
        self._uploads = UploadReceiver(dependencies.store, dependencies.pool, limit, fields)

    async def submit(self, req: falcon.asgi.Request) -> tuple[Fields, list[ActionResult]]:
        """Return the form's fields and each file's outcome. Raise `RequestRejected` if the form itself is invalid."""
        async with self._uploads.receive_many(req, MAX_FILES) as (fields, files):
            keys = fields.pop(FORM_KEY, [])
            check_form_key(keys[0] if len(keys) == 1 else "", current_session(req))
            hashes = [file.content.sha256 for file in files if isinstance(file, Upload)]
            known = await run_in(self._pool, find_known_files, hashes, bearer_of(req).reach.with_colleagues())
            return fields, [await self._submit_one(req, file, known, is_alone=len(files) == 1) for file in files]

    async def _submit_one(
        self, req: falcon.asgi.Request, file: Upload | RefusedFile, known: KnownFiles, *, is_alone: bool
    ) -> ActionResult:
        name = file.filename or UNNAMED
        if isinstance(file, RefusedFile):
            return ActionResult.from_error(name, file.error)
        restriction = known.restriction_of(file.content.sha256)

        def validate() -> Submission:
            fields = _fields_of(file, is_alone=is_alone) | {"documents_only": True}
            return self._validator.validate(req, restricted_fields(fields, restriction))

        try:
            submission = await self._dependencies.read(req, text_size(file.fields), validate)
            await self._check_type(file, submission)
            accepted = await run_in(self._pool, self._accept, submission, file, bearer_of(req).name)
        except ITEM_ERRORS as error:
            return ActionResult.from_error(name, error)
        job = accepted.job
        await self._dependencies.enqueue_job(first_step(job), job)
        return ActionResult(name, job.job_id, stays_local=await self._why_local(job, submission, restriction))

    async def _check_type(self, file: Upload, submission: Submission) -> None:
        """Raise `DocumentRefused` for a file that no parser reads, such as a ZIP archive. Its job could only fail."""
        filename = submission.display_name
        if has_document_extension(filename):
            return
        try:
            counted = await self._counting.count_stored(self._store, file.path, filename, submission.tenant)
        except (*ITEM_ERRORS, StoreUnavailable, Waiting):
            return  # Its job checks it again.
        if counted.has_unknown_type and counted.in_mode_of(submission).pages.kind == NON_DOCUMENT:
            message = refusal_of_unknown_type(filename, has_private_key=counted.has_private_key)
            raise DocumentRefused(message, reason="UNSUPPORTED_FILE_TYPE")

    async def _why_local(self, job: Job, submission: Submission, restriction: Restriction | None) -> str | None:
        """The key in `WHY_LOCAL` for a job that is not uploaded. Its own page says so too, if counting fails here."""
        if restriction is Restriction.TAG:
            return restriction
        if submission.only_if_local or (job.mode is Mode.LOCAL and restriction is None):
            return LOCAL_MODE
        with suppress(*ITEM_ERRORS, StoreUnavailable, Waiting):
            return await self._find_local_kind(job, submission) or restriction
        return restriction

    async def _find_local_kind(self, job: Job, submission: Submission) -> str | None:
        path = upload_path(job.document)
        filename = job.document.filename
        if file_suffix(filename) == ".pdf" and await run_in(self._pool, self._store.read_head, path, 4) == b"%PDF":
            return None  # Counting it would take longer than its upload.
        counted = await self._counting.count_stored(self._store, path, filename, job.tenant)
        if counted.has_private_key:
            return PRIVATE_KEY
        priced = counted.in_mode_of(submission)
        if not priced.has_local_kind:
            return None
        head = await run_in(self._pool, self._store.read_head, path, HEAD_BYTES)
        return PUBLIC_KEY if detect_public_key(BytesIO(head)) else priced.pages.kind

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
