"""Keeps a process from using a store that lacks its database's mark."""

import threading
from collections import deque
from collections.abc import Callable
from typing import Final

from domain.errors import StoreUnavailable
from domain.settings import Settings
from models.db.database import database
from models.db.startup import store_url
from models.storage.mark import StoreMark, needs_mark, read_mark
from models.storage.store import REQUEST_PATIENCE_S, Store, StoreGuard

_WRONG_STORE: Final = "The file store is not this installation's. 'parsegate doctor' says what to do."
"""Clients see this, so it names no path."""


class MarkGuard(StoreGuard):
    """Accepts the store if it had the mark when it last answered, or if the database has no mark.

    Attributes:
        store: the store without this guard.
        mark: the recorded mark, once it is known. It changes only while every process is stopped.
        refusal: the message for the operator, while the store is known to be the wrong one.
    """

    def __init__(self, settings: Settings, patience_s: float = REQUEST_PATIENCE_S) -> None:
        self.store = Store(store_url(settings), spool=settings.data_dir, patience_s=patience_s)
        self.mark: StoreMark | None = None
        self.refusal: str | None = None
        self._settings = settings
        self._is_accepted = False
        self._actions = deque[Callable[[], object]]()
        self._lock = threading.Lock()

    def require(self) -> None:
        if self.is_hanging:
            raise StoreUnavailable("The file store does not respond.")
        if not self._is_accepted:
            self.check()

    def check(self) -> None:
        if not self._is_accepted and database.transaction_depth():
            # A check may wait for the network, and its actions must not be rolled back with the caller's work.
            raise StoreUnavailable("The file store has yet to be checked.")
        # A new installation may turn out to be a trial after this process has started.
        if needs_mark(self._settings):
            self._look_for_mark()
        self.refusal = None
        if not self._is_accepted:
            self._accept()

    def when_accepted(self, action: Callable[[], object]) -> None:
        with self._lock:
            if not self._is_accepted:
                self._actions.append(action)
                return
        action()

    def _look_for_mark(self) -> None:
        if self.mark is None:
            recorded = read_mark()
            if recorded is None:
                return
            self._is_accepted = False
            self.mark = recorded
        if not self.store.exists(self.mark.path):
            self._is_accepted = False
            self.refusal = self.mark.describe_absence(self.store)
            raise StoreUnavailable(_WRONG_STORE)

    def _accept(self) -> None:
        with self._lock:
            while self._actions:
                self._actions[0]()  # If it fails, the next check repeats it.
                self._actions.popleft()
            self._is_accepted = True
