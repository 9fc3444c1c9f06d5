"""A user's token that is not private: it shares pages, tags and choices with its colleagues, and sees none of them."""

from contextlib import ExitStack
from hashlib import sha256
from unittest.mock import ANY
from uuid import UUID

import pytest

from gateway.route_table import routes
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from tests.support.ocr import PAGE_CREDITS, ocr_site
from tests.support.private_users import ANYWHERE, user_of
from tests.support.provider.complete_results import RICH

PAGES = 2
RESULT_FORMATS = ("markdown", "text", "json", "items", "metadata")


@pytest.fixture(params=["sqlite", "postgresql"])
def office(request, simulator, tmp_path):
    with ocr_site(simulator, tmp_path, kind=request.param, PARSEGATE_TOKEN_RATE="100000/1") as opened:
        yield opened


@pytest.fixture
def user(office):
    with ExitStack() as users:

        def new_user(name, *, is_private=False, **terms):
            return users.enter_context(user_of(office, name, is_private=is_private, **terms))

        yield new_user


def search(caller, **values):
    return caller.api.post("/v1/local-only/search", json=values).raise_for_status().json()


def test_only_its_user_an_admin_and_a_token_without_a_user_read_a_document(office, user):
    job_id = user("alice").parse(office.pdf(PAGES))["job_id"]
    admin = user("bob", scope=TokenScope.ADMIN)
    for caller, status in [(user("bob"), 404), (user("alice"), 200), (user(None), 200), (admin, 200)]:
        for path in (f"/v1/documents/{job_id}/result", f"/api/v2/parse/{job_id}", f"/dashboard/jobs/{job_id}"):
            assert caller.call("GET", path).status_code == status, (caller.name, path)
        for path in ("/v1/documents", "/api/v2/parse"):
            assert (job_id in caller.call("GET", path).text) == (status == 200), (caller.name, path)
    assert admin.api.delete(f"/v1/documents/{job_id}").json()["type"] == "/problems/foreign_user"


def test_users_token_sees_its_own_spending(office, user):
    content = office.pdf(PAGES)
    alice, bob = user("alice"), user("bob")
    alice.parse(office.pdf(5, "Other"))
    own = bob.parse(content)
    assert bob.get("/v1/budget")["spent_usd"] == own["usd"]
    assert bob.get("/v1/usage")["credits"] == PAGES * PAGE_CREDITS
    assert user(None).get("/v1/usage")["credits"] == (5 + PAGES) * PAGE_CREDITS


def read_everything(caller, job_id):
    """The responses of every route that shows a job."""
    templates = routes(caller.office.gateway.dependencies)
    paths = [template.replace("{job_id:uuid}", job_id).replace("{job_id}", job_id) for template in templates]
    paths = [path.replace("{kind}", "json") for path in paths if job_id in path and "completion" not in path]
    paths = [path for path in paths if "{" not in path]
    paths += [f"/v1/documents/{job_id}/result?format={name}" for name in RESULT_FORMATS]
    paths += [f"/api/v2/parse/{job_id}?expand={name}" for name in ("metadata", "job_metadata", "raw_parameters")]
    paths += ["/v1/documents", "/api/v2/parse", "/v1/limits", "/v1/deliveries", "/dashboard", "/dashboard/jobs"]
    responses = [caller.call("GET", path) for path in paths]
    return {str(response.url): f"{response.headers.raw} {response.text}" for response in responses}


def test_job_that_waits_for_a_colleagues_pages_and_copies_them_never_names_their_job(office, user):
    content = office.pdf(PAGES)
    alice, bob = user("alice"), user("bob")
    job_ids = []
    for caller in (alice, bob):
        upload = {"files": {"file": (f"{caller.name}.pdf", content)}, "data": {"purpose": "parse"}}
        file_id = caller.api.post("/api/v1/beta/files", **upload).json()["id"]
        job_ids.append(caller.api.post("/api/v2/parse", json=RICH | {"file_id": file_id}).json()["id"])
    alices_id, bobs_id = job_ids
    office.world.drain()
    assert get_job(UUID(bobs_id)).leader_job_id == UUID(alices_id)
    paths = (f"/v1/documents/{bobs_id}", f"/dashboard/jobs/{bobs_id}", "/v1/limits", "/dashboard/service")
    waiting = [bob.call("GET", path).raise_for_status().text for path in paths]

    alice.finish(alices_id)
    copy = bob.finish(bobs_id)
    assert (copy["state"], copy["credits"], copy["reused_from"], copy["copied_from"]) == ("completed", 0, None, [])
    assert office.world.stats()["jobs_created"] == 1
    traces = [alices_id, alice.get(f"/v1/documents/{alices_id}")["document_id"], "alice"]
    texts = read_everything(bob, bobs_id) | {"while it waits": str(waiting)}
    assert [(place, trace) for place, text in texts.items() for trace in traces if trace in text] == []
    assert user(None).get(f"/v1/documents/{bobs_id}")["reused_from"] == alices_id


def test_copy_of_the_users_own_job_names_it(office, user):
    content = office.pdf(PAGES)
    bob = user("bob")
    first = bob.parse(content)
    copy = bob.parse(content)
    assert copy["copied_from"] == [first["job_id"]]
    assert first["job_id"] in str(copy["history"])


def findings(caller, **fields):
    """The fields of a search that tell anything about a file."""
    return {name: value for name, value in search(caller, **fields).items() if value and name != "answered_at"}


def test_search_gives_only_the_hash_or_url_of_a_colleagues_tagged_document(office, user):
    content = office.pdf(1)
    digest, url = sha256(content).hexdigest(), f"{ANYWHERE}/secret.pdf"
    alice, bob = user("alice"), user("bob")
    tagged = [alice.parse(content, tags="local-only")["job_id"] for _ in range(2)]
    alice.api.post("/v1/documents", json={"source_url": url, "tags": ["local-only"]}).raise_for_status()

    found = search(bob, sha256=[digest, "0" * 64], source_urls=[url, f"{ANYWHERE}/other.pdf"])
    assert found["documents"] == [{"sha256": digest}, {"sha256": None, "source_url": url}]
    for caller in (alice, user(None)):
        assert {document["job_id"] for document in search(caller, sha256=[digest])["documents"]} == set(tagged)
    for stranger in (user("bob", is_private=True), user("bob", tenant="globex")):
        assert not findings(stranger, sha256=[digest], source_urls=[url])


def test_search_finds_a_colleagues_choice_of_local_mode_unless_the_token_is_private(office, user):
    content = office.pdf(1)
    digest = sha256(content).hexdigest()
    user("alice").parse(content, mode="mock")
    assert findings(user("bob"), sha256=[digest]) == {"kept_local": [digest], "chosen_at": {digest: ANY}}
    assert not findings(user("bob", is_private=True), sha256=[digest])
