"""The simulator that `up --simulator` and the demo start."""

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx

from domain.settings import read_settings
from gateway.server.threaded import bind
from parsegate.runtime.simulator import running_simulator

AT_ONCE = 6


def test_simulators_started_concurrently_get_distinct_ports(tmp_path: Path) -> None:
    """All of them see the default port as free, but only one can bind it."""
    settings, together = read_settings({"PARSEGATE_DATA_DIR": str(tmp_path)}, None), threading.Barrier(AT_ONCE)

    def start(_number: int) -> str:
        with bind("127.0.0.1", 0) as listening:
            together.wait(30)
            with running_simulator(settings, listening) as using:
                httpx.get(f"{using.base_url}/_sim/stats", timeout=30).raise_for_status()
                together.wait(30)
                return using.base_url

    with ThreadPoolExecutor(AT_ONCE) as threads:
        assert len(set(threads.map(start, range(AT_ONCE)))) == AT_ONCE
