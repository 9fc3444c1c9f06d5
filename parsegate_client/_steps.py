"""The I/O that an operation can ask for.

An operation is a generator that yields steps and receives their results. It does no I/O itself, so `Client` and
`AsyncClient` share it and differ only in how they perform the steps.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Any, NamedTuple, TypeVar

import httpx

T = TypeVar("T")


class Send(NamedTuple):
    """Send a request, and return the response with its body unread."""

    request: httpx.Request


class Receive(NamedTuple):
    """Read a response's body into memory, or pass it to the blocking function `write`, and close the response."""

    response: httpx.Response
    write: Callable[[bytes], object] | None = None


class Sleep(NamedTuple):
    seconds: float


class Block(NamedTuple):
    """Call a function that may block, and return its result."""

    function: Callable[[], object]


Step = Send | Receive | Sleep | Block
Operation = Generator[Step, Any, T]


def blocking(function: Callable[[], T]) -> Operation[T]:
    result: T = yield Block(function)
    return result
