"""Reads a document from an ``s3://`` URL under `PARSEGATE_SOURCE_ROOTS`, with the worker's own credentials."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Final
from urllib.parse import unquote

from actors.steps.source import DEADLINE_S
from domain.clock import boot_seconds
from domain.errors import BadSetting, NotFound, OrderRefused, SourceUnavailable, StoreUnavailable, Waiting
from domain.settings import Settings
from models.storage.remote.files import RemoteFiles
from models.storage.remote.urls import resolve, split_s3_url
from models.storage.store import FILES, STAGING, WORKER_PATIENCE_S

MAX_KEY_BYTES: Final = 1024
_AMBIGUOUS: Final = re.compile(r"(^|[/\\])\.{0,2}([/\\]|$)|[\x00-\x1f\x7f]")
"""Empty and dot segments, which compatible stores and proxies may resolve, and control characters."""


def read_s3_source(source: str, settings: Settings, raw_path: str) -> Iterator[bytes]:
    """Stream an object. `raw_path` is the document's own path in the store.

    Raises:
        OrderRefused: the object is missing, forbidden or outside the roots.
        SourceUnavailable: the download took too long.
        Waiting: the service is unavailable or misconfigured, which is not the document's fault.
    """
    root, path = locate(source, settings, raw_path)
    deadline = boot_seconds() + DEADLINE_S
    try:
        for chunk in _files_under(root).stream(path):
            if boot_seconds() > deadline:
                raise SourceUnavailable(f"Downloading {source} took more than {DEADLINE_S:.0f} s.")
            yield chunk
    except NotFound:
        raise OrderRefused(f"Object {source} not found.", reason="source_missing") from None
    except (StoreUnavailable, BadSetting) as error:
        if isinstance(error.__cause__, PermissionError):
            raise OrderRefused(f"The worker has no permission to read {source}.", reason="source_refused") from None
        raise Waiting(f"Cannot read {source} yet, will retry: {error.__cause__ or error}") from error


def locate(source: str, settings: Settings, raw_path: str) -> tuple[str, str]:
    """The root that allows a source, and the path below it. Raises `OrderRefused` if there is none."""
    bucket, key = split_s3_url(source) or ("", "")
    if _AMBIGUOUS.search(key) or _AMBIGUOUS.search(unquote(key)) or len(key.encode()) > MAX_KEY_BYTES:
        detail = "Invalid S3 source. Use the form s3://bucket/folder/name, without empty, '.' or '..' parts."
        raise OrderRefused(detail, reason="source_refused")
    # An upload service may keep its raw files in Parsegate's store, so a submission may name its own file there.
    stored = [_path_below(settings.results_url or "", bucket, form) or "" for form in (key, unquote(key))]
    if not any(path != raw_path and path.startswith((f"{FILES}/", f"{STAGING}/")) for path in stored):
        for root in map(str, settings.source_roots):
            if (path := _path_below(root, bucket, key)) is not None:
                return root, path
    raise OrderRefused(
        f"{source} is outside the allowed prefixes. Use an object under PARSEGATE_SOURCE_ROOTS.",
        reason="source_refused",
    )


def _path_below(root: str, bucket: str, key: str) -> str | None:
    # The store's URL may be an fsspec chain, such as simplecache::s3://bucket.
    root_bucket, root_key = split_s3_url(root.rpartition("::")[2]) or (None, "")
    prefix = f"{root_key.strip('/')}/".lstrip("/")
    return key.removeprefix(prefix) if root_bucket == bucket and key.startswith(prefix) else None


@cache
def _files_under(root: str) -> RemoteFiles:
    backend = resolve(root, "PARSEGATE_SOURCE_ROOTS")
    assert not isinstance(backend, Path)
    return RemoteFiles(backend, WORKER_PATIENCE_S)
