"""Finds out whether the file store accepts uploads. The dashboard, `doctor` and the metrics report this."""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from typing import Final
from uuid import uuid4

from domain.errors import ParsegateError
from models.storage.store import STAGING, Store

MIN_FREE_BYTES: Final = 1024 * 1024
"""A refused upload is deleted, so a full disk often has a little room left. Less than this counts as full."""
PROBE_BYTES: Final = 4096
"""One block. Some file systems keep a smaller file in its metadata, even when they are full."""


def find_write_problem(store: Store) -> str | None:
    """Write, read and delete a file. Return why that failed, or None if it worked."""
    path = f"{STAGING}/{uuid4().hex}.probe"  # The scheduler removes it if the deletion fails.
    try:
        store.write_bytes(path, os.urandom(_probe_size(store)))
        try:
            store.read(path)
        finally:
            store.delete(path)
    except ParsegateError as error:
        return str(error)
    return None


def _probe_size(store: Store) -> int:
    """Test a disk that looks full with a larger file. Some network file systems always report no free space."""
    with suppress(OSError):
        if store.folder is not None and shutil.disk_usage(store.folder).free < MIN_FREE_BYTES:
            return MIN_FREE_BYTES
    return PROBE_BYTES
