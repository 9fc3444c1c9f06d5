"""What several integration tests stand on."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.money import ledger_check
from tests.support.database import state_of
from tests.support.provider.proxy import Hands, standing_in
from tests.support.world import World, world_of


@pytest.fixture
def simulator() -> Iterator[RunningSimulator]:
    """A quick one whose limits are not what is tested."""
    running = serve(SimulatorSettings(latency_s=0.01, late_create_s=0.3, parse_limit="500/1", upload_limit="500/1"))
    yield running
    # Its server takes a moment to end, for which nobody need wait.
    threading.Thread(target=running.stop).start()


@pytest.fixture
def hands() -> Hands:
    """What the test does to the calls that `world` makes to the provider."""
    return Hands()


@pytest.fixture
def world(simulator: RunningSimulator, hands: Hands, tmp_path: Path) -> Iterator[World]:
    """A world on SQLite. Where something else is tested, the file has one of its own."""
    with (
        standing_in(simulator.base_url, hands.before, hands.after) as url,
        state_of("sqlite", tmp_path),
        world_of(simulator, tmp_path, LLAMA_CLOUD_BASE_URL=url) as built,
    ):
        yield built
        assert hands.failed == []
        assert ledger_check.find_ledger_inconsistencies() == []
