"""Priorities with aging: what is urgent goes first, and nothing waits for ever (docs/decisions/0045)."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from dramatiq import Actor


class AgingActor(Actor[..., None]):
    """An actor whose declared priority is a head start for the others: the milliseconds that it lets them pass.

    Dramatiq asks for `priority` once for each message, when that reaches the worker, and runs the lowest first.
    Here the answer is the moment from which on nothing that comes may overtake it.

    Args:
        monotonic: the time in seconds.
    """

    def __init__(
        self, fn: Callable[..., None], *, monotonic: Callable[[], float] = time.monotonic, **options: Any
    ) -> None:
        self._monotonic = monotonic
        super().__init__(fn, **options)

    @property
    def priority(self) -> int:
        """The place of a message that comes now."""
        return int(self._monotonic() * 1000) + self._yields_ms

    @priority.setter
    def priority(self, yields_ms: int) -> None:
        self._yields_ms = yields_ms
