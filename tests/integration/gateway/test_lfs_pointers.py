"""A pointer of Git LFS is refused before any upload, however it is submitted."""

import pytest

from domain.job.documents import PageCount
from domain.settings import Mode
from models.admin.tokens import TokenScope
from tests.support.ocr import error_of, inline, ocr_site
from tests.support.page_ranges import billed, retry, run, submit
from tests.support.samples.non_documents import GUIDE_TO_POINTERS, POINTER
from tests.support.serving_site import site_of
from tests.support.system.raw_server import RawServer, answering, reply


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path) as site:
        site.http.headers["Authorization"] = f"Bearer {site.gateway.token(TokenScope.ADMIN)}"
        yield site


@pytest.mark.parametrize(
    "fields", [{}, {"mode": "real"}, {"mode": "mock"}, {"routing": "auto"}, {"documents_only": "true"}], ids=str
)
def test_it_is_refused_in_every_mode_and_so_is_its_retry(site, fields):
    for name in ("a.docx", "a.pdf", "a.json"):
        job = run(site, submit(site, POINTER, name, **fields))
        again = run(site, retry(site, job["job_id"]))
        assert {(one["reason"], one["uploaded"]) for one in (job, again)} == {("lfs_pointer", False)}
    assert site.world.stats()["jobs_created"] == 0


def test_a_text_that_quotes_one_is_parsed(site):
    assert run(site, submit(site, GUIDE_TO_POINTERS, "guide.md"))["provenance"] == "real"
    assert billed(site) == 1


def test_a_message_and_a_batch_are_refused(site):
    path = site.folder / "a.docx"
    path.write_bytes(POINTER)
    assert site.world.run_until(site.world.submit_file(path)).reason == "lfs_pointer"
    with RawServer(answering(reply(200, POINTER, "text/plain"))) as server:
        batch = site.http.post("/v1/batches", json={"documents": [f"http://127.0.0.1:{server.port}/a.pdf"]})
        assert run(site, batch.json()["items"][0]["job_id"])["reason"] == "lfs_pointer"
    assert billed(site) == 0


def test_both_llamacloud_apis_refuse_it(site):
    file = site.sdk.files.create(file=("a.docx", POINTER), purpose="parse")
    created = site.sdk.parsing.create(file_id=file.id, tier="agentic", version="latest").id
    posted = site.http.post("/api/parsing/upload", files={"file": ("a.pdf", POINTER)}).json()["id"]
    for job_id in (created, posted):
        assert site.wait(job_id).reason == "lfs_pointer"
    assert billed(site) == 0


def test_the_early_budget_check_refuses_it_too(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="reject") as site:
        response = site.http.post("/api/parsing/upload", files={"file": ("a.pdf", POINTER)})
    assert response.status_code == 422
    assert "lfs_pointer" in response.text


def test_the_ocr_routes_refuse_it(simulator, tmp_path):
    with ocr_site(simulator, tmp_path) as site:
        for response in (site.ocr(inline(POINTER)), site.process(POINTER, "a.docx")):
            assert error_of(response) == (422, "lfs_pointer")
        assert site.paid_pages() == 0


def test_a_quote_marks_it_and_prices_the_other_files(site):
    files = [("file", ("a.docx", POINTER)), ("file", ("guide.md", GUIDE_TO_POINTERS))]
    quoted = site.http.post("/v1/quote", files=files).raise_for_status().json()
    assert [file.get("error") for file in quoted["files"]] == ["lfs_pointer", None]
    assert site.http.post("/v1/quote", files=files[:1]).json()["type"] == "/problems/lfs_pointer"


def test_a_redo_leaves_out_the_result_of_an_earlier_release(site):
    site.world.mode = Mode.LOCAL
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("actors.steps.budget_check._count_pages", lambda *_: PageCount(1, guessed=True, kind="text"))
        for name, content in {"a.docx": POINTER, "guide.md": GUIDE_TO_POINTERS}.items():
            assert run(site, submit(site, content, name))["state"] == "completed"
    redo = site.http.post("/v1/redo", json={"provenance": "mock", "dry_run": True}).raise_for_status().json()
    assert [file["filename"] for file in redo["files"]] == ["guide.md"]
