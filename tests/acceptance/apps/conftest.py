"""One `parsegate up` and one simulator for each test module, and a way to run the real clients against them."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

import httpx
import pytest

from tests.support.provider.simulator_control import make_pdf
from tests.support.system.processes import Program, environment_without_settings

REAL_CLIENTS = Path(__file__).with_name("real_clients.py")
LITELLM_DOWNLOADS = ("MODEL_COST_MAP", "ANTHROPIC_BETA_HEADERS", "AUTOROUTER_PRESETS", "BLOG_POSTS", "POLICY_TEMPLATES")
OFFLINE = {
    **{f"LITELLM_LOCAL_{name}": "True" for name in LITELLM_DOWNLOADS},
    "LITELLM_MODE": "PRODUCTION",  # otherwise it loads the nearest .env file
    "MISTRAL_SDK_TELEMETRY": "false",
    "LANGSMITH_TRACING": "false",
    "LANGCHAIN_TRACING_V2": "false",
    "OTEL_SDK_DISABLED": "true",
    "HF_HUB_OFFLINE": "1",
    "DO_NOT_TRACK": "1",
}
"""Turns off the clients' telemetry, and the files that they download on import."""
CLIENT_SETTINGS = ("MISTRAL_", "LITELLM_", "OPENAI_", "LANGSMITH_", "LANGCHAIN_")


@dataclass
class Site:
    """`http` is an admin's client, and `token` a `submit` token for the apps."""

    url: str
    token: str
    http: httpx.Client
    simulator: httpx.Client
    folder: Path

    def new_token(self, **terms):
        request = {"name": f"app-{uuid4()}", "scope": "submit", **terms}
        return self.http.post("/v1/tokens", json=request).raise_for_status().json()["token"]

    def new_pdf(self, pages):
        """Write a PDF that no other test has, so that nothing of it is paid for yet."""
        mark = uuid4().hex
        return make_pdf(self.folder / f"Bericht für {mark}.pdf", [f"{text} {mark}" for text in pages])

    def billed(self):
        """Return the provider's own count of its jobs and credits."""
        stats = self.simulator.get("/stats").json()
        return stats["jobs_created"], stats["credits_billed"]


@dataclass
class Apps:
    """Runs programs in the clients' environment."""

    python: str
    site: Site

    def run(self, *arguments, **variables):
        """Run Python to its end, and return its standard output."""
        inherited = environment_without_settings().items()
        environment = {name: value for name, value in inherited if not name.startswith(CLIENT_SETTINGS)}
        environment |= OFFLINE | {"MISTRAL_API_BASE": f"{self.site.url}/v1"} | variables
        done = subprocess.run(
            [self.python, *arguments],
            cwd=self.site.folder,
            env=environment,
            capture_output=True,
            text=True,
            timeout=240,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def attempt(self, client, path, *, token=None, **options):
        """Run a function of real_clients.py. Return its `result`, or its `error` and `status`."""
        output = self.site.folder / f"{uuid4()}.json"
        self.run(REAL_CLIENTS, client, self.site.url, token or self.site.token, path, json.dumps(options), output)
        return json.loads(output.read_text())

    def call(self, client, path, **options):
        outcome = self.attempt(client, path, **options)
        assert "error" not in outcome, outcome
        return outcome["result"]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("apps")
    with Program("simulator", "--port", "0", folder=folder) as simulator:
        settings = {
            "LLAMA_CLOUD_BASE_URL": simulator.ready_url(),
            "LLAMA_CLOUD_API_KEY": "llx-test",
            "PARSEGATE_DAILY_BUDGET_USD": "unlimited",
        }
        with Program("up", "--port", "0", folder=folder, environment=settings) as up:
            url = up.ready_url()
            admin = {"Authorization": f"Bearer {(folder / 'parsegate-data' / 'admin-token').read_text().strip()}"}
            with (
                httpx.Client(base_url=url, headers=admin, timeout=60) as http,
                httpx.Client(base_url=f"{simulator.ready_url()}/_sim", timeout=60) as control,
            ):
                made = Site(url, "", http, control, folder)
                made.token = made.new_token()
                yield made


@pytest.fixture
def apps(apps_python, site):
    return Apps(apps_python, site)
