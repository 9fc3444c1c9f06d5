"""Clocks for a gateway that a test can advance or make fail."""

from datetime import datetime, timedelta

from domain.errors import StoreUnavailable
from gateway.dependencies import host_now


class Clocks:
    """Wall and monotonic clocks that a test can advance."""

    def __init__(self) -> None:
        self.now, self.seconds, self.is_away = host_now(), 1_000_000.0, False

    def __call__(self) -> datetime:
        if self.is_away:
            raise StoreUnavailable("PostgreSQL at secret-host does not answer")
        return self.now

    def monotonic(self) -> float:
        return self.seconds

    def pass_by(self, span: timedelta) -> None:
        self.now += span
        self.seconds += span.total_seconds()
