"""The OCR routes' errors, limits, scopes and tenants."""

import json
from datetime import timedelta

import httpx
import pytest

from gateway.dependencies import host_now
from gateway.ocr.request import UNSUPPORTED
from models.admin.tokens import TokenScope, create_token
from models.tables import Document, Job
from tests.support.gateway_harness import RawConnection
from tests.support.ocr import error_of, inline, ocr_site, pages_of
from tests.support.waiting import until

TEXT = inline(b"Some words.", "text/plain")


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def test_files_and_models_have_the_fields_that_the_sdk_requires(site):
    form = {"purpose": "ocr", "visibility": "workspace"}
    file = site.http.post("/v1/files", files={"file": ("a.txt", b"words")}, data=form).json()
    assert file.keys() == {"id", "object", "bytes", "created_at", "filename", "purpose", "sample_type", "source"}
    assert (file["bytes"], file["filename"], type(file["created_at"])) == (5, "a.txt", int)
    assert httpx.get(site.link(file["id"])["document_url"]).content == b"words"
    assert error_of(site.http.get(f"/v1/files/{file['id']}/url?expiry=169"))[0] == 400
    assert error_of(site.http.post("/v1/files", files={"file": b"x"}, data={"purpose": "batch"}))[0] == 422
    names = [card["id"] for card in site.http.get("/v1/models").json()["data"]]
    assert names == ["mistral-ocr-latest", "fast", "cost_effective", "agentic", "agentic_plus", "local"]


def test_every_route_checks_the_token_and_its_scope(site):
    reader = bearer(site.gateway.token(TokenScope.READ))
    writes = [("POST", "/v1/ocr"), ("POST", "/v1/files"), ("DELETE", "/v1/files/x"), ("PUT", "/process")]
    for method, path in [*writes, ("GET", "/v1/models"), ("GET", "/v1/files/x/url")]:
        assert error_of(site.http.request(method, path, headers=bearer("wrong"))) == (401, "token_refused")
    for method, path in writes:
        assert error_of(site.http.request(method, path, headers=reader)) == (403, "scope_missing")
    assert error_of(site.http.get("/v1/files/x/content"))[0] == 404


def test_an_option_without_a_counterpart_is_refused_by_name(site):
    for name in UNSUPPORTED:
        response = site.ocr(TEXT, **{name: "word"})
        assert error_of(response) == (422, "unsupported_option")
        assert response.json()["param"] == name
    assert "new_option" in site.ocr(TEXT, new_option=1).json()["message"]
    assert not Job.select().exists()
    assert site.ocr(TEXT, model="local", **dict.fromkeys(UNSUPPORTED)).status_code == 200


def test_invalid_requests_create_nothing(site):
    cases = [
        (TEXT, {"model": "gpt-4o"}, "invalid_model"),
        *((TEXT, {"pages": pages}, "order_refused") for pages in ([], [-1], [True], "", "3-1", "a")),
        (TEXT, {"table_format": "csv"}, "order_refused"),
        ({}, {}, "order_refused"),
        (TEXT | {"type": "file"}, {}, "order_refused"),
        (TEXT | {"image_url": TEXT["document_url"]}, {}, "two_files"),
        ({"file_id": "x", "document_name": TEXT["document_url"]}, {}, "order_refused"),
        ({"document_url": "data:text/plain,words"}, {}, "order_refused"),
        ({"document_url": "data:text/plain;base64,*"}, {}, "invalid_base64"),
        (inline(b""), {}, "file_empty"),
    ]
    for document, options, reason in cases:
        assert error_of(site.ocr(document, **options)) == (422, reason), (document, options)
    unfinished = json.dumps({"document": TEXT})[:-8]
    assert (
        error_of(site.http.post("/v1/ocr", content=unfinished, headers={"Content-Type": "application/json"}))[0] == 400
    )
    assert error_of(site.http.post("/v1/ocr", content="{}"))[0] == 415
    assert error_of(site.process(b"")) == (422, "file_empty")
    assert (Job.select().count(), site.gateway.files()) == (0, set())


def test_documents_that_cannot_be_parsed_get_a_status_that_is_not_retried(site):
    for _ in range(2):
        assert error_of(site.ocr(inline(b"%PDF-1.7 broken\0"))) == (422, "PDF_IS_BROKEN")
        assert error_of(site.ocr(inline(site.pdf(1)), pages=[7]))[0] == 422
        assert error_of(site.process(b"ID3\0\0\0\1", "song.mp3")) == (422, "not_priced")
    assert Document.select().count() == 3


def test_a_pdf_that_starts_with_text_is_not_returned_as_text(site):
    content = b"HTTP/1.1 200 OK\n\n%PDF-1.4 cut off"
    assert error_of(site.ocr(inline(content), model="local")) == (422, "PDF_IS_BROKEN")
    assert error_of(site.process(content, "a.pdf")) == (422, "PDF_IS_BROKEN")


def test_the_file_limit_applies_to_the_decoded_bytes(simulator, tmp_path):
    with ocr_site(simulator, tmp_path, PARSEGATE_MAX_FILE_MB="1") as site:
        largest = b"word\n" * 200_000
        (page,) = pages_of(site.ocr(inline(largest, "text/plain"), model="local", include_blocks=False))
        assert page["markdown"] == largest.decode().strip()
        too_large = largest + b"x"
        assert error_of(site.ocr(inline(too_large))) == (413, "file_too_large")
        assert error_of(site.process(too_large)) == (413, "file_too_large")
        assert error_of(site.process(iter([too_large]))) == (413, "file_too_large")
        assert error_of(site.http.post("/v1/files", files={"file": too_large})) == (413, "file_too_large")
        assert (Job.select().count(), site.staged_files()) == (1, set())


def test_the_storage_quota_applies_but_not_to_a_repeat(simulator, tmp_path):
    with ocr_site(simulator, tmp_path, PARSEGATE_STORAGE_QUOTA="15B") as site:
        for _ in range(2):
            assert site.ocr(TEXT, model="local").status_code == 200
        full = (413, "storage_quota_exceeded")
        assert error_of(site.ocr(inline(b"Other words."))) == error_of(site.process(b"Other words.")) == full
        assert error_of(site.http.post("/v1/files", files={"file": b"Other words."})) == full


def test_an_upload_that_breaks_off_is_not_parsed(site):
    authorization = site.http.headers["Authorization"]
    head = f"PUT /process HTTP/1.1\nHost: x\nAuthorization: {authorization}\nTransfer-Encoding: chunked"
    with RawConnection(site.gateway.address) as connection:
        connection.send(head, b"5\r\nwords\r\n")
        until(site.staged_files)
    until(lambda: not site.staged_files())
    assert site.gateway.files() == set()


def test_another_tenant_cannot_use_a_file_its_link_or_its_result(site):
    pdf = site.pdf(1)
    file_id = site.upload(pdf)
    link = site.link(file_id)
    other = bearer(site.gateway.token(tenant="other"))
    assert error_of(site.ocr(link, other)) == error_of(site.ocr({"file_id": file_id}, other)) == (404, "not_found")
    assert error_of(site.http.get(f"/v1/files/{file_id}/url", headers=other))[0] == 404
    assert error_of(site.http.delete(f"/v1/files/{file_id}", headers=other))[0] == 404
    pages_of(site.ocr(link))
    pages_of(site.ocr(inline(pdf), other))
    assert [(job.tenant, job.reused_from) for job in Job.select().order_by(Job.tenant)] == [
        ("default", None),
        ("other", None),
    ]


def test_its_own_link_is_not_fetched_and_other_private_addresses_are_refused(simulator, tmp_path, decoy):
    with ocr_site(simulator, tmp_path, PARSEGATE_PRIVATE_HOSTS="") as site:
        link = site.link(site.upload(b"Some words.", "a.txt"))
        assert site.ocr(link, model="local").status_code == 200
        assert Document.get().source is None
        assert error_of(site.ocr({"document_url": f"{decoy.url}/a.pdf"}))[0] == 422
        assert error_of(site.ocr({"document_url": (tmp_path / "made.pdf").as_uri()}))[0] == 422
        assert error_of(site.ocr({"document_url": link["document_url"].replace("ends=", "ends=1")})) == (
            403,
            "link_refused",
        )
        site.world.ahead += timedelta(hours=2)
        assert error_of(site.ocr(link)) == (403, "link_refused")


def test_a_lost_result_is_a_503_until_it_is_fetched_again(site):
    pdf = site.pdf(1)
    pages_of(site.ocr(inline(pdf)))
    site.site.archive_file().unlink()
    assert error_of(site.ocr(inline(pdf))) == (503, "result_gone")
    site.world.drain()
    pages_of(site.ocr(inline(pdf)))
    assert site.paid_pages() == 1


@pytest.mark.parametrize(
    "header", [{"X-OpenWebUI-User-Id": "ada"}, {"X-OpenWebUI-User-Jwt": "e30.eyJzdWIiOiJhZGEifQ.c2lnbmF0dXJl"}]
)
def test_spending_is_reported_by_the_open_webui_user(site, header):
    site.process(site.pdf(1), headers=header).raise_for_status()
    site.process(site.pdf(1), headers={"X-OpenWebUI-User-Id": "bob"}).raise_for_status()
    report = site.http.get("/v1/usage", params={"by": "user"}).json()
    assert {row["key"]: row["credits"] for row in report["rows"]} == {"ada": 3, "bob": 0}


def test_a_token_that_is_bound_to_a_user_cannot_spend_as_another(site):
    token = create_token("bound", TokenScope.SUBMIT, now=host_now(), user_id="ada")
    site.process(b"words", "a.txt", bearer(token) | {"X-OpenWebUI-User-Id": "bob"}).raise_for_status()
    assert Document.get().given_user_id == "ada"
