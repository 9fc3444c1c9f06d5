"""Keeping a claim for as long as a list is read: of a busy account it has thousands of pages."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from typing import TypeVar

from actors.context import LEASE
from domain.clock import Clock

T = TypeVar("T")


class Lease:
    """Claims that were just taken for `LEASE`. They run out by themselves if their holder dies or gets no further.

    Args:
        claims: each lets one last until the moment that it is given.
    """

    def __init__(self, clock: Clock, *claims: Callable[[datetime], None]) -> None:
        self._clock, self._claims, self._renewed_at = clock, claims, clock()

    def renewing(self, rows: Iterable[T]) -> Iterator[T]:
        """The rows; while they come, the claims are renewed whenever a quarter of their time has passed."""
        for row in rows:
            now = self._clock()
            if now - self._renewed_at >= LEASE / 4:
                for extend in self._claims:
                    extend(now + LEASE)
                self._renewed_at = now
            yield row
