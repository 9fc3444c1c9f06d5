"""Runs the provider simulator in this process, for demos and tests. Imported only on request."""

import contextlib
import socket
from collections.abc import Iterator
from decimal import Decimal
from typing import Final
from urllib.parse import urlsplit

from pydantic import SecretStr

from domain.settings import SIMULATOR_KEY, Settings
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve

SIMULATOR_PORT: Final = 9009
USUAL_URL: Final = f"http://127.0.0.1:{SIMULATOR_PORT}"
"""A trial's results are known under this address, so that they are reused whichever port was free."""
SIMULATOR_BUDGET_USD: Final = Decimal(10)


@contextlib.contextmanager
def running_simulator(settings: Settings, listener: socket.socket) -> Iterator[Settings]:
    """Run the simulator, on its usual port if that is free, and yield settings that use it."""
    try:
        # Bind without checking first: another process may be starting at the same time.
        simulator = serve(SimulatorSettings(), port=SIMULATOR_PORT)
    except OSError:
        simulator = serve(SimulatorSettings())
    try:
        yield _settings_for(settings, simulator, listener)
    finally:
        simulator.stop()


def _settings_for(settings: Settings, simulator: RunningSimulator, listener: socket.socket) -> Settings:
    host, port = listener.getsockname()[:2]
    address = {"0.0.0.0": "127.0.0.1", "::": "[::1]"}.get(host, f"[{host}]" if ":" in host else host)  # noqa: S104
    changes: dict[str, object] = {
        "base_url": simulator.base_url,
        "api_key": SecretStr(SIMULATOR_KEY),
        # The simulator is local, whatever public URL is configured. Only its path prefix stays.
        "public_url": f"http://{address}:{port}{urlsplit(settings.public_url or '').path}",
    }
    if not settings.budget_is_set:
        changes["daily_budget_usd"] = SIMULATOR_BUDGET_USD
    return settings.model_copy(update=changes).with_reuse_url(USUAL_URL)
