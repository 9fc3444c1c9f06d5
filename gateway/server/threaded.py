"""Runs an ASGI app on uvicorn in its own thread, on a socket that is already bound."""

import asyncio
import contextlib
import errno
import socket
import threading
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any, Final

import uvicorn
import uvloop

from domain.errors import ParsegateError, StoreUnavailable
from gateway.server.timeouts import ConnectionLimits, TimeoutProtocol, default_limits

SHUTDOWN_TIMEOUT_S: Final = 10


def bind(host: str, port: int) -> socket.socket:
    """Return a listening socket. Port 0 picks a free port.

    Raises:
        StoreUnavailable: the port is in use, or the address is not local.
    """
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    bound = socket.socket(family, socket.SOCK_STREAM)
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        bound.bind((host, port))
        # Listen immediately, so that a port conflict is reported here.
        bound.listen(2048)
    except OSError as error:
        bound.close()
        if error.errno == errno.EADDRINUSE:
            raise StoreUnavailable(f"Port {port} on {host} is in use. Choose another with --port.") from None
        raise StoreUnavailable(f"Cannot listen on {host} port {port}: {error.strerror or error}.") from None
    return bound


class _Server(uvicorn.Server):
    """uvicorn without signal handling, which belongs to the owning process."""

    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield


class ServerThread:
    """Serves `app` until `stop`.

    Args:
        listening: a bound socket, which is closed at the end.
        before, after: run in the server's loop before the first and after the last request.
        proxies: addresses and networks trusted to set ``X-Forwarded-For`` and ``X-Forwarded-Proto``.
    """

    def __init__(
        self,
        app: Any,
        listening: socket.socket,
        *,
        before: Callable[[], Awaitable[None]],
        after: Callable[[], Awaitable[None]],
        limits: ConnectionLimits | None = None,
        proxies: Sequence[str] = (),
    ) -> None:
        config = uvicorn.Config(
            app,
            loop="none",
            http=type("Connection", (TimeoutProtocol,), {"limits": limits or default_limits()}),
            ws="none",
            lifespan="off",
            log_config=None,
            access_log=False,
            server_header=False,
            # Trust forwarding headers only from configured proxies.
            proxy_headers=bool(proxies),
            forwarded_allow_ips=list(proxies),
            timeout_keep_alive=30,
            timeout_graceful_shutdown=SHUTDOWN_TIMEOUT_S,
        )
        self._server = _Server(config)
        self._socket = listening
        self._before, self._after = before, after
        self._ready = threading.Event()
        self._error: ParsegateError | None = None
        self._thread = threading.Thread(target=self._run, name="gateway")

    @property
    def url(self) -> str:
        host, port = self._socket.getsockname()[:2]
        shown = "127.0.0.1" if host == "0.0.0.0" else f"[{host}]" if ":" in host else host  # noqa: S104
        return f"http://{shown}:{port}"

    def start(self) -> None:
        """Start, and return once requests are served. Raise any `ParsegateError` from `before`."""
        self._thread.start()
        self._ready.wait()
        if not self._server.started:
            self._thread.join()
            raise self._error or StoreUnavailable("The gateway did not start. See the log for the cause.")

    def stop(self) -> None:
        """Finish the requests in progress, and stop."""
        self._server.should_exit = True
        self._thread.join()

    @property
    def is_running(self) -> bool:
        return self._thread.is_alive()

    def _run(self) -> None:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(self._serve())

    async def _serve(self) -> None:
        try:
            await self._before()
            serving = asyncio.create_task(self._server.serve(sockets=[self._socket]))
            while not self._server.started and not serving.done():
                await asyncio.sleep(0.005)
        except ParsegateError as error:
            self._error = error
            self._socket.close()
            return
        finally:
            self._ready.set()
        await serving
        await self._after()
