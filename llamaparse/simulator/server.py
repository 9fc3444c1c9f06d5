"""Run a simulator on uvicorn, in a background thread or in the foreground."""

import asyncio
import contextlib
import signal
import socket
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, Final

import uvicorn
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from llamaparse.simulator.api.app import create_simulator
from llamaparse.simulator.api.network_faults import Connection
from llamaparse.simulator.settings import SimulatorSettings
from llamaparse.simulator.simulator import Simulator

LOOPBACK: Final = "127.0.0.1"
BACKLOG: Final = 2048
STOP_GRACE_S: Final = 1
"""How long requests in progress may take at shutdown."""
STOP_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)


class TransportProtocol(HttpToolsProtocol):
    """uvicorn's HTTP protocol, exposing the connection to the application so that faults can break it.

    uvicorn passes a copy of `app_state` to each request as ``scope["state"]``, so no private API is needed.
    """

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override] # as uvicorn has it
        self._lost = asyncio.Event()
        self.app_state = {**self.app_state, "connection": Connection(transport, self._lost)}
        super().connection_made(transport)

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._lost.set()


class Server(uvicorn.Server):
    """Reports when it accepts connections, and exits on a signal without re-raising it."""

    def __init__(self, simulator: Simulator, on_ready: Callable[[], None]) -> None:
        super().__init__(_config(simulator))
        self._simulator = simulator
        self._on_ready = on_ready

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await super().startup(sockets=sockets)
        self._on_ready()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        self._simulator.jobs.end_long_polls()  # uvicorn would wait for them.
        await super().shutdown(sockets=sockets)

    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        if threading.current_thread() is not threading.main_thread():
            yield
            return
        previous = {number: signal.signal(number, self.handle_exit) for number in STOP_SIGNALS}
        try:
            yield
        finally:
            for number, handler in previous.items():
                signal.signal(number, handler)


class RunningSimulator:
    """A simulator running on its own thread and event loop.

    Attributes:
        simulator: its state belongs to that loop. From other threads, use HTTP at `base_url`.
        base_url: for example ``http://127.0.0.1:40123``.
    """

    def __init__(self, simulator: Simulator, host: str, port: int) -> None:
        self.simulator = simulator
        listener = _listener(host, port)
        self.base_url = _url(listener)
        ready = threading.Event()
        self._server = Server(simulator, ready.set)
        self._thread = threading.Thread(target=self._server.run, args=([listener],), name="simulator", daemon=True)
        self._thread.start()
        while not ready.wait(0.05):
            if not self._thread.is_alive():
                raise RuntimeError("The simulator did not start. See its log for the cause.")

    def stop(self) -> None:
        """Close all connections and end the thread. Calling it again does nothing."""
        self._server.should_exit = True
        self._thread.join()

    def __enter__(self) -> RunningSimulator:
        return self

    def __exit__(self, *_error: object) -> None:
        self.stop()


def serve(
    settings: SimulatorSettings,
    host: str = LOOPBACK,
    port: int = 0,
    clock: Callable[[], float] = time.monotonic,
) -> RunningSimulator:
    """Start a simulator in the background and return once it accepts connections. Port 0 picks a free port.

    Raises:
        OSError: the port is in use, or the host is not a local address.
    """
    return RunningSimulator(create_simulator(settings, clock), host, port)


def run(
    settings: SimulatorSettings,
    host: str = LOOPBACK,
    port: int = 9009,
    on_ready: Callable[[str], None] = lambda _base_url: None,
) -> None:
    """Serve until SIGTERM or SIGINT, then stop cleanly and return. Port 0 picks a free port.

    Args:
        on_ready: called with the base URL once connections are accepted.

    Raises:
        OSError: the port is in use, or the host is not a local address.
    """
    listener = _listener(host, port)
    base_url = _url(listener)
    Server(create_simulator(settings), lambda: on_ready(base_url)).run([listener])


def _config(simulator: Simulator) -> uvicorn.Config:
    options: dict[str, Any] = {
        "http": TransportProtocol,
        "ws": "none",
        "lifespan": "on",
        "log_config": None,
        "access_log": False,
        "server_header": False,
        "timeout_graceful_shutdown": STOP_GRACE_S,
    }
    return uvicorn.Config(simulator.app, **options)


def _listener(host: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    return socket.create_server((host, port), family=family, backlog=BACKLOG)


def _url(listener: socket.socket) -> str:
    host, port = listener.getsockname()[:2]
    reachable = {"0.0.0.0": LOOPBACK, "::": "::1"}.get(host, host)  # noqa: S104 - compared, not bound
    return f"http://[{reachable}]:{port}" if ":" in reachable else f"http://{reachable}:{port}"
