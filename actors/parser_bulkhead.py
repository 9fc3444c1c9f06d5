"""Limits a tenant whose documents are slow to parse locally to one parser at a time."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from domain.errors import Waiting

SLOW_S: Final = 2.0
"""A document that takes more seconds than this is slow. Most take milliseconds."""
SLOW_FOR_S: Final = 60.0
"""How long a slow document limits its tenant, in seconds."""
SHORT_WAIT_S: Final = 0.2
"""How long a worker thread blocks for a permit, in seconds."""


class ParserBulkhead:
    """Per-tenant permits for this process's parser pool."""

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic = monotonic
        self._changed = threading.Condition()
        self._reading = Counter[str]()
        self._slow_until: dict[str, float] = {}

    @contextmanager
    def permit(self, tenant: str) -> Iterator[None]:
        """Hold a permit. Raises `Waiting` if the tenant is limited and already has a document in progress."""
        with self._changed:
            if not self._changed.wait_for(lambda: not self._reading[tenant] or not self._is_slow(tenant), SHORT_WAIT_S):
                raise Waiting("Waiting for another document of the same tenant to be read.")
            self._reading[tenant] += 1
        started_at = self._monotonic()
        try:
            yield
        finally:
            with self._changed:
                self._reading[tenant] -= 1
                self._reading = +self._reading  # drop zero counts
                if self._monotonic() - started_at > SLOW_S:
                    self._slow_until[tenant] = self._monotonic() + SLOW_FOR_S
                self._changed.notify_all()

    def _is_slow(self, tenant: str) -> bool:
        if self._slow_until.get(tenant, 0.0) > self._monotonic():
            return True
        self._slow_until.pop(tenant, None)
        return False
