"""Reads a document from an ``s3://`` URL under `PARSEGATE_SOURCE_ROOTS`, with the worker's own credentials."""

from collections.abc import Iterator
from functools import cache
from pathlib import Path

from domain.clock import boot_seconds
from domain.errors import (
    BadSetting,
    FileArchived,
    NotFound,
    RequestRejected,
    SourceUnavailable,
    StoreUnavailable,
    Waiting,
)
from domain.settings import Settings
from models.storage.remote.files import RemoteFiles
from models.storage.remote.urls import resolve
from models.storage.source_roots import locate
from models.storage.store import WORKER_PATIENCE_S
from parsegate.egress.source_downloads import DEADLINE_S


def read_s3_source(source: str, settings: Settings, raw_path: str) -> Iterator[bytes]:
    """Stream an object. `raw_path` is the document's own path in the store.

    Raises:
        RequestRejected: the object is missing, archived, forbidden or outside the roots.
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
    except FileArchived as error:
        raise RequestRejected(str(error), reason=error.reason) from None
    except NotFound:
        raise RequestRejected(f"Object {source} not found.", reason="source_missing") from None
    except (StoreUnavailable, BadSetting) as error:
        if isinstance(error.__cause__, PermissionError):
            raise RequestRejected(f"The worker has no permission to read {source}.", reason="source_refused") from None
        raise Waiting(f"Cannot read {source} yet, will retry: {error.__cause__ or error}") from error


@cache
def _files_under(root: str) -> RemoteFiles:
    backend = resolve(root, "PARSEGATE_SOURCE_ROOTS")
    assert not isinstance(backend, Path)
    return RemoteFiles(backend, WORKER_PATIENCE_S)
