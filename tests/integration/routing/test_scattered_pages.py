"""A job with more scattered pages than one request can name is admitted for all of them."""

from dataclasses import replace

import pytest

from actors.admission import reservations
from domain.settings import OnExhausted
from tests.support.page_ranges import daily_budget, run, submit
from tests.support.samples.mixed_pdfs import mixed_pdf


@pytest.fixture(autouse=True)
def _reject_and_name_two_ranges(site, monkeypatch):
    """Three hard pages and two ranges per request stand for 350 and 250."""
    monkeypatch.setattr(reservations, "MAX_SPANS", 2)
    settings = site.world.services.settings.model_copy(update={"on_budget_exhausted": OnExhausted.REJECT})
    site.world.services = replace(site.world.services, settings=settings)


def scattered(site):
    return run(site, submit(site, mixed_pdf("TpTpT"), tier="agentic", routing="auto"))


@pytest.mark.parametrize(("budget", "spent", "reason"), [(25, 0, "over_a_whole_window"), (35, 10, "budget_exhausted")])
def test_it_is_rejected_before_it_pays_if_only_the_first_request_fits(site, budget, spent, reason):
    daily_budget(site, budget)
    if spent:
        run(site, submit(site, spent))
    job = scattered(site)
    assert (job["state"], job["reason"], site.world.stats()["credits_billed"]) == ("rejected", reason, spent)


def test_it_completes_on_a_budget_that_covers_exactly_its_pages(site, asked):
    daily_budget(site, 30)
    job = scattered(site)
    assert (job["state"], job["credits"], asked) == ("completed", 30, ["1,3", "5"])
