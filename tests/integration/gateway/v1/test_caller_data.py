"""Callers' own ids and metadata, from the request to the provider, the events, the budgets and deletion."""

import json
import re
from uuid import UUID, uuid4

import pytest
from click.testing import CliRunner

from actors.recovery.dead_letters import fail_dead_submission
from domain.ids import internal_id
from domain.job.submission import Submission
from domain.wire.dead_letters import DeadLetter
from domain.wire.messages import Message, validate_message
from domain.wire.signatures import signature_003
from gateway.v1.admin.dead_letters import LetterSummary, estimate_replay
from models.admin.tokens import TokenScope, create_token
from models.jobs.records import get_job
from models.tables import Delivery, Document, Job
from parsegate.cli import cli
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import running_gateway, settings_of
from tests.support.provider.proxy import provider_proxy
from tests.support.provider.simulator_control import make_pdf
from tests.support.world import world_of

DOCUMENT, USER = "../Inv 7,a:b/文書", "auth0|a/day"
METADATA = {"order": "Zürich-6735", "note": ""}
OWN = {"document_id": DOCUMENT, "user_id": USER, "metadata": METADATA}
SECRET_003 = "the-003-secret"


@pytest.fixture
def sent():
    """Every request that reaches the provider."""
    return []


@pytest.fixture(params=KINDS)
def world(request, tmp_path, simulator, sent):
    with state_of(request.param, tmp_path), provider_proxy(simulator.base_url, sent.append) as url:
        settings = {"LLAMA_CLOUD_BASE_URL": url, "PARSEGATE_AMQP_URL": "amqp://127.0.0.1:9/unused"}
        with world_of(simulator, tmp_path, **settings) as made:
            yield made


@pytest.fixture
def gateway(world, tmp_path):
    settings = settings_of(LLAMAPARSE_WEBHOOK_SECRET=SECRET_003, LLAMA_CLOUD_API_KEY="llx-test")
    with running_gateway(tmp_path / "store", settings=settings, clock=world.now) as running:
        yield running


@pytest.fixture
def pdf(tmp_path):
    return make_pdf(tmp_path / "a.pdf", ["One page."])


def upload(http, pdf, **fields):
    form = {name: json.dumps(value) if name == "metadata" else value for name, value in fields.items()}
    return http.post("/v1/documents", files={"file": ("a\u00a0b.pdf", pdf.read_bytes())}, data=form)


def run(world, response, *states):
    job = get_job(UUID(response.raise_for_status().json()["job_id"]))
    world.services.enqueue("check_budget", job_id=job.job_id)
    return world.run_until(job, *states)


def own_fields(body):
    return {name: body[name] for name in OWN}


def found(http, **filters):
    return [job["job_id"] for job in http.get("/v1/documents", params=filters).raise_for_status().json()["items"]]


def test_ids_and_metadata_come_back_as_given_and_stay_out_of_paths_logs_and_the_provider(
    gateway, world, pdf, sent, capsys
):
    http = gateway.client()
    response = upload(http, pdf, **OWN)
    assert response.json()["document_id"] == DOCUMENT
    job = run(world, response)
    path = f"/v1/documents/{job.job_id}"
    shown = http.get(path).json()
    assert (shown["state"], shown["filename"], own_fields(shown)) == ("completed", "a\u00a0b.pdf", OWN)
    assert own_fields(json.loads(http.get(f"{path}/events").text.rpartition("data: ")[2])) == OWN
    assert [own_fields(json.loads(body)["data"]) for _, body in world.events] == [OWN]
    assert http.get(f"{path}/result?format=json").json()["document_id"] == DOCUMENT
    for filters in ({"document_id": DOCUMENT}, {"user_id": USER}, {"q": DOCUMENT}):
        assert found(http, **filters) == [str(job.job_id)]
    assert found(http, document_id=DOCUMENT.lower()) == []
    assert [row["key"] for row in http.get("/v1/usage?by=user").json()["rows"]] == [USER]
    assert all(re.fullmatch(r"files/user/[0-9a-f-]{36}/\w+/[0-9a-f-]{36}\.\w+", name) for name in gateway.files())
    assert any(request.method == "POST" for request in sent)
    assert not re.search("Inv 7|auth0|rich-6735", repr(sent))
    assert "rich-6735" not in "".join(capsys.readouterr())


def test_repeated_request_must_have_the_same_metadata_but_the_cache_ignores_it(gateway, world, pdf):
    http = gateway.client()
    first = run(world, upload(http, pdf, **OWN))
    reordered = dict(reversed(METADATA.items()))
    assert upload(http, pdf, **OWN | {"metadata": reordered}).json()["job_id"] == str(first.job_id)
    assert upload(http, pdf, **OWN | {"metadata": {"order": "1"}}).status_code == 409
    second = run(world, upload(http, pdf, document_id="2", metadata={"order": "2"}))
    assert (second.provenance, second.document.metadata) == ("cached", {"order": "2"})


def test_tenants_share_an_id_without_seeing_or_blocking_each_other(gateway, world, pdf):
    derived = str(internal_id("acme", "12345"))
    guessed = upload(gateway.client(tenant="other"), pdf, document_id=derived, user_id=derived)
    assert guessed.json()["document_id"] == derived
    jobs = {}
    for tenant in ("other", "acme"):
        http = gateway.client(tenant=tenant)
        jobs[tenant] = run(world, upload(http, pdf, document_id="12345", user_id="12345"))
        assert found(http, document_id="12345") == [str(jobs[tenant].job_id)]
    assert [row["key"] for row in http.get("/v1/usage?by=user").json()["rows"]] == ["12345"]
    assert len({document.user_id for document in Document.select()}) == 3
    admin = gateway.client(TokenScope.ADMIN)
    assert len(found(admin, document_id="12345")) == 2
    keys = {row["key"] for row in admin.get("/v1/usage?by=user").json()["rows"]}
    assert keys - {derived} == {"12345 (tenant acme)", "12345 (tenant other)"}


@pytest.mark.parametrize(("tenant", "budget"), [("default", f"user:{USER}/month"), ("acme", f"user@acme:{USER}/month")])
def test_user_budget_counts_and_limits_only_that_tenants_user(gateway, world, pdf, tenant, budget):
    spent = run(world, upload(gateway.client(tenant=tenant), pdf, user_id=USER)).cost / 1000
    budgets = gateway.client(TokenScope.ADMIN).put("/v1/budget", json={"budget": budget, "limit_credits": spent * 1.5})
    [shown] = [entry for entry in budgets.json()["budgets"] if entry["budget"] == budget]
    assert (shown["spent_credits"], shown["note"]) == (spent, None)
    assert shown["forecast"]["expected_usd"] > 0
    make_pdf(pdf, ["Another page."])
    http = gateway.client(tenant=tenant)
    assert not http.post("/v1/quote", json={"pages": 1, **OWN}).json()["fits"]
    assert run(world, upload(http, pdf, user_id=USER), "deferred").waits_for == budget
    for other_tenant, user in (("other", USER), (tenant, USER.upper()), (tenant, str(internal_id(tenant, USER)))):
        make_pdf(pdf, [f"Page {uuid4()}"])
        assert run(world, upload(gateway.client(tenant=other_tenant), pdf, user_id=user)).state == "completed"


def test_filter_finds_a_uuid_in_a_loose_spelling_and_the_text_id_that_looks_like_it(gateway, pdf):
    http, uuid = gateway.client(), uuid4()
    jobs = {upload(http, pdf, document_id=given).json()["job_id"] for given in (str(uuid), f"{uuid}-")}
    assert set(found(http, document_id=f"{uuid}-")) == jobs
    assert len(found(http, document_id=str(uuid))) == 1


def test_token_bound_to_a_text_id_acts_only_as_that_user(gateway, world, pdf):
    foreign = upload(gateway.client(tenant="acme"), pdf, user_id="bob").json()["job_id"]
    for budget in (f"user@acme:{USER}/day", f"user:{USER}/day"):
        gateway.client(TokenScope.ADMIN).put("/v1/budget", json={"budget": budget, "limit_usd": 1}).raise_for_status()
    http = gateway.http
    token = create_token("bound", TokenScope.SUBMIT, now=world.now(), tenant="acme", user_id=USER)
    http.headers["Authorization"] = f"Bearer {token}"
    for fields in ({}, {"user_id": USER}):
        path = f"/v1/documents/{upload(http, pdf, **fields).json()['job_id']}"
        assert http.get(path).json()["user_id"] == USER
        assert http.post(f"{path}/cancel").status_code == 200
    for user in ("bob", str(internal_id("acme", USER))):
        assert upload(http, pdf, user_id=user).json()["type"] == "/problems/foreign_user"
    assert http.post(f"/v1/documents/{foreign}/cancel").status_code == 404
    visible = [entry["budget"] for entry in http.get("/v1/budget").json()["budgets"]]
    assert visible == [f"user@acme:{USER}/day"]


def test_token_commands_take_and_show_a_text_id(tmp_path):
    runner = CliRunner(env={"PARSEGATE_DATA_DIR": str(tmp_path)})
    assert runner.invoke(cli, ["db", "migrate"]).exit_code == 0
    create = ["token", "create", "--name", "bound", "--scope", "submit", "--user"]
    assert runner.invoke(cli, [*create, ""]).exit_code == 2
    assert runner.invoke(cli, [*create, USER]).exit_code == 0
    assert [row["user_id"] for row in json.loads(runner.invoke(cli, ["token", "list", "--json"]).stdout)] == [USER]


def test_token_create_says_what_a_users_token_can_read_unless_it_is_private(tmp_path):
    runner = CliRunner(env={"PARSEGATE_DATA_DIR": str(tmp_path)})
    assert runner.invoke(cli, ["db", "migrate"]).exit_code == 0
    create = ["token", "create", "--scope", "submit", "--name"]
    bound = runner.invoke(cli, [*create, "bound", "--user", "alice"])
    assert "alice" in bound.stderr
    assert len(bound.stdout.split()) == 1
    assert runner.invoke(cli, [*create, "own", "--user", "alice", "--private"]).stderr == ""
    assert runner.invoke(cli, [*create, "nobody", "--private"]).exit_code != 0
    assert [row["private"] for row in json.loads(runner.invoke(cli, ["token", "list", "--json"]).stdout)] == [
        False,
        True,
    ]
    assert runner.invoke(cli, ["token", "list"]).stdout.count("(private)") == 1


def test_retry_and_redo_keep_ids_and_metadata_and_deletion_erases_the_metadata(gateway, world, pdf):
    http = gateway.client(TokenScope.ADMIN)
    path = f"/v1/documents/{upload(http, pdf, mode='mock', **OWN).json()['job_id']}"
    http.post(f"{path}/cancel").raise_for_status()
    retry = http.post(f"{path}/retry")
    run(world, retry)
    request = {"provenance": "mock", "upload_local": True, "job_ids": [retry.json()["job_id"]]}
    [redo] = http.post("/v1/redo", json=request).raise_for_status().json()["jobs"]
    for job in (retry.json(), redo):
        assert job["document_id"] == DOCUMENT
        assert own_fields(http.get(f"/v1/documents/{job['job_id']}").json()) == OWN
    assert http.delete(path).json()["document_id"] == DOCUMENT
    assert Document.get().metadata is None
    world.services.enqueue("erase_document", document_id=Document.get().document_id)
    world.drain()
    assert [delivery.body for delivery in Delivery.select()] == [""]


def test_batch_takes_ids_and_metadata_per_document_or_shared(gateway):
    http, url = gateway.client(), "https://example.org/a.pdf"
    documents = [{"source_url": url, **OWN}, {"source_url": url, "document_id": 7}]
    body = {"documents": documents, "user_id": 8, "metadata": {"run": "1"}}
    items = http.post("/v1/batches", json=body).raise_for_status().json()["items"]
    assert [item["document_id"] for item in items] == [DOCUMENT, "7"]
    jobs = [own_fields(http.get(f"/v1/documents/{item['job_id']}").json()) for item in items]
    assert jobs == [OWN, {"document_id": "7", "user_id": "8", "metadata": {"run": "1"}}]


def test_malformed_message_reports_its_ids_and_leaves_them_free(world, pdf):
    kwargs = {**OWN, "tenant": "acme", "source": pdf.as_uri()}
    body = Message("submit_document", kwargs | {"priority": "high"}, "m", 1).encode()
    letter = DeadLetter("submit", body, "message_refused: priority", None, {})
    assert fail_dead_submission(world.services, letter)
    assert estimate_replay(LetterSummary.from_letter(letter)).document_id == DOCUMENT
    for _ in range(2):
        world.handle(Message("submit_document", kwargs, "m", 1))
    world.run_until(Job.get(Job.document == internal_id("acme", DOCUMENT)))
    events = [(kind, own_fields(json.loads(body)["data"])) for kind, body in world.events]
    assert events == [("document.failed", OWN), ("document.parsed", OWN)]


@pytest.mark.parametrize(("owner", "shows_id"), [("default", True), ("acme", False)])
def test_malformed_message_keeps_its_id_unless_its_own_tenant_uses_it(world, pdf, owner, shows_id):
    kwargs = {**OWN, "source": pdf.as_uri()}
    world.handle(Message("submit_document", kwargs | {"tenant": owner}, "m", 1))
    body = Message("submit_document", kwargs | {"tenant": "acme", "priority": "high"}, "m", 1).encode()
    letter = DeadLetter("submit", body, "message_refused: priority", world.now(), {})
    assert fail_dead_submission(world.services, letter)
    refused = Job.get(Job.reason == "message_refused").document
    assert (refused.tenant, refused.given_id == DOCUMENT) == ("acme", shows_id)


def test_003_webhook_may_name_the_document_by_either_id(gateway, pdf):
    job_id = upload(gateway.client(), pdf, **OWN).json()["job_id"]
    for document_id, status in ((DOCUMENT, 200), (str(internal_id("default", DOCUMENT)), 200), ("another", 422)):
        body = json.dumps({"job_id": job_id, "document_id": document_id, "status": "processing"}).encode()
        headers = {"X-Webhook-Signature": signature_003(SECRET_003, body)}
        response = gateway.http.post("/api/v1/webhooks/llamaparse", content=body, headers=headers)
        assert (response.status_code, "Inv 7" in response.text) == (status, False)


@pytest.mark.parametrize("start", [b"", b"\xef\xbb\xbf"], ids=["plain", "byte order mark"])
@pytest.mark.parametrize("empty", [None, []], ids=["null", "PHP"])
def test_request_and_message_read_empty_fields_alike(gateway, start, empty):
    url, fields = "https://example.org/a.pdf", {"document_id": "a", "options": empty, "metadata": empty, "tags": empty}
    http, headers = gateway.client(), {"Content-Type": "application/json"}
    request = fields | {"source_url": url}
    batch = {"documents": [request | {"document_id": "b"}], "options": empty, "metadata": empty}
    for path, body in (("/v1/documents", request), ("/v1/batches", batch)):
        http.post(path, content=start + json.dumps(body).encode(), headers=headers).raise_for_status()
    message = validate_message(start + json.dumps(fields | {"source": url}).encode(), "submit")
    fingerprint = Submission(document_id="a", source=url).fingerprint()
    assert Submission.model_validate(message.kwargs).fingerprint() == fingerprint
    assert [job.document.request_sha256 for job in Job.select()] == [fingerprint] * 2
