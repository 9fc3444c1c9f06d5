"""A document with the tag `local-only` never reaches the provider."""

import json
from contextlib import suppress

import pytest
from click.testing import CliRunner

from actors.steps.send import start_parse
from domain.errors import Transient
from domain.job.states import JobState
from domain.job.submission import Submission
from domain.settings import Mode
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.jobs.redo import create_redo
from models.jobs.snapshot import get_snapshot
from models.money import ledger_check
from models.tables import Job
from parsegate.cli import cli
from tests.support.database import KINDS
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, retry, run, submit
from tests.support.provider.proxy import FILES, PARSE, provider_proxy
from tests.support.provider.simulator_control import FAST
from tests.support.serving_site import site_of

TAG = "local-only"
BOOK = pdf(2)


@pytest.fixture
def sent():
    """The paths of the uploads and create calls that reached the provider."""
    return []


@pytest.fixture
def variables():
    return {}


@pytest.fixture(params=KINDS)
def site(request, simulator, hooks, sent, variables, tmp_path):
    def before(exchange):
        if exchange.method == "POST":
            sent.append(exchange.path)
        hooks.before(exchange)

    with (
        provider_proxy(simulator.base_url, before, hooks.after) as url,
        site_of(simulator, tmp_path, url, request.param, **variables) as built,
    ):
        yield built
        assert ledger_check.find_ledger_inconsistencies() == []
    assert hooks.failed == []


def post(site, content=BOOK, headers=None, **fields):
    data = {"document_id": "own", "tier": "fast", **fields}
    return site.http.post("/v1/documents", files={"file": ("book.pdf", content)}, data=data, headers=headers)


def outcome(site, job_id):
    job = run(site, job_id)
    return job["state"], job["provenance"], TAG in job["tags"]


def as_admin(site):
    return {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}


def redo(site, **fields):
    body = {"provenance": "mock", **fields}
    return site.http.post("/v1/redo", json=body, headers=as_admin(site)).raise_for_status().json()


LOCAL = ("completed", "mock", True)


@pytest.mark.parametrize("tag", [TAG, "Local_Only", "localOnly"])
def test_a_submit_token_keeps_a_document_local_in_real_mode_without_budget(site, sent, tag):
    daily_budget(site, 0)
    job = run(site, submit(site, BOOK, tags=tag))
    assert (job["state"], job["provenance"], sent) == ("completed", "mock", [])
    assert redo(site)["documents"] == 0


def test_the_tag_counts_in_a_list_that_was_sent_in_the_wrong_notation(site, sent):
    assert (outcome(site, post(site, tags=json.dumps(["mine", TAG])).json()["job_id"]), sent) == (LOCAL, [])
    assert Submission(document_id="own", tags=(f"mine, {TAG}",)).tags == (f"mine, {TAG}", TAG)
    assert Submission(document_id="own", tags=(f"not-{TAG}",)).tags == (f"not-{TAG}",)


def test_the_tag_outranks_an_admins_mode_and_a_quote_says_so(site, sent):
    job_id = post(site, headers=as_admin(site), tags=TAG, mode="real").json()["job_id"]
    assert (outcome(site, job_id), sent) == (LOCAL, [])
    assert site.http.post("/v1/quote", json={"pages": 2, "tags": [TAG]}).json()["mode"] == "mock"


def test_a_message_that_was_accepted_in_local_mode_stays_local_after_a_switch(site, sent):
    site.world.mode = Mode.LOCAL
    job = site.world.submit_sample(tags=[TAG])
    site.world.mode = Mode.REAL
    assert (site.wait(str(job.job_id)).provenance, sent) == ("mock", [])


def test_a_retry_and_a_correction_without_the_tag_stay_local(site, sent):
    first = post(site, tags=TAG).json()["job_id"]
    site.world.cancel(get_job(uuid_of(first)))
    second = retry(site, first)
    site.world.cancel(get_job(uuid_of(second)))
    corrected = post(site, pdf(3), tags="other").json()["job_id"]
    assert (outcome(site, corrected), sent) == (LOCAL, [])


def test_a_batchs_tag_covers_a_document_with_tags_of_its_own(site):
    url = "http://127.0.0.1:9/book.pdf"
    documents = [url, {"source_url": url, "tags": ["mine"]}, {"source_url": url, "tags": []}]
    items = site.http.post("/v1/batches", json={"tags": ["all", TAG], "documents": documents}).json()["items"]
    assert [get_job(uuid_of(item["job_id"])).tags for item in items] == [["all", TAG], ["mine", TAG], [TAG]]


def test_the_tag_is_refused_where_it_would_protect_nothing(site):
    job_id = post(site).json()["job_id"]
    site.world.cancel(get_job(uuid_of(job_id)))
    upload = {"files": {"file": ("book.pdf", BOOK)}}
    responses = [
        site.http.post("/v1/documents", params={"tags": f"mine,{TAG}"}, **upload),
        site.http.post("/api/v2/parse/upload", params={"tag": TAG}, data={"configuration": json.dumps(FAST)}, **upload),
        site.http.post(f"/v1/documents/{job_id}/retry", json={"tags": [TAG]}),
    ]
    assert [response.status_code for response in responses] == [422, 422, 422]
    assert all(TAG in response.text for response in responses)
    assert Job.select().count() == 1
    assert site.http.post("/v1/documents", params={"tags": TAG}, data={"tags": TAG}, **upload).status_code == 202
    assert site.http.post("/v1/documents", params={"tags": "mine"}, **upload).status_code == 202


@pytest.mark.parametrize("next_step", ["check_budget", "upload_file"])
def test_a_repeat_with_the_tag_protects_a_job_that_is_under_way(site, sent, next_step):
    job_id = post(site, tags="first").json()["job_id"]
    site.world.handle_until(next_step)
    repeated = post(site, tags=TAG, priority="5")
    assert (repeated.status_code < 300, repeated.json()["job_id"]) == (True, job_id)
    site.world.queue.clear()
    site.world.services.enqueue(next_step, job_id=uuid_of(job_id))
    assert (outcome(site, job_id), sent) == (LOCAL, [])
    assert post(site, tags="first").json()["job_id"] == job_id


def test_a_repeat_with_the_tag_starts_a_job_that_waits_for_budget(site, sent):
    daily_budget(site, 2)
    run(site, submit(site, pdf(1)))
    job_id = post(site).json()["job_id"]
    assert run(site, job_id)["state"] == "deferred"
    sent.clear()
    post(site, tags=TAG)
    assert (outcome(site, job_id), sent) == (LOCAL, [])


@pytest.mark.both_databases
def test_a_tag_that_races_with_the_upload_prevents_the_parse(site, hooks, sent):
    job_id = post(site).json()["job_id"]
    hooks.on_request = lambda exchange: exchange.path == FILES and post(site, tags=TAG)
    assert outcome(site, job_id) == LOCAL
    assert PARSE not in sent


def test_a_worker_that_read_the_job_before_it_was_tagged_does_not_upload_it(site, sent, monkeypatch):
    job_id = post(site).json()["job_id"]
    monkeypatch.setattr("actors.steps.send.take_permit", lambda *_: post(site, tags=TAG))
    assert (outcome(site, job_id), sent) == (LOCAL, [])


def test_a_worker_that_read_the_job_before_it_was_tagged_does_not_have_it_parsed(site, sent, monkeypatch):
    job_id = post(site).json()["job_id"]
    site.world.handle_until("start_parse")
    monkeypatch.setattr("actors.steps.send.take_permit", lambda *_: post(site, tags=TAG))
    site.world.services.enqueue("start_parse", job_id=uuid_of(job_id))
    assert (outcome(site, job_id), sent) == (LOCAL, [FILES])


def test_a_late_tag_reaches_every_job_of_its_document(site, sent):
    job_ids = [post(site).json()["job_id"]]
    for _ in range(2):
        site.world.cancel(get_job(uuid_of(job_ids[-1])))
        job_ids.append(retry(site, job_ids[-1]))
    post(site, tags=TAG)
    assert (outcome(site, job_ids[-1]), sent) == (LOCAL, [])
    assert [get_job(uuid_of(job_id)).tags for job_id in job_ids] == [[TAG]] * 3


def test_a_repeated_message_with_the_tag_protects_a_result_from_redo(site, sent):
    site.world.mode = Mode.LOCAL
    job = site.wait(str(site.world.submit_sample(document_id="own").job_id))
    site.world.submit(Submission(document_id="own", source=job.document.source, tags=(TAG,)))
    site.world.mode = Mode.REAL
    assert (redo(site)["documents"], Job.select().count()) == (0, 1)
    # A redo that was listed before the tag came.
    assert create_redo(job, initiator="test", now=site.world.now(), due_at=site.world.now()) is None


@pytest.mark.parametrize("fields", [{"content": pdf(3)}, {"tier": "agentic"}, {"user_id": "another"}])
def test_a_conflicting_submission_with_the_tag_changes_nothing(site, fields):
    job_id = post(site).json()["job_id"]
    assert post(site, tags=TAG, **fields).status_code == 409
    assert outcome(site, job_id) == ("completed", "real", False)


def test_the_tag_protects_its_document_and_not_the_same_bytes(site, sent):
    protected, other = submit(site, BOOK, tags=TAG), submit(site, BOOK)
    assert (outcome(site, protected), outcome(site, other)) == (LOCAL, ("completed", "real", False))
    assert sent == [FILES, PARSE]


@pytest.mark.parametrize("variables", [{"PARSEGATE_ON_BUDGET_EXHAUSTED": "mock"}])
def test_redo_names_its_documents_and_tells_fallbacks_from_deliberate_ones(site):
    daily_budget(site, 0)
    site.wait(submit(site, pdf(1), "fallback.pdf"))
    site.world.mode = Mode.LOCAL
    site.wait(submit(site, pdf(2), "deliberate.pdf"))
    site.wait(submit(site, pdf(3), "protected.pdf", tags=TAG))
    old = site.wait(submit(site, pdf(4), "old.pdf"))
    Job.update(in_local_mode=None).where(Job.job_id == old.job_id).execute()

    files = {file["filename"]: file["meant_to_be_local"] for file in redo(site, dry_run=True)["files"]}
    assert files == {"fallback.pdf": False, "deliberate.pdf": True, "old.pdf": None}
    environment = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": site.gateway.token(TokenScope.ADMIN)}
    command = ["jobs", "redo", "--provenance", "mock"]
    shown = CliRunner().invoke(cli, [*command, "--dry-run"], env=environment).output
    assert [name in shown for name in (*files, "protected.pdf")] == [True, True, True, False]

    CliRunner().invoke(cli, [*command, "--only-fallbacks", "--yes"], env=environment)
    redone = Job.select().where(Job.state == JobState.RECEIVED)
    assert [job.document.filename for job in redone] == ["fallback.pdf"]


def test_a_refused_create_call_is_not_repeated_by_a_worker_that_read_the_job_before_its_tag(site, sent, monkeypatch):
    job_id = post(site).json()["job_id"]
    site.world.handle_until("start_parse")
    site.world.faults(too_many_requests=1)
    with suppress(Transient):
        start_parse(site.world.services, get_snapshot(uuid_of(job_id)))
    site.world.faults(too_many_requests=0)
    assert sent == [FILES, PARSE]
    monkeypatch.setattr("actors.steps.send.take_permit", lambda *_: post(site, tags=TAG))

    start_parse(site.world.services, get_snapshot(uuid_of(job_id)))

    assert (outcome(site, job_id), sent) == (LOCAL, [FILES, PARSE])
