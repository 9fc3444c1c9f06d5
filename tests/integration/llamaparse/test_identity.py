"""A client that expects the simulator, or any other provider, uses only that one."""

import io
from dataclasses import dataclass

import httpx
import pytest

from domain.config.proxies import Proxies
from domain.errors import ProviderUnavailable
from llamaparse.client import LlamaParseClient
from llamaparse.identity import probe_is_simulator
from llamaparse.schemas import ParseRequest
from tests.support.provider.other_provider import serve_other_provider
from tests.support.system.servers import free_port


@dataclass
class Expected:
    wants_simulator: bool

    def is_simulator(self):
        return self.wants_simulator

    def accepts(self, *, is_simulator):
        return is_simulator == self.wants_simulator


def test_only_the_simulator_is_recognized_even_while_every_call_fails(simulator):
    httpx.put(f"{simulator.base_url}/_sim/faults", json={"reset": 1}).raise_for_status()
    with serve_other_provider() as other:
        urls = simulator.base_url, other.base_url, f"http://127.0.0.1:{free_port()}"
        assert [probe_is_simulator(url, Proxies({})) for url in urls] == [True, False, None]


def test_a_trial_sends_no_billable_call_to_another_provider():
    with serve_other_provider() as other:
        with LlamaParseClient(other.base_url, "llx-test") as client:
            file = client.upload_file(io.BytesIO(b"A note."), "a.txt")
        with (
            LlamaParseClient(other.base_url, "llx-test", expected=Expected(True)) as client,
            pytest.raises(ProviderUnavailable),
        ):
            client.create_job(ParseRequest(file_id=file.id, tier="fast"))
        assert httpx.get(f"{other.base_url}/_sim/stats").json()["jobs_created"] == 0


def test_the_simulator_cannot_tell_live_work_that_its_job_is_gone(simulator):
    with (
        LlamaParseClient(simulator.base_url, "llx-test", expected=Expected(False)) as client,
        pytest.raises(ProviderUnavailable),
    ):
        client.get_job("pjb-unknown")
