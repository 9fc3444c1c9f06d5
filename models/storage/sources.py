"""Reads a document from its source URL: a local file or an HTTP address. For S3, see `s3_sources`."""

import errno
import os
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache, cached_property
from itertools import islice
from pathlib import Path
from typing import Final
from urllib.parse import unquote, urlsplit

import httpx

from domain.config.sources import DATABASE_FILE, PRIVATE_FILES, SECRET_KEY_FILE, TOKEN_FILE
from domain.config.trial_locations import TRIAL_FOLDER, sqlite_path, trial_file
from domain.errors import RequestRejected, SourceUnavailable
from domain.settings import Settings
from domain.system import real_path_of
from domain.wire.charsets import stated_charset
from models.db.locations import database_url
from models.storage.remote.urls import split_s3_url
from models.storage.store import CHUNK_BYTES, FILES, STAGING
from models.storage.web_pages import HEAD_BYTES, reject_web_page
from models.trial.open_data import is_aside
from parsegate.egress.source_downloads import check_has_document, open_source

_SERVER_DEFAULT_CHARSET: Final = "iso-8859-1"
"""Apache and Java servlets state this one for files of any encoding."""

_Prefixes = tuple[str, ...]


@dataclass(frozen=True)
class AllowedPaths:
    """The paths that a ``file://`` source may name, after resolving symlinks.

    Args:
        roots: the allowed folders.
        stored: excluded folders within them, which hold all users' documents.
        shared: exceptions within `stored` for this submission, resolved except for the last component.
        secret: paths that are never allowed.
    """

    roots: Sequence[Path]
    stored: Sequence[Path] = ()
    shared: Sequence[Path] = ()
    secret: Sequence[Path] = ()

    def check(self, path: Path, given_path: str) -> None:
        """Raise `RequestRejected` if the resolved `path` is not allowed. The message quotes `given_path`."""
        roots, stored, secret, secret_files = self._resolved
        name = os.path.join(path, "")
        is_allowed = name.startswith(roots) and not name.startswith(stored)
        is_allowed = is_allowed or any(path.is_relative_to(shared) for shared in self.shared)
        # A hard link is refused too: opening and closing the database file would drop its locks.
        if not is_allowed or name.startswith(secret) or _file_identity(path) in secret_files:
            raise RequestRejected(
                f"{given_path} is outside the allowed folders. Use a file under PARSEGATE_SOURCE_ROOTS.",
                reason="source_refused",
            )

    @cached_property
    def _resolved(self) -> tuple[_Prefixes, _Prefixes, _Prefixes, set[tuple[int, int]]]:
        """`roots`, `stored` and `secret` as resolved paths that end in a slash, and the secret files' identities."""
        real_folder = cache(os.path.realpath)  # Most of the paths are in the same folder.

        def resolve(path: Path) -> str:
            folder, name = os.path.split(path)
            is_plain = name not in {"", ".", ".."} and not os.path.islink(path)
            return os.path.join(real_folder(folder), name, "") if is_plain else os.path.join(os.path.realpath(path), "")

        roots, stored, secret = (tuple(map(resolve, paths)) for paths in (self.roots, self.stored, self.secret))
        return roots, stored, secret, set(filter(None, map(_file_identity, self.secret)))


def _file_identity(path: Path) -> tuple[int, int] | None:
    with suppress(FileNotFoundError):  # SQLite's journal comes and goes.
        if path.is_file():
            status = path.stat()
            return status.st_dev, status.st_ino
    return None


def is_remote(source: str) -> bool:
    return _scheme(source) in {"http", "https", "s3"}


def read_source(
    source: str,
    *,
    allowed: AllowedPaths,
    http: httpx.Client,
    filename: str = "",
    on_charset: Callable[[str], None] | None = None,
) -> Iterator[bytes]:
    """Stream the bytes at a ``file://``, ``http://`` or ``https://`` URL.

    Args:
        http: a client that refuses private addresses. It is also used for each redirect.
        filename: the document's name, which tells whether a web page can be meant.
        on_charset: gets the charset that the server states, if any.

    Raises:
        RequestRejected: the source can never be read: a missing file, a folder, a forbidden path or host, a 4xx,
            or a web page in place of the document.
        SourceUnavailable: the source cannot be read now.
    """
    if _scheme(source) in {"http", "https"}:
        return _read_http(source, http, filename, on_charset)
    if _scheme(source) == "file":
        return _read_file(source, allowed)
    raise RequestRejected("The source must begin with file://, http://, https:// or s3://.", reason="source_refused")


def _scheme(source: str) -> str:
    """The scheme as the HTTP client sees it, ignoring leading spaces and line breaks; empty for an invalid URL."""
    try:
        return urlsplit(source).scheme.lower()
    except ValueError:
        return ""


def _read_file(source: str, allowed: AllowedPaths) -> Iterator[bytes]:
    parts = urlsplit(source)
    if parts.netloc not in {"", "localhost"} or not parts.path.startswith("/"):
        raise RequestRejected("Invalid file source. Use the form file:///folder/name.", reason="source_refused")
    given_path = unquote(parts.path)
    if "\0" in given_path:
        raise RequestRejected("The source path contains a NUL character.", reason="source_refused")
    path = Path(os.path.realpath(given_path))
    try:
        allowed.check(path, given_path)
        if path.is_dir():
            raise RequestRejected(
                f"{given_path} is a folder. Submit each file in it separately.", reason="source_is_folder"
            )
        # Check the opened file again, because the path may have been swapped since the first check. O_NONBLOCK keeps a
        # FIFO from blocking until it has a writer.
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
        with os.fdopen(descriptor, "rb") as file:
            allowed.check(real_path_of(descriptor, path), given_path)
            if not stat.S_ISREG(os.fstat(descriptor).st_mode):
                raise RequestRejected(f"{given_path} is not a regular file.", reason="source_refused")
            while chunk := file.read(CHUNK_BYTES):
                yield chunk
    except FileNotFoundError:
        raise RequestRejected(f"File {given_path} not found.", reason="source_missing") from None
    except PermissionError:
        raise RequestRejected(f"The worker has no permission to read {given_path}.", reason="source_refused") from None
    except OSError as error:
        if error.errno in {errno.ELOOP, errno.ENXIO, errno.ENAMETOOLONG}:
            raise RequestRejected(f"{given_path} is not a regular file.", reason="source_refused") from None
        raise SourceUnavailable(f"Could not read {given_path}: {error.strerror}.") from error


def allowed_paths(settings: Settings, store: Path | None, raw_path: str) -> AllowedPaths:
    """The paths a file source may name: the source roots, without secrets, the database and other users' files.

    An upload service may keep its raw files in Parsegate's store, so a submission may name its own file there. Other
    stored files are allowed only if the store, or a folder in it, is itself a source root.
    """
    folders = [Path(root) for root in settings.source_roots if split_s3_url(str(root)) is None]
    roots, default_store = (*folders, settings.data_dir), settings.data_dir / "store"
    secret = _secret_paths(settings)
    if store is None:
        return AllowedPaths(roots, [default_store], secret=secret)
    own_file, store_root, files = store / raw_path, store.resolve(), (store / FILES).resolve()
    source_roots = {root.resolve() for root in folders}
    # The data folder is always a source root, so listing it does not expose a store inside it.
    exposed = (source_roots & {store_root}) - {settings.data_dir.resolve()} | {
        root for root in source_roots if root.is_relative_to(files)
    }
    shared = [own_file.parent.resolve() / own_file.name, *exposed]
    # In a relocated store, only these two folders hold Parsegate's files.
    stored = [store / STAGING, store / FILES, *([] if store_root == default_store.resolve() else [default_store])]
    # Neither the trial nor live work may read the other's files.
    stored += [store.parent / STAGING, store.parent / FILES] if is_aside() else [store / TRIAL_FOLDER]
    return AllowedPaths(roots, stored, shared, secret)


def _secret_paths(settings: Settings) -> Sequence[Path]:
    folder = settings.data_dir
    # Interrupted writes and backup copies have an extra suffix.
    copies = [path for name in (SECRET_KEY_FILE, TOKEN_FILE, DATABASE_FILE) for path in folder.glob(f"{name}.*")]
    private = [*(folder / name for name in PRIVATE_FILES), *copies]
    live_files = [folder / DATABASE_FILE]
    if (url := database_url(settings)).startswith("sqlite:"):
        live_files.append(sqlite_path(url))
    # SQLite keeps its auxiliary files next to the target of a symlink.
    databases = [os.path.realpath(path) for live in live_files for path in (live, trial_file(live))]
    database_files = [Path(f"{path}{suffix}") for path in databases for suffix in ("", "-wal", "-shm", "-journal")]
    return [*private, *database_files, *settings.secret_files, folder / ".env", Path(".env").absolute()]


def _read_http(
    source: str, http: httpx.Client, filename: str, on_charset: Callable[[str], None] | None
) -> Iterator[bytes]:
    hops: list[httpx.URL] = []
    with open_source(source, http, lambda request: hops.append(request.url)) as response:
        check_has_document(response)
        charset = stated_charset(response.headers.get("Content-Type"))
        if on_charset and charset and charset != _SERVER_DEFAULT_CHARSET:
            on_charset(charset)
        chunks = response.iter_raw(CHUNK_BYTES)
        head = b"".join(islice(chunks, HEAD_BYTES // CHUNK_BYTES))
        reject_web_page(hops, response.headers, head, filename)
        yield head
        yield from chunks
