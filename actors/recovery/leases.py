"""Keep claims alive while reading a job list, which can have thousands of pages."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from typing import TypeVar

from actors.context import LEASE
from domain.clock import Clock

T = TypeVar("T")


class Lease:
    """Claims just taken for `LEASE`, each given as a function that extends it. They expire if the holder stalls."""

    def __init__(self, clock: Clock, *claims: Callable[[datetime], None]) -> None:
        self._clock, self._claims, self._renewed_at = clock, claims, clock()

    def renewing(self, rows: Iterable[T]) -> Iterator[T]:
        """Yield the rows, renewing the claims whenever a quarter of their duration has passed."""
        for row in rows:
            now = self._clock()
            if now - self._renewed_at >= LEASE / 4:
                for extend in self._claims:
                    extend(now + LEASE)
                self._renewed_at = now
            yield row
