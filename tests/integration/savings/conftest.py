"""A gateway, and beside it a caller who sends the same requests straight to a simulator of their own."""

import csv
import io
import json
from dataclasses import dataclass
from datetime import timedelta

import pytest
from llama_cloud import LlamaCloud

from llamaparse.simulator import SimulatorSettings, serve
from models.money.stored_entries import store_changed_entries
from tests.support.database import KINDS
from tests.support.page_ranges import run, submit
from tests.support.provider.simulator_control import QUICK, Clock, Provider, finished
from tests.support.serving_site import Site, site_of

DIRECT_KEY = "llx-direct"
"""Each key has a cache of its own."""


@dataclass
class Comparison:
    """`direct_credits` is the direct caller's bill."""

    site: Site
    direct: LlamaCloud
    clock: Clock
    direct_credits: float = 0

    def wait(self, hours):
        self.site.world.ahead += timedelta(hours=hours)
        self.clock.now += hours * 3600

    def send_directly(self, content, name="book.pdf", tier="agentic", options=None):
        created = self.direct.parsing.create(upload_file=(name, content), tier=tier, version="latest", **options or {})
        self.direct_credits += finished(self.direct, created.id, ["usage"]).job.usage.credits

    def quote(self, *contents, name="book.pdf", tier="agentic", options=None, **fields):
        data = {"tier": tier, "options": json.dumps(options or {}), **fields}
        files = [("file", (name, content)) for content in contents]
        return self.site.http.post("/v1/quote", files=files, data=data).raise_for_status().json()

    def send(self, content, name="book.pdf", tier="agentic", options=None, **fields):
        """Send a request both ways, and return its job. Its quote must have predicted its saving."""
        quoted = self.quote(content, name=name, tier=tier, options=options, **fields)
        self.send_directly(content, name, tier, options)
        job = run(self.site, submit(self.site, content, name, tier, options, **fields))
        assert (job["state"], job["saved_credits"]) == ("completed", quoted.get("saved_credits", 0))
        store_changed_entries()
        return job

    def usage(self, **parameters):
        return self.site.http.get("/v1/usage", params=parameters).raise_for_status()

    def saved(self):
        """The saving in the usage report, with which its rows, the CSV and the jobs must agree."""
        report = self.usage().json()
        rows = csv.DictReader(io.StringIO(self.usage(format="csv").text))
        jobs = self.site.http.get("/v1/documents").json()["items"]
        for parts in (report["rows"], rows, jobs):
            assert sum(float(part.get("saved_credits", 0)) for part in parts) == report["saved_credits"]
        return report["saved_credits"]

    def difference(self):
        """How much more the direct caller has paid."""
        return self.direct_credits - self.usage().json()["credits"]


@pytest.fixture(scope="module")
def clock():
    return Clock()


@pytest.fixture(scope="module")
def simulator(clock):
    with serve(SimulatorSettings(**QUICK), clock=clock) as running:
        yield running


@pytest.fixture(params=KINDS)
def both(request, simulator, clock, tmp_path):
    provider = Provider(simulator.base_url, simulator.base_url)
    provider.reset()
    with site_of(simulator, tmp_path, kind=request.param) as site, provider.sdk(DIRECT_KEY) as direct:
        yield Comparison(site, direct, clock)
