"""Multipart bodies, spooled to disk while they arrive."""

from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Final

import falcon
import falcon.asgi
from falcon.asgi.multipart import BodyPart, MultipartForm
from falcon.asgi.reader import BufferedReader
from falcon.errors import DelimiterError
from falcon.media.multipart import MultipartFormHandler

from llamaparse.simulator.errors import ApiError, validation_error
from llamaparse.simulator.provider.files import FileStore, FileTooLarge, SpooledFile

MULTIPART_OVERHEAD: Final = 2 * 1024 * 1024
"""How much longer a body may be than its file: the other fields and the boundaries."""


@dataclass
class Form:
    """A multipart form. Its file stays on disk until it is stored or discarded."""

    fields: dict[str, bytes]
    file: SpooledFile
    filename: str

    def text(self, name: str) -> str | None:
        raw = self.fields.get(name)
        return None if raw is None else raw.decode(errors="replace")

    def discard(self) -> None:
        self.file.path.unlink(missing_ok=True)


async def read_form(req: falcon.asgi.Request, store: FileStore, max_file_bytes: int) -> Form:
    """Read a whole multipart body.

    Raises:
        ApiError: 413 if the file is too large; 422 if the body is not multipart, is truncated or has no file.
    """
    if not (req.content_type or "").lower().startswith("multipart/form-data"):
        raise _no_file_error()
    if (req.content_length or 0) > max_file_bytes + MULTIPART_OVERHEAD:
        raise _too_large_error()
    fields: dict[str, bytes] = {}
    files: list[tuple[str, SpooledFile]] = []
    complete = False
    try:
        async for part in _parts(req):
            if part.name == "file" and not files:
                files.append((_base_name(part), await store.spool(part.stream)))
            else:
                fields[part.name or ""] = await part.get_data()
        complete = True
    except FileTooLarge as error:
        raise _too_large_error() from error
    except (falcon.MediaMalformedError, falcon.HTTPInvalidHeader, DelimiterError, UnicodeDecodeError) as error:
        raise validation_error(("body",), "There was an error parsing the body", "multipart_invalid") from error
    finally:
        if not complete:
            for _name, spooled in files:
                spooled.path.unlink(missing_ok=True)
    if not files:
        raise _no_file_error()
    filename, file = files[0]
    return Form(fields, file, filename)


async def _parts(req: falcon.asgi.Request) -> AsyncIterator[BodyPart]:
    """Yield a form's parts, and read the body to its end.

    `req.get_media` stops at the last boundary, which leaves its reader to the garbage collector. Python warns if that
    runs while the event loop closes.
    """
    reader = BufferedReader(req.stream)
    form = await MultipartFormHandler().deserialize_async(reader, req.content_type, req.content_length)
    assert isinstance(form, MultipartForm)
    async for part in form:
        yield part
    await reader.exhaust()


def _base_name(part: BodyPart) -> str:
    return (part.filename or "upload").replace("\\", "/").rpartition("/")[2] or "upload"


def _no_file_error() -> ApiError:
    return validation_error(("body", "file"), "Field required", "missing")


def _too_large_error() -> ApiError:
    return ApiError(413, "File too large")
