"""``/api/v1/beta/files``: upload, list, query, get, delete, and a link to the content."""

from __future__ import annotations

import json
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable, Mapping, Sequence
from datetime import timedelta
from typing import Annotated, Any, Final, Literal
from uuid import UUID, uuid4

import falcon.asgi
from pydantic import BaseModel, ConfigDict, Field
from typing_extensions import TypedDict

from domain.clock import parse_utc
from domain.errors import RequestRejected
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import check_user
from gateway.http.bodies import parse_json
from gateway.http.problems import Problem
from gateway.http.responses import (
    ResponseModel,
    Time,
)
from gateway.http.threads import run_in
from gateway.http.uploads import Upload, UploadReceiver
from gateway.llamacloud.links import LIFETIME_S, MAX_LIFETIME_S, LinkSigner
from gateway.llamacloud.parameters import (
    MAX_PAGE_SIZE,
    PAGINATION_PARAMETERS,
    id_list_param,
    int_param,
    page_size_param,
    text_param,
)
from gateway.llamacloud.views import FileResponse, parse_id
from gateway.openapi.description import FORM, JSON, NO_CONTENT, Parameter, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.submission import FILE
from models.admin.tokens import Bearer, TokenScope
from models.storage.files import SORT_KEYS, FileFilter, add_file, delete_file, get_file, list_files
from models.storage.placement import placing
from models.storage.usage import has_room
from models.tables import UploadFile

PURPOSES: Final = ("user_data", "parse", "extract", "split", "classify", "sheet", "agent_app")
"""SDK, `FileCreateParams.purpose`."""
FIELDS: Final = frozenset({"purpose", "external_file_id", "project_id"})
MAX_QUERY: Final = 64 * 1024
MAX_EXTERNAL_ID_CHARS: Final = 255
ExternalId = Annotated[str, Field(max_length=MAX_EXTERNAL_ID_CHARS)]


class FileForm(BaseModel):
    """A file and its purpose. An empty field counts as omitted."""

    model_config = ConfigDict(extra="forbid")

    file: FILE
    purpose: Literal[PURPOSES]  # type: ignore[valid-type]
    external_file_id: ExternalId = ""
    project_id: str = ""


class FilesFilter(TypedDict, total=False):
    """Filters for a file query."""

    external_file_id: str | None
    file_name: str | None
    file_ids: list[str] | None


class FileQueryRequest(TypedDict, total=False):
    """A file query: filters and pagination."""

    filter: FilesFilter | None
    page_size: Annotated[int, Field(ge=1)] | None
    page_token: str | None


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
        fields = {name: values[0] for name, values in upload.fields.items() if values[0]}
        if fields.get("purpose") not in PURPOSES:
            raise RequestRejected(f"Invalid purpose. Use one of {', '.join(PURPOSES)}.")
        external_id = fields.get("external_file_id")
        if external_id is not None and len(external_id) > MAX_EXTERNAL_ID_CHARS:
            raise RequestRejected(f"external_file_id must have at most {MAX_EXTERNAL_ID_CHARS} characters.")
        file_id = uuid4()
        file = UploadFile(
            file_id=file_id,
            tenant=bearer.tenant,
            user_id=bearer.user_id,
            name=upload.filename or "document",
            purpose=fields["purpose"],
            external_file_id=external_id,
            sha256=upload.content.sha256,
            bytes=upload.content.size,
            path=f"files/uploads/{file_id}",
            created_at=self._clock(),
        )
        with placing(
            self._store,
            file_id,
            {upload.path: file.path},
            lambda: has_room(self._settings.storage_quotas, file.tenant, file.bytes),
        ):
            add_file(file, lambda: upload.move(self._store, file.path), self._settings.storage_quotas)
        return FileResponse.from_file(file)

    @requires(TokenScope.READ)
    @operation(
        "listFiles",
        {200: json_response(FileListResponse)},
        errors=(422,),
        parameters=[
            Parameter("order_by", Literal[SORT_KEYS], "The sort key. Default: `created_at`."),
            Parameter("external_file_id", str, "Return only files with this external id."),
            Parameter("file_name", str, "Return only files with this name."),
            Parameter("file_ids", list[str], "Return only files with these ids."),
            *PAGINATION_PARAMETERS,
        ],
    )
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the tenant's files.

        Raises:
            Problem: 422.
        """
        requested_order = text_param(req, "order_by")
        order_by = SORT_KEYS[0] if requested_order is None else requested_order
        if order_by not in SORT_KEYS:
            raise Problem(422, "bad_parameter", f"Invalid order_by. Use one of {', '.join(SORT_KEYS)}.")
        file_filter = FileFilter(
            bearer_of(req).tenant,
            text_param(req, "external_file_id"),
            id_list_param(req, "file_ids"),
            text_param(req, "file_name"),
        )
        size, token = page_size_param(req), text_param(req, "page_token")
        resp.media = await run_in(self._pool, _list_page, file_filter, order_by, size, token)


class FilesQuery(Resource):
    """``POST /api/v1/beta/files/query``: deprecated by LlamaCloud in favour of the list; older clients call it."""

    @requires(TokenScope.READ)
    @operation(
        "queryFiles",
        {200: json_response(FileListResponse)},
        errors=(415, 422),
        parameters=PAGINATION_PARAMETERS[:1],
        body={JSON: FileQueryRequest},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Query the tenant's files.

        Raises:
            Problem: 400, 415, 422.
        """
        body = await self._dependencies.read_json(req, MAX_QUERY, 'Send a JSON body, such as {"filter": {...}}.')
        filters = body.get("filter") if isinstance(body, dict) else body
        filters = {} if isinstance(body, dict) and filters is None else filters
        if not isinstance(body, dict) or not isinstance(filters, dict):
            raise RequestRejected("The request body and its filter must be JSON objects.")
        file_filter = FileFilter(
            bearer_of(req).tenant,
            _string_field(filters, "external_file_id"),
            _file_ids_field(filters),
            _string_field(filters, "file_name"),
        )
        default_size, size, token = page_size_param(req), body.get("page_size"), _string_field(body, "page_token")
        size = default_size if size is None else size
        if not isinstance(size, int) or isinstance(size, bool) or size <= 0:
            raise RequestRejected("page_size must be a whole number greater than 0.")
        resp.media = await run_in(self._pool, _list_page, file_filter, "created_at", min(size, MAX_PAGE_SIZE), token)


class FileItem(Resource):
    """``GET``, ``DELETE /api/v1/beta/files/{file_id}``."""

    @requires(TokenScope.READ)
    @operation("getFile", {200: json_response(FileResponse)}, errors=(404,))
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Get a file's metadata.

        Raises:
            NotFound: 404.
        """
        resp.media = FileResponse.from_file(
            await run_in(self._pool, get_file, parse_id(file_id), bearer_of(req).tenant)
        )

    @requires(TokenScope.SUBMIT)
    @operation("deleteFile", {204: NO_CONTENT}, errors=(403, 404))
    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Delete a file.

        Documents created from the file keep their own copy.

        Raises:
            NotFound: 404.
            Problem: 403, the token is bound to a user, and the file is not that user's.
        """
        await run_in(self._pool, self._delete, parse_id(file_id), bearer_of(req))
        resp.status = falcon.HTTP_204

    def _delete(self, file_id: UUID | None, bearer: Bearer) -> None:
        file = get_file(file_id, bearer.tenant)
        check_user(file.user_id, bearer)
        self._store.delete(file.path)
        delete_file(file)


_EXPIRES: Final = Parameter(
    "expires_at_seconds",
    Annotated[int, Field(ge=1, le=MAX_LIFETIME_S)],
    f"The lifetime of the URL in seconds. Default: {LIFETIME_S}.",
)


class FileContent(Resource):
    """``GET /api/v1/beta/files/{file_id}/content``."""

    def __init__(self, dependencies: Dependencies, links: LinkSigner) -> None:
        super().__init__(dependencies)
        self._links = links

    @requires(TokenScope.READ)
    @operation("getFileContent", {200: json_response(DownloadUrlResponse)}, errors=(404, 422), parameters=[_EXPIRES])
    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Get a temporary download URL for a file.

        Raises:
            NotFound: 404.
            Problem: 422.
        """
        file = await run_in(self._pool, get_file, parse_id(file_id), bearer_of(req).tenant)
        seconds = int_param(req, "expires_at_seconds", default=LIFETIME_S, maximum=MAX_LIFETIME_S)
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
    except (ValueError, TypeError, AttributeError, OverflowError):
        raise Problem(
            422,
            "bad_parameter",
            "Invalid page_token. Pass next_page_token from the previous page, with the same order_by.",
        ) from None


def _string_field(fields: Mapping[str, Any], name: str) -> str | None:
    value = fields.get(name)
    if value is not None and not isinstance(value, str):
        raise RequestRejected(f"{name} must be a string.")
    return value


def _file_ids_field(fields: Mapping[str, Any]) -> Sequence[UUID] | None:
    value = fields.get("file_ids")
    if value is None:
        return None
    if not isinstance(value, list) or not all(isinstance(item, str) for item in value):
        raise RequestRejected("file_ids must be a list of strings.")
    return [parsed for parsed in map(parse_id, value) if parsed is not None]
