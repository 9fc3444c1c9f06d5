"""A spreadsheet saves 1 credit a sheet, unless its bill or a configured price is known."""

import json

import pytest
from click.testing import CliRunner

from models.tables import Attempt
from parsegate.cli import cli
from parsegate.cli.savings import pages
from tests.support.page_ranges import run, submit
from tests.support.samples.local_parsing import saved
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.routed_files import workbook
from tests.support.serving_site import site_of

CSV = b"a,b\n" + b"1,2\n" * 700


def two_filled_sheets():
    book = workbook(["Region", "Sales"], ["North", 12])
    book.create_sheet("Empty")
    book.create_sheet("Costs").append(["Rent", 3])
    return saved(book)


@pytest.mark.parametrize(("prices", "per_sheet"), [("agentic=10", 1), ("sheet=4", 4)])
def test_a_local_spreadsheet_saves_the_same_in_quotes_jobs_and_usage(simulator, tmp_path, prices, per_sheet):
    fields = {"tier": "agentic", "routing": "auto"}
    with site_of(simulator, tmp_path, PARSEGATE_PRICES=prices) as site:
        for name, content, sheets in (("a.xlsx", two_filled_sheets(), 2), ("a.csv", CSV, 1)):
            quoted = site.http.post("/v1/quote", files={"file": (name, content)}, data=fields).json()
            job = run(site, submit(site, content, name, **fields))
            assert job["saved_credits"] == quoted["saved_credits"] == sheets * per_sheet
        assert site.http.get("/v1/usage").json()["saved_credits"] == 3 * per_sheet


def test_the_reservation_stays_at_the_page_price(both):
    assert both.quote(two_filled_sheets(), name="a.xlsx")["credits"] >= 50


def test_a_local_spreadsheet_saves_its_last_bill(both):
    first = both.send(CSV, "a.csv")
    both.site.http.delete(f"/v1/documents/{first['job_id']}").raise_for_status()
    both.wait(hours=72)
    assert both.send(CSV, "a.csv", routing="auto")["saved_credits"] == first["credits"] == both.difference()


def test_a_cost_that_was_only_assumed_is_no_bill(both):
    content = two_filled_sheets()
    both.send(content, "a.xlsx")
    Attempt.update(assumed=True).execute()
    both.wait(hours=72)
    assert both.send(content, "a.xlsx")["saved_credits"] == 2


def test_buying_a_local_spreadsheet_after_all_takes_back_only_its_own_saving(both):
    both.send(two_filled_sheets(), "a.xlsx", routing="auto")
    both.send(CSV, "a.csv", routing="auto")
    both.send(CSV, "a.csv")
    assert both.saved() == 2


@pytest.mark.slow
@pytest.mark.parametrize("full_count_pages", [800, 0], ids=["classified", "sampled"])
def test_the_quote_of_a_folder_counts_one_credit_a_sheet(monkeypatch, tmp_path, full_count_pages):
    monkeypatch.setattr(pages, "FULL_COUNT_PAGES", full_count_pages)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "scan.pdf").write_bytes(mixed_pdf("SS"))
    for number in range(3):
        (tmp_path / f"{number}.csv").write_text(f"a,b\n{number},2\n")
    quote = json.loads(CliRunner().invoke(cli, ["quote", ".", "--offline", "--json"]).stdout)
    tiers = {tier["tier"]: (tier["saved_credits"], tier["routed_credits"]) for tier in quote["tiers"]}
    assert (tiers["agentic"], tiers["agentic_plus"]) == ((3, 20), (3, 50))
