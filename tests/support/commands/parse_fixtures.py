"""A folder, a server and a provider for `parsegate parse`. Importing `in_tmp_path` applies it to the whole file."""

from dataclasses import dataclass

import httpx
import pytest

from tests.support.commands.parse import at_noon, parse, real
from tests.support.provider.other_provider import serve_other_provider
from tests.support.system.processes import Program
from tests.support.system.servers import free_port


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@dataclass
class Site:
    """A running server, and its provider."""

    http: httpx.Client
    provider: httpx.Client
    environment: dict[str, str]

    def parse(self, *arguments, **more):
        return parse(*arguments, environment=self.environment, **more)

    def jobs(self):
        """Newest first."""
        return self.http.get("/v1/documents", params={"limit": 1000}).json()["items"]


@pytest.fixture(scope="module")
def shared_site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("server")
    with serve_other_provider() as simulator, httpx.Client(base_url=simulator.base_url) as provider:
        port = str(free_port())
        environment = real(simulator) | at_noon() | {"PARSEGATE_PUBLIC_URL": f"http://127.0.0.1:{port}"}
        with Program("up", "--port", port, folder=folder, environment=environment) as up:
            url, token = up.ready_url(), (folder / "parsegate-data" / "admin-token").read_text().strip()
            with httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token}"}, timeout=30) as http:
                yield Site(http, provider, {"PARSEGATE_URL": url, "PARSEGATE_TOKEN": token})


@pytest.fixture
def site(shared_site):
    yield shared_site
    shared_site.provider.delete("/_sim/pause")
    shared_site.http.put("/v1/mode", json={"mode": "real"}).raise_for_status()


@pytest.fixture
def simulator():
    with serve_other_provider() as server:
        yield server
