"""A TCP proxy to local servers that can be cut and restored."""

import asyncio
import threading
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from tests.support.system.servers import free_port

HOST = "127.0.0.1"


class TcpProxy:
    """Forwards TCP connections. Cut, it refuses new ones and resets those that are open.

    Args:
        ports: the servers', on loopback; a connection goes to the first that takes it.
    """

    def __init__(self, *ports: int) -> None:
        self._ports = ports
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._open: set[asyncio.StreamWriter] = set()
        self._server: asyncio.Server | None = None
        self.port = free_port()
        self._thread.start()

    @property
    def url(self) -> str:
        """The server's URL through this proxy."""
        return f"http://{HOST}:{self.port}"

    def resume(self) -> None:
        """Forward from now on."""
        self._run(self._listen())

    def cut(self) -> None:
        """Forward nothing from now on."""
        self._run(self._reset())

    def stop(self) -> None:
        """Stop the proxy permanently."""
        self.cut()
        self._run(_cancel_other_tasks())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(10)
        self._loop.close()

    def _run[T](self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(10)

    async def _listen(self) -> None:
        self._server = await asyncio.start_server(self._forward, HOST, self.port)

    async def _reset(self) -> None:
        if self._server is not None:
            # asyncio leaks a connection that it has accepted but not yet set up when the server closes.
            for listener in self._server.sockets:
                self._loop.remove_reader(listener)
            await asyncio.sleep(0)
            self._server.close()
            self._server = None
        for writer in tuple(self._open):
            writer.transport.abort()

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        found = await self._first()
        if found is None:
            writer.transport.abort()
            return
        theirs, ours = found
        self._open |= {writer, ours}
        try:
            await asyncio.gather(self.pump_requests(reader, ours), self.pump_responses(theirs, writer))
        finally:
            self._open -= {writer, ours}
            for end in (writer, ours):
                end.transport.abort()

    async def pump_requests(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Forward what a client sends."""
        await _pump(reader, writer)

    async def pump_responses(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Forward what the server sends."""
        await _pump(reader, writer)

    async def _first(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
        for port in self._ports:
            with suppress(ConnectionError):
                return await asyncio.open_connection(HOST, port)
        return None


async def _cancel_other_tasks() -> None:
    if tasks := asyncio.all_tasks() - {asyncio.current_task()}:
        # Aborted connections end by themselves; cancelling them at once makes asyncio log an error for each.
        _, pending = await asyncio.wait(tasks, timeout=1)
        for task in pending:
            task.cancel()
        await asyncio.gather(*pending, return_exceptions=True)


async def _pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
        writer.write_eof()
    except OSError:
        # Pass a reset on to the other end, so that it does not hang.
        writer.transport.abort()


@contextmanager
def proxy_to(*ports: int) -> Iterator[TcpProxy]:
    """Yield a running proxy."""
    line = TcpProxy(*ports)
    line.resume()
    try:
        yield line
    finally:
        line.stop()
