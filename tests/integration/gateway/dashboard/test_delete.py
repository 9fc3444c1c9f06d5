"""Deleting a document in the dashboard."""

import re
from uuid import UUID, uuid4

from models.admin.audit_log import list_changes
from models.admin.tokens import TokenScope, create_token
from models.jobs.records import get_job
from models.tables import UploadFile
from tests.browser.day import NOON
from tests.support.money import create_job


def test_a_document_is_deleted_only_once_that_is_confirmed(site):
    job, user = create_job(NOON), site.log_in(TokenScope.SUBMIT, "app")
    path = f"jobs/{job.job_id}/delete"
    assert f'href="/dashboard/{path}"' in user.get(f"jobs/{job.job_id}").text
    assert f'action="/dashboard/{path}"' in user.get(path).text
    assert get_job(job.job_id).document.deleted_at is None

    answers = [user.send(path).headers["location"] for _ in range(2)]

    assert answers == ["/dashboard/jobs?done=deleted"] * 2
    assert (get_job(job.job_id).state, user.get(f"jobs/{job.job_id}").status_code) == ("cancelled", 410)
    assert [change.initiator for change in list_changes(9) if change.what == "document.deleted"] == ["app"]


def test_only_a_session_that_may_change_the_job_deletes_it(site):
    job = create_job(NOON, user_id="ada")
    path = f"jobs/{job.job_id}/delete"
    for session, status in (
        (site.log_in(TokenScope.READ), 403),
        (site.log_in(TokenScope.ADMIN, user_id="bob"), 403),
        (site.log_in(TokenScope.SUBMIT, user_id="bob"), 404),
        (site.log_in(TokenScope.SUBMIT, user_id="bob", is_private=True), 404),
        (site.log_in(TokenScope.SUBMIT, tenant="other"), 404),
    ):
        assert (session.get(path).status_code, session.send(path).status_code) == (status, status)
        assert path not in session.get(f"jobs/{job.job_id}").text
    assert site.log_in().send(path, form_key="of another session").status_code == 403
    assert get_job(job.job_id).document.deleted_at is None


CONTENT = b"The salaries of 2026."


def post_file(site, path, name, content, fields, **token_options):
    token = create_token(str(uuid4()), TokenScope.SUBMIT, now=NOON, **token_options)
    headers = {"Authorization": f"Bearer {token}"}
    response = site.gateway.http.post(path, files={"file": (name, content)}, data=fields, headers=headers)
    return response.raise_for_status().json()


def upload(site, name, content=CONTENT, **token_options):
    return post_file(site, "/api/v1/beta/files", name, content, {"purpose": "parse"}, **token_options)["id"]


def delete_path(site, **token_options):
    return f"jobs/{post_file(site, '/v1/documents', 'doc.txt', CONTENT, {}, **token_options)['job_id']}/delete"


def offer_of(page):
    return re.search(r'name="files" value="(\w+)"', page.text)[1]


def stored_names():
    return sorted(file.name for file in UploadFile.select())


def test_uploaded_files_are_named_but_not_deleted_unasked(site):
    path, admin = delete_path(site), site.log_in()
    assert "uploaded-files" not in admin.get(path).text
    file_id = upload(site, "<b>.txt")

    page = admin.get(path).text
    assert (file_id in page, "&lt;b&gt;.txt" in page, " checked" in page) == (True, True, False)
    assert admin.send(path).status_code == 303
    assert stored_names() == ["<b>.txt"]


def test_only_the_tenants_files_with_the_same_content_are_deleted_too(site, tmp_path):
    path, admin = delete_path(site, tenant="acme"), site.log_in()
    file_ids = [upload(site, name, tenant="acme") for name in ("a.txt", "b.txt")]
    upload(site, "other-content.txt", b"A letter.", tenant="acme")
    upload(site, "other-tenant.txt", tenant="globex")
    offer = offer_of(admin.get(path))

    answers = [admin.send(path, files=offer).headers["location"] for _ in range(2)]

    assert answers == ["/dashboard/jobs?done=deleted_with_files"] * 2
    assert stored_names() == ["other-content.txt", "other-tenant.txt"]
    assert {file.name for file in (tmp_path / "store/files/uploads").iterdir()}.isdisjoint(file_ids)
    assert admin.get(path).status_code == 410


def test_a_file_that_the_page_did_not_name_stops_the_deletion(site):
    path, admin = delete_path(site), site.log_in()
    upload(site, "named.txt")
    offer = offer_of(admin.get(path))
    later_id = upload(site, "later.txt")

    answer = admin.send(path, files=offer)

    assert (answer.status_code, later_id in answer.text) == (422, True)
    assert stored_names() == ["later.txt", "named.txt"]
    assert get_job(UUID(path.split("/")[1])).document.deleted_at is None


def test_a_users_session_does_not_delete_a_colleagues_file(site):
    path = delete_path(site, user_id="ada")
    upload(site, "adas.txt", user_id="ada")
    bobs_id = upload(site, "bobs.txt", user_id="bob")
    assert bobs_id not in site.log_in(TokenScope.SUBMIT, user_id="ada").get(path).text
    assert site.log_in(TokenScope.ADMIN, user_id="bob").send(path, files="any").status_code == 403

    admin = site.log_in(TokenScope.ADMIN, user_id="ada")
    page = admin.get(path)
    assert bobs_id in page.text
    assert admin.send(path, files=offer_of(page)).status_code == 303
    assert stored_names() == ["bobs.txt"]
