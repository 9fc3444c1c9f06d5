"""Decides which ``s3://`` sources `PARSEGATE_SOURCE_ROOTS` allows."""

import re
from typing import Final
from urllib.parse import unquote

from domain.config.trial_locations import TRIAL_FOLDER
from domain.errors import RequestRejected
from domain.settings import Settings
from models.storage.remote.urls import split_s3_url
from models.storage.store import FILES, STAGING
from models.trial.open_data import is_aside

MAX_KEY_BYTES: Final = 1024
_STORE_FOLDERS: Final = tuple(f"{prefix}{name}/" for prefix in ("", f"{TRIAL_FOLDER}/") for name in (FILES, STAGING))
_AMBIGUOUS: Final = re.compile(r"(^|[/\\])\.{0,2}([/\\]|$)|[\x00-\x1f\x7f]")
"""Empty and dot segments, which compatible stores and proxies may resolve, and control characters."""


def locate(source: str, settings: Settings, raw_path: str | None = None) -> tuple[str, str]:
    """The root that allows a source, and the path below it. Raises `RequestRejected` if there is none.

    Of the store's own files, only `raw_path` is allowed.
    """
    bucket, key = split_s3_url(source) or ("", "")
    if _AMBIGUOUS.search(key) or _AMBIGUOUS.search(unquote(key)) or len(key.encode()) > MAX_KEY_BYTES:
        detail = "Invalid S3 source. Use the form s3://bucket/folder/name, without empty, '.' or '..' parts."
        raise RequestRejected(detail, reason="source_refused")
    # An upload service may keep its raw files in Parsegate's store, so a submission may name its own file there.
    stored = [_path_below(settings.results_url or "", bucket, form) or "" for form in (key, unquote(key))]
    own_path = f"{TRIAL_FOLDER}/{raw_path}" if is_aside() else raw_path
    if not any(path != own_path and path.startswith(_STORE_FOLDERS) for path in stored):
        for root in map(str, settings.source_roots):
            if (path := _path_below(root, bucket, key)) is not None:
                return root, path
    raise RequestRejected(
        f"{source} is outside the allowed prefixes. Use an object under PARSEGATE_SOURCE_ROOTS.",
        reason="source_refused",
    )


def _path_below(root: str, bucket: str, key: str) -> str | None:
    # The store's URL may be an fsspec chain, such as simplecache::s3://bucket.
    root_bucket, root_key = split_s3_url(root.rpartition("::")[2]) or (None, "")
    prefix = f"{root_key.strip('/')}/".lstrip("/")
    return key.removeprefix(prefix) if root_bucket == bucket and key.startswith(prefix) else None
