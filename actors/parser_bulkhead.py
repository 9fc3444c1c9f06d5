"""Reading documents, fairly: who sends some that take long gets one turn at a time, and the others go on meanwhile."""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from domain.errors import Waiting

SLOW_S: Final = 2.0
"""A document that takes longer is slow, in seconds; most take milliseconds."""
SLOW_FOR_S: Final = 60.0
"""For how long its sender gets one turn at a time, in seconds."""
SHORT_WAIT_S: Final = 0.2
"""How long a turn is waited for in the thread, which others need too."""


class ParserBulkhead:
    """Turns in this process; there are as many for everybody as there are children (`llamaparse.local.pool`).

    Args:
        monotonic: seconds on a clock that never goes back.
    """

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic = monotonic
        self._changed = threading.Condition()
        self._reading = Counter[str]()
        self._slow_until: dict[str, float] = {}

    @contextmanager
    def permit(self, tenant: str) -> Iterator[None]:
        """A turn to read a document of a tenant.

        Raises:
            Waiting: its last ones were slow, and another one is being read.
        """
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
                self._reading = +self._reading  # without those that read nothing any more
                if self._monotonic() - started_at > SLOW_S:
                    self._slow_until[tenant] = self._monotonic() + SLOW_FOR_S
                self._changed.notify_all()

    def _is_slow(self, tenant: str) -> bool:
        if self._slow_until.get(tenant, 0.0) > self._monotonic():
            return True
        self._slow_until.pop(tenant, None)
        return False
