"""Gives each process that uses a `Client` connections of its own.

A forked child inherits its parent's sockets. If two processes use one, each can read the other's response.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Final

import httpx

CLOSED: Final = "Cannot send a request, as the client has been closed."


class ProcessPools:
    """An httpx client for each process. Those of other processes are never used or closed.

    It has no lock, because a child would inherit one that another thread holds, and wait for it forever.
    It compares process ids, because a server such as uWSGI forks without running Python's fork hooks.
    """

    def __init__(self, open_http: Callable[[], httpx.Client]) -> None:
        self._open_http = open_http
        self._by_pid = {os.getpid(): open_http()}
        self._is_closed = False

    def current(self) -> httpx.Client:
        """Return this process's httpx client. Raises `RuntimeError` after `close`."""
        pid = os.getpid()
        if pid not in self._by_pid:
            # Of threads that get here together, the first wins. The others' clients have no connection yet.
            self._by_pid.setdefault(pid, self._open_http())
        if self._is_closed:
            raise RuntimeError(CLOSED)
        return self._by_pid[pid]

    def close(self) -> None:
        """Close this process's connections."""
        self._is_closed = True
        http = self._by_pid.get(os.getpid())
        if http is not None:
            http.close()
