"""Remembers whether the file store accepts uploads, so that polls and scrapes neither load it nor hang with it."""

import math
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Final

from models.storage.remote.watchdog import in_thread
from models.storage.store import Store
from models.storage.write_check import find_write_problem, refuses_uploads

REMEMBER_S: Final = 2.0
REMEMBER_WORKING_REMOTE_S: Final = 60.0
"""Longer, because an object store bills every request."""
MAX_WAIT_S: Final = 2.0
"""Well below Prometheus's default timeout of ten seconds, after which the gateway would count as down."""
HUNG_AFTER_S: Final = 30.0


class StoreStatus:
    """Checks a store when it is asked, one check at a time."""

    def __init__(self, store: Store, database_url: str, monotonic: Callable[[], float]) -> None:
        self._store = store
        self._database_url = database_url
        self._monotonic = monotonic
        self._lock = threading.Lock()
        self._check: Future[None] | None = None
        self._started_at_s = -math.inf
        self._problem: str | None = None

    def problem(self) -> str | None:
        """Return why uploads or deletions fail, or None. While a slow check runs, this is the previous answer."""
        with self._lock:
            if self._check is None or (self._check.done() and self._is_outdated()):
                self._started_at_s = self._monotonic()
                self._check = in_thread(self._refresh)
            check = self._check
            age_s = self._monotonic() - self._started_at_s
        wait([check], max(0.0, MAX_WAIT_S - age_s))
        if not check.done() and age_s >= HUNG_AFTER_S:
            return "The file store does not respond."
        return self._problem

    def _is_outdated(self) -> bool:
        is_working_remote = self._store.remote is not None and not refuses_uploads(self._problem)
        remember_s = REMEMBER_WORKING_REMOTE_S if is_working_remote else REMEMBER_S
        return self._monotonic() - self._started_at_s >= remember_s

    def _refresh(self) -> None:
        self._problem = find_write_problem(self._store, self._database_url)
