"""Actor priorities with aging: urgent messages go first, and no message waits forever."""

import time
from collections.abc import Callable
from typing import Any

from dramatiq import Actor


class AgingActor(Actor[..., None]):
    """An actor whose declared priority is the time in milliseconds during which newer messages may overtake its own.

    Dramatiq reads `priority` once per message, on arrival at the worker, and runs the lowest first. This class returns
    the time after which nothing can overtake the message. `monotonic` returns seconds.
    """

    def __init__(
        self, fn: Callable[..., None], *, monotonic: Callable[[], float] = time.monotonic, **options: Any
    ) -> None:
        self._monotonic = monotonic
        super().__init__(fn, **options)

    @property
    def priority(self) -> int:
        return int(self._monotonic() * 1000) + self._yields_ms

    @priority.setter
    def priority(self, yields_ms: int) -> None:
        self._yields_ms = yields_ms
