"""Who parses a document: the provider or the local parser."""

from __future__ import annotations

from enum import StrEnum

from domain.settings import Mode


class Engine(StrEnum):
    """Where an attempt goes."""

    PROVIDER = "provider"
    LOCAL = "local"


def choose_engine(mode: Mode, *, is_down: bool = False) -> Engine:
    """The way of an attempt that has not been sent. One that may have been sent never changes it.

    Args:
        is_down: the breaker of an endpoint that sending needs is open; the local parser may stand in for it in hybrid
            mode only.
    """
    return Engine.LOCAL if mode is Mode.MOCK or (mode is Mode.HYBRID and is_down) else Engine.PROVIDER
