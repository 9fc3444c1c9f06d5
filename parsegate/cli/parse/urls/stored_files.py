"""Tells a stored file from a host's other answers: a sign-in page, an error, a placeholder or a generated document.

Following one of those would replace a good result, or pay for the same text in every run. Nothing here does I/O.
"""

import hashlib
import io
import mimetypes
import posixpath
import re
from datetime import UTC, datetime, timedelta
from email.message import Message
from email.utils import parsedate_to_datetime
from typing import Final

import httpx

from domain.job.document_extensions import has_document_extension
from parsegate.cli.parse.record.urls import HostFile
from parsegate_local.file_types.file_kind import ZIP_MAGIC, file_kind, file_suffix, has_text_name

MIN_AGE: Final = timedelta(minutes=1)
"""A program that generates a document often states the present time as its ``Last-Modified``."""
ADVICE: Final = "To parse what it has now, use a new output folder."
_SENDABLE: Final = re.compile(r"[ -~]+")
"""A validator goes back to the host in a header."""
_KINDS_BY_SUFFIX: Final = {".pdf": "pdf", ".json": "json", ".xml": "xml"}
_PROGRAM_SUFFIXES: Final = frozenset({".php", ".asp", ".aspx", ".jsp", ".cfm"})
"""Such a name says nothing about the file that the program sends."""


class NotChecked(Exception):
    """A URL keeps its result, although its document may have changed. The message says why."""


class UnconfirmedName(NotChecked):
    """A link such as ``/download?id=3`` leads to a stored `file`, which may be the document or a placeholder."""

    def __init__(self, file: HostFile) -> None:
        super().__init__(
            "Its host redirects to a file with other bytes, which may be a placeholder. "
            f"The result stays until that file changes. {ADVICE}"
        )
        self.file = file


def describe_answer(response: httpx.Response, head: bytes, sha256: str) -> HostFile:
    """Describe a response, given the first bytes and the hash of its body."""
    headers = response.headers
    media_type = headers.get("Content-Type", "").partition(";")[0].strip().lower()
    return HostFile(
        sha256=sha256,
        kind=_kind(head, media_type),
        media_type=media_type,
        name=_stated_name(headers) or _name_in(response.url),
        address=address_of(response.url),
        etag=_strong_etag(headers),
        last_modified=_old_last_modified(headers),
        is_no_store="no-store" in headers.get("Cache-Control", "").lower(),
    )


def address_of(url: httpx.URL) -> str:
    """See `HostFile.address`. A signed link has a new query each time, and a path may hold a secret too."""
    return hashlib.sha256(str(url.copy_with(query=None, fragment=None)).encode()).hexdigest()


def conditions_for(file: HostFile) -> dict[str, str]:
    """The headers with which a host sends nothing while it still has this file."""
    if file.is_no_store:
        return {}
    headers = {"If-None-Match": file.etag, "If-Modified-Since": file.last_modified}
    return {name: value for name, value in headers.items() if value is not None}


def check_is_new_version(
    file: HostFile, earlier: HostFile | None, url: httpx.URL, unconfirmed: HostFile | None = None
) -> None:
    """Raise `NotChecked` unless an answer with other bytes than the result's looks like the same stored file.

    Args:
        earlier: None if only the server has seen the file. The name must then be the URL's, and fit the type.
        unconfirmed: from the last `UnconfirmedName`. A placeholder stays as it is, so a change confirms the name.
    """
    if earlier is None and unconfirmed is not None and _is_change_of(file, unconfirmed):
        earlier = unconfirmed
    if file.kind == "html":
        raise NotChecked(f"Its host sends a web page, which can differ without a real change. {ADVICE}")
    if file.kind == "empty":
        raise NotChecked("Its host sends an empty file.")
    if not _has_same_type(file, earlier):
        raise NotChecked(f"Its host sends another type of file, which may be an error message. {ADVICE}")
    if file.is_no_store:
        raise NotChecked(f"Its host sends other bytes with no-store, so it may generate them each time. {ADVICE}")
    if file.etag is None and file.last_modified is None:
        raise NotChecked(
            f"Its host sends other bytes, with neither a strong ETag nor a Last-Modified that is a minute old. {ADVICE}"
        )
    if earlier is not None and _is_stamped(file, earlier):
        raise NotChecked(f"Its host sends other bytes for a file that it calls unchanged. {ADVICE}")
    _check_name(file, earlier, url)


def _is_change_of(file: HostFile, earlier: HostFile) -> bool:
    return file.name == earlier.name and file.sha256 != earlier.sha256


def _is_stamped(file: HostFile, earlier: HostFile) -> bool:
    """Whether only the bytes differ. A stamp of the day or the second passes the comparison of two requests."""
    is_same_version = file.address == earlier.address and conditions_for(file) == conditions_for(earlier)
    return is_same_version and file.sha256 != earlier.sha256


def _has_same_type(file: HostFile, earlier: HostFile | None) -> bool:
    if earlier is not None:
        # Only its label tells one kind of plain text from another.
        return file.kind == earlier.kind and (file.kind != "text" or file.media_type == earlier.media_type)
    return _fits_name(file.kind, file.name)


def _fits_name(kind: str, name: str) -> bool:
    suffix = file_suffix(name)
    if suffix in _KINDS_BY_SUFFIX:
        return kind == _KINDS_BY_SUFFIX[suffix]
    if has_text_name(name) and suffix not in _PROGRAM_SUFFIXES:
        return kind == "text"
    if kind in {"image", "tiff"}:
        return (mimetypes.guess_file_type(name)[0] or "").startswith("image/")
    if kind == "pdf":
        return not has_document_extension(name)
    return kind not in {"text", "json", "xml"}


def _check_name(file: HostFile, earlier: HostFile | None, url: httpx.URL) -> None:
    name = _name_in(url) if earlier is None else earlier.name
    if file.name == name:
        return
    if earlier is not None or has_document_extension(name):
        raise NotChecked(f"Its host sends a file with another name, which may be a placeholder. {ADVICE}")
    # An address such as /download?id=3 leaves the name to a header, or to a redirect.
    if file.address != address_of(url):
        raise UnconfirmedName(file)


def _kind(head: bytes, media_type: str) -> str:
    if head.startswith(ZIP_MAGIC):
        return "zip"
    kind = file_kind(io.BytesIO(head), "")
    if kind != "text":
        return kind
    start = head.lstrip()
    if not start:
        return "empty"
    if "html" in media_type:
        return "html"
    if media_type.endswith("json") or start.startswith(b"{"):
        return "json"
    return "xml" if media_type.endswith("xml") or start.startswith(b"<?xml") else "text"


def _name_in(url: httpx.URL) -> str:
    return posixpath.basename(url.path.rstrip("/"))


def _stated_name(headers: httpx.Headers) -> str | None:
    message = Message()
    message["Content-Disposition"] = headers.get("Content-Disposition", "")
    try:
        return message.get_filename()
    except ValueError:  # The name is in a charset that does not exist.
        return None


def _strong_etag(headers: httpx.Headers) -> str | None:
    etag: str = headers.get("ETag", "")
    return etag if _SENDABLE.fullmatch(etag) and not etag.upper().startswith("W/") else None


def _old_last_modified(headers: httpx.Headers) -> str | None:
    """The host's own clock judges the age, if it states that."""
    text: str = headers.get("Last-Modified", "")
    modified_at = _read_time(text)
    now = _read_time(headers.get("Date", "")) or datetime.now(UTC)
    is_old = modified_at is not None and now - modified_at >= MIN_AGE
    return text if is_old and _SENDABLE.fullmatch(text) else None


def _read_time(text: str) -> datetime | None:
    try:
        time = parsedate_to_datetime(text)
    except ValueError, OverflowError:
        return None
    return time.replace(tzinfo=time.tzinfo or UTC)
