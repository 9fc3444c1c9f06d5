"""What the commands do with a sheet that the provider cuts."""

import json
from pathlib import Path

import pytest

from domain.result.long_pages import LONG_PAGE_WARNING
from parsegate_local.pool import ParserPool
from tests.integration.folders.history import start_spending
from tests.support.samples.long_sheets import LAST_ROW, sheet_of


@pytest.fixture(autouse=True)
def orders(site, history, tmp_path):
    start_spending(site)
    Path("orders.xlsx").write_bytes(sheet_of(100, tmp_path.name))


@pytest.fixture
def cut_run(site):
    """The run of a release that bought long sheets."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ParserPool, "has_long_sheet", lambda *_, **__: False)
        return site.run("parse", "orders.xlsx", "-o", "out")


def parse(site, *flags, folder="out", uploads=0):
    before = len(site.provider_jobs())
    outcome = site.run("parse", "orders.xlsx", "-o", folder, *flags)
    assert (outcome.status, len(site.provider_jobs()) - before) == (0, uploads), outcome.output
    return outcome


def is_whole(folder="out"):
    return LAST_ROW in Path(folder, "orders.md").read_text()


@pytest.mark.parametrize("flags", [[], ["--retry-failed"], ["--mode", "local"], ["--upload-local"]], ids=str)
def test_it_is_whole_and_free_and_a_repeat_submits_nothing(site, flags):
    first = parse(site)
    assert (first.price, first.cost, is_whole()) == (0, 0, True)
    jobs = len(site.jobs())
    again = parse(site, *flags)
    assert ("1 unchanged" in again.output, len(site.jobs())) == (True, jobs)
    assert "replaces such results" not in first.output + again.output


def test_the_mode_real_buys_it_afterwards_and_only_once(site):
    parse(site)
    bought = parse(site, "--mode", "real", uploads=1)
    assert 0 < bought.cost <= bought.price
    assert (LONG_PAGE_WARNING in bought.output, is_whole()) == (True, False)
    for flags in (["--mode", "real"], []):
        assert "1 unchanged" in parse(site, *flags).output
    parse(site, folder="whole")
    assert is_whole("whole")


@pytest.mark.parametrize("is_parsed", [False, True], ids=["new", "parsed before"])
def test_the_mode_real_on_a_folder_keeps_it_whole_and_a_repeat_makes_no_job(site, is_parsed):
    Path("in").mkdir()
    Path("orders.xlsx").rename("in/orders.xlsx")
    billed, jobs = site.billed(), len(site.jobs())
    if is_parsed:
        site.run("parse", "in", "-o", "out")

    outcomes = [site.run("parse", "in", "-o", "out", "--mode", "real") for _ in range(2)]

    assert [(outcome.status, outcome.price, outcome.cost) for outcome in outcomes] == [(0, 0, 0)] * 2
    assert (is_whole(), site.billed(), len(site.jobs())) == (True, billed, jobs + 1)
    assert "only input" in outcomes[0].output

    bought = site.run("parse", "in/orders.xlsx", "-o", "out", "--mode", "real")
    assert 0 < bought.cost == site.billed() - billed


@pytest.mark.parametrize(
    "flags", [["--pages", "1"], ["--options", '{"output_options": {"max_rows_per_table": 30}}']], ids=["pages", "rows"]
)
def test_an_option_buys_it_in_a_folder(site, flags):
    billed = site.billed()
    assert 0 < site.run("parse", ".", "-o", "out", *flags).cost == site.billed() - billed


def test_submit_buys_it_only_as_the_only_input(site):
    Path("prod.env").write_text("A=1")
    billed = site.billed()
    site.run("submit", "orders.xlsx", "prod.env", "--mode", "real")
    site.finish_jobs()
    assert site.billed() == billed

    site.run("submit", "orders.xlsx", "--mode", "real")
    site.finish_jobs()
    assert site.billed() > billed


def test_the_only_input_is_bought_for_another_folder_too(site):
    parse(site)
    assert parse(site, "--mode", "real", folder="bought", uploads=1).cost > 0


def test_going_live_keeps_it_whole(site):
    site.set_key(False)
    parse(site)
    site.set_key(True)
    parse(site)
    assert ("1 unchanged" in parse(site).output, is_whole()) == (True, True)


@pytest.mark.parametrize("arguments", [["orders.xlsx"], [".", "--mode", "real"]], ids=str)
def test_an_ended_job_of_the_mode_real_is_not_retried_by_a_run_that_was_quoted_as_free(site, arguments):
    with site.budget(0):
        assert site.run("parse", "orders.xlsx", "-o", "out", "--mode", "real").status != 0
        site.http.post(f"/v1/documents/{site.jobs()[0]['job_id']}/cancel")
    billed = site.billed()
    site.run("parse", *arguments, "-o", "out")
    assert (is_whole(), site.billed()) == (True, billed)


@pytest.mark.parametrize("flags", [[], ["--retry-failed"], ["--mode", "local"], ["--mode", "real"]], ids=str)
def test_a_cut_result_stays_and_each_run_warns(site, cut_run, flags):
    written = Path("out/orders.md").read_text()
    again = parse(site, *flags)
    for outcome in (cut_run, again):
        assert outcome.output.count(LONG_PAGE_WARNING) == 1, outcome.output
    assert ("1 unchanged" in again.output, Path("out/orders.md").read_text()) == (True, written)


@pytest.mark.parametrize("flags", [[], ["--mode", "local"]], ids=str)
def test_another_folder_gets_it_whole_and_free(site, cut_run, flags):
    outcome = parse(site, *flags, folder="whole")
    assert (outcome.cost, LONG_PAGE_WARNING in outcome.output) == (0, False)
    assert (is_whole("whole"), is_whole("out")) == (True, False)


def test_a_quote_without_a_server_prices_only_a_short_sheet(site):
    Path("in").mkdir()
    Path("orders.xlsx").rename("in/orders.xlsx")
    Path("in/short.xlsx").write_bytes(sheet_of(5))
    quote = json.loads(site.run("quote", "in", "--json").output)
    assert ([file["path"] for file in quote["left_out"]], quote["documents"]) == (["in/orders.xlsx"], 1)
    assert site.run("quote", "in/orders.xlsx", "--offline").status == 0
