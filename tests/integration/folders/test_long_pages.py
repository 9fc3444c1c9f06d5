"""What `parse` does with a sheet that the provider cuts."""

from pathlib import Path

import pytest

from domain.result.long_pages import LONG_PAGE_WARNING
from tests.integration.folders.history import start_spending
from tests.support.samples.long_sheets import LAST_ROW, sheet_of


@pytest.fixture
def first_run(site, history, tmp_path):
    start_spending(site)
    Path("orders.xlsx").write_bytes(sheet_of(100, tmp_path.name))
    return site.run("parse", "orders.xlsx", "-o", "out")


@pytest.mark.parametrize("flags", [[], ["--retry-failed"], ["--mode", "local"]], ids=str)
def test_each_run_warns_and_none_buys_it_again(site, first_run, flags):
    jobs = len(site.provider_jobs())
    again = site.run("parse", "orders.xlsx", "-o", "out", *flags)
    for outcome in (first_run, again):
        assert (outcome.status, outcome.output.count(LONG_PAGE_WARNING)) == (0, 1), outcome.output
    assert "1 unchanged" in again.output
    assert len(site.provider_jobs()) == jobs
    assert LAST_ROW not in Path("out/orders.md").read_text()


def test_a_local_run_into_another_folder_is_whole_and_free(site, first_run):
    jobs = len(site.provider_jobs())
    outcome = site.run("parse", "orders.xlsx", "-o", "whole", "--mode", "local")
    assert (outcome.status, outcome.cost, len(site.provider_jobs())) == (0, 0, jobs)
    assert LONG_PAGE_WARNING not in outcome.output
    assert LAST_ROW in Path("whole/orders.md").read_text()
