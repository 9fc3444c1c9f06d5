"""Live data on PostgreSQL and RabbitMQ, whose processes a test starts one by one."""

from dataclasses import dataclass, field
from pathlib import Path

import httpx
import psycopg
import pytest

from tests.support.provider.other_provider import serve_other_provider
from tests.support.provider.simulator_control import make_pdf
from tests.support.samples.fifty_documents import billed, stats_of, wait_for_jobs
from tests.support.system.installation import SECRET_KEY
from tests.support.system.servers import free_port
from tests.support.waiting import until

READY = {"gateway": "ready on", "up": "ready on", "worker": "worker ready", "clock": "^ready$"}


@dataclass
class Site:
    """In a method's `changes`, None removes a setting. `jobs` has the name of each undeleted job's document."""

    folder: Path
    start_program: object
    settings: dict
    http: httpx.Client
    running: list = field(default_factory=list)
    jobs: dict = field(default_factory=dict)

    @property
    def store(self):
        return self.folder / "data" / "store"

    def environment(self, **changes):
        return {name: str(value) for name, value in (self.settings | changes).items() if value is not None}

    def launch(self, name, **changes):
        port = ["--port", str(self.http.base_url.port)] if name in {"gateway", "up"} else []
        self.running.append(self.start_program(name, *port, environment=self.environment(**changes)))
        return self.running[-1]

    def start(self, *names, **changes):
        """Start processes at once, by default one of each kind, and return them when they are ready."""
        programs = [self.launch(name, **changes) for name in names or ("gateway", "worker", "clock")]
        for program in programs:
            program.wait_for(READY[program.name])
        return programs

    def stop(self):
        for program in self.running:
            program.terminate()
        while self.running:
            self.running.pop().stop()

    def command(self, *arguments, status=0, **changes):
        program = self.start_program(*arguments, environment=self.environment(**changes))
        assert program.wait() == status, program.output
        return program.output

    def set_up(self, **changes):
        self.command("db", "migrate", **changes)
        token = self.command("token", "create", "--name", "operator", "--scope", "admin", **changes).strip()
        self.http.headers["Authorization"] = f"Bearer {token}"
        return token

    def query(self, statement):
        with psycopg.connect(self.settings["PARSEGATE_DATABASE_URL"]) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else None

    def mode_and_budget(self):
        mode = self.query("SELECT value FROM setting WHERE name = 'workers_mode'")
        return mode, self.query("SELECT budget, amount FROM budget ORDER BY budget")

    def pdf(self, name):
        path = self.folder / f"{name}.pdf"
        if not path.exists():
            make_pdf(path, [f"The text of {name}"])
        return path

    def upload(self, name):
        return self.http.post("/v1/documents", files={"file": (f"{name}.pdf", self.pdf(name).read_bytes())})

    def submit(self, *names):
        job_ids = [self.upload(name).raise_for_status().json()["job_id"] for name in names]
        self.jobs.update(zip(job_ids, names, strict=True))
        return job_ids

    def wait_until_deleted(self, job_id):
        until(lambda: self.http.get(f"/v1/documents/{job_id}/erasure").json()["finished_at"], 90)
        document_id = self.http.get(f"/v1/documents/{job_id}/erasure").json()["document_id"]
        assert all(path.is_relative_to(self.folder / "backup") for path in self.folder.rglob(f"{document_id}*"))
        del self.jobs[job_id]

    def assert_promise_kept(self, *, paid):
        """Every job has the provider's result, the ledger equals the bill, and only `paid` documents were sent."""
        provider = self.settings["LLAMA_CLOUD_BASE_URL"]

        def ledger_equals_bill():
            spent = self.http.get("/v1/budget").json()["budgets"][0]["spent_credits"]
            return round(spent * 1000) == billed(stats_of(provider))

        for job in wait_for_jobs(self.http, list(self.jobs), ledger_equals_bill):
            assert (job["state"], job["provenance"] != "mock") == ("completed", True), job
            result = self.http.get(f"/v1/documents/{job['job_id']}/result").raise_for_status()
            assert f"The text of {self.jobs[job['job_id']]}" in result.text
        assert stats_of(provider)["jobs_created"] == paid


@pytest.fixture
def new_site(start_program, amqp_url, postgres_url, tmp_path):
    url = f"http://127.0.0.1:{free_port()}"
    with serve_other_provider(latency_s=1.0) as provider, httpx.Client(base_url=url, timeout=30) as http:
        settings = {
            "PARSEGATE_AMQP_URL": amqp_url,
            "PARSEGATE_DATABASE_URL": postgres_url,
            "PARSEGATE_DATA_DIR": tmp_path / "data",
            "PARSEGATE_SECRET_KEY": SECRET_KEY,
            "PARSEGATE_PUBLIC_URL": url,
            "PARSEGATE_DAILY_BUDGET_USD": "10",
            "LLAMA_CLOUD_API_KEY": "llx-test",
            "LLAMA_CLOUD_BASE_URL": provider.base_url,
        }
        site = Site(tmp_path, start_program, settings, http)
        yield site
        site.stop()


@pytest.fixture
def site(new_site):
    new_site.set_up()
    return new_site
