"""Chooses the backend for a store's URL."""

import re
from pathlib import Path
from typing import Final

import fsspec
from fsspec.implementations.local import LocalFileSystem

from domain.errors import BadSetting
from models.storage.remote.backend import Backend, FsspecBackend
lazy from models.storage.remote.s3 import S3Backend  # botocore is optional, and slow to load.

EXTRAS: Final = {"s3": "s3", "s3a": "s3", "gs": "gcs", "gcs": "gcs", "az": "azure", "abfs": "azure", "abfss": "azure"}
"""The extra that installs each scheme's client."""
_S3_URL: Final = re.compile(r"(?i:s3a?)://(arn:[^/]+:accesspoint/[^/]*|[^/]*)/?(.*)", re.DOTALL)
_CACHES: Final = re.compile(r"\A((simple|file|block)cache::)+")
"""fsspec's local caches. They are dropped, because they keep serving files that were replaced or deleted."""
_ABSOLUTE_PATH: Final = re.compile(r"(?:file://)?(/.*)", re.DOTALL)
"""fsspec would read ``::`` in it as a chain of file systems, and ``://`` as the end of a scheme."""


def split_s3_url(url: str) -> tuple[str, str] | None:
    """The bucket and key of an S3 URL, or None for any other URL. As in the AWS CLI, the key is not percent-encoded."""
    match = _S3_URL.fullmatch(url)
    return None if match is None else (match[1], match[2])


def earlier_folder(folder: Path) -> Path | None:
    """Where releases up to 0.13.3 put a store's files, if elsewhere: they cut its path at ``::``."""
    start, separator, _ = str(folder).partition("::")
    return Path(start) if separator else None


def resolve(url: str, setting: str) -> Backend | Path:
    """The backend for a URL, or its folder if it is local. Raises `BadSetting`, which names `setting`."""
    url = _CACHES.sub("", url)
    if absolute := _ABSOLUTE_PATH.fullmatch(url):
        return Path(absolute[1])
    try:
        if (location := split_s3_url(url)) is not None:
            return S3Backend(location[0], location[1].strip("/"))
        files, root = fsspec.core.url_to_fs(url, skip_instance_cache=True)
    except (ValueError, ImportError) as error:
        extra = EXTRAS.get(url.partition("://")[0].lower()) if isinstance(error, ImportError) else None
        cause = f"its client is not installed. Run: pip install 'parsegate[{extra}]'" if extra else error
        raise BadSetting(f"Cannot use {setting}: {cause}") from None
    # Other processes change the store. Some file systems reject this as a constructor argument.
    files.dircache.use_listings_cache = False
    return Path(root) if isinstance(files, LocalFileSystem) else FsspecBackend(files, root)
