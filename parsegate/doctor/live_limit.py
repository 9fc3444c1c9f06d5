"""Keeps a live check within `PARSEGATE_HOURLY_LIMIT`. The server's limiter would need a database."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from domain.settings import Rate


class CallLimit:
    """A rate limit for calls that are made one after another."""

    def __init__(self, rates: Sequence[Rate]) -> None:
        self._rates = rates
        self._ends: list[float] = []

    @contextmanager
    def permit(self) -> Iterator[None]:
        """Surround one call, and wait until every window has room for it."""
        for rate in self._rates:
            if len(self._ends) >= rate.count:
                time.sleep(max(0.0, self._ends[-rate.count] + rate.seconds - time.monotonic()))
        try:
            yield
        finally:
            self._ends.append(time.monotonic())
