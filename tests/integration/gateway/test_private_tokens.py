"""A private token's submissions: what they reuse, what their ids name, and what their costs reveal."""

import re
from contextlib import ExitStack
from datetime import timedelta
from uuid import uuid4

import pytest

from models.admin.tokens import TokenScope
from models.jobs.duplicates import job_fingerprint
from models.jobs.records import get_job
from models.storage.usage import used_bytes
from parsegate.cli.budget_tables import budget_notes
from tests.support.gateway_harness import uuid_of
from tests.support.ocr import PAGE_CREDITS, ocr_site
from tests.support.private_users import ANYWHERE, TENANT, user_of

PAGES = 2
PRICE = PAGES * PAGE_CREDITS


@pytest.fixture(params=["sqlite", "postgresql"])
def office(request, simulator, tmp_path):
    # The widest reuse, which must not apply to private jobs.
    with ocr_site(simulator, tmp_path, kind=request.param, PARSEGATE_REUSE_ACROSS_TENANTS="true") as opened:
        yield opened


@pytest.fixture
def user(office):
    with ExitStack() as users:
        yield lambda name, **terms: users.enter_context(user_of(office, name, **terms))


def test_private_jobs_share_pages_only_within_their_user(office, user):
    content = office.pdf(PAGES)
    alice, bob, shared = user("alice"), user("bob"), user(None, is_private=False)
    first = alice.parse(content)
    assert shared.parse(content)["copied_from"] == []

    quote = bob.api.post("/v1/quote", files={"file": ("a.pdf", content)}).json()
    assert (quote["credits"], quote.get("reused_pages")) == (PRICE, None)
    for other in (bob, user("alice", tenant="globex")):
        job = other.parse(content)
        # The provider's cache would have answered for free.
        assert (job["credits"], job["provenance"], job["copied_from"]) == (PRICE, "real", [])
        assert job["parsed_at"] >= job["created_at"]

    assert alice.api.post("/v1/quote", files={"file": ("a.pdf", content)}).json()["credits"] == 0
    again = user("alice").parse(content)
    assert (again["credits"], again["reused_from"]) == (0, first["job_id"])
    assert office.paid_pages() == 3 * PAGES


@pytest.mark.parametrize("name", ["letter.pdf", "Report v1.2"])
def test_private_token_reuses_what_its_user_bought_with_another_token(office, user, name):
    content = office.pdf(PAGES)
    first = user("alice", is_private=False).parse(content, name)
    alice = user("alice")
    assert alice.api.post("/v1/quote", files={"file": (name, content)}).json()["credits"] == 0
    again = alice.parse(content, name)
    assert (again["credits"], again["reused_from"]) == (0, first["job_id"])
    for other in (user("bob"), user("alice", tenant="globex")):
        assert other.parse(content)["credits"] == PRICE


def test_a_uuid_does_not_make_the_users_of_two_tenants_one_user(office, user):
    name = uuid4()
    content = office.pdf(PAGES)
    user(name, is_private=False).parse(content)
    job = user(name, tenant="globex").parse(content)
    assert (job["credits"], job["copied_from"]) == (PRICE, [])


def test_private_job_does_not_wait_for_another_users_running_job(office, user):
    content = office.pdf(PAGES)
    users = [user(None, is_private=False), user("alice"), user("bob")]
    job_ids = [each.submit(content).json()["job_id"] for each in users]
    office.world.drain()
    jobs = [get_job(uuid_of(job_id)) for job_id in job_ids]
    assert [job.leader_job_id for job in jobs] == [None] * 3
    # After a restore, a fingerprint decides which job may adopt a paid result.
    assert len({job_fingerprint(job) for job in jobs}) == 3
    assert [each.finish(job_id)["credits"] for each, job_id in zip(users, job_ids, strict=True)] == [PRICE] * 3


@pytest.mark.parametrize("document_id", ["report", "0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001"])
def test_each_private_user_has_document_ids_of_their_own(office, user, document_id):
    alice, bob, carol = user("alice"), user("bob", is_private=False), user("carol")
    bobs = bob.parse(b"%PDF-1.7 broken", document_id=document_id)
    carols = carol.parse(office.pdf(1, "Carol"), document_id=document_id)
    carol.api.delete(f"/v1/documents/{carols['job_id']}").raise_for_status()

    failed = alice.parse(b"%PDF-1.7 broken too", document_id=document_id)
    content = office.pdf(PAGES)
    corrected = alice.parse(content, document_id=document_id)
    assert (corrected["state"], corrected["redoes"]) == ("completed", failed["job_id"])
    assert corrected["document_id"] == document_id
    assert alice.submit(content, document_id=document_id).json()["job_id"] == corrected["job_id"]
    assert alice.submit(office.pdf(1), document_id=document_id).status_code == 409
    for query in ({"document_id": document_id}, {"q": document_id}):
        found = alice.get("/v1/documents", **query)["items"]
        assert [job["job_id"] for job in found] == [corrected["job_id"], failed["job_id"]]
    assert bob.get(f"/v1/documents/{bobs['job_id']}") == bobs

    batch = {"documents": [{"source_url": f"{ANYWHERE}/a.pdf", "document_id": document_id}]}
    assert user("dave").api.post("/v1/batches", json=batch).json()["items"][0]["document_id"] == document_id


def test_repeat_finds_the_users_document_that_has_no_private_id(office, user):
    content = office.pdf(PAGES)
    alice = user("alice")
    earlier = user("alice", is_private=False).parse(content, document_id="report")
    assert alice.submit(content, document_id="report").json()["job_id"] == earlier["job_id"]

    key = {"Idempotency-Key": str(uuid4())}
    unnamed = alice.submit(content, headers=key).json()
    assert alice.submit(content, headers=key).json()["job_id"] == unnamed["job_id"]
    assert alice.submit(content, document_id=unnamed["document_id"]).json()["job_id"] == unnamed["job_id"]
    assert user("bob").submit(content, headers=key).json()["job_id"] != unnamed["job_id"]


@pytest.mark.parametrize(("submits_privately", "retries_privately"), [(True, False), (False, True)])
def test_retry_is_private_if_its_job_or_its_token_is(office, user, submits_privately, retries_privately):
    content = office.pdf(PAGES)
    user("bob", is_private=False).parse(content)
    submitter, retrier = user("alice", is_private=submits_privately), user("alice", is_private=retries_privately)
    job_id = submitter.submit(content).json()["job_id"]
    submitter.api.post(f"/v1/documents/{job_id}/cancel").raise_for_status()
    retry = retrier.finish(retrier.api.post(f"/v1/documents/{job_id}/retry").json()["job_id"])
    assert (retry["credits"], retry["copied_from"]) == (PRICE, [])


def test_document_from_a_shared_token_does_not_name_the_job_that_it_copied(office, user):
    content = office.pdf(PAGES)
    app, alice = user(None, is_private=False), user("alice")
    bobs_id = app.submit(content, user_id="bob").json()["job_id"]
    job_id = app.submit(content, user_id="alice").json()["job_id"]
    office.world.drain()
    paths = ["/v1/documents", "/v1/limits", "/dashboard/jobs", f"/dashboard/jobs/{job_id}", f"/v1/documents/{job_id}"]
    texts = [alice.call("GET", path).raise_for_status().text for path in paths]
    assert app.finish(job_id)["copied_from"] == [bobs_id]
    texts += [alice.call("GET", path).raise_for_status().text for path in [*paths, f"/v1/documents/{job_id}/events"]]
    assert not [text for text in texts if bobs_id in text]


def test_savings_are_hidden_from_a_private_token_and_stay_true_for_the_operator(office, user):
    content = office.pdf(PAGES)
    alice, admin = user("alice"), user(None, is_private=False, scope=TokenScope.ADMIN)
    alice.parse(content)
    office.world.ahead += timedelta(days=3)
    assert alice.api.post("/v1/quote", files={"file": ("a.pdf", content)}).json()["saved_credits"] == 0
    copy = alice.parse(content)
    assert (copy["saved_credits"], alice.get("/v1/usage")["saved_credits"]) == (0, 0)
    assert admin.get("/v1/usage")["saved_credits"] == PRICE

    # Going direct, these two requests would have been billed once, as they are now.
    user("bob").parse(content)
    assert admin.get("/v1/usage")["saved_credits"] == 0


def test_private_token_sees_its_users_spending_and_storage(office, user):
    alice, bob = user("alice"), user("bob")
    job = alice.parse(office.pdf(PAGES))
    alice.api.post("/v1/files", files={"file": ("a.pdf", office.pdf(1))}).raise_for_status()
    own_bytes = used_bytes(TENANT)
    bob.parse(office.pdf(5))
    bob.submit(office.pdf(4))
    office.world.handle_until("start_parse")

    budget = alice.get("/v1/budget")
    assert (budget["spent_usd"], budget["reserved_usd"], budget["budgets"]) == (job["usd"], 0, [])
    assert budget["daily_limit_usd"] == "unlimited"
    assert budget["note"] in budget_notes(budget)
    assert bob.get("/v1/budget")["reserved_usd"] == 2 * job["usd"]
    assert alice.get("/v1/storage")["items"][0]["used_bytes"] == own_bytes


def test_private_token_sees_only_its_users_share_of_a_default_budget(office, user):
    admin, alice = user(None, is_private=False, scope=TokenScope.ADMIN), user("alice")
    admin.api.put("/v1/budget", json={"budget": "each-user/day", "limit_usd": 2}).raise_for_status()
    user("bob").parse(office.pdf(PAGES))
    [budget] = alice.get("/v1/budget", all_users="true")["budgets"]
    assert (budget["budget"], budget["spent_usd"]) == ("user@acme:alice/day", 0)
    assert "user bob" not in alice.call("GET", "/dashboard/budgets").text


def test_api_and_dashboard_create_private_tokens(user):
    admin = user(None, is_private=False, scope=TokenScope.ADMIN)
    terms = {"name": "api", "scope": "submit", "user_id": "alice", "private": True}
    for senseless in ({"user_id": None}, {"user_id": "0" * 32}, {"scope": "admin"}, {"private": "yes"}):
        assert admin.api.post("/v1/tokens", json=terms | senseless).status_code == 422
    assert admin.api.post("/v1/tokens", json=terms).json()["private"] is True

    forms = {
        "default": {"user": "alice"},
        "shared": {"user": "alice", "visibility": "tenant"},
        "no user": {"visibility": "tenant"},
        "admin": {"user": "alice", "scope": "admin", "visibility": "tenant"},
    }
    for name, fields in forms.items():
        admin.call("POST", "/dashboard/tokens/new", data={"name": name, "scope": "read", **fields}).raise_for_status()
    assert {token["name"] for token in admin.get("/v1/tokens")["items"] if token["private"]} == {"api", "default"}
    assert 'name="visibility" value="" checked' in admin.call("GET", "/dashboard/tokens/new").text


@pytest.mark.parametrize("fields", [{}, {"user": " "}, {"user": "0" * 32}, {"user": "alice", "scope": "admin"}])
def test_token_form_refuses_a_private_token_that_would_see_other_users(user, fields):
    admin = user(None, is_private=False, scope=TokenScope.ADMIN)
    form = {"name": "new", "scope": "read", "visibility": "private", **fields}
    refused = admin.call("POST", "/dashboard/tokens/new", data=form)
    assert refused.status_code == 422
    assert 'id="visibility-fault"' in refused.text
    assert "new" not in {token["name"] for token in admin.get("/v1/tokens")["items"]}
    assert admin.call("POST", "/dashboard/tokens/new", data=form | {"visibility": "tenant"}).status_code == 200


def test_confirmation_says_what_each_kind_of_token_can_see(user):
    admin = user(None, is_private=False, scope=TokenScope.ADMIN)
    kinds = [{"scope": "admin"}, {}, {"user": "alice"}, {"user": "alice", "visibility": "private"}]
    sentences = []
    for number, fields in enumerate(kinds):
        form = {"name": f"kind-{number}", "scope": "read", "tenant": "globex", "visibility": "tenant", **fields}
        page = admin.call("POST", "/dashboard/tokens/new", data=form).text
        sentences += re.findall(r'<p id="access"[^>]*>(.+)</p>', page)
    assert len(set(sentences)) == len(kinds)
    assert [("globex" in text, "alice" in text) for text in sentences] == [
        (False, False), (True, False), (True, True), (True, True)
    ]  # fmt: skip
