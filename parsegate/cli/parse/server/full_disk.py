"""Ends a run whose server cannot store files, as on a full disk, or start a parser. Every further file would fail."""

import contextlib
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from domain.config.storage_quotas import MIN_FREE_BYTES
from domain.config.trial_locations import sqlite_path
from domain.errors import ParserUnavailable, RestartNeeded, StoreUnavailable
from domain.settings import Settings
from models.db.locations import configured_store_url, database_url
from parsegate.cli.formatting import sentence
from parsegate_client import APIError
lazy from models.storage.store import Store
lazy from models.storage.write_check import find_write_problem, refuses_uploads

ASK_DOCTOR: Final = "For more, run 'parsegate doctor' with the server's settings."
RESUME: Final = "Once that is fixed, run the same command to resume; nothing is paid twice."
RESUME_AFTER_RESTART: Final = (
    "Restart the server if one is running, and run the same command to resume; nothing is paid twice."
)
_ENDING_REASONS: Final = (StoreUnavailable.reason, ParserUnavailable.reason, RestartNeeded.reason)


def is_store_error(error: Exception) -> bool:
    """Whether the server reported its database, file store or parser as unavailable, also after retries."""
    return isinstance(error, APIError) and error.code in _ENDING_REASONS


def restart_error() -> ParserUnavailable:
    """Return the error that ends a run whose server needs a restart."""
    return ParserUnavailable(f"{RestartNeeded()} {RESUME_AFTER_RESTART}", reason=RestartNeeded.reason)


def check_disks(settings: Settings) -> None:
    """Raise `StoreUnavailable` if a disk of the server on this data folder is full. See `naming_full_disks`."""
    if not _find_full_disks(settings):
        return
    # Some network file systems only report that they are full.
    store = Store(configured_store_url(settings), spool=settings.data_dir)
    if refuses_uploads(problem := find_write_problem(store, database_url(settings))):
        raise StoreUnavailable(str(problem))


@contextlib.contextmanager
def naming_full_disks(settings: Settings) -> Iterator[None]:
    """Add to an error of the database or file store which disk to look at. A server's own error gives no cause."""
    try:
        yield
    except StoreUnavailable as error:
        if not (full := _find_full_disks(settings)):
            raise
        raise StoreUnavailable(f"{sentence(str(error))} {_describe_disks(full)} {RESUME}") from error
    except APIError as error:
        if not is_store_error(error):
            raise
        if error.code == RestartNeeded.reason:
            raise restart_error() from error
        if error.code == ParserUnavailable.reason:
            cause = _describe_disks(_find_full_disks(settings)) or "Its machine may be too busy, or short of memory."
            raise ParserUnavailable(f"The server cannot start a local parser. {cause} {ASK_DOCTOR} {RESUME}") from error
        where = _describe_disks(_free_bytes(settings)) or "Its disk may be full."
        raise StoreUnavailable(
            f"The server cannot use its database or file store. {where} {ASK_DOCTOR} {RESUME}"
        ) from error


def _find_full_disks(settings: Settings) -> dict[Path, int]:
    return {folder: free for folder, free in _free_bytes(settings).items() if free < MIN_FREE_BYTES}


def _free_bytes(settings: Settings) -> dict[Path, int]:
    """The room on each local disk that the server writes to, by one of its folders. Empty for a configured server."""
    if settings.client_url is not None:
        return {}
    folders = [settings.data_dir.absolute(), Path(configured_store_url(settings).removeprefix("file://"))]
    if (url := database_url(settings)).startswith("sqlite:"):
        folders.append(sqlite_path(url).parent)
    by_device: dict[int, tuple[Path, int]] = {}
    for folder in folders:
        with contextlib.suppress(OSError):  # An object store has no folder.
            by_device.setdefault(folder.stat().st_dev, (folder, shutil.disk_usage(folder).free))
    return dict(by_device.values())


def _describe_disks(free_bytes: Mapping[Path, int]) -> str:
    return " ".join(f"The disk of {folder} has {free / 1e6:,.1f} MB free." for folder, free in free_bytes.items())
