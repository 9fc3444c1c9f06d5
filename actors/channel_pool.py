"""A pool of RabbitMQ publishing connections that stay alive while idle."""

import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final

import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPError

from domain.config.servers import HEARTBEAT_S

CONNECTION_ERRORS: Final = (AMQPError, AMQPConnectorException, OSError)
"""What pika raises when RabbitMQ is unusable. `AMQPConnectorException` (the server accepted the connection but never
answered) is not an `AMQPError`."""


class ChannelPool:
    """Lends channels with publisher confirms, each on its own connection and to one thread at a time.

    A `pika.BlockingConnection` sends heartbeats only while a thread is calling it, so a background thread polls the
    idle ones. Turning heartbeats off instead would let a publisher wait forever for a frozen broker.
    """

    def __init__(self, parameters: Callable[[], Any]) -> None:
        self._parameters = parameters
        self._idle = deque[Any]()
        self._lock = threading.Lock()
        self._poller: tuple[threading.Thread, threading.Event] | None = None

    @contextmanager
    def channel(self, *, fresh: bool = False) -> Iterator[Any]:
        """Borrow a channel, on a new connection if `fresh`. If the block raises, the connection is closed."""
        channel = (None if fresh else self._pop()) or self._connect()
        try:
            yield channel
        except BaseException:
            _close(channel.connection)
            raise
        self._idle.append(channel)

    def close(self) -> None:
        """Close the idle connections. The pool reconnects if it is used again."""
        with self._lock:
            poller = self._poller
            self._poller = None
        if poller is not None:
            thread, stop = poller
            stop.set()
            thread.join()
        while (channel := self._pop()) is not None:
            _close(channel.connection)

    def _pop(self) -> Any:
        with suppress(IndexError):
            return self._idle.pop()

    def _connect(self) -> Any:
        connection = pika.BlockingConnection(self._parameters())
        try:
            channel = connection.channel()
            channel.confirm_delivery()
        except CONNECTION_ERRORS:
            _close(connection)
            raise
        with self._lock:
            if self._poller is None or not self._poller[0].is_alive():
                stop = threading.Event()
                thread = threading.Thread(target=self._keep_alive, args=(stop,), name="heartbeats", daemon=True)
                thread.start()
                self._poller = thread, stop
        return channel

    def _keep_alive(self, stop: threading.Event) -> None:
        while not stop.wait((self._parameters().heartbeat or HEARTBEAT_S) / 4):
            for _ in range(len(self._idle)):
                # IndexError: publishers have borrowed the rest. A connection that fails is closed, and is dropped.
                with suppress(IndexError, *CONNECTION_ERRORS):
                    channel = self._idle.popleft()
                    channel.connection.process_data_events(0)
                    self._idle.append(channel)


def _close(connection: Any) -> None:
    with suppress(*CONNECTION_ERRORS):
        if connection.is_open:
            connection.close()
