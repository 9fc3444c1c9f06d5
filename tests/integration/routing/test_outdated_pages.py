"""Pages from an earlier local parser still open, but no new job takes them over. Paid pages are not paid again."""

from contextlib import contextmanager
from dataclasses import replace

import pytest

from domain.job.documents import UNVERIFIED_WARNING
from domain.job.local_version import FIRST_LOCAL_VERSION, LOCAL_VERSION
from domain.job.page_classes import ClassifiedPages, PageClass, PageReason
from domain.settings import Mode
from models.admin.tokens import TokenScope
from models.tables import Job
from parsegate_local.pool import ParserPool
from tests.integration.routing.test_routed_jobs import LOCAL, PAID, origins, routed
from tests.support.page_ranges import daily_budget, result, retry, run, submit

RELEASED_VERSIONS = (1, 2, 3)
WRONG = "speciWc"
CACHED = ("cached", "table")


@pytest.fixture
def earlier_release(site, monkeypatch):
    """Within it, routing keeps the given pages and every local page is wrong. Its jobs get `version`."""

    @contextmanager
    def running(*kept, version=FIRST_LOCAL_VERSION):
        parse = ParserPool.parse

        def parse_wrongly(*arguments, **options):
            parsed = parse(*arguments, **options)
            return replace(parsed, pages=tuple(replace(page, markdown=WRONG, items_json="") for page in parsed.pages))

        def classify(self, content, *, pages, **_):
            easy = parse_wrongly(self, content, "a.pdf", target_pages=",".join(map(str, kept))).pages
            classes = (PageClass(n, PageReason.PLAIN_TEXT if n in kept else PageReason.TABLE) for n in pages)
            return ClassifiedPages(tuple(classes), easy)

        with monkeypatch.context() as patch:
            patch.setattr(ParserPool, "parse", parse_wrongly)
            patch.setattr(ParserPool, "classify", classify)
            yield
        Job.update(local_version=version).execute()

    return running


def is_wrong(site, job_id):
    return any(WRONG in str(result(site, job_id, name)) for name in ("json", "items"))


@pytest.mark.slow
@pytest.mark.parametrize("version", RELEASED_VERSIONS)
def test_a_duplicate_gets_new_local_pages_and_the_old_paid_ones(site, asked, earlier_release, version):
    with earlier_release(1, version=version):
        old = run(site, routed(site, "pT"))["job_id"]
    job = run(site, routed(site, "pT"))
    assert (job["state"], job["credits"], job["local_version"], asked) == ("completed", 0, LOCAL_VERSION, ["2"])
    assert origins(site, job["job_id"]) == [LOCAL, CACHED]
    assert (is_wrong(site, old), is_wrong(site, job["job_id"])) == (True, False)
    assert run(site, old)["local_version"] == version
    site.http.delete(f"/v1/documents/{old}").raise_for_status()
    site.world.drain()
    assert not is_wrong(site, job["job_id"])


def test_a_page_that_is_no_longer_easy_is_paid_for_once(site, asked, earlier_release):
    with earlier_release(1, 2):
        run(site, routed(site, "pTT"))
    first = run(site, routed(site, "pTT"))
    second = run(site, routed(site, "pTT"))
    assert (origins(site, first["job_id"]), asked) == ([LOCAL, PAID, CACHED], ["3", "2"])
    assert (second["credits"], is_wrong(site, second["job_id"])) == (0, False)


def test_a_retry_parses_the_old_local_pages_again(site, asked, earlier_release):
    daily_budget(site, 20)
    run(site, submit(site, 15))
    with earlier_release(1, 2):
        old = run(site, routed(site, "pTT"))["job_id"]
    site.http.post(f"/v1/documents/{old}/cancel").raise_for_status()
    daily_budget(site, None)
    job = run(site, retry(site, old))
    assert (origins(site, job["job_id"]), asked) == ([LOCAL, PAID, PAID], [15, "2-3"])
    assert (job["saved_credits"], is_wrong(site, job["job_id"])) == (10, False)


def test_a_redo_parses_the_old_local_pages_again(site, asked, earlier_release):
    site.world.mode = Mode.MOCK
    with earlier_release(1):
        old = run(site, routed(site, "pT"))["job_id"]
    admin = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    redo = site.http.post("/v1/redo", json={"provenance": "mock"}, headers=admin).raise_for_status().json()
    run(site, redo["jobs"][0]["job_id"])
    assert (origins(site, old), asked, is_wrong(site, old)) == ([LOCAL, PAID], ["2"], False)


@pytest.mark.parametrize(("mode", "paid"), [(Mode.REAL, ["2"]), (Mode.MOCK, [])])
def test_a_retry_renews_a_complete_but_outdated_result_for_free(site, asked, earlier_release, mode, paid):
    site.world.mode = mode
    with earlier_release(1):
        old = run(site, routed(site, "pT"))["job_id"]
    Job.update(work_key=None).execute()  # as after the reuse period
    cancelled = retry(site, old)
    site.http.post(f"/v1/documents/{cancelled}/cancel").raise_for_status()
    job = run(site, retry(site, cancelled))
    assert (job["state"], job["credits"], asked) == ("completed", 0, paid)
    assert (is_wrong(site, job["job_id"]), is_wrong(site, old)) == (False, False)
    assert site.http.post(f"/v1/documents/{job['job_id']}/retry").status_code == 409


def test_fallback_pages_that_a_retry_renews_without_verification_have_the_warning(site, earlier_release):
    daily_budget(site, 2)
    with earlier_release():
        old = run(site, submit(site, 4, split="true"))["job_id"]
        site.world.mode = Mode.MOCK
        daily_budget(site, None)
        assert run(site, old)["state"] == "completed"
    settings = site.world.services.settings.model_copy(update={"verify_pages": False})
    site.world.services = replace(site.world.services, settings=settings)
    job = run(site, retry(site, old))
    assert (job["state"], job["credits"], is_wrong(site, job["job_id"])) == ("completed", 0, False)
    assert UNVERIFIED_WARNING in job["warnings"]
