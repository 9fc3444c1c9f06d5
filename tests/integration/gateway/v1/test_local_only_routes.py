"""The tag `local-only` is found and added by a file's hash."""

from hashlib import sha256
from uuid import uuid4

import pytest

from domain.ids import NO_USER
from domain.settings import Mode
from models.admin.audit_log import ChangeKind, list_changes
from models.admin.tokens import TokenScope, create_token
from models.jobs.records import get_job
from models.tables import Document
from tests.support.database import KINDS
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, retry, run, submit
from tests.support.serving_site import site_of

TAG = "local-only"
BOOK = pdf(2)
DIGEST = sha256(BOOK).hexdigest()


@pytest.fixture(params=KINDS)
def site(request, simulator, tmp_path):
    with site_of(simulator, tmp_path, kind=request.param) as built:
        yield built


def token(site, scope=TokenScope.SUBMIT, **fields):
    return {"Authorization": f"Bearer {create_token(str(uuid4()), scope, now=site.world.now(), **fields)}"}


def post(site, content=BOOK, headers=None, **fields):
    response = site.http.post("/v1/documents", files={"file": ("book.pdf", content)}, data=fields, headers=headers)
    return response.raise_for_status().json()["job_id"]


def tag(site, headers=None, **body):
    """Whether each document, named by its newest job, was uploaded."""
    response = site.http.post("/v1/local-only", json=body or {"sha256": [DIGEST]}, headers=headers)
    return {item["job_id"]: item["was_uploaded"] for item in response.raise_for_status().json()["documents"]}


def search(site, headers=None):
    response = site.http.post("/v1/local-only/search", json={"sha256": [DIGEST.upper()]}, headers=headers)
    return {item["job_id"] for item in response.raise_for_status().json()["documents"]}


def cancel(site, job_id):
    site.world.cancel(get_job(uuid_of(job_id)))
    return job_id


def audited():
    return [change.subject for change in list_changes(99, what=ChangeKind.DOCUMENT_LOCAL_ONLY)]


def test_search_names_the_newest_job_of_each_tagged_document_until_it_is_deleted(site):
    post(site)
    post(site, pdf(3), tags=TAG)
    newest = retry(site, cancel(site, post(site, tags=TAG, document_id="own")))

    found = site.http.post("/v1/local-only/search", json={"sha256": [DIGEST]}, headers=token(site, TokenScope.READ))
    assert found.json()["documents"] == [{"sha256": DIGEST, "document_id": "own", "job_id": newest}]
    site.http.delete(f"/v1/documents/{newest}").raise_for_status()
    assert search(site) == set()
    assert tag(site, document_ids=["own"]) == {}


def test_search_finds_a_tagged_document_by_its_url_before_it_is_fetched(site):
    urls = [f"http://127.0.0.1:9/{name}.pdf" for name in ("tagged", "other")]
    for url, tags in zip(urls, ([TAG], []), strict=True):
        site.http.post("/v1/documents", json={"source_url": url, "tags": tags}).raise_for_status()

    def found(headers=None):
        response = site.http.post("/v1/local-only/search", json={"source_urls": urls}, headers=headers)
        return [item["source_url"] for item in response.json()["documents"]]

    assert (found(), found(token(site, tenant="globex"))) == (urls[:1], [])


def test_a_search_by_hash_shows_no_url_that_was_not_asked_for(site):
    job_id = post(site, tags=TAG)
    secret, other = "https://example.org/book.pdf?signature=secret", "https://example.org/other.pdf"
    Document.update(source=secret).execute()

    response = site.http.post("/v1/local-only/search", json={"sha256": [DIGEST], "source_urls": [other]})
    assert [item["job_id"] for item in response.json()["documents"]] == [job_id]
    assert "secret" not in response.text


def test_no_redo_retry_or_waiting_job_is_uploaded_after_tagging(site):
    site.world.mode = Mode.LOCAL
    parsed = str(site.wait(submit(site, BOOK, "other name.pdf")).job_id)
    site.world.mode = Mode.REAL
    cancelled = cancel(site, post(site, tier="agentic"))
    waiting = post(site, options='{"page_ranges": {"max_pages": 1}}')
    daily_budget(site, 0)

    assert tag(site) == {parsed: False, cancelled: False, waiting: False}
    redo = site.http.post("/v1/redo", json={"provenance": "mock"}, headers=token(site, TokenScope.ADMIN))
    assert redo.json()["documents"] == 0
    assert [run(site, job_id)["provenance"] for job_id in (waiting, retry(site, cancelled))] == ["mock", "mock"]
    assert site.world.stats()["jobs_created"] == 0


def test_tagging_says_which_documents_the_provider_has_had(site):
    paid = str(site.wait(post(site)).job_id)
    copied = str(site.wait(post(site)).job_id)
    uploaded = post(site, tier="agentic")
    site.world.handle_until("start_parse")
    assert tag(site) == {paid: True, copied: True, uploaded: True}


def test_a_later_submission_without_the_tag_goes_to_the_provider(site):
    post(site)
    tag(site)
    assert run(site, post(site))["provenance"] == "real"


def test_a_corrected_upload_is_found_by_its_new_bytes_before_its_first_step(site):
    cancel(site, post(site, pdf(3), document_id="own"))
    corrected = post(site, document_id="own")
    assert tag(site, sha256=[sha256(pdf(3)).hexdigest()]) == {}
    assert tag(site) == {corrected: False}
    assert (run(site, corrected)["provenance"], search(site)) == ("mock", {corrected})


def test_only_the_named_users_documents_in_the_tokens_tenant_are_tagged(site):
    globex = token(site, tenant="globex")
    default, alice, foreign = post(site), post(site, user_id="alice"), post(site, headers=globex)

    assert set(tag(site, sha256=[DIGEST], user_id=str(NO_USER))) == {default}
    assert (search(site), search(site, globex)) == ({default}, set())
    assert set(tag(site, token(site, user_id="alice"))) == {alice}
    assert set(tag(site, token(site, TokenScope.ADMIN), sha256=[DIGEST], tenant="globex")) == {foreign}
    assert (search(site), search(site, globex)) == ({default, alice}, {foreign})
    assert search(site, token(site, user_id="alice", is_private=True)) == {alice}


def test_without_a_user_the_tag_covers_all_of_the_tenants_documents_that_the_token_may_change(site):
    private = token(site, user_id="carol", is_private=True)
    own = {post(site), post(site, user_id="alice"), post(site, user_id=str(uuid4())), post(site, headers=private)}
    bob = post(site, user_id="bob")
    post(site, headers=token(site, tenant="globex"))

    assert set(tag(site, token(site, user_id="bob"))) == {bob}
    assert set(tag(site, sha256=[DIGEST], user_id="bob")) == search(site) == {bob}
    assert set(tag(site)) == search(site) == {*own, bob}
    assert set(tag(site, token(site, TokenScope.ADMIN))) == {*own, bob}
    assert {run(site, job_id)["provenance"] for job_id in own} == {"mock"}


def test_listed_documents_are_tagged_only_if_the_token_may_change_them(site):
    private = token(site, user_id="alice", is_private=True)
    own = post(site, headers=private, document_id="report")
    url = {"source_url": "http://127.0.0.1:9/book.pdf", "document_id": "linked", "user_id": "bob"}
    linked = site.http.post("/v1/documents", json=url).json()["job_id"]
    foreign = get_job(uuid_of(post(site, headers=token(site, tenant="globex"))))
    ids = ["report", "linked", "unknown", str(foreign.document_id)]

    assert set(tag(site, private, document_ids=ids)) == {own}
    assert set(tag(site, token(site, user_id="carol"), document_ids=ids)) == set()
    assert set(tag(site, document_ids=ids)) == {linked}


def test_the_audit_log_has_one_entry_for_each_document_that_got_the_tag_later(site):
    post(site, document_id="from the start", tags=TAG)
    post(site, document_id="repeated")
    post(site, document_id="by hash")
    for _ in range(2):
        post(site, document_id="repeated", tags=TAG)
        assert len(tag(site)) == 3
    assert audited() == ["by hash", "repeated"]


@pytest.mark.parametrize("path", ["/v1/local-only", "/v1/local-only/search"])
def test_invalid_requests_are_refused(site, path):
    bodies = [[], {"sha256": DIGEST}, {"sha256": ["abc"]}, {"sha256": [DIGEST] * 1001}, {"sha": [DIGEST]}]
    assert [site.http.post(path, json=body).status_code for body in bodies] == [422] * len(bodies)
    assert site.http.post(path, json={"sha256": [f"{n:064x}" for n in range(1000)]}).json()["documents"] == []
