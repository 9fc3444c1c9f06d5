"""Stops a process of a distributed installation when the others switch between trial and live data."""

import contextlib
import os
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Final, NoReturn

from peewee import Database, PeeweeException

from domain.errors import ParsegateError
from models.db.database import database
from models.trial.databases import Databases
from models.trial.marker import DataSet, Marker, read_marker
from models.trial.open_data import is_aside, is_trial, note_trial

WATCH_INTERVAL_S: Final = 0.5


@contextlib.contextmanager
def watching(databases: Databases, on_switch: Callable[[], object]) -> Iterator[None]:
    """Call `on_switch` from a thread as soon as the open data is no longer the data in use."""
    source = databases.connect_separately() if is_aside() else database.obj
    stop = threading.Event()
    thread = threading.Thread(target=_watch, args=(source, stop, on_switch), name="the data watcher", daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join(WATCH_INTERVAL_S)


def exit_process() -> NoReturn:
    """Exit at once. Like a crash, that loses nothing, and a clean stop could still write to the wrong data."""
    message = "parsegate: Exiting because the installation switches between the simulator and live work."
    print(message, file=sys.stderr, flush=True)
    os._exit(1)


def restart_process() -> NoReturn:
    """Run this process's command again, so that it opens the data that is now in use."""
    print("restarting, because the installation switches between trial and live data", file=sys.stderr, flush=True)
    os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])  # noqa: S606 - no shell is wanted


def _watch(source: Database, stop: threading.Event, on_switch: Callable[[], object]) -> None:
    while not stop.wait(WATCH_INTERVAL_S):
        try:
            marker = read_marker(source)
        except PeeweeException, ParsegateError:
            _disconnect(source)
            continue
        if marker is None:
            continue
        if _has_switched(marker):
            on_switch()
            break
        if marker.holds is DataSet.TRIAL:
            # The first worker of a new installation has just found the simulator.
            note_trial(is_aside=False)
    _disconnect(source)


def _has_switched(marker: Marker) -> bool:
    if not marker.is_settled or is_aside() != (marker.current is not marker.holds):
        return True
    return is_trial() and marker.current is DataSet.LIVE


def _disconnect(source: Database) -> None:
    with contextlib.suppress(PeeweeException):
        source.close()
