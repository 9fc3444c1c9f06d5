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


def test_going_live_keeps_it_whole(site):
    site.set_key(False)
    parse(site)
    site.set_key(True)
    parse(site)
    assert ("1 unchanged" in parse(site).output, is_whole()) == (True, True)


def test_an_ended_job_of_the_mode_real_is_not_retried_by_a_run_that_was_quoted_as_free(site):
    with site.budget(0):
        assert site.run("parse", "orders.xlsx", "-o", "out", "--mode", "real").status != 0
        site.http.post(f"/v1/documents/{site.jobs()[0]['job_id']}/cancel")
    parse(site)
    assert is_whole()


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
