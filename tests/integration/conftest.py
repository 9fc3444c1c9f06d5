"""Fixtures shared by the integration tests."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.money import ledger_check
from tests.support.database import state_of
from tests.support.provider.proxy import ProxyHooks, provider_proxy
from tests.support.world import World, world_of


@pytest.fixture
def simulator() -> Iterator[RunningSimulator]:
    """A fast simulator with rate limits high enough not to matter."""
    settings = SimulatorSettings(latency_s=0.01, late_create_s=0.3, parse_limit="500/1", upload_limit="500/1")
    with serve(settings) as running:
        yield running


@pytest.fixture
def hooks() -> ProxyHooks:
    """Hooks for intercepting the calls that `world` makes to the provider."""
    return ProxyHooks()


@pytest.fixture
def world(simulator: RunningSimulator, hooks: ProxyHooks, tmp_path: Path) -> Iterator[World]:
    """A world on SQLite. Modules that need another setup override this fixture."""
    with (
        provider_proxy(simulator.base_url, hooks.before, hooks.after) as url,
        state_of("sqlite", tmp_path),
        world_of(simulator, tmp_path, LLAMA_CLOUD_BASE_URL=url) as built,
    ):
        yield built
        assert hooks.failed == []
        assert ledger_check.find_ledger_inconsistencies() == []
