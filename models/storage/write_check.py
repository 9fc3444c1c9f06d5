"""Finds out whether uploads can be stored and deleted. The dashboard, `doctor` and the metrics report this."""

import os
import shutil
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO, Final
from uuid import uuid4

from domain.config.storage_quotas import MIN_FREE_BYTES
from domain.config.trial_locations import sqlite_path
from domain.errors import ParsegateError, StoreUnavailable
from models.storage.errors import store_errors
from models.storage.store import STAGING, Store

PROBE_BYTES: Final = 4096
"""One block. Some file systems keep a smaller file in its metadata, even when they are full."""
_PROBE_ID: Final = uuid4().hex
"""A process always writes the same file, so that it leaves only one in a store that refuses deletions."""


class DeletionProblem(str):
    """Why files cannot be deleted from a store that accepts uploads."""

    __slots__ = ()


def refuses_uploads(problem: str | None) -> bool:
    """Whether a result of `find_write_problem` means that uploads cannot be stored."""
    return problem is not None and not isinstance(problem, DeletionProblem)


def find_write_problem(store: Store, database_url: str) -> str | None:
    """Return why uploads cannot be stored or deleted, or None. SQLite's file may be on another disk than the store."""
    try:
        deletion_problem = _check_store(store)
        if database_url.startswith("sqlite:"):
            _check_database_disk(sqlite_path(database_url))
    except ParsegateError as error:
        return str(error)
    return deletion_problem


def _check_store(store: Store) -> DeletionProblem | None:
    """Write, read and delete a file. Raises `ParsegateError` if one of the first two fails."""
    # An upload to an object store passes through a local file too.
    with store_errors("written", is_local=True), store.temporary_file() as file:
        _check_room(file)
    path = f"{STAGING}/{_PROBE_ID}-{os.getpid()}.probe"  # Forked processes share the id.
    store.write_bytes(path, os.urandom(PROBE_BYTES))
    try:
        store.read(path)
    finally:
        deletion_problem = _delete_probe(store, path)
    return deletion_problem


def _delete_probe(store: Store, path: str) -> DeletionProblem | None:
    try:
        store.delete(path)
    except StoreUnavailable as error:
        cause = error.__cause__ or error
        return DeletionProblem(f"Deletions from the file store fail (on S3, they need s3:DeleteObject): {cause}")
    return None


def _check_database_disk(path: Path) -> None:
    if not os.path.exists(path):
        return
    try:
        with TemporaryFile(dir=path.resolve().parent) as file:
            _check_room(file)
    except OSError as error:
        raise StoreUnavailable(f"The database's disk could not be written: {error.strerror}") from error


def _check_room(file: IO[bytes]) -> None:
    """Raise `OSError` if a temporary file's disk is full. Some network file systems only report that they are."""
    if shutil.disk_usage(file.fileno()).free < MIN_FREE_BYTES:
        file.write(os.urandom(MIN_FREE_BYTES))
        file.flush()
        os.fsync(file.fileno())
