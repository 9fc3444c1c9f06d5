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
from domain.errors import OrderRefused
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.authorization import check_user
from gateway.http.bodies import parse_json
from gateway.http.problems import Problem
from gateway.http.serializers import Time, time_text
from gateway.http.threads import run_in
from gateway.http.uploads import Upload, UploadDesk
from gateway.llamacloud.links import LIFETIME_S, MOST_LIFETIME_S, Links
from gateway.llamacloud.parameters import MOST_PAGE, PAGES, ids, page_size, text, whole
from gateway.llamacloud.views import FileSaid, file_view, parsed_id
from gateway.openapi.description import EMPTY, FORM, JSON, Operation, Parameter, answer
from gateway.v1.documents.submission import FILE
from models.admin.tokens import Bearer, Scope
from models.storage.files import ORDERS, WantedFiles, add_file, forget_file, get_file, list_files
from models.tables import UploadFile

PURPOSES: Final = ("user_data", "parse", "extract", "split", "classify", "sheet", "agent_app")
"""SDK, `FileCreateParams.purpose`."""
FIELDS: Final = frozenset({"purpose", "external_file_id", "project_id"})
MAX_QUERY: Final = 64 * 1024
MOST_NAME: Final = 255
ExternalId = Annotated[str, Field(max_length=MOST_NAME)]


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


class FilesAsked(TypedDict, total=False):
    """A file query: filters and pagination."""

    filter: FilesFilter | None
    page_size: Annotated[int, Field(ge=1)] | None
    page_token: str | None


class FilesSaid(TypedDict):
    """A page of files. `next_page_token` is null on the last page."""

    items: list[FileSaid]
    next_page_token: str | None
    total_size: None


class LinkSaid(TypedDict):
    """A temporary download URL."""

    url: str
    expires_at: Time
    form_fields: None


class Files:
    """``POST``, ``GET /api/v1/beta/files``."""

    scopes: Mapping[str, Scope] | None = {"POST": Scope.SUBMIT, "GET": Scope.READ}
    operations: Mapping[str, Operation] = {
        "POST": Operation("uploadFile", {200: answer(FileSaid)}, fails=(413, 415, 422), body={FORM: FileForm}),
        "GET": Operation(
            "listFiles",
            {200: answer(FilesSaid)},
            fails=(422,),
            parameters=[
                Parameter("order_by", Literal[ORDERS], "The sort key. Default: `created_at`."),
                Parameter("external_file_id", str, "Return only files with this external id."),
                Parameter("file_name", str, "Return only files with this name."),
                Parameter("file_ids", list[str], "Return only files with these ids."),
                *PAGES,
            ],
        ),
    }

    def __init__(self, dependencies: Dependencies) -> None:
        self._pool, self._clock, self._store = dependencies.pool, dependencies.clock, dependencies.store
        self._uploads = UploadDesk(self._store, self._pool, dependencies.settings.max_file_bytes, FIELDS)

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Upload a file.

        Uploading is free. The file is not sent to the provider until you create a parse job for it.

        Raises:
            Problem: 400.
            OrderRefused: 413, 422.
            StoreUnavailable: 503.
        """
        bearer = bearer_of(req)
        async with self._uploads.receive(req) as upload:
            resp.media = await run_in(self._pool, self._keep, upload, bearer)

    def _keep(self, upload: Upload, bearer: Bearer) -> FileSaid:
        said = {name: values[0] for name, values in upload.fields.items() if values[0]}
        if said.get("purpose") not in PURPOSES:
            raise OrderRefused(f"Invalid purpose. Use one of {', '.join(PURPOSES)}.")
        external = said.get("external_file_id")
        if external is not None and len(external) > MOST_NAME:
            raise OrderRefused(f"external_file_id must have at most {MOST_NAME} characters.")
        file_id = uuid4()
        file = UploadFile(
            file_id=file_id,
            tenant=bearer.tenant,
            user_id=bearer.user_id,
            name=upload.filename or "document",
            purpose=said["purpose"],
            external_file_id=external,
            sha256=upload.content.sha256,
            bytes=upload.content.size,
            path=f"files/uploads/{file_id}",
            created_at=self._clock(),
        )
        add_file(file, lambda: self._store.move(upload.path, file.path))
        return file_view(file)

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """List the tenant's files.

        Raises:
            Problem: 422.
        """
        asked = text(req, "order_by")
        order_by = ORDERS[0] if asked is None else asked
        if order_by not in ORDERS:
            raise Problem(422, "bad_parameter", f"Invalid order_by. Use one of {', '.join(ORDERS)}.")
        wanted = WantedFiles(
            bearer_of(req).tenant, text(req, "external_file_id"), ids(req, "file_ids"), text(req, "file_name")
        )
        size, token = page_size(req), text(req, "page_token")
        resp.media = await run_in(self._pool, _page, wanted, order_by, size, token)


class FilesQuery:
    """``POST /api/v1/beta/files/query``: deprecated by LlamaCloud in favour of the list; older clients call it."""

    scopes: Mapping[str, Scope] | None = {"POST": Scope.READ}
    operations: Mapping[str, Operation] = {
        "POST": Operation(
            "queryFiles", {200: answer(FilesSaid)}, fails=(415, 422), parameters=PAGES[:1], body={JSON: FilesAsked}
        )
    }

    def __init__(self, dependencies: Dependencies) -> None:
        self._pool, self._read_json = dependencies.pool, dependencies.read_json

    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Query the tenant's files.

        Raises:
            Problem: 400, 415, 422.
        """
        said = await self._read_json(req, MAX_QUERY, 'Send a JSON body, such as {"filter": {...}}.')
        asked = said.get("filter") if isinstance(said, dict) else said
        asked = {} if isinstance(said, dict) and asked is None else asked
        if not isinstance(said, dict) or not isinstance(asked, dict):
            raise OrderRefused("The request body and its filter must be JSON objects.")
        wanted = WantedFiles(
            bearer_of(req).tenant,
            _text_of(asked, "external_file_id"),
            _ids_of(asked),
            _text_of(asked, "file_name"),
        )
        usual, size, token = page_size(req), said.get("page_size"), _text_of(said, "page_token")
        size = usual if size is None else size
        if not isinstance(size, int) or isinstance(size, bool) or size <= 0:
            raise OrderRefused("page_size must be a whole number greater than 0.")
        resp.media = await run_in(self._pool, _page, wanted, "created_at", min(size, MOST_PAGE), token)


class FileItem:
    """``GET``, ``DELETE /api/v1/beta/files/{file_id}``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.READ, "DELETE": Scope.SUBMIT}
    operations: Mapping[str, Operation] = {
        "GET": Operation("getFile", {200: answer(FileSaid)}, fails=(404,)),
        "DELETE": Operation("deleteFile", {204: EMPTY}, fails=(403, 404)),
    }

    def __init__(self, dependencies: Dependencies) -> None:
        self._pool, self._store = dependencies.pool, dependencies.store

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Get a file's metadata.

        Raises:
            NotFound: 404.
        """
        resp.media = file_view(await run_in(self._pool, get_file, parsed_id(file_id), bearer_of(req).tenant))

    async def on_delete(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Delete a file.

        Documents created from the file keep their own copy.

        Raises:
            NotFound: 404.
            Problem: 403, the token is bound to a user, and the file is not that user's.
        """
        await run_in(self._pool, self._delete, parsed_id(file_id), bearer_of(req))
        resp.status = falcon.HTTP_204

    def _delete(self, file_id: UUID | None, bearer: Bearer) -> None:
        file = get_file(file_id, bearer.tenant)
        check_user(file.user_id, bearer)
        self._store.delete(file.path)
        forget_file(file)


_EXPIRES: Final = Parameter(
    "expires_at_seconds",
    Annotated[int, Field(ge=1, le=MOST_LIFETIME_S)],
    f"The lifetime of the URL in seconds. Default: {LIFETIME_S}.",
)


class FileContent:
    """``GET /api/v1/beta/files/{file_id}/content``."""

    scopes: Mapping[str, Scope] | None = {"GET": Scope.READ}
    operations: Mapping[str, Operation] = {
        "GET": Operation("getFileContent", {200: answer(LinkSaid)}, fails=(404, 422), parameters=[_EXPIRES])
    }

    def __init__(self, dependencies: Dependencies, links: Links) -> None:
        self._pool, self._host_clock, self._links = dependencies.pool, dependencies.host_clock, links

    async def on_get(self, req: falcon.asgi.Request, resp: falcon.asgi.Response, file_id: str) -> None:
        """Get a temporary download URL for a file.

        Raises:
            NotFound: 404.
            Problem: 422.
        """
        file = await run_in(self._pool, get_file, parsed_id(file_id), bearer_of(req).tenant)
        seconds = whole(req, "expires_at_seconds", usual=LIFETIME_S, most=MOST_LIFETIME_S)
        ends_at = self._host_clock() + timedelta(seconds=seconds)
        url = self._links.to(req, "file", file.file_id, ends_at)
        said: LinkSaid = {"url": url, "expires_at": time_text(ends_at), "form_fields": None}
        resp.media = said


def _page(wanted: WantedFiles, order_by: str, size: int, token: str | None) -> FilesSaid:
    found = list_files(wanted, order_by, size + 1, None if token is None else _place_at(token, order_by))
    shown = found[:size]
    following = _token_of(shown[-1], order_by) if len(found) > size else None
    return {"items": [file_view(file) for file in shown], "next_page_token": following, "total_size": None}


def _token_of(file: UploadFile, order_by: str) -> str:
    """What follows a file, which may be gone when that is asked for."""
    key = {"created_at": file.created_at.isoformat(), "name": file.name, "id": str(file.file_id)}[order_by]
    return urlsafe_b64encode(json.dumps([order_by, key, str(file.file_id)]).encode()).decode()


def _place_at(token: str, order_by: str) -> tuple[Any, UUID]:
    try:
        # Not ours alone: anybody may send one.
        named, key, file_id = parse_json(urlsafe_b64decode(token.encode()))
        if named != order_by or not isinstance(key, str):
            raise ValueError("the token belongs to a different order_by")
        keys: Mapping[str, Callable[[str], Any]] = {"created_at": parse_utc, "name": str, "id": UUID}
        return keys[order_by](key), UUID(file_id)
    except (ValueError, TypeError, AttributeError, OverflowError):
        raise Problem(
            422,
            "bad_parameter",
            "Invalid page_token. Pass next_page_token from the previous page, with the same order_by.",
        ) from None


def _text_of(said: Mapping[str, Any], name: str) -> str | None:
    value = said.get(name)
    if value is not None and not isinstance(value, str):
        raise OrderRefused(f"{name} must be a string.")
    return value


def _ids_of(said: Mapping[str, Any]) -> Sequence[UUID] | None:
    value = said.get("file_ids")
    if value is None:
        return None
    if not isinstance(value, list) or not all(isinstance(one, str) for one in value):
        raise OrderRefused("file_ids must be a list of strings.")
    return [found for found in map(parsed_id, value) if found is not None]
