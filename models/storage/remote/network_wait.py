"""Lets a thread pool know when one of its threads waits for an object store."""

import threading
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext

_thread = threading.local()


def on_network_wait(handler: Callable[[], AbstractContextManager[None]]) -> None:
    """Run this thread's future waits inside `handler()`."""
    _thread.handler = handler


def network_wait() -> AbstractContextManager[None]:
    """Mark a block that waits for an object store. Blocks must not be nested."""
    return getattr(_thread, "handler", nullcontext)()
