"""What HTTP callers and operators can do with the versions of a file."""

from dataclasses import replace
from threading import Event
from uuid import uuid4

import pytest

from actors.scheduler.tenant_deletion import continue_deletions
from domain.errors import RequestConflict
from models.admin.audit_log import ChangeKind, list_changes
from models.admin.tokens import TokenScope, create_token
from models.tables import VersionedFile
from models.tenants.deletions import find_deletion, open_deletion
from tests.support.traces import traces_in_database


def token(site, scope=TokenScope.SUBMIT, **owner):
    return {"Authorization": f"Bearer {create_token(uuid4().hex, scope, now=site.world.now(), **owner)}"}


def delete(site, document_id, headers=None, **fields):
    return site.http.post("/v1/deletions", json={"document_id": document_id, **fields}, headers=headers)


@pytest.mark.parametrize("fields", [{"version_of": "a"}, {"version": 1}, {"delete": True}])
def test_version_fields_are_refused(site, fields):
    url = "http://127.0.0.1:9/a.pdf"
    answers = [
        site.http.post("/v1/documents", json={"source_url": url, **fields}),
        site.http.post("/v1/documents", files={"file": ("a.txt", b"A word.")}, data=fields),
        site.http.post("/v1/batches", json={"documents": [{"source_url": url, **fields}]}),
        site.http.post("/v1/batches", json={"documents": [url], **fields}),
        delete(site, "a", **fields),
    ]
    assert [answer.status_code for answer in answers] == [422] * len(answers)


def test_the_list_finds_a_files_versions_only_within_the_tokens_reach(uploads, site):
    uploads.save(1, "a")
    uploads.save(2, "b", tenant="acme")
    uploads.save(3, "c", name="other")
    uploads.send(document_id="report@4", source=uploads.source("d"))

    def listed(headers=None):
        jobs = site.http.get("/v1/documents", params={"version_of": "report"}, headers=headers).json()["items"]
        return sorted(job["document_id"] for job in jobs)

    assert listed() == ["report@1"]
    assert listed(token(site, TokenScope.ADMIN)) == ["report@1", "report@2"]


def test_deleting_the_name_ends_all_versions_for_good(uploads, site):
    uploads.parse(1, "a")
    uploads.save(2, "b")
    first = delete(site, "report").raise_for_status().json()
    assert (first["outcome"], first["document_id"], site.gateway.files()) == ("deleted", "report@2", set())
    assert delete(site, "report").json()["job_id"] == first["job_id"]
    uploads.parse(3, "c")
    assert (uploads.stored(), uploads.purchases()) == ([], 1)
    assert sorted(uploads.announced()) == ["report@1", "report@2", "report@3"]
    assert sorted(data["document_id"] for data in uploads.events("document.failed")) == ["report@2", "report@3"]
    assert [change.subject for change in list_changes(99, what=ChangeKind.DOCUMENT_BLOCKED)] == ["report"]


@pytest.mark.parametrize("before", ["nothing", "a message without a version", "a deletion"])
def test_deleting_the_name_stops_a_first_save_that_is_queued(uploads, site, before):
    if before == "a deletion":
        uploads.delete(1)
    elif before != "nothing":
        uploads.send(document_id="report", source=uploads.source("a"))
    delete(site, "report", block_unseen=before == "nothing").raise_for_status()
    uploads.parse(2, "b")
    assert (uploads.stored(), uploads.purchases()) == ([], 0)


def test_deleting_one_version_leaves_the_file_open(uploads, site):
    uploads.send(document_id="report", source=uploads.source("a"))
    site.http.delete(f"/v1/documents/{uploads.job('report').job_id}").raise_for_status()
    uploads.parse(1, "a")
    delete(site, "report@1").raise_for_status()
    uploads.parse(2, "b")
    assert uploads.stored() == ["report@2"]


@pytest.mark.parametrize("is_private", [True, False])
def test_users_token_ends_only_its_own_file(uploads, site, is_private):
    uploads.parse(1, "a", user_id="ann")
    assert delete(site, "report", token(site, user_id="bob", is_private=is_private)).status_code == 404
    assert delete(site, "report", token(site, tenant="acme")).status_code == 404
    assert delete(site, "report", token(site, TokenScope.ADMIN, user_id="bob")).status_code == 403
    uploads.parse(2, "b", user_id="ann")
    assert uploads.stored() == ["report@2"]
    delete(site, "report", token(site, user_id="ann", is_private=is_private)).raise_for_status()
    assert uploads.stored() == []


@pytest.mark.parametrize(("user", "stored"), [("ann", []), ("bob", ["report@1"])])
def test_private_block_of_a_name_binds_only_its_user(uploads, site, user, stored):
    delete(site, "report", token(site, user_id="ann", is_private=True), block_unseen=True).raise_for_status()
    uploads.parse(1, "a", user_id=user)
    assert (uploads.stored(), uploads.purchases()) == (stored, len(stored))


def test_admin_is_asked_for_the_tenant_of_a_customers_file(uploads, site):
    uploads.parse(1, "a", tenant="acme")
    admin = token(site, TokenScope.ADMIN)
    assert delete(site, "report", admin, block_unseen=True).status_code == 404
    assert delete(site, "report", admin, block_unseen=True, tenant="acme").json()["outcome"] == "deleted"


def test_deleted_tenant_leaves_no_name_behind(uploads, site):
    owner = {"name": "zebra", "tenant": "acme"}
    uploads.parse(2, "a", user_id="ann", tags=["local-only"], **owner)
    uploads.parse(1, "b", user_id="ann", **owner)
    uploads.parse(1, "b", user_id="ann", **owner)
    uploads.delete(9, name="zebra2", tenant="acme")
    open_deletion("acme", initiator="test", now=site.world.now())
    with pytest.raises(RequestConflict):
        uploads.delete(9, name="zebra3", tenant="acme")
    without_broker = site.world.services.settings.model_copy(update={"amqp_url": None})
    for _ in range(12):
        continue_deletions(replace(site.world.services, settings=without_broker), Event())
        uploads.step()
    assert find_deletion("acme").finished_at is not None
    assert (VersionedFile.select().count(), traces_in_database(site.database_url, "zebra")) == (0, [])
    uploads.parse(3, "c", user_id="bob", **owner)
    assert (uploads.stored(), uploads.purchases()) == (["zebra@3"], 1)


def test_block_of_a_name_that_has_only_a_deletion_refuses_an_upload_too(uploads, site):
    uploads.delete(1)
    assert delete(site, "report", block_unseen=True).json()["outcome"] == "blocked"
    files = {"file": ("letter.txt", b"A word.")}
    assert site.http.post("/v1/documents", files=files, data={"document_id": "report"}).status_code == 409
