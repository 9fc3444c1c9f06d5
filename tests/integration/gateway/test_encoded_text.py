"""Encoded text is parsed locally and is not uploaded, however it is submitted."""

import json

import pytest

from domain.settings import Mode
from gateway.v1.documents import redo
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.jobs.redo import create_redo
from models.tables import Attempt, Job
from tests.support.gateway_harness import uuid_of
from tests.support.ocr import inline, ocr_site, pages_of
from tests.support.page_ranges import billed, budget_only_today, daily_budget, result, retry, run, select, submit
from tests.support.samples import outlook
from tests.support.samples.encoded_text import (
    BASE64,
    MEMO,
    POSTSCRIPT,
    WORDS,
    mail,
    mailbox,
    notebook,
    priced_as_ordinary_text,
    saved_page,
    wiki_export,
)
from tests.support.samples.large_text import beyond_text_limit
from tests.support.serving_site import site_of
from tests.support.system.raw_server import RawServer, answering, reply

FILES = {
    "a.eml": mail(),
    "a.mbox": mailbox(),
    "a.msg": outlook.msg({outlook.TEXT: WORDS}),
    "a.mht": saved_page(),
    "a.ps": POSTSCRIPT,
    "a.ipynb": notebook(),
    "a.doc": wiki_export(),
    "a.xls": saved_page(),
}


@pytest.fixture(params=["sqlite", "postgresql"])
def site(request, simulator, tmp_path):
    with site_of(simulator, tmp_path, kind=request.param) as site:
        site.http.headers["Authorization"] = f"Bearer {site.gateway.token(TokenScope.ADMIN)}"
        yield site


def uploads():
    return Attempt.select().where(Attempt.base_url.is_null(False)).count()


def quote(site, name, **fields):
    return site.http.post("/v1/quote", files={"file": (name, FILES[name])}, data=fields).raise_for_status().json()


def redo_names(site):
    response = site.http.post("/v1/redo", json={"provenance": "mock", "dry_run": True}).raise_for_status()
    return [file["filename"] for file in response.json()["files"]]


@pytest.mark.parametrize("routing", ["provider", "auto"])
def test_it_needs_no_budget_and_saves_nothing(site, routing):
    daily_budget(site, 0)
    for name, content in FILES.items():
        quoted = quote(site, name, routing=routing)
        assert (quoted["credits"], quoted["saved_credits"], quoted["fits"]) == (0, 0, True)

        job = run(site, submit(site, content, name, routing=routing))

        assert (job["provenance"], job["is_encoded_text"], job["is_fallback"]) == ("mock", True, False)
        assert (job["estimate_credits"], job["credits"], job["saved_credits"], job["truncated"]) == (0, 0, 0, False)
        [page] = result(site, job["job_id"])["pages"]
        assert WORDS in page["text"]
        assert page["reason"] == "encoded_text"
    assert uploads() == 0
    assert redo_names(site) == []


def test_it_passes_jobs_that_wait_for_budget(site):
    daily_budget(site, 3)
    run(site, submit(site, 2))
    assert run(site, submit(site, 3))["state"] == "deferred"
    assert run(site, submit(site, mailbox(), "a.mbox", split="true"))["state"] == "completed"


@pytest.mark.parametrize("ranges", [{"target_pages": "7-8"}, {"max_pages": 1}])
def test_a_page_selection_and_provider_options_are_ignored_with_warnings(site, ranges):
    three_pages = b"\f".join([POSTSCRIPT] * 3)
    plain = run(site, submit(site, three_pages, "a.ps"))
    options = {"page_ranges": ranges, "crop_box": {"top": 0.1}}

    job = run(site, submit(site, three_pages, "a.ps", options=options))

    assert (job["parsed_pages"], job["truncated"], job["remaining_pages"]) == (3, False, None)
    assert len(job["warnings"]) == len(plain["warnings"]) + 2
    assert quote(site, "a.ps", options=json.dumps(options))["credits"] == 0


def test_a_message_and_a_link_are_parsed_locally(site):
    path = site.folder / "Inbox"
    path.write_bytes(mailbox())
    assert site.world.run_until(site.world.submit_file(path)).provenance == "mock"
    with RawServer(answering(reply(200, saved_page(), "multipart/related"))) as server:
        response = site.http.post("/v1/documents", json={"source_url": f"http://127.0.0.1:{server.port}/download"})
        assert run(site, response.json()["job_id"])["provenance"] == "mock"


@pytest.mark.parametrize(("uploaded", "posted"), [("a.mbox", "a.eml"), ("a.doc", "a.xls"), ("a.msg", "a.msg")])
def test_both_llamacloud_apis_parse_it_when_the_budget_rejects_others(simulator, tmp_path, uploaded, posted):
    with site_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as site:
        daily_budget(site, 0)
        file = site.sdk.files.create(file=(uploaded, FILES[uploaded]), purpose="parse")
        job_id = site.sdk.parsing.create(file_id=file.id, tier="agentic", version="latest").id
        site.wait(job_id)
        assert WORDS in site.sdk.parsing.get(job_id, expand=["markdown"]).markdown.pages[0].markdown

        response = site.http.post(
            "/api/parsing/upload", files={"file": (posted, FILES[posted])}, data={"target_pages": "3"}
        )
        job_id = response.raise_for_status().json()["id"]
        site.wait(job_id)
        assert WORDS in site.http.get(f"/api/parsing/job/{job_id}/result/markdown").json()["markdown"]


@pytest.mark.parametrize("name", [None, "a.mht", "a.doc"])
def test_ocr_repeats_share_one_job_and_get_no_notice(simulator, tmp_path, name):
    with ocr_site(simulator, tmp_path) as site:
        for _ in range(2):
            [page] = pages_of(site.ocr(inline(saved_page(), "text/plain") | {"document_name": name}))
            assert page["markdown"] == WORDS
        assert (Job.select().count(), uploads()) == (1, 0)


@pytest.mark.parametrize("name", [None, "a.msg"])
def test_outlook_mail_is_not_uploaded_from_an_ocr_call_or_a_link(simulator, tmp_path, name):
    media_type = "application/vnd.ms-outlook"
    with ocr_site(simulator, tmp_path) as site:
        [page] = pages_of(site.ocr(inline(FILES["a.msg"], media_type) | {"document_name": name}))
        assert WORDS in page["markdown"]
        with RawServer(answering(reply(200, outlook.msg(), media_type))) as server:
            link = f"http://127.0.0.1:{server.port}/{name or 'download'}"
            job = run(site.site, site.http.post("/v1/documents", json={"source_url": link}).json()["job_id"])
        assert (job["state"], job["is_encoded_text"], uploads()) == ("completed", True, 0)


def test_the_source_is_bought_only_on_request_and_is_not_reused(site):
    assert quote(site, "a.mbox", mode="real")["credits"] > 0
    assert run(site, submit(site, mailbox(), "a.mbox", mode="real"))["provenance"] == "real"

    assert "reused_pages" not in quote(site, "a.mbox", tier="fast")
    for options in ({}, {"disable_cache": True}):
        assert run(site, submit(site, mailbox(), "a.mbox", options=options))["provenance"] == "mock"

    assert run(site, submit(site, mailbox(), "a.txt"))["copied_from"]


def test_a_retry_keeps_the_submitters_mode(site):
    job_id = submit(site, mailbox(), "a.mbox", mode="real")
    site.world.cancel(get_job(uuid_of(job_id)))
    assert run(site, retry(site, job_id))["provenance"] == "real"


def test_a_refusal_advises_no_upload_and_a_retry_makes_none(site):
    encrypted = b"MIME-Version: 1.0\nContent-Type: application/pkcs7-mime\n\n" + BASE64
    job = run(site, submit(site, encrypted, "a.eml"))
    assert ".txt" not in job["message"]
    assert run(site, retry(site, job["job_id"]))["reason"] == job["reason"] == "UNSUPPORTED_FILE_TYPE"
    assert uploads() == 0


@pytest.mark.parametrize(
    ("name", "fields", "is_refused"),
    [
        ("a.eml", {"routing": "auto"}, True),
        ("a.txt", {"mode": "mock"}, True),
        ("a.eml", {"mode": "real"}, False),
    ],
)
def test_a_quote_says_if_the_local_parser_refuses_a_file_for_its_size(site, name, fields, is_refused):
    daily_budget(site, None)
    response = site.http.post("/v1/quote", files={"file": (name, beyond_text_limit(mail()))}, data=fields)
    [file] = response.raise_for_status().json()["files"]
    assert ("refused" in file.get("routing_note", "")) == is_refused
    assert file["fits"]


def test_a_job_that_is_priced_already_goes_on(site):
    with priced_as_ordinary_text():
        leader = select(site, notebook(), "1", name="a.ipynb")
        follower = submit(site, notebook(), "a.ipynb")
        site.world.drain()
    run(site, leader)
    assert run(site, follower)["provenance"] == "mixed"


def test_a_retry_with_paid_pages_goes_on(site):
    budget_only_today(site, 2)
    with priced_as_ordinary_text():
        first = run(site, submit(site, mailbox(), "a.mbox"))
    assert first["truncated"]
    daily_budget(site, None)
    assert run(site, retry(site, first["job_id"]))["parsed_pages"] == billed(site) > first["parsed_pages"]


def test_a_redo_skips_the_local_mail_of_earlier_releases(site, monkeypatch):
    monkeypatch.setattr(redo, "MAX_JOBS", 2)
    site.world.mode = Mode.LOCAL
    with priced_as_ordinary_text():
        for name in ("a.eml", "Inbox", "a.mbox.txt", "stdin.txt", "chosen.txt"):
            run(site, submit(site, mailbox(), name))
        for name in ("memo.txt", "later memo.txt"):
            run(site, submit(site, MEMO, name))
    assert redo_names(site) == ["chosen.txt", "memo.txt"]


def test_a_retry_of_an_earlier_redo_does_not_upload_it(site):
    world = site.world
    with priced_as_ordinary_text():
        local = site.wait(submit(site, mailbox(), "a.mbox", mode="mock"))
    cancelled = world.cancel(get_job(create_redo(local, initiator="test", now=world.now(), due_at=world.now())))
    assert run(site, retry(site, cancelled.job_id))["state"] == "completed"
    assert uploads() == 0


@pytest.mark.parametrize("name", [None, "a.msg"])
def test_ocr_reads_an_outlook_message_without_an_upload(simulator, tmp_path, name):
    with ocr_site(simulator, tmp_path) as site:
        [page] = pages_of(site.ocr(inline(FILES["a.msg"], "application/vnd.ms-outlook") | {"document_name": name}))
        assert page["markdown"].endswith(WORDS)
        assert uploads() == 0
