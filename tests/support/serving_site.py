"""A gateway and hand-driven actors over one database and store, with the simulator as their provider."""

from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx
from llama_cloud import LlamaCloud

from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from tests.support.database import state_of
from tests.support.gateway_harness import Gateway, RecordingPublisher, running_gateway, settings_of, uuid_of
from tests.support.provider.complete_results import RICH
from tests.support.provider.proxy import PARSE
from tests.support.provider.simulator_control import Provider, make_pdf
from tests.support.world import KEY, World, world_of


@dataclass
class Site:
    """`sdk` and `http` share one token."""

    world: World
    gateway: Gateway
    provider: Provider
    sdk: LlamaCloud
    http: httpx.Client
    folder: Path
    database_url: str

    def wait(self, job_id):
        return self.world.run_until(get_job(uuid_of(job_id)))

    def parse(self, pages=("Page one.", "Page two."), name="letter.pdf", request=RICH, **more):
        """Parse a PDF to its end, and return the job's id."""
        file = self.sdk.files.create(file=make_pdf(self.folder / name, pages), purpose="parse")
        job_id = self.sdk.parsing.create(file_id=file.id, **{**request, **more}).id
        self.wait(job_id)
        return job_id

    def archive_file(self):
        (path,) = (self.folder / "store").rglob("*.zip")
        return path


@contextmanager
def site_of(simulator, folder, provider_url=None, kind="sqlite", **variables):
    """`provider_url` names a stand-in in front of the simulator, and `variables` are further settings."""
    address = {"LLAMA_CLOUD_BASE_URL": provider_url or simulator.base_url, "PARSEGATE_PRIVATE_HOSTS": "127.0.0.1"}
    address |= variables
    settings = settings_of(
        PARSEGATE_MODE="real", LLAMA_CLOUD_API_KEY=KEY, PARSEGATE_DAILY_BUDGET_USD="unlimited", **address
    )
    with state_of(kind, folder) as url, world_of(simulator, folder, **address) as world:
        publisher = RecordingPublisher(enqueued=world.queue)
        with running_gateway(
            folder / "store", settings=settings, publisher=lambda _: publisher, clock=world.now
        ) as gateway:
            token = gateway.token(TokenScope.SUBMIT)
            gateway.http.headers["Authorization"] = f"Bearer {token}"
            with Provider(gateway.url, simulator.base_url, token).sdk() as sdk:
                provider = Provider(simulator.base_url, simulator.base_url)
                yield Site(world, gateway, provider, sdk, gateway.http, folder, url)


def changing_results(change):
    """Return a response hook that calls `change` with each response about a completed job."""

    def change_response(exchange):
        is_job = exchange.method == "GET" and exchange.path.startswith(f"{PARSE}/") and exchange.status == 200
        if is_job and exchange.response_json.get("job", {}).get("status") == "COMPLETED":
            change(exchange.response_json)

    return change_response
