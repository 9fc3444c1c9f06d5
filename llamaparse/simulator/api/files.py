"""``/api/v1/beta/files``: upload, list, query, get, delete, and a link to the content."""

import re
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Annotated, Final

import falcon
import falcon.asgi
from pydantic import BaseModel, ConfigDict, Field

from llamaparse.simulator.api.http import (
    Resource,
    list_param,
    page_size_param,
    paginate_rows,
    read_json,
    send_json,
    validate,
)
from llamaparse.simulator.api.uploads import Form, read_form
from llamaparse.simulator.api.views import file_view, format_timestamp
from llamaparse.simulator.errors import INTERNAL, TOO_MANY_REQUESTS, ApiError, validation_error
from llamaparse.simulator.provider.files import StoredFile

PURPOSES: Final = ("user_data", "parse", "extract", "split", "classify", "sheet", "agent_app")
"""SDK, `FileCreateParams.purpose`."""
MAX_LINK_LIFETIME_S: Final = 7 * 24 * 3600

Request = falcon.asgi.Request
Response = falcon.asgi.Response


class FileFilter(BaseModel):
    """The SDK's `FileQueryParams.Filter`. Files here have no data source, so `data_source_id` matches none."""

    model_config = ConfigDict(extra="forbid")

    data_source_id: str | None = None
    external_file_id: str | None = None
    file_ids: list[str] | None = None
    file_name: str | None = None
    only_manually_uploaded: bool | None = None
    project_id: str | None = None

    def matches(self, file: StoredFile) -> bool:
        return (
            self.data_source_id is None
            and self.external_file_id in (None, file.external_file_id)
            and (self.file_ids is None or file.id in self.file_ids)
            and self.file_name in (None, file.name)
            and self.project_id in (None, file.project_id)
        )


class FileQuery(BaseModel):
    model_config = ConfigDict(extra="forbid")

    filter: FileFilter | None = None
    order_by: str | None = None
    page_size: Annotated[int, Field(ge=1)] | None = None
    page_token: str | None = None


class Files(Resource):
    async def on_post(self, req: Request, resp: Response) -> None:
        simulator = self._simulator
        if not simulator.may_upload(req.context.project_id):
            raise ApiError(*TOO_MANY_REQUESTS)
        form = await read_form(req, simulator.files, simulator.settings.max_file_bytes)
        try:
            purpose = _validate_purpose(form)
            if simulator.faults.fires("upload-500"):
                raise ApiError(*INTERNAL)
        except ApiError:
            form.discard()
            raise
        external_id = form.text("external_file_id")
        file = simulator.files.add(
            form.file, req.context.project_id, form.filename, purpose=purpose, external_file_id=external_id
        )
        simulator.tally.uploads += 1
        send_json(resp, file_view(file))

    async def on_get(self, req: Request, resp: Response) -> None:
        settings = self._simulator.settings
        order_by = req.get_param("order_by")
        if order_by not in (None, "name", "id", "created_at"):
            raise validation_error(("query", "order_by"), "Input should be 'name', 'id' or 'created_at'")
        file_filter = FileFilter(
            external_file_id=req.get_param("external_file_id"),
            file_ids=list_param(req, "file_ids") or None,
            file_name=req.get_param("file_name"),
        )
        files = [
            file for file in self._simulator.files.list_for_project(req.context.project_id) if file_filter.matches(file)
        ]
        size = page_size_param(req, settings.page_size, settings.max_page_size)
        send_json(resp, _page_view(files, order_by, size, req.get_param("page_token"), "query"))


class FilesQuery(Resource):
    """Deprecated by the provider in favour of the list, and still called by older clients."""

    async def on_post(self, req: Request, resp: Response) -> None:
        settings, data = self._simulator.settings, await read_json(req)
        query = validate(lambda: FileQuery.model_validate(data), "body")
        file_filter = query.filter or FileFilter()
        files = [
            file for file in self._simulator.files.list_for_project(req.context.project_id) if file_filter.matches(file)
        ]
        size = min(query.page_size or settings.page_size, settings.max_page_size)
        send_json(resp, _page_view(files, None, size, query.page_token, "body"))


class FileItem(Resource):
    async def on_get(self, req: Request, resp: Response, file_id: str) -> None:
        send_json(resp, file_view(self._simulator.files.get(file_id, req.context.project_id)))

    async def on_delete(self, req: Request, resp: Response, file_id: str) -> None:
        self._simulator.files.delete(self._simulator.files.get(file_id, req.context.project_id))
        resp.status = falcon.HTTP_204


class FileContent(Resource):
    async def on_get(self, req: Request, resp: Response, file_id: str) -> None:
        file = self._simulator.files.get(file_id, req.context.project_id)
        lifetime = req.get_param("expires_at_seconds")
        if lifetime and not (re.fullmatch("[0-9]{1,9}", lifetime) and 0 < int(lifetime) <= MAX_LINK_LIFETIME_S):
            raise validation_error(("query", "expires_at_seconds"), f"Input should be from 1 to {MAX_LINK_LIFETIME_S}")
        lifetime_s = int(lifetime) if lifetime else self._simulator.settings.link_lifetime_s
        expires = datetime.now(UTC) + timedelta(seconds=lifetime_s)
        send_json(
            resp,
            {
                "url": self._simulator.links.sign(req, f"files/{file.id}", lifetime_s),
                "expires_at": format_timestamp(expires),
                "form_fields": None,
            },
        )


def _validate_purpose(form: Form) -> str:
    purpose = form.text("purpose")
    if purpose is None:
        raise validation_error(("body", "purpose"), "Field required", "missing")
    if purpose not in PURPOSES:
        raise validation_error(("body", "purpose"), f"Input should be one of {', '.join(PURPOSES)}", "enum")
    return purpose


def _page_view(
    files: Sequence[StoredFile], order_by: str | None, size: int, token: str | None, location: str
) -> dict[str, object]:
    if order_by in ("name", "id"):
        ranked = sorted(files, key=lambda file: (file.name if order_by == "name" else "", file.id))
        rank = {file.id: len(ranked) - index for index, file in enumerate(ranked)}
    else:
        ranked, rank = list(files), {file.id: file.sequence for file in files}
    return paginate_rows(ranked, file_view, lambda file: rank[file.id], size, token, location)
