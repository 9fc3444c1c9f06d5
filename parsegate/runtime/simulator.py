"""The provider's stand-in beside the rest: for demos, laptops and tests. Only who asks for it loads it."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterator
from decimal import Decimal
from typing import Final

from pydantic import SecretStr

from domain.settings import SIMULATOR_KEY, Settings
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve

SIMULATOR_PORT: Final = 9009
SIMULATOR_BUDGET_USD: Final = Decimal(10)


@contextlib.contextmanager
def running_simulator(settings: Settings, listener: socket.socket) -> Iterator[Settings]:
    """Run it on its usual port if that is free; answers the settings that use it in the provider's place."""
    try:
        # Taken, not looked at first: another process may be starting just now.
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
        # Whatever address the provider is told: the simulator is here.
        "public_url": f"http://{address}:{port}",
    }
    if not settings.budget_is_set:
        changes["daily_budget_usd"] = SIMULATOR_BUDGET_USD
    return settings.model_copy(update=changes)
