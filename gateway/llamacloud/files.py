"""``/api/v1/beta/files``: upload, list, query, get, delete, and a link to the content."""

import json
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable, Mapping
from datetime import timedelta
from typing import Annotated, Any, Final, Literal
from uuid import UUID

import falcon.asgi
from pydantic import BaseModel, Field

from domain.clock import parse_utc
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import parse_json, validate_object
from gateway.http.parameters import ChoiceParameter, IntParameter, ListParameter, TextParameter
from gateway.http.responses import (
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.http.uploads import Upload, UploadReceiver
from gateway.llamacloud.links import LIFETIME_S, MAX_LIFETIME_S, LinkSigner
from gateway.llamacloud.parameters import INVALID, MAX_DIGITS, MAX_PAGE_SIZE, PAGE_SIZE, PAGE_TOKEN, parse_ids
from gateway.llamacloud.views import FileResponse, parse_id
from gateway.openapi.description import FORM, JSON, NO_CONTENT, json_response
from gateway.resource import Resource, operation, requires
from gateway.uploaded_files import UploadedFiles
from gateway.v1.documents.submission import FILE
from models.admin.tokens import Bearer, TokenScope
from models.storage.files import SORT_KEYS, FileFilter, get_file, list_files
from models.tables import UploadFile

PURPOSES: Final = ("user_data", "parse", "extract", "split", "classify", "sheet", "agent_app")
"""SDK, `FileCreateParams.purpose`."""
FIELDS: Final = frozenset({"purpose", "external_file_id", "project_id"})
MAX_QUERY: Final = 64 * 1024
MAX_EXTERNAL_ID_CHARS: Final = 255
ExternalId = Annotated[str, Field(max_length=MAX_EXTERNAL_ID_CHARS)]

ORDER_BY: Final = ChoiceParameter(
    "order_by", "The sort key. Default: `created_at`.", choices=SORT_KEYS, is_exact=True, rejection=INVALID
)
EXTERNAL_ID: Final = TextParameter("external_file_id", "Return only files with this external id.", rejection=INVALID)
FILE_NAME: Final = TextParameter("file_name", "Return only files with this name.", rejection=INVALID)
FILE_IDS: Final = ListParameter("file_ids", "Return only files with these ids.", rejection=INVALID)
LIFETIME: Final = IntParameter(
    "expires_at_seconds",
    f"The lifetime of the URL in seconds. Default: {LIFETIME_S}.",
    default=LIFETIME_S,
    maximum=MAX_LIFETIME_S,
    max_digits=MAX_DIGITS,
    rejection=INVALID,
)


class FileFields(BaseModel, extra="forbid"):
    """The text fields of an upload."""

    purpose: Literal[PURPOSES]  # type: ignore[valid-type]
    external_file_id: ExternalId = ""
    project_id: str = ""


class FileForm(FileFields):
    """A file and its purpose. An empty field counts as omitted."""

    file: FILE


class FilesFilter(BaseModel):
    """Filters for a file query."""

    external_file_id: str | None = None
    file_name: str | None = None
    file_ids: Annotated[list[str], Field(fail_fast=True)] | None = None


class FileQueryRequest(BaseModel):
    """A file query: filters and pagination."""

    filter: FilesFilter | None = None
    page_size: Annotated[int, Field(ge=1, strict=True)] | None = None
    page_token: str | None = None


class FileListResponse(ResponseModel):
    """A page of files. `next_page_token` is null on the last page."""

    items: list[FileResponse]
    next_page_token: str | None
    total_size: None


class DownloadUrlResponse(ResponseModel):
    """A temporary download URL."""

    url: str
    expires_at: Time
    form_fields: None


class Files(Resource):
    """``POST``, ``GET /api/v1/beta/files``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._uploads = UploadReceiver(self._store, self._pool, dependencies.settings.max_file_bytes, FIELDS)
        self._files = UploadedFiles(dependencies)

    @requires(TokenScope.SUBMIT)
    @operation("uploadFile", {200: json_response(FileResponse)}, errors=(413, 415, 422), body={FORM: FileForm})
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Upload a file.

        Uploading is free. The file is not sent to the provider until you create a parse job for it.

        Raises:
            Problem: 400.
            RequestRejected: 413, 422.
            StoreUnavailable: 503.
        """
        bearer = bearer_of(req)
        async with self._uploads.receive(req) as upload:
            resp.media = await run_in(self._pool, self._save, upload, bearer)

    def _save(self, upload: Upload, bearer: Bearer) -> FileResponse:
        given = {name: values[0] for name, values in upload.fields.items() if values[0]}
        fields = validate_object(FileFields, given)
        file = self._files.save(upload, bearer, fields.purpose, fields.external_file_id or None)
        return FileResponse.from_file(file)

    @requires(TokenScope.READ)
    @operation(
        "listFiles",
        {200: json_response(FileListResponse)},
        errors=(422,),
        parameters=[
            parameter.openapi for parameter in (ORDER_BY, EXTERNAL_ID, FILE_NAME, FILE_IDS, PAGE_SIZE, PAGE_TOKEN)
        ],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the tenant's files.

        Raises:
            Problem: 422.
        """
        order_by = ORDER_BY.parse(req) or SORT_KEYS[0]
        file_ids = FILE_IDS.parse(req)
        file_filter = FileFilter(
            bearer_of(req).tenant_reach,
            EXTERNAL_ID.parse(req),
            parse_ids(file_ids) if file_ids else None,
            FILE_NAME.parse(req),
        )
        size = PAGE_SIZE.parse(req)
        token = PAGE_TOKEN.parse(req)
        resp.media = await run_in(self._pool, _list_page, file_filter, order_by, size, token)


class FilesQuery(Resource):
    """``POST /api/v1/beta/files/query``: deprecated by LlamaCloud in favour of the list; older clients call it."""

    @requires(TokenScope.READ)
    @operation(
        "queryFiles",
        {200: json_response(FileListResponse)},
        errors=(415, 422),
        parameters=[PAGE_SIZE.openapi],
        body={JSON: FileQueryRequest},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Query the tenant's files.

        Raises:
            Problem: 400, 415, 422.
        """
        body = await self._dependencies.read_json(req, MAX_QUERY, 'Send a JSON body, such as {"filter": {...}}.')
        query = validate_object(FileQueryRequest, body)
        filters = query.filter or FilesFilter()
        file_ids = None if filters.file_ids is None else parse_ids(filters.file_ids)
        file_filter = FileFilter(bearer_of(req).tenant_reach, filters.external_file_id, file_ids, filters.file_name)
        default_size = PAGE_SIZE.parse(req)
        size = min(query.page_size or default_size, MAX_PAGE_SIZE)
        resp.media = await run_in(self._pool, _list_page, file_filter, "created_at", size, query.page_token)


class FileItem(Resource):
    """``GET``, ``DELETE /api/v1/beta/files/{file_id}``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._files = UploadedFiles(dependencies)

    @requires(TokenScope.READ)
    @operation("getFile", {200: json_response(FileResponse)}, errors=(404,))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Get a file's metadata.

        Raises:
            NotFound: 404.
        """
        resp.media = FileResponse.from_file(await run_in(self._pool, get_file, parse_id(file_id), bearer_of(req).reach))

    @requires(TokenScope.SUBMIT)
    @operation("deleteFile", {204: NO_CONTENT}, errors=(403, 404))
    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Delete a file.

        Documents created from the file keep their own copy.

        Raises:
            NotFound: 404.
            Problem: 403, the token is bound to a user, and the file is not that user's.
        """
        await run_in(self._pool, self._files.delete, parse_id(file_id), bearer_of(req))
        resp.status = falcon.HTTP_204


class FileContent(Resource):
    """``GET /api/v1/beta/files/{file_id}/content``."""

    def __init__(self, dependencies: Dependencies, links: LinkSigner) -> None:
        super().__init__(dependencies)
        self._links = links

    @requires(TokenScope.READ)
    @operation(
        "getFileContent", {200: json_response(DownloadUrlResponse)}, errors=(404, 422), parameters=[LIFETIME.openapi]
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Get a temporary download URL for a file.

        Raises:
            NotFound: 404.
            Problem: 422.
        """
        file = await run_in(self._pool, get_file, parse_id(file_id), bearer_of(req).reach)
        seconds = LIFETIME.parse(req)
        expires_at = self._host_clock() + timedelta(seconds=seconds)
        url = self._links.sign(req, "file", file.file_id, expires_at)
        resp.media = DownloadUrlResponse(url=url, expires_at=expires_at, form_fields=None)


def _list_page(file_filter: FileFilter, order_by: str, size: int, token: str | None) -> FileListResponse:
    files = list_files(file_filter, order_by, size + 1, None if token is None else _decode_page_token(token, order_by))
    page = files[:size]
    next_token = _encode_page_token(page[-1], order_by) if len(files) > size else None
    return FileListResponse(
        items=[FileResponse.from_file(file) for file in page], next_page_token=next_token, total_size=None
    )


def _encode_page_token(file: UploadFile, order_by: str) -> str:
    """Encode the sort position itself, because the file may be deleted before the next page is requested."""
    key = {"created_at": file.created_at.isoformat(), "name": file.name, "id": str(file.file_id)}[order_by]
    return urlsafe_b64encode(json.dumps([order_by, key, str(file.file_id)]).encode()).decode()


def _decode_page_token(token: str, order_by: str) -> tuple[Any, UUID]:
    try:
        # The token is untrusted input.
        token_order, key, file_id = parse_json(urlsafe_b64decode(token.encode()))
        if token_order != order_by or not isinstance(key, str):
            raise ValueError("the token belongs to a different order_by")
        keys: Mapping[str, Callable[[str], Any]] = {"created_at": parse_utc, "name": str, "id": UUID}
        return keys[order_by](key), UUID(file_id)
    except ValueError, TypeError, AttributeError, OverflowError:
        raise INVALID.problem(
            "Invalid page_token. Pass next_page_token from the previous page, with the same order_by."
        ) from None
