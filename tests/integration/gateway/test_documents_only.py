"""With `documents_only`, a file that is not a document is parsed locally and is not uploaded."""

import json

import pytest

from domain.job.non_documents import HOW_TO_SEND, NON_DOCUMENT_WARNING, PRIVATE_KEY_WARNING
from domain.settings import Mode
from models.admin.tokens import TokenScope
from tests.support.money import pdf
from tests.support.page_ranges import billed, daily_budget, result, retry, run, submit
from tests.support.samples.encoded_text import mail, mailbox
from tests.support.samples.non_documents import NON_DOCUMENTS, SETTINGS, keynote
from tests.support.samples.private_keys import long_pem, pem
from tests.support.serving_site import site_of
from tests.support.system.raw_server import RawServer, answering, reply

ONLY = {"documents_only": "true"}


@pytest.fixture(params=["sqlite", "postgresql"])
def site(request, simulator, tmp_path):
    with site_of(simulator, tmp_path, kind=request.param) as site:
        site.http.headers["Authorization"] = f"Bearer {site.gateway.token(TokenScope.ADMIN)}"
        yield site


def quote(site, content, name, **fields):
    return site.http.post("/v1/quote", files={"file": (name, content)}, data=fields).raise_for_status().json()


def redo_names(site):
    response = site.http.post("/v1/redo", json={"provenance": "mock", "dry_run": True}).raise_for_status()
    return [file["filename"] for file in response.json()["files"]]


@pytest.mark.parametrize("fields", [{}, {"mode": "real"}, {"mode": "hybrid"}, {"routing": "auto"}], ids=str)
def test_it_is_parsed_locally_in_every_mode_and_needs_no_budget(site, fields):
    daily_budget(site, 0)
    for name, content in NON_DOCUMENTS.items():
        quoted = quote(site, content, name, **ONLY, **fields)
        assert (quoted["credits"], quoted["saved_credits"], quoted["fits"]) == (0, 0, True)
        assert quoted["files"][0]["kind"] == "non_document"

        job = run(site, submit(site, content, name, **ONLY, **fields))

        assert (job["state"], job["provenance"], job["uploaded"]) == ("completed", "mock", False)
        assert (job["is_non_document"], job["is_encoded_text"], job["is_fallback"]) == (True, False, False)
        assert (job["credits"], job["saved_credits"], job["truncated"]) == (0, 0, False)
        assert job["warnings"][0] == (PRIVATE_KEY_WARNING if b"PRIVATE KEY" in content else NON_DOCUMENT_WARNING)
        [page] = result(site, job["job_id"])["pages"]
        assert content.decode().splitlines()[0] in page["text"]
        assert page["reason"] == "non_document"
    assert site.world.stats()["jobs_created"] == 0
    assert redo_names(site) == []


@pytest.mark.parametrize("fields", [ONLY, {}], ids=["a person's", "a program's"])
@pytest.mark.parametrize("text", [long_pem(), f"For the staging server:\n{long_pem()}"], ids=["key", "note"])
def test_a_key_that_is_mostly_base64_stays_local_as_a_key(site, text, fields):
    quoted = quote(site, text.encode(), "id_rsa", **fields)
    job = run(site, submit(site, text.encode(), "id_rsa", **fields))
    assert (job["warnings"], job["uploaded"], job["is_non_document"]) == ([PRIVATE_KEY_WARNING], False, bool(fields))
    assert (quoted["credits"], quoted["files"][0]["kind"] == "non_document") == (0, bool(fields))


def test_documents_are_still_uploaded(site):
    files = {"notes.txt": SETTINGS, "contract": pdf(1), "page": b"<html><p>Dear tenants", "slides.key": keynote()}
    for name, content in files.items():
        assert quote(site, content, name, **ONLY)["credits"] > 0
        job = run(site, submit(site, content, name, **ONLY))
        assert (job["uploaded"], job["is_non_document"]) == (True, False)


def test_a_request_without_the_field_gets_what_it_asks_for(site):
    assert quote(site, SETTINGS, "prod.env")["credits"] > 0
    job = run(site, submit(site, SETTINGS, "prod.env"))
    assert (job["provenance"], job["is_non_document"], billed(site)) == ("real", False, 1)


@pytest.mark.parametrize("ranges", [{"target_pages": "7-8"}, {"max_pages": 1}])
def test_a_page_selection_and_provider_options_are_ignored_with_warnings(site, ranges):
    options = {"page_ranges": ranges, "crop_box": {"top": 0.1}}
    job = run(site, submit(site, b"\f".join([SETTINGS] * 3), "run.log", options=options, **ONLY))
    assert (job["parsed_pages"], job["truncated"], job["remaining_pages"]) == (3, False, None)
    assert len(job["warnings"]) == 3
    assert quote(site, SETTINGS, "run.log", options=json.dumps(options), **ONLY)["credits"] == 0


def test_a_pdf_named_json_is_not_uploaded_either(site):
    job = run(site, submit(site, 2, "scan.json", mode="real", **ONLY))
    assert (job["is_non_document"], job["parsed_pages"], billed(site)) == (True, 2, 0)


def test_a_fetched_file_is_judged_too(site):
    with RawServer(answering(reply(200, SETTINGS, "text/plain"))) as server:
        body = {"source_url": f"http://127.0.0.1:{server.port}/prod.env", "documents_only": True}
        assert run(site, site.http.post("/v1/documents", json=body).json()["job_id"])["is_non_document"]
    assert billed(site) == 0


def test_a_refusal_says_how_to_send_it_and_a_retry_does_not(site):
    job = run(site, submit(site, bytes(range(32)), "raw.key", mode="real", **ONLY))
    assert job["message"].endswith(HOW_TO_SEND)
    again = run(site, retry(site, job["job_id"]))
    assert (again["reason"], again["uploaded"]) == ("UNSUPPORTED_FILE_TYPE", False)


def test_it_neither_copies_nor_blocks_paid_pages(site):
    withheld = submit(site, SETTINGS, "prod.env", **ONLY)
    bought = submit(site, SETTINGS, "prod.env")
    assert [run(site, job_id)["provenance"] for job_id in (bought, withheld)] == ["real", "mock"]

    assert "reused_pages" not in quote(site, SETTINGS, "prod.env", tier="fast", **ONLY)
    for options in ({}, {"disable_cache": True}):
        assert not run(site, submit(site, SETTINGS, "prod.env", options=options, **ONLY))["copied_from"]

    assert run(site, submit(site, SETTINGS, "notes.txt", **ONLY))["copied_from"] == [bought]
    assert billed(site) == 1


@pytest.mark.parametrize(
    ("name", "fields", "is_encoded_text", "is_non_document"),
    [
        ("a.mbox", {}, True, False),
        ("a.mbox", {"mode": "real"}, False, True),
        ("id_rsa", {"mode": "real"}, False, True),
        ("a.eml", {"mode": "real"}, False, False),
    ],
)
def test_the_mode_real_sends_encoded_text_only_under_a_documents_name(
    site, name, fields, is_encoded_text, is_non_document
):
    content = {"a.mbox": mailbox(), "a.eml": mail(), "id_rsa": pem().encode()}[name]
    job = run(site, submit(site, content, name, **ONLY, **fields))
    assert (job["is_encoded_text"], job["is_non_document"]) == (is_encoded_text, is_non_document)
    assert job["uploaded"] == (name == "a.eml")


@pytest.mark.parametrize("documents_only", [True, False])
def test_a_declared_non_document_is_free_only_with_the_field(site, documents_only):
    body = {"documents": [{"pages": 1, "pages_guessed": True, "kind": "non_document"}]}
    quoted = site.http.post("/v1/quote", json=body | {"documents_only": documents_only}).raise_for_status().json()
    assert (quoted["credits"] == 0) == documents_only


def test_a_redo_leaves_out_a_non_document_that_was_submitted_without_the_field(site):
    site.world.mode = Mode.LOCAL
    large = SETTINGS * 40_000
    documents = {"report.v2.txt": SETTINGS, "stdin.txt": SETTINGS, "contract": pdf(1)}
    others = {"large.log": large, "large.key": large, "scan.json": pdf(1)}
    for name, content in (NON_DOCUMENTS | others | documents).items():
        assert run(site, submit(site, content, name))["state"] == "completed"
    assert redo_names(site) == list(documents)
