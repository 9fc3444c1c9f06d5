"""Checks a process's store when it starts, and for as long as it runs."""

import math
import os
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from typing import Final

from actors.roles import Role
from domain.clock import boot_seconds
from domain.errors import BadSetting, StoreUnavailable
from domain.settings import Settings
from models.db.database import close_connection, is_postgres
from models.db.startup import store_url
from models.storage.file_sample import sample_files
from models.storage.guard import MarkGuard
from models.storage.mark import (
    STORE_ADVICE,
    describe_forgotten_store,
    describe_store,
    make_first_mark,
    needs_mark,
    read_mark,
    renew_mark,
)
from models.storage.remote.watchdog import in_thread
from models.storage.store import REQUEST_PATIENCE_S, UNGUARDED, WORKER_PATIENCE_S, Store, StoreGuard

FIRST_CHECK_S: Final = 5.0
"""How long a folder may take to answer at the start. A network share can hang for good."""
INTERVAL_S: Final = 1.0
REMOTE_INTERVAL_S: Final = 60.0
"""For an object store that has the mark. It bills every request, and cannot be unmounted."""
RETRY_INTERVAL_S: Final = 5.0
"""After a failed check. Meanwhile, each use of the store checks too."""
RENEWAL_INTERVAL_S: Final = 12 * 3600.0
"""Half of the shortest expiry that a bucket's lifecycle rule can have."""
RENEWAL_RETRY_S: Final = 600.0
_MARKING_ROLES: Final = frozenset({Role.GATEWAY, Role.WORKER, Role.UP})
"""The clock and commands are the processes that most often run without the installation's store."""
_WEBHOOK_ROLES: Final = frozenset({Role.GATEWAY, Role.UP})
"""These start although their store hangs. The others could do nothing without it, and wait."""


@contextmanager
def watching_store(settings: Settings, role: Role) -> Iterator[StoreGuard]:
    """Yield the guard for this process's store. Its data must be open.

    A gateway treats a wrong store as down. Any other process exits, also if it finds that out later.

    Raises:
        BadSetting: the store is the wrong one.
    """
    if not needs_mark(settings):
        if (refusal := describe_forgotten_store(settings)) is not None:
            raise BadSetting(refusal)
        yield UNGUARDED
        return
    watch = StoreWatch(settings, role)
    first_check = watch.check_at_start()
    stop = threading.Event()
    thread = threading.Thread(target=watch.run, args=(first_check, stop), name="the store watcher", daemon=True)
    thread.start()
    try:
        yield watch.guard
    finally:
        stop.set()
        thread.join(INTERVAL_S)


def mark_before_paying(settings: Settings) -> None:
    """Make the first mark for a command's own server that is about to use the API key.

    On SQLite, no other process may ever run. The store must hold the earlier results, so one that is given for a single
    run is not marked.
    """
    if is_postgres() or not needs_mark(settings) or read_mark() is not None:
        return
    store = Store(store_url(settings), spool=settings.data_dir)
    with suppress(StoreUnavailable):  # The store's other checks report that.
        if sample_files(store).is_held:
            make_first_mark(store)


class StoreWatch:
    """Makes the first mark, keeps the guard's knowledge current, and renews the mark."""

    def __init__(self, settings: Settings, role: Role) -> None:
        self.guard = MarkGuard(settings, REQUEST_PATIENCE_S if role is Role.GATEWAY else WORKER_PATIENCE_S)
        self._settings = settings
        self._role = role
        self._has_sampled = False
        self._has_problem = False
        self._reported_refusal: str | None = None
        self._renew_at_s = -math.inf

    def check_at_start(self) -> Future[None]:
        """Like `check`, but a process that receives webhooks does not wait for a folder that hangs.

        Return the check, which is then still running.
        """
        folder = self.guard.store.folder
        first_check = in_thread(self._check_and_disconnect)
        limit_s = None if folder is None else FIRST_CHECK_S  # An object store's requests have their own limits.
        if not wait([first_check], limit_s).done:
            # `describe_store` resolves links, so it would hang too.
            warning = f"warning: The store {folder} does not respond. Check its mount."
            self._has_problem = True
            if self._role in _WEBHOOK_ROLES:
                _print(f"{warning} It counts as down, and a changed mode or budget applies once it responds.")
                self.guard.is_hanging = True
                return first_check
            _print(f"{warning} This process waits for it.")
        first_check.result()
        return first_check

    def check(self) -> None:
        """Check the store once, and report a problem when it begins. Raises `BadSetting` if the process must exit."""
        try:
            self.guard.check()
            if self.guard.mark is None and not self._has_sampled:
                self._mark_if_held()
        except StoreUnavailable as error:
            self._report(error)
            return
        self.guard.is_hanging = False
        if self._has_problem:
            _print(f"The store {describe_store(self.guard.store)} has passed its check.")
        self._has_problem = False
        self._reported_refusal = None

    def renew_if_due(self, now_s: float) -> None:
        """Renew the mark. The first time is at the start, because a process may never run for a day."""
        if self.guard.mark is None or self._has_problem or now_s < self._renew_at_s:
            return
        try:
            renew_mark(self.guard.store)
        except StoreUnavailable:
            # The write check reports a store that refuses files.
            self._renew_at_s = now_s + RENEWAL_RETRY_S
        else:
            self._renew_at_s = now_s + RENEWAL_INTERVAL_S

    def run(self, first_check: Future[None], stop: threading.Event) -> None:
        """Repeat the check until `stop` is set, or the installation turns out to be a trial."""
        try:
            first_check.result()
            while needs_mark(self._settings):
                self.renew_if_due(boot_seconds())
                if self.guard.mark is not None:
                    close_connection()  # Only a refusal needs another query.
                if stop.wait(self._pause_s()):
                    break
                self.check()
        except BadSetting as error:
            _print(f"parsegate: {error}")
            os._exit(1)  # Like a crash, this loses nothing, and RabbitMQ gives the messages to the other workers.
        finally:
            self.guard.is_hanging = False
            close_connection()

    def _check_and_disconnect(self) -> None:
        try:
            self.check()
        finally:
            close_connection()

    def _pause_s(self) -> float:
        if self._has_problem:
            return RETRY_INTERVAL_S
        if self.guard.store.remote and self.guard.mark is not None:
            return REMOTE_INTERVAL_S
        return INTERVAL_S

    def _mark_if_held(self) -> None:
        """This is decided only once: a wrong store would fill with this process's own results, and then pass."""
        store = self.guard.store
        sample = sample_files(store)
        if not sample.is_held:
            _print(f"warning: {sample.describe_doubt(store)} {STORE_ADVICE}")
        elif self._role in _MARKING_ROLES:
            make_first_mark(store)
        self._has_sampled = True
        self.guard.check()  # Another process may have marked another store first.

    def _report(self, error: StoreUnavailable) -> None:
        refusal = self.guard.refusal
        if refusal is None:
            if not self._has_problem:
                self._warn_of_error(error)
        elif self._role is Role.COMMAND:
            raise BadSetting(f"{refusal} To use a running server instead, set PARSEGATE_URL and PARSEGATE_TOKEN.")
        elif self._role is not Role.GATEWAY:
            raise BadSetting(refusal)
        elif refusal != self._reported_refusal:
            self.guard.is_hanging = False
            _print(f"warning: {refusal} Meanwhile, this gateway treats its store as down.")
        self._has_problem = True
        self._reported_refusal = refusal

    def _warn_of_error(self, error: StoreUnavailable) -> None:
        warning = f"The store {describe_store(self.guard.store)} cannot be checked now."
        if self.guard.mark is not None:
            warning += " A changed mode or budget in the settings applies once it can."
        _print(f"warning: {warning} {error}")


def _print(message: str) -> None:
    """A command's own server has no log, so this writes to standard error."""
    print(message, file=sys.stderr, flush=True)
