"""Reading a document from where the order says it is."""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from urllib.parse import unquote, urlsplit

import httpx

from domain.clock import boot_seconds
from domain.errors import OrderRefused, SourceUnavailable
from llamaparse.egress.redirects import MAX_REDIRECTS, follow_redirects
from models.storage.store import CHUNK_BYTES

DEADLINE_S: Final = 600.0
"""Seconds that fetching one document may take in all."""
MIN_BYTES_PER_S: Final = 10 * 1024
"""What a source must send at least, after a while (`llamaparse.egress.transport.MinimumRate`)."""


@dataclass(frozen=True)
class AllowedPaths:
    """Where a ``file://`` source may lie, links resolved.

    Args:
        roots: the folders that it may lie in.
        stored: folders in them that hold everybody's documents.
        shared: files and folders in those that this order may name nevertheless; resolved but for the last part.
        secret: what no order may name.
    """

    roots: Sequence[Path]
    stored: Sequence[Path] = ()
    shared: Sequence[Path] = ()
    secret: Sequence[Path] = ()

    def check(self, path: Path, given_path: str) -> None:
        """Refuse what lies elsewhere.

        Args:
            path: the file, links resolved.
            named: its path as the order says it.

        Raises:
            OrderRefused: it does.
        """
        is_in_root = any(path.is_relative_to(os.path.realpath(root)) for root in self.roots) and not any(
            _is_within(path, folder) for folder in self.stored
        )
        is_allowed = is_in_root or any(path.is_relative_to(shared) for shared in self.shared)
        if not is_allowed or any(_is_within(path, hidden) for hidden in self.secret):
            raise OrderRefused(
                f"{given_path} is outside the allowed folders. Use a file under PARSEGATE_SOURCE_ROOTS.",
                reason="source_refused",
            )


def is_remote(source: str) -> bool:
    """True if a source is asked for over the network."""
    return _scheme(source) in {"http", "https"}


def read_source(source: str, *, allowed: AllowedPaths, http: httpx.Client) -> Iterator[bytes]:
    """The bytes at `source`, in chunks.

    Args:
        source: a ``file://``, ``http://`` or ``https://`` URL.
        places: where a file may lie.
        http: a client that refuses private addresses. It is also used for each of up to five redirects.

    Raises:
        OrderRefused: it can never be read: no such file, a folder, in no allowed place, a refused host, a 4xx.
        SourceUnavailable: it can't be read now.
    """
    if is_remote(source):
        return _read_http(source, http)
    if _scheme(source) == "file":
        return _read_file(source, allowed)
    raise OrderRefused("The source must begin with file://, http:// or https://.", reason="source_refused")


def _scheme(source: str) -> str:
    """As whoever fetches it reads it, who looks past spaces before it and line breaks in it; empty if it is no URL."""
    try:
        return urlsplit(source).scheme.lower()
    except ValueError:
        return ""


def _read_file(source: str, allowed: AllowedPaths) -> Iterator[bytes]:
    parts = urlsplit(source)
    if parts.netloc not in {"", "localhost"} or not parts.path.startswith("/"):
        raise OrderRefused("Invalid file source. Use the form file:///folder/name.", reason="source_refused")
    given_path = unquote(parts.path)
    if "\0" in given_path:
        raise OrderRefused("The source path contains a NUL character.", reason="source_refused")
    path = Path(os.path.realpath(given_path))
    try:
        allowed.check(path, given_path)
        if path.is_dir():
            raise OrderRefused(
                f"{given_path} is a folder. Submit each file in it separately.", reason="source_is_folder"
            )
        # The file that is opened is judged once more: what has this name may have been swapped since. O_NONBLOCK, so
        # that a FIFO doesn't wait for its writer.
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
        with os.fdopen(descriptor, "rb") as file:
            allowed.check(Path(os.readlink(f"/proc/self/fd/{descriptor}")), given_path)
            if not stat.S_ISREG(os.fstat(descriptor).st_mode):
                raise OrderRefused(f"{given_path} is not a regular file.", reason="source_refused")
            while chunk := file.read(CHUNK_BYTES):
                yield chunk
    except FileNotFoundError:
        raise OrderRefused(f"File {given_path} not found.", reason="source_missing") from None
    except PermissionError:
        raise OrderRefused(f"The worker has no permission to read {given_path}.", reason="source_refused") from None
    except OSError as error:
        if error.errno in {errno.ELOOP, errno.ENXIO, errno.ENAMETOOLONG}:
            raise OrderRefused(f"{given_path} is not a regular file.", reason="source_refused") from None
        raise SourceUnavailable(f"Could not read {given_path}: {error.strerror}.") from error


def _is_within(path: Path, hidden: Path) -> bool:
    """True also for another name of the same file, a hard link: opening the database would drop the locks on it."""
    if path.is_relative_to(os.path.realpath(hidden)):
        return True
    return hidden.is_file() and path.exists() and path.samefile(hidden)


def _read_http(source: str, http: httpx.Client) -> Iterator[bytes]:
    host = urlsplit(source).hostname
    # `until` makes all redirects share one deadline, which the job's lease relies on.
    limits = {"deadline_s": DEADLINE_S, "until": boot_seconds() + DEADLINE_S, "least_bytes_per_s": MIN_BYTES_PER_S}
    try:
        with follow_redirects(lambda _url: http, source, limits) as response:
            host = response.url.host
            if response.status_code in {408, 425, 429} or response.status_code >= 500:
                raise SourceUnavailable(f"The source at {host} returned HTTP {response.status_code}.")
            if response.status_code != 200:
                raise OrderRefused(
                    f"The source at {host} returned HTTP {response.status_code}. Check the URL and its permissions.",
                    reason=f"source_http_{response.status_code}",
                )
            if response.headers.get("Content-Encoding", "identity").lower() != "identity":
                raise OrderRefused(
                    f"The source at {host} sent an unsupported compressed response. Upload the file instead.",
                    reason="source_refused",
                )
            yield from response.iter_raw(CHUNK_BYTES)
    except httpx.TransportError as error:
        raise SourceUnavailable(f"Could not reach {host}: {str(error) or type(error).__name__}") from error
    except httpx.TooManyRedirects:
        raise OrderRefused(
            f"The source at {host} redirects more than {MAX_REDIRECTS} times. Submit its final URL.",
            reason="source_too_many_redirects",
        ) from None
    except httpx.InvalidURL:
        raise OrderRefused(
            "The source, or an address that it redirects to, is not a valid URL.", reason="source_refused"
        ) from None
