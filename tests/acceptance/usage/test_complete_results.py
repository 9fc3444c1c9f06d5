"""The official SDK gets the same from Parsegate as from the provider: every expansion and every downloaded byte."""

import httpx
import pytest

from llamaparse.simulator import SimulatorSettings, serve
from tests.support.provider.complete_results import compare
from tests.support.provider.simulator_control import QUICK, Provider
from tests.support.system.installation import start_processes


@pytest.mark.parametrize("installation", ["embedded", "distributed"])
def test_results_equal_the_providers(installation, request, start_program, tmp_path):
    with serve(SimulatorSettings(**QUICK)) as simulator:
        settings = {
            "LLAMA_CLOUD_API_KEY": "llx-parsegate",
            "LLAMA_CLOUD_BASE_URL": simulator.base_url,
            "PARSEGATE_DAILY_BUDGET_USD": "unlimited",
            "PARSEGATE_DATA_DIR": str(tmp_path / "data"),
        }
        if installation == "embedded":
            url = start_program("up", "--port", "0", environment=settings).ready_url()
            token = (tmp_path / "data" / "admin-token").read_text().strip()
        else:
            servers = request.getfixturevalue("amqp_url"), request.getfixturevalue("postgres_url")
            started = start_processes(start_program, *servers, tmp_path, simulator=None, **settings)
            url, token = started.settings["PARSEGATE_PUBLIC_URL"], started.token
        provider = Provider(simulator.base_url, simulator.base_url)
        with Provider(url, simulator.base_url, token).sdk(max_retries=3) as sdk:
            compare(provider, sdk, tmp_path)
            versions = httpx.get(f"{simulator.base_url}/api/v2/parse/versions").json()
            assert sdk.parsing.list_versions().to_dict() == versions
