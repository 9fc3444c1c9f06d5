"""Keeping a claim for as long as a list is read: of a busy account it has thousands of pages."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from typing import TypeVar

from actors.services import LEASE
from domain.clock import Clock

T = TypeVar("T")


class Lease:
    """A claim that was just taken for `LEASE`. It runs out by itself if its holder dies or gets no further.

    Args:
        extend: lets it last until the moment that it is given.
    """

    def __init__(self, clock: Clock, extend: Callable[[datetime], None]) -> None:
        self._clock, self._extend, self._renewed_at = clock, extend, clock()

    def over(self, rows: Iterable[T]) -> Iterator[T]:
        """The rows; while they come, the claim is renewed whenever a quarter of it has passed."""
        for row in rows:
            now = self._clock()
            if now - self._renewed_at >= LEASE / 4:
                self._extend(now + LEASE)
                self._renewed_at = now
            yield row
