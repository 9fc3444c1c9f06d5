"""The simulator's work and live work stay apart, in one data folder and one database."""

import json
import subprocess
import sys
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from uuid import uuid4

import httpx
import pika
import pytest

from domain.job.submission import Submission
from domain.wire.messages import Message
from llamaparse.simulator import SimulatorSettings, serve
from models.db.database import close_connection, open_database
from models.jobs.records import accept_submission
from tests.support.provider.other_provider import serve_other_provider
from tests.support.provider.simulator_control import QUICK, make_pdf
from tests.support.system.installation import SECRET_KEY
from tests.support.system.processes import environment_without_settings
from tests.support.system.servers import free_port
from tests.support.waiting import until

PARSEGATE = str(Path(sys.executable).with_name("parsegate"))


@dataclass
class Site:
    """A folder with its settings, in which servers and commands are started."""

    folder: Path
    start: object
    settings: dict[str, str]
    token: str = ""

    def command(self, *arguments, status=0, **settings):
        done = subprocess.run(
            [PARSEGATE, *arguments],
            cwd=self.folder,
            env=environment_without_settings() | self.settings | settings,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done

    def listed(self, *flags):
        """The file names that `jobs list` shows, and what it says on standard error."""
        done = self.command("jobs", "list", "--json", *flags)
        return sorted(job["filename"] for job in json.loads(done.stdout)["items"]), done.stderr

    @contextmanager
    def up(self, *flags, **settings):
        program = self.start("up", "--port", "0", *flags, environment=self.settings | settings)
        url = program.ready_url()
        token = self.token or (self.folder / "parsegate-data" / "admin-token").read_text().strip()
        with api(url, token) as http:
            yield http
        assert program.stop() == 0, program.output

    def pdf(self, name):
        path = self.folder / name
        if not path.exists():
            make_pdf(path, [f"The text of {name}"])
        return path

    def submit(self, http, name, document_id=None):
        fields = {"document_id": document_id or name}
        response = http.post("/v1/documents", files={"file": (name, self.pdf(name).read_bytes())}, data=fields)
        assert response.status_code == 202, response.text
        return response.json()["job_id"]


def api(url, token):
    return httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token}"}, timeout=30)


def using(url):
    return {"LLAMA_CLOUD_BASE_URL": url, "LLAMA_CLOUD_API_KEY": "llx-test", "PARSEGATE_DAILY_BUDGET_USD": "10"}


def job_in(http, job_id, state):
    until(lambda: http.get(f"/v1/documents/{job_id}").json()["state"] == state, 60)
    return http.get(f"/v1/documents/{job_id}").json()


def jobs(http):
    items = http.get("/v1/documents").json()["items"]
    return {job["filename"]: (job["state"], job["simulated"]) for job in items}


def spent(http):
    return http.get("/v1/budget").json()["budgets"][0]["spent_credits"]


def set_budget(http, usd):
    http.put("/v1/budget", json={"budget": "global/day", "limit_usd": usd}).raise_for_status()


def created(provider):
    return httpx.get(f"{provider.base_url}/_sim/stats").json()["jobs_created"]


@pytest.fixture
def embedded(tmp_path, start_program):
    # The budget's day ends in about twelve hours.
    zone = f"Etc/GMT{datetime.now(UTC).hour - 12:+}"
    settings = {"PARSEGATE_BUDGET_TIMEZONE": zone, "PARSEGATE_PRIVATE_HOSTS": "127.0.0.1"}
    return Site(tmp_path, start_program, settings)


@pytest.fixture
def distributed(embedded, fresh_amqp_url, postgres_url):
    embedded.settings |= {
        "PARSEGATE_AMQP_URL": fresh_amqp_url,
        "PARSEGATE_DATABASE_URL": postgres_url,
        "PARSEGATE_SECRET_KEY": SECRET_KEY,
        "PARSEGATE_SOURCE_ROOTS": str(embedded.folder),
    }
    return embedded


@pytest.fixture
def provider():
    with serve_other_provider() as server:
        yield server


@pytest.mark.parametrize("kind", ["embedded", "distributed"])
def test_going_from_trial_to_live_and_back_with_unfinished_work_mixes_nothing(kind, request, provider):
    site, live = request.getfixturevalue(kind), using(provider.base_url)
    store = site.folder / "parsegate-data" / "store"
    with site.up("--simulator") as http:
        site.token = site.command("token", "create", "--name", "ours", "--scope", "admin").stdout.strip()
        tried = job_in(http, site.submit(http, "trial.pdf", "same-id"), "completed")
        job_in(http, site.submit(http, "both.pdf"), "completed")
        assert "trial.pdf" in (store / tried["parsed_path"]).read_text()
        until(lambda: spent(http) == 6, 30)
        set_budget(http, 0.01)
        trial_waiting = job_in(http, site.submit(http, "trial-waiting.pdf"), "deferred")["job_id"]
    names, note = site.listed()
    assert (names, "trial" in note) == (["both.pdf", "trial-waiting.pdf", "trial.pdf"], True)

    with site.up(**live) as http:
        assert (jobs(http), spent(http)) == ({}, 0)
        assert http.get(f"/v1/documents/{tried['job_id']}").status_code == 404
        assert not (store / tried["parsed_path"]).exists()
        paid = job_in(http, site.submit(http, "live.pdf", "same-id"), "completed")
        assert paid["parsed_path"] == tried["parsed_path"]
        assert job_in(http, site.submit(http, "both.pdf"), "completed")["provenance"] == "real"
        until(lambda: spent(http) == 6, 30)
        httpx.put(f"{provider.base_url}/_sim/pause")
        live_waiting = job_in(http, site.submit(http, "live-waiting.pdf"), "parsing")["job_id"]
        revoked = site.command("token", "create", "--name", "revoked", "--scope", "read").stdout.strip()
    assert site.listed() == (["both.pdf", "live-waiting.pdf", "live.pdf"], "")
    assert site.command("usage").stderr == ""
    assert site.listed("--simulator")[0] == ["both.pdf", "trial-waiting.pdf", "trial.pdf"]

    with site.up("--simulator", **live) as http, api(http.base_url, revoked) as other:
        set_budget(http, 1)
        job_in(http, trial_waiting, "completed")
        assert jobs(http) == dict.fromkeys(["both.pdf", "trial-waiting.pdf", "trial.pdf"], ("completed", True))
        assert "trial.pdf" in site.command("result", tried["job_id"]).stdout
        assert other.get("/v1/documents").status_code == 200
        site.command("token", "revoke", "--name", "revoked")
    assert created(provider) == 3
    assert "add --simulator" in site.command("usage").stderr

    httpx.delete(f"{provider.base_url}/_sim/pause")
    with site.up(**live) as http, api(http.base_url, revoked) as other:
        job_in(http, live_waiting, "completed")
        assert jobs(http) == dict.fromkeys(["both.pdf", "live-waiting.pdf", "live.pdf"], ("completed", False))
        assert "live.pdf" in (store / paid["parsed_path"]).read_text()
        until(lambda: spent(http) == 9, 30)
        assert other.get("/v1/documents").status_code == 401
        site.command("doctor", **live)
    assert created(provider) == 3


def test_a_simulator_that_replaces_the_provider_gives_no_live_result(embedded):
    port = free_port()
    with embedded.up(**using(f"http://127.0.0.1:{port}")) as http:
        with serve_other_provider(port):
            job_in(http, embedded.submit(http, "first.pdf"), "completed")
        with serve(SimulatorSettings(**QUICK), port=port) as simulator:
            job_id = embedded.submit(http, "second.pdf")
            until(lambda: "simulator" in (http.get(f"/v1/documents/{job_id}").json()["message"] or ""), 60)
            assert created(simulator) == 0
        with serve_other_provider(port):
            assert not job_in(http, job_id, "completed")["simulated"]


def test_a_simulator_that_starts_late_makes_a_trial_and_its_replacement_is_not_paid(embedded):
    port = free_port()
    settings = using(f"http://127.0.0.1:{port}")
    with embedded.up(**settings) as http:
        first = embedded.submit(http, "first.pdf")
        with serve(SimulatorSettings(**QUICK), port=port):
            assert job_in(http, first, "completed")["simulated"]
        with serve_other_provider(port) as provider:
            job_id = embedded.submit(http, "second.pdf")
            until(lambda: "simulator" in (http.get(f"/v1/documents/{job_id}").json()["message"] or ""), 60)
            assert created(provider) == 0
    with embedded.up(**settings) as http:
        assert jobs(http)["first.pdf"] == ("completed", True), "a simulator that is down is remembered"


def test_separate_processes_switch_and_a_gateway_without_a_key_follows(distributed, provider):
    site, port = distributed, free_port()
    site.command("db", "migrate")
    token = site.command("token", "create", "--name", "ours", "--scope", "admin", "--budget-usd", "2").stdout.strip()
    gateway = site.start("gateway", "--port", str(port), environment=site.settings)
    clock = site.start("clock", environment=site.settings)
    live = site.settings | using(provider.base_url)
    with serve(SimulatorSettings(**QUICK)) as simulator, api(gateway.ready_url(), token) as http:
        worker = site.start("worker", environment=site.settings | using(simulator.base_url))
        assert job_in(http, site.submit(http, "trial.pdf"), "completed")["simulated"]

        too_early = site.start("worker", environment=live | {"PARSEGATE_START_WAIT_SECONDS": "1"})
        assert too_early.wait() == 1
        assert jobs(http) == {"trial.pdf": ("completed", True)}

        worker.stop()
        site.start("worker", "--processes", "2", environment=live).wait_for("worker ready")
        until(lambda: gateway.output.count("ready on") == 2, 60)
        job_in(http, site.submit(http, "live.pdf"), "completed")
        assert jobs(http) == {"live.pdf": ("completed", False)}
        assert (created(simulator), created(provider), clock.process.poll()) == (1, 1, None)
    assert json.loads(site.command("token", "list", "--json").stdout)[0]["daily_budget_usd"] == 2


def test_a_trial_does_not_take_a_live_submission_from_the_queue(distributed, provider):
    site, live = distributed, using(provider.base_url)
    with site.up(**live):
        pass
    submission = {"document_id": str(uuid4()), "user_id": str(uuid4()), "source": site.pdf("queued.pdf").as_uri()}
    with closing(pika.BlockingConnection(pika.URLParameters(site.settings["PARSEGATE_AMQP_URL"]))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("parsegate.submit", "", Message("submit_document", submission, "1", 0).encode())
    with site.up("--simulator") as http:
        job_in(http, site.submit(http, "trial.pdf"), "completed")
        assert list(jobs(http)) == ["trial.pdf"]
    with site.up(**live) as http:
        until(lambda: jobs(http) == {"queued.pdf": ("completed", False)}, 60)


def test_a_submit_message_corrects_a_failed_live_document_once(distributed, provider):
    site = distributed
    path = make_pdf(site.folder / "letter.pdf", ["A letter"], password="secret")

    def publish(**fields):
        message = Message("submit_document", {"document_id": "own", "source": path.as_uri(), **fields}, str(uuid4()), 0)
        with closing(pika.BlockingConnection(pika.URLParameters(site.settings["PARSEGATE_AMQP_URL"]))) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish("parsegate.submit", "", message.encode())

    def states():
        return [job["state"] for job in http.get("/v1/documents").json()["items"]]

    with site.up(**using(provider.base_url)) as http:
        publish(tier="agentic")
        until(lambda: states() == ["failed"], 30)
        set_budget(http, 0.01)
        make_pdf(path, ["A letter"])
        publish(tier="agentic")
        until(lambda: states() == ["rejected", "failed"], 30)
        publish(tier="fast")
        until(lambda: states() == ["completed", "rejected", "failed"], 30)
        publish(tier="fast")
        publish(tier="agentic")
        publish(tier="fast", document_id="last")
        until(lambda: states() == ["completed", "completed", "rejected", "failed"], 30)
        assert (spent(http), created(provider), http.get("/v1/dead-letters").json()["items"]) == (1, 2, [])


def test_local_mode_needs_no_key_and_replaces_a_simulated_result(embedded):
    embedded.pdf("a.pdf")
    arguments = "parse", "a.pdf", "-o", "out", "--format", "json"
    embedded.command(*arguments, "--simulator")
    embedded.command(*arguments, "--mode", "local", PARSEGATE_MODE="real")
    assert json.loads((embedded.folder / "out" / "a.json").read_text())["provenance"] == "mock"
    assert "LLAMA_CLOUD_API_KEY" in embedded.command(*arguments, "--mode", "real", status=1).stderr


def test_local_mode_leaves_live_jobs_and_the_provider_alone(embedded, provider):
    site, live = embedded, using(provider.base_url)
    site.pdf("a.pdf")
    site.pdf("b.pdf")
    site.command("parse", "a.pdf", "-o", "out", "--mode", "real", **live, PARSEGATE_MODE="mock")
    with site.up(**live) as http:
        set_budget(http, 0.005)
        job_in(http, site.submit(http, "waiting.pdf"), "deferred")
    raised = live | {"PARSEGATE_DAILY_BUDGET_USD": "20"}
    output = site.command("parse", "a.pdf", "b.pdf", "-o", "out", "--mode", "local", **raised).stdout
    assert ("1 parsed, 1 unchanged" in output, created(provider)) == (True, 1)
    states = [job["state"] for job in json.loads(site.command("jobs", "list", "--json").stdout)["items"]]
    assert states == ["deferred", "completed"]


def test_a_start_with_a_key_announces_local_work_and_uploads_none_that_is_local_only(embedded, provider):
    with embedded.up():
        pass
    ids = leave_unfinished(embedded, {"plain.pdf": (), "protected.pdf": ("local-only",)})
    live = embedded.settings | using(provider.base_url)
    program = embedded.start("up", "--port", "0", environment=live)
    token = (embedded.folder / "parsegate-data" / "admin-token").read_text().strip()
    with api(program.ready_url(), token) as http:
        assert [job_in(http, job_id, "completed")["provenance"] for job_id in ids] == ["real", "mock"]
    assert program.stop() == 0
    assert "warning: 1 unfinished document from local mode" in program.output
    assert created(provider) == 1


def leave_unfinished(site, tags_by_name):
    """Accept documents as a server does that is stopped before it parses them. Return their jobs' ids."""
    site.settings["PARSEGATE_SOURCE_ROOTS"] = str(site.folder)
    open_database(f"sqlite:///{site.folder / 'parsegate-data' / 'parsegate.db'}")
    now = datetime.now(UTC)
    try:
        submissions = [
            Submission(document_id=name, source=site.pdf(name).as_uri(), tags=tags)
            for name, tags in tags_by_name.items()
        ]
        return [accept_submission(one, initiator="test", now=now, due_at=now).job.job_id for one in submissions]
    finally:
        close_connection()
