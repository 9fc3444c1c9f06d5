"""`tenant delete` leaves no trace of the tenant, although the server is killed in the middle."""

import json

import httpx
import pika
import pytest

from llamaparse.simulator import SimulatorSettings, serve
from tests.support.provider.simulator_control import make_pdf
from tests.support.system.embedded_server import client_of, settings_of
from tests.support.system.installation import SECRET_KEY
from tests.support.system.processes import Program
from tests.support.traces import traces_in_database, traces_in_files, traces_in_simulator
from tests.support.waiting import until

SECRET = "zebra"
DOCUMENTS = 30


@pytest.fixture
def simulator():
    running = serve(SimulatorSettings(latency_s=0.05, parse_limit="500/1", upload_limit="500/1"))
    yield running
    running.stop()


@pytest.fixture(params=["embedded", "distributed"])
def settings(request, simulator, tmp_path):
    own = settings_of(tmp_path, simulator.base_url) | {"PARSEGATE_REUSE_ACROSS_TENANTS": "true"}
    if request.param == "embedded":
        return own | {"PARSEGATE_DATABASE_URL": f"sqlite:///{tmp_path / 'data' / 'state.db'}"}
    return own | {
        "PARSEGATE_DATABASE_URL": request.getfixturevalue("postgres_url"),
        "PARSEGATE_AMQP_URL": request.getfixturevalue("amqp_url"),
        "PARSEGATE_SECRET_KEY": SECRET_KEY,
    }


def fill(admin, folder, tenant, word, count):
    """Give a tenant parsed documents and an upload, all of which have the word."""
    token = admin.post("/v1/tokens", json={"name": tenant, "scope": "submit", "tenant": tenant}).json()["token"]
    headers = {"Authorization": f"Bearer {token}"}
    for number in range(count):
        files = {"file": (f"{word}-{number}.pdf", make_pdf(folder / "a.pdf", [f"{word} {number}"]).read_bytes())}
        fields = {"document_id": f"{word}/{number}", "user_id": f"{word}@example.org", "tags": word, "tier": "fast"}
        admin.post("/v1/documents", files=files, data=fields, headers=headers).raise_for_status()
    upload = {"file": (f"{word}.txt", word.encode())}
    admin.post("/api/v1/beta/files", files=upload, data={"purpose": "parse"}, headers=headers).raise_for_status()
    until(lambda: not admin.get(f"/v1/tenants/{tenant}").json()["unfinished_jobs"], what="the jobs have not ended")


def add_dead_letters(admin, amqp_url):
    with pika.BlockingConnection(pika.URLParameters(amqp_url)) as connection:
        for tenant, word in (("acme", SECRET), ("other", "horse")):
            connection.channel().basic_publish(
                "", "submit", json.dumps({"tenant": tenant, "document_id": word, "tier": 1})
            )
    until(lambda: len(admin.get("/v1/dead-letters").json()["items"]) == 2, what="the messages were not refused")


def test_no_trace_remains_after_a_kill_in_the_middle(settings, simulator, tmp_path):
    data = tmp_path / "data"
    amqp_url = settings.get("PARSEGATE_AMQP_URL")

    def start(*arguments):
        return Program(*arguments, folder=tmp_path, environment=settings)

    def traces():
        in_database = traces_in_database(settings["PARSEGATE_DATABASE_URL"], SECRET)
        return in_database, traces_in_files(data.rglob("*"), SECRET), traces_in_simulator(simulator, SECRET)

    with start("up", "--port", "0") as server, client_of(data, server.ready_url()) as admin:
        admin.put("/v1/budget", json={"budget": "each-user", "limit_usd": 5}).raise_for_status()
        fill(admin, tmp_path, "acme", SECRET, DOCUMENTS)
        fill(admin, tmp_path, "other", "horse", 2)
        if amqp_url:
            add_dead_letters(admin, amqp_url)
        usage = admin.get("/v1/usage?by=tenant").json()
        assert all(traces())
        with start("tenant", "delete", "acme") as unconfirmed:
            assert unconfirmed.wait() == 2, unconfirmed.output
        # The provider answers no more, so that the deletion cannot finish before the kill.
        faults = f"{simulator.base_url}/_sim/faults"
        httpx.put(faults, json={"html-error": 1}).raise_for_status()
        assert admin.delete("/v1/tenants/acme?wait=0").status_code == 202
        until(lambda: admin.get("/v1/tenants/acme").json()["documents"] < DOCUMENTS, what="no document was deleted")
        server.kill()
    assert any(traces())
    httpx.put(faults, json={"html-error": 0}).raise_for_status()

    with start("up", "--port", "0") as server, client_of(data, server.ready_url()) as admin:
        for _ in range(2):
            with start("tenant", "delete", "acme", "--yes") as command:
                assert command.wait(200) == 0, command.output
            assert "Deleted tenant acme." in command.output
            assert traces() == ([], [], [])
        assert admin.get("/v1/usage?by=tenant").json() == usage
        other = admin.get("/v1/documents?tenant=other&state=completed").json()["items"]
        assert ["horse" in admin.get(f"/v1/documents/{job['job_id']}/result").text for job in other] == [True, True]
        letters = admin.get("/v1/dead-letters").json()["items"]
        assert [letter["document_id"] for letter in letters] == (["horse"] if amqp_url else [])
        assert "Traceback" not in server.output
