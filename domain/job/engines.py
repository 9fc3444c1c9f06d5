"""Chooses between the provider and the local parser."""

from enum import StrEnum

from domain.settings import Mode


class Engine(StrEnum):
    """The parser that handles an attempt."""

    PROVIDER = "provider"
    LOCAL = "local"


def choose_engine(mode: Mode, *, is_down: bool = False) -> Engine:
    """Choose the engine for an unsent attempt. An attempt that may have been sent never changes engine.

    Args:
        is_down: a circuit breaker prevents sending. Only hybrid mode then falls back to the local parser.
    """
    return Engine.LOCAL if mode is Mode.LOCAL or (mode is Mode.HYBRID and is_down) else Engine.PROVIDER
