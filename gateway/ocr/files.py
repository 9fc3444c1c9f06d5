"""``/v1/files``: upload a file, look it up, get a link to it, and delete it, in the format of Mistral's API."""

from datetime import timedelta
from functools import partial
from typing import Final, Literal, Self

import falcon.asgi
from pydantic import BaseModel, Field

from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import validate_object
from gateway.http.parameters import IntParameter
from gateway.http.responses import Id, Omittable, ResponseModel
from gateway.http.threads import run_in
from gateway.http.uploads import UploadReceiver
from gateway.llamacloud import links
from gateway.llamacloud.views import parse_id
from gateway.openapi.description import FORM, json_response
from gateway.resource import Resource, operation, requires
from gateway.uploaded_files import UploadedFiles
from gateway.v1.documents.submission import FILE
from models.admin.tokens import TokenScope
from models.storage.files import get_file
from models.tables import UploadFile

EXPIRY: Final = IntParameter("expiry", "The lifetime of the URL in hours. Default: 24.", default=24, maximum=168)
MAX_LIFETIME_HOURS: Final = 100 * 365 * 24
"""Mistral documents no maximum. This one only keeps the time within what a date can hold."""


class OcrFileFields(BaseModel, extra="forbid"):
    """The text fields of an upload."""

    purpose: Literal["ocr"] = "ocr"
    visibility: Literal["workspace"] = Field("workspace", description="Every token of the tenant can use the file.")
    expiry: int | None = Field(
        None, ge=1, le=MAX_LIFETIME_HOURS, description="The number of hours after which the upload is deleted."
    )


class OcrFileForm(OcrFileFields):
    """A file to parse later."""

    file: FILE


class OcrFileResponse(ResponseModel):
    """An uploaded file. `created_at` and `expires_at` are Unix timestamps."""

    id: Id
    object: Literal["file"]
    bytes: int
    created_at: int
    filename: str
    purpose: Literal["ocr"]
    sample_type: Literal["ocr_input"]
    source: Literal["upload"]
    expires_at: Omittable[int] = None

    @classmethod
    def from_file(cls, file: UploadFile) -> Self:
        response = cls(
            id=file.file_id,
            object="file",
            bytes=file.bytes,
            created_at=int(file.created_at.timestamp()),
            filename=file.name,
            purpose="ocr",
            sample_type="ocr_input",
            source="upload",
        )
        if file.expires_at is not None:
            response.expires_at = int(file.expires_at.timestamp())
        return response


class OcrFileDetails(OcrFileResponse):
    """A file that was looked up. A deleted file is not found."""

    deleted: Literal[False]


class OcrFileUrlResponse(ResponseModel):
    """A temporary URL of a file."""

    url: str


class OcrFileDeletion(ResponseModel):
    """A deleted file."""

    id: str
    object: Literal["file"]
    deleted: bool


class OcrFiles(Resource):
    """``POST /v1/files``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._files = UploadedFiles(dependencies)
        self._uploads = UploadReceiver(
            self._store, self._pool, self._settings.max_file_bytes, OcrFileFields.model_fields
        )

    @requires(TokenScope.SUBMIT)
    @operation("uploadOcrFile", {200: json_response(OcrFileResponse)}, errors=(415, 422), body={FORM: OcrFileForm})
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Upload a file for OCR.

        Uploading is free. Pass the file's id or its URL to `POST /v1/ocr`.
        """
        async with self._uploads.receive(req) as upload:
            given = {name: values[0] for name, values in upload.fields.items()}
            if given.get("expiry") == "null":  # A form has no other way to send JSON's null.
                del given["expiry"]
            fields = validate_object(OcrFileFields, given)
            lifetime = None if fields.expiry is None else timedelta(hours=fields.expiry)
            save = partial(self._files.save, upload, bearer_of(req), fields.purpose, lifetime=lifetime)
            file = await run_in(self._pool, save)
        resp.media = OcrFileResponse.from_file(file)


class OcrFile(Resource):
    """``/v1/files/{file_id}``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._files = UploadedFiles(dependencies)

    @requires(TokenScope.READ)
    @operation("getOcrFile", {200: json_response(OcrFileDetails)}, errors=(404,))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Get an uploaded file's name, size and expiry."""
        file = await run_in(self._pool, get_file, parse_id(file_id), bearer_of(req).reach)
        resp.media = OcrFileDetails(**OcrFileResponse.from_file(file).to_json(), deleted=False)

    @requires(TokenScope.SUBMIT)
    @operation("deleteOcrFile", {200: json_response(OcrFileDeletion)}, errors=(404,))
    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Delete an uploaded file.

        Documents created from the file keep their own copy and their result.
        """
        await run_in(self._pool, self._files.delete, parse_id(file_id), bearer_of(req))
        resp.media = OcrFileDeletion(id=file_id, object="file", deleted=True)


class OcrFileUrl(Resource):
    """``GET /v1/files/{file_id}/url``."""

    def __init__(self, dependencies: Dependencies, signer: links.LinkSigner) -> None:
        super().__init__(dependencies)
        self._links = signer

    @requires(TokenScope.READ)
    @operation(
        "getOcrFileUrl", {200: json_response(OcrFileUrlResponse)}, errors=(400, 404), parameters=[EXPIRY.openapi]
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Get a temporary URL of an uploaded file.

        `POST /v1/ocr` recognizes the URL and reads the file without fetching it.
        """
        file = await run_in(self._pool, get_file, parse_id(file_id), bearer_of(req).reach)
        expires_at = self._host_clock() + timedelta(hours=EXPIRY.parse(req))
        resp.media = OcrFileUrlResponse(url=self._links.sign(req, links.FILE, file.file_id, expires_at))
