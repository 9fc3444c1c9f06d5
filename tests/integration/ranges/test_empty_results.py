"""The pages of an empty paid result count as failed, but only those in which the local parser finds text."""

from datetime import timedelta
from uuid import UUID

import pytest
from PIL import Image

from actors.recovery.refetch import refetch_result
from domain.errors import Waiting
from models.jobs.records import get_job
from models.storage.results import is_intact
from parsegate.doctor.sample_pdf import build_pdf
from parsegate_local.pool import ParserPool
from tests.support.page_ranges import billed, result, retry, run, select, submit
from tests.support.samples.long_sheets import sheet_of
from tests.support.samples.routed_files import word_pages
from tests.support.samples.scans import photo, scanned_pdf

BOOK = build_pdf(["Apples are picked by hand.", "", "Pears ripen in the store."])
MAY_FAIL = {"processing_control": {"job_failure_conditions": {"allowed_page_failure_ratio": 1}}}
"""The simulator has no OCR, and would fail a scan's job."""


def answer_empty(hooks, *, only=None, **margins):
    """Have the provider return pages whose text is only their `margins`."""

    def empty(exchange):
        body = exchange.response_json if isinstance(exchange.response_json, dict) else {}
        for part, content in {"markdown": "", "text": "\n".join(margins.values())}.items():
            for page in (body.get(part) or {}).get("pages", []):
                if only in (None, page["page_number"]):
                    page.pop("error", None)
                    page.update({part: content, "success": True, **margins})

    hooks.on_response = empty


def parse(site, content=BOOK, name="book.pdf", **fields):
    return run(site, submit(site, content, name, tier="cost_effective", **fields))


def let_the_providers_cache_expire(site, hooks):
    hooks.on_response = lambda exchange: None
    site.world.ahead += timedelta(hours=49)


@pytest.mark.parametrize("margins", [{}, {"header": "Orchard notes", "footer": "7"}], ids=["bare", "margins"])
def test_its_pages_with_text_fail_and_a_retry_buys_only_those(site, hooks, asked, margins):
    answer_empty(hooks, **margins)
    job = parse(site)
    assert (job["state"], job["failed_pages"], len(job["warnings"])) == ("completed", [1, 3], 1)
    assert job["credits"] == billed(site) > 0

    hooks.on_response = lambda exchange: None
    retried = run(site, retry(site, job["job_id"]))
    assert (retried["failed_pages"], asked[1:]) == ([], ["1,3"])
    assert "Pears" in result(site, retried["job_id"])["pages"][2]["text"]


@pytest.mark.parametrize(
    ("name", "content"),
    [("book.pdf", BOOK), ("book.docx", word_pages("Apples.", "Pears.")), ("orders.xlsx", sheet_of(1))],
    ids=["pdf", "docx", "xlsx"],
)
def test_it_is_copied_only_while_the_provider_would_repeat_it(site, hooks, asked, name, content):
    answer_empty(hooks)
    first = parse(site, content, name)
    copy = parse(site, content, name)
    assert (copy["provenance"], copy["failed_pages"], len(asked)) == ("cached", first["failed_pages"], 1)
    assert first["failed_pages"]

    let_the_providers_cache_expire(site, hooks)
    assert (parse(site, content, name)["failed_pages"], len(asked)) == ([], 2)


@pytest.mark.parametrize(
    ("content", "margins"),
    [
        (scanned_pdf(Image.new("L", (600, 800), "white")), {}),
        (scanned_pdf(photo("Apples are picked by hand")), {}),
        (build_pdf(["Orchard notes"]), {"header": "Orchard notes"}),
        (build_pdf(["7"]), {}),
    ],
    ids=["blank scan", "text for OCR", "only a header", "only a page number"],
)
def test_one_that_may_be_rightly_empty_is_never_paid_for_again(site, hooks, asked, content, margins):
    answer_empty(hooks, **margins)
    job = parse(site, content, options=MAY_FAIL)
    assert (job["state"], job["failed_pages"], job["warnings"]) == ("completed", [], [])
    let_the_providers_cache_expire(site, hooks)
    assert (parse(site, content, options=MAY_FAIL)["provenance"], len(asked)) == ("cached", 1)


@pytest.mark.parametrize(
    "options",
    [
        {"crop_box": {"top": 0.5}},
        {"processing_options": {"ignore": {"ignore_diagonal_text": True}}},
        {"agentic_options": {"custom_prompt": "Return only the tables."}},
    ],
    ids=["cropped", "ignored", "prompted"],
)
def test_one_whose_request_leaves_out_text_is_never_paid_for_again(site, hooks, asked, options):
    answer_empty(hooks)
    assert parse(site, options=options)["failed_pages"] == []
    let_the_providers_cache_expire(site, hooks)
    assert (parse(site, options=options)["provenance"], len(asked)) == ("cached", 1)


def test_options_that_leave_out_nothing_do_not_excuse_it(site, hooks):
    answer_empty(hooks)
    options = {"crop_box": {"top": 0}, "processing_options": {"ignore": {"ignore_diagonal_text": False}}}
    assert parse(site, options=options)["failed_pages"] == [1, 3]


def test_an_empty_page_among_others_does_not_fail(site, hooks):
    answer_empty(hooks, only=1)
    assert parse(site)["failed_pages"] == []


def test_a_selection_is_judged_by_its_own_pages(site, hooks):
    answer_empty(hooks)
    assert run(site, select(site, BOOK, "2-3", tier="cost_effective"))["failed_pages"] == [3]


def test_it_waits_for_a_busy_parser_and_is_paid_once(site, hooks, asked, monkeypatch):
    errors = [Waiting("Every parser is busy.")]
    real_parse = ParserPool.parse

    def parse_when_free(*arguments, **named):
        if errors:
            raise errors.pop()
        return real_parse(*arguments, **named)

    monkeypatch.setattr(ParserPool, "parse", parse_when_free)
    answer_empty(hooks)
    assert (parse(site)["failed_pages"], errors, len(asked)) == ([1, 3], [], 1)


@pytest.mark.parametrize("is_retried", [False, True])
def test_it_is_fetched_again_if_the_store_loses_it(site, hooks, is_retried):
    answer_empty(hooks, header="Orchard notes")
    empty = hooks.on_response

    def empty_the_first_job(exchange):
        if any(job.id in exchange.path for job in list(site.world.simulator.simulator.jobs)[:1]):
            empty(exchange)

    hooks.on_response = empty_the_first_job
    job = parse(site)
    assert job["failed_pages"] == [1, 3]
    job_id = UUID(run(site, retry(site, job["job_id"]))["job_id"] if is_retried else job["job_id"])
    for path in (site.folder / "store").rglob("parsed/*"):
        path.unlink()
    refetch_result(site.world.services, job_id)
    assert is_intact(site.world.services.store, get_job(job_id))
