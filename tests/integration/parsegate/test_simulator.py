"""The simulator that `up --simulator` and the demo start."""

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx

from domain.job.duplicates import work_key, work_key_for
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


def test_a_trials_pages_are_known_on_any_port(tmp_path):
    settings = read_settings({"PARSEGATE_DATA_DIR": str(tmp_path)}, None)
    work = ("0" * 64, "a.pdf", "fast", {})
    with (
        bind("127.0.0.1", 0) as listening,
        running_simulator(settings, listening) as first,
        running_simulator(settings, listening) as second,
    ):
        keys = {work_key_for(using, *work, "default") for using in (first, second)}

    assert first.base_url != second.base_url
    assert keys == {work_key(*work, base_url="http://127.0.0.1:9009", tenant="default")}
    assert work_key_for(settings, *work, "default") not in keys
