"""A quote leaves out the pages that are already paid for, and says that this is no upper bound."""

import json

import pytest

from domain.money.upper_bounds import MayCostMore
from parsegate.cli.money_tables import quote_notes, quote_table
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, run, submit
from tests.support.samples.mixed_pdfs import mixed_pdf

FIRST_TWO = {"page_ranges": {"target_pages": "1-2"}}


def quote(site, *contents, name="book.pdf", options=None, **fields):
    files = [("file", (name, content)) for content in contents]
    data = {"tier": "fast", "options": json.dumps(options or {}), **fields}
    return site.http.post("/v1/quote", files=files, data=data).raise_for_status().json()


def test_a_quote_prices_what_the_job_then_costs(site):
    content = pdf(5)
    run(site, submit(site, content, options=FIRST_TWO))
    quoted = quote(site, content, pdf(1))
    first, other = quoted["files"]
    assert (first["pages"], first["reused_pages"], first["paid_pages"], first["saved_credits"]) == (5, 2, 3, 2)
    assert (first["is_upper_bound"], first["price_note"]) == (False, MayCostMore.REUSED)
    assert other["is_upper_bound"]
    assert "reused_pages" not in other
    assert (quoted["pages"], quoted["reused_pages"], quoted["paid_pages"], quoted["credits"]) == (6, 2, 4, 4)
    assert list(quote_table(quoted).columns[2].cells) == ["3", "1", "4"]
    assert any("2 of 6 pages" in note for note in quote_notes(quoted))
    assert run(site, submit(site, content))["credits"] == first["credits"] == 3
    assert site.http.get("/v1/usage").json()["saved_credits"] == first["saved_credits"]


@pytest.mark.parametrize("change", [{"tier": "agentic"}, {"options": {"disable_cache": True}}, {"name": "book.png"}])
def test_other_work_reuses_nothing(site, change):
    content = pdf(2)
    run(site, submit(site, content))
    assert "reused_pages" not in quote(site, content, **change)


def test_the_pages_of_a_deleted_document_are_priced_again(site):
    content = pdf(2)
    job_id = run(site, submit(site, content))["job_id"]
    site.http.delete(f"/v1/documents/{job_id}").raise_for_status()
    quoted = quote(site, content)
    assert (quoted["credits"], quoted["is_upper_bound"]) == (2, True)


@pytest.mark.parametrize(("name", "content"), [("notes.txt", b"Some notes."), ("table.csv", b"a,b\n1,2\n")])
def test_a_copy_of_an_estimated_document_fits_an_exhausted_budget(site, name, content):
    run(site, submit(site, content, name=name))
    daily_budget(site, 0)
    quoted = quote(site, content, name=name)
    assert (quoted["credits"], quoted["fits"], quoted["reused_pages"]) == (0, True, quoted["pages"])
    names = ("pages", "pages_guessed", "kind", "sheets", "reused_pages")
    counted = {key: value for key, value in quoted["files"][0].items() if key in names}
    again = site.http.post("/v1/quote", json={"tier": "fast", "documents": [counted]}).raise_for_status().json()
    assert (again["credits"], again["fits"]) == (0, True)


def test_a_routed_quote_has_local_reused_and_paid_pages(site):
    content = mixed_pdf("TppT")
    run(site, submit(site, content, tier="agentic", options={"page_ranges": {"target_pages": "1"}}))
    quoted = quote(site, content, tier="agentic", routing="auto")
    assert [quoted[name] for name in ("pages", "local_pages", "reused_pages", "paid_pages")] == [4, 2, 1, 1]
    assert run(site, submit(site, content, tier="agentic", routing="auto"))["credits"] == quoted["credits"]
