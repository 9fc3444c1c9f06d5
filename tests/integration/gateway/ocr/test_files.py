"""Looking up an upload, and its expiry."""

from datetime import timedelta

from actors.scheduler.retention import apply_retention
from gateway.dependencies import host_now
from models.admin.tokens import TokenScope, create_token
from tests.support.ocr import error_of, pages_of


def upload(site, **fields):
    return site.http.post("/v1/files", files={"file": ("a.txt", b"Some words.")}, data=fields)


def private_token(user):
    token = create_token(user, TokenScope.SUBMIT, now=host_now(), user_id=user, is_private=True)
    return {"Authorization": f"Bearer {token}"}


def test_a_file_can_be_retrieved_by_its_tenant_until_it_is_deleted(site):
    file = upload(site, expiry="null").json()
    path = f"/v1/files/{file['id']}"
    assert site.http.get(path).json() == file | {"deleted": False}
    other = {"Authorization": f"Bearer {site.gateway.token(tenant='other')}"}
    assert error_of(site.http.get(path, headers=other)) == (404, "not_found")
    site.http.delete(path).raise_for_status()
    assert error_of(site.http.get(path)) == error_of(site.http.get("/v1/files/x")) == (404, "not_found")


def test_a_private_token_cannot_retrieve_another_users_file(site):
    ada, bob = private_token("ada"), private_token("bob")
    file = site.http.post("/v1/files", files={"file": ("a.txt", b"Some words.")}, headers=ada).json()
    assert site.http.get(f"/v1/files/{file['id']}", headers=ada).status_code == 200
    assert error_of(site.http.get(f"/v1/files/{file['id']}", headers=bob)) == (404, "not_found")


def test_an_upload_is_removed_at_its_expiry_and_its_result_stays(site):
    file, lasting = upload(site, expiry="2").json(), upload(site).json()
    assert file["expires_at"] == file["created_at"] + 2 * 3600
    job_id = site.ocr({"file_id": file["id"]}, model="local").headers["Parsegate-Job-Id"]
    for status in (200, 404):
        site.world.ahead += timedelta(minutes=61)
        apply_retention(site.world.services)
        assert site.http.get(f"/v1/files/{file['id']}").status_code == status
    assert not any(file["id"] in path for path in site.gateway.files())
    assert site.http.get(f"/v1/documents/{job_id}/result").status_code == 200
    pages_of(site.ocr({"file_id": lasting["id"]}, model="local"))


def test_an_invalid_expiry_stores_nothing(site):
    for expiry in ("0", "-1", "1.5", "soon", "9" * 30):
        assert error_of(upload(site, expiry=expiry)) == (422, "order_refused")
    assert site.gateway.files() == set()
