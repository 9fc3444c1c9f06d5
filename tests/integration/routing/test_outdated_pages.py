"""Pages from an earlier local parser still open, but no new job takes them over. Paid pages are not paid again."""

from contextlib import contextmanager
from dataclasses import replace
from unittest import mock

import pytest

from domain.job.callers import new_command_id
from domain.job.documents import UNVERIFIED_WARNING
from domain.job.local_version import FIRST_LOCAL_VERSION, LAST_CHANGED, LOCAL_VERSION, FileGroup
from domain.job.page_classes import ClassifiedPages, PageClass, PageReason
from domain.result.damage_warnings import DAMAGED_WARNING
from domain.settings import Mode
from models.admin.tokens import TokenScope
from models.tables import Job
from parsegate_local.pool import ParserPool
from tests.support.local_versions import PDF_CHANGED, WORD_CHANGED, with_older_changes
from tests.support.page_ranges import daily_budget, result, retry, run, submit
from tests.support.routed_jobs import LOCAL, PAID, origins, routed
from tests.support.samples import old_slides
from tests.support.samples.damaged_pdfs import PACKED, with_stream
from tests.support.samples.local_parsing import saved
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.office import doc_with_margins
from tests.support.samples.routed_files import presentation, word_pages, workbook

RELEASED_VERSIONS = (1, 2, 3)
OTHER_CHANGED = LAST_CHANGED[FileGroup.OTHER]
OFFICE_CHANGED = LAST_CHANGED[FileGroup.OTHER_OFFICE]
PPT_CHANGED = LAST_CHANGED[FileGroup.PPT]
WEB_CHANGED = LAST_CHANGED[FileGroup.WEB_OR_MAIL]
WRONG = "speciWc"
CACHED = ("cached", "table")
WEB_PAGE = b"<html><p>The rent is due.</p></html>"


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
            return ClassifiedPages(tuple(classes), tuple(replace(page, warnings=()) for page in easy))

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


def test_a_mixed_result_of_the_previous_version_is_not_bought_again(site, asked):
    old = run(site, routed(site, "pT"))["job_id"]
    Job.update(local_version=LOCAL_VERSION - 1).execute()

    duplicate = run(site, routed(site, "pT"))
    renewed = run(site, retry(site, old))

    assert (duplicate["state"], renewed["state"]) == ("completed", "completed")
    assert (duplicate["credits"], renewed["credits"], asked) == (0, 0, ["2"])


def test_a_page_that_is_no_longer_easy_is_paid_for_once(site, asked, earlier_release):
    with earlier_release(1, 2):
        run(site, routed(site, "pTT"))
    first = run(site, routed(site, "pTT"))
    second = run(site, routed(site, "pTT"))
    assert (origins(site, first["job_id"]), asked) == ([LOCAL, PAID, CACHED], ["3", "2"])
    assert (second["credits"], is_wrong(site, second["job_id"])) == (0, False)


@pytest.mark.parametrize("is_retry", [False, True], ids=["duplicate", "retry"])
def test_a_renewal_that_buys_pages_because_of_damage_names_the_damage(site, asked, earlier_release, is_retry):
    content = with_stream(PACKED[:-4] + b"oops")
    with earlier_release(1):
        old = run(site, submit(site, content, routing="auto"))
    assert not old["warnings"]

    renewed = run(site, retry(site, old["job_id"]) if is_retry else submit(site, content, routing="auto"))
    duplicate = run(site, submit(site, content, routing="auto"))

    assert renewed["warnings"] == duplicate["warnings"] == [DAMAGED_WARNING]
    assert asked == ["2", "1"]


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
    site.world.mode = Mode.LOCAL
    with earlier_release(1):
        old = run(site, routed(site, "pT"))["job_id"]
    admin = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    redo = site.http.post("/v1/redo", json={"provenance": "mock"}, headers=admin).raise_for_status().json()
    run(site, redo["jobs"][0]["job_id"])
    assert (origins(site, old), asked, is_wrong(site, old)) == ([LOCAL, PAID], ["2"], False)


@pytest.mark.parametrize(("mode", "paid"), [(Mode.REAL, ["2"]), (Mode.LOCAL, [])])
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
        site.world.mode = Mode.LOCAL
        daily_budget(site, None)
        assert run(site, old)["state"] == "completed"
    settings = site.world.services.settings.model_copy(update={"verify_pages": False})
    site.world.services = replace(site.world.services, settings=settings)
    job = run(site, retry(site, old))
    assert (job["state"], job["credits"], is_wrong(site, job["job_id"])) == ("completed", 0, False)
    assert UNVERIFIED_WARNING in job["warnings"]


@pytest.mark.parametrize(
    ("name", "make", "last_changed"),
    [
        ("a.pdf", lambda: mixed_pdf("pp"), PDF_CHANGED),
        ("a.docx", lambda: word_pages("The rent"), WORD_CHANGED),
        ("a.pptx", lambda: saved(presentation()), WORD_CHANGED),
        ("a.ppt", lambda: old_slides.presentation(old_slides.Slide(title="The rent")), PPT_CHANGED),
        ("a.DOC", lambda: doc_with_margins("The rent", {"header": "Draft"}), OFFICE_CHANGED),
        ("a.rtf", lambda: b"\r\n{\\rtf1 The rent}", OFFICE_CHANGED),
        ("download", lambda: b"{\\rtf1 The rent}", OFFICE_CHANGED),
        ("a.eml", lambda: b"Subject: Rent\n\nThe rent\n", WEB_CHANGED),
        ("a.csv", lambda: b"Rent,450\nDeposit,900\n", OTHER_CHANGED),
        ("a.xlsx", lambda: saved(workbook([1, 2])), OTHER_CHANGED),
        ("a.html", lambda: WEB_PAGE, WEB_CHANGED),
        ("web.xls", lambda: WEB_PAGE, OTHER_CHANGED),
        ("web.doc", lambda: WEB_PAGE, OFFICE_CHANGED),
        ("web.pdf", lambda: WEB_PAGE, WEB_CHANGED),
    ],
)
@with_older_changes
def test_a_result_is_outdated_only_by_a_change_to_its_kind_of_file(site, name, make, last_changed):
    site.world.mode = Mode.LOCAL
    job_id = run(site, submit(site, make(), name))["job_id"]

    assert site.http.post(f"/v1/documents/{job_id}/retry").status_code == 409

    Job.update(local_version=last_changed).execute()
    assert run(site, job_id)["is_outdated"] is False

    Job.update(local_version=last_changed - 1).execute()
    assert run(site, job_id)["is_outdated"] is True
    assert run(site, retry(site, job_id))["is_outdated"] is False


def test_an_unfinished_job_is_not_outdated(site):
    daily_budget(site, 1)
    run(site, submit(site, 1))
    job_id = run(site, submit(site, mixed_pdf("pT"), routing="auto"))["job_id"]
    Job.update(local_version=FIRST_LOCAL_VERSION).execute()

    job = run(site, job_id)

    assert (job["state"], job["local_version"], job["is_outdated"]) == ("deferred", FIRST_LOCAL_VERSION, False)


@pytest.mark.parametrize("is_command", [False, True])
@with_older_changes
def test_every_caller_may_retry_a_current_result_of_an_earlier_version(site, asked, is_command):
    old = run(site, routed(site, "pT"))["job_id"]
    Job.update(local_version=PDF_CHANGED).execute()
    assert run(site, old)["is_outdated"] is False

    headers = {"Correlation-ID": new_command_id()} if is_command else {}
    response = site.http.post(f"/v1/documents/{old}/retry", headers=headers)
    job = run(site, response.raise_for_status().json()["job_id"])

    assert (job["local_version"], job["credits"], asked) == (LOCAL_VERSION, 0, ["2"])


@pytest.mark.parametrize(
    ("name", "make", "is_outdated"),
    [("a.pdf", lambda: mixed_pdf("p"), True), ("a.xlsx", lambda: saved(workbook([1, 2])), False)],
)
def test_a_result_of_version_12_can_be_retried_whether_outdated_or_not(site, name, make, is_outdated):
    site.world.mode = Mode.LOCAL
    old = run(site, submit(site, make(), name))["job_id"]
    Job.update(local_version=12).execute()

    assert run(site, old)["is_outdated"] is is_outdated
    assert run(site, retry(site, old))["local_version"] == LOCAL_VERSION


@with_older_changes
def test_a_retry_that_lacks_no_page_renews_a_result_that_is_not_outdated(site, asked, earlier_release):
    with earlier_release(1, 2, version=PDF_CHANGED):
        old = run(site, routed(site, "pTT"))["job_id"]

    job = run(site, retry(site, old))

    assert (origins(site, job["job_id"]), asked) == ([LOCAL, PAID, PAID], ["3", "2"])
    assert (job["local_version"], is_wrong(site, job["job_id"]), is_wrong(site, old)) == (LOCAL_VERSION, False, False)


@with_older_changes
def test_a_retry_for_missing_pages_buys_only_those_and_keeps_the_version_of_the_others(site, asked, earlier_release):
    daily_budget(site, 1)
    with earlier_release(1, 2, version=PDF_CHANGED):
        old = run(site, routed(site, "pTTT", tier="fast", split="true"))["job_id"]
    site.http.post(f"/v1/documents/{old}/cancel").raise_for_status()
    daily_budget(site, None)

    whole = run(site, retry(site, old))
    assert (whole["local_version"], is_wrong(site, whole["job_id"]), asked) == (PDF_CHANGED, True, ["3", "4"])

    renewed = run(site, retry(site, whole["job_id"]))
    assert (renewed["local_version"], is_wrong(site, old), asked) == (LOCAL_VERSION, False, ["3", "4", "2"])


@pytest.mark.parametrize("tags", [[], ["local-only"]])
@with_older_changes
def test_a_local_mode_result_is_renewed_locally(site, tags):
    site.world.mode = Mode.LOCAL
    old = run(site, submit(site, 2))["job_id"]
    Job.update(local_version=PDF_CHANGED, tags=tags).execute()
    site.world.mode = Mode.REAL

    job = run(site, retry(site, old))

    assert (job["provenance"], job["credits"]) == ("mock", 0)


@with_older_changes
def test_a_current_job_that_an_earlier_release_renewed_leads_to_that_result(site, earlier_release):
    with earlier_release(1):
        old = run(site, routed(site, "pT"))["job_id"]
    run(site, retry(site, old))
    Job.update(local_version=PDF_CHANGED).execute()

    assert not is_wrong(site, old)


def test_a_renewal_classifies_the_whole_selection_and_no_other_page(site, earlier_release):
    """A page's verdict depends on the others, so other pages could make the bill differ from its quote."""
    with earlier_release(2):
        old = run(site, routed(site, "ppTp", options={"page_ranges": {"target_pages": "2-3"}}))["job_id"]

    with mock.patch.object(ParserPool, "classify", autospec=True, side_effect=ParserPool.classify) as classify:
        job = run(site, retry(site, old))

    assert (job["state"], job["credits"]) == ("completed", 0)
    assert [call.kwargs["pages"] for call in classify.call_args_list] == [[2, 3]]
