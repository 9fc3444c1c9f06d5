"""Screenshots of every page, with data and empty. ``--screenshots FOLDER`` keeps them for `scripts/screenshots`."""

from typing import Final

import pytest

from domain.settings import Mode
from models.admin.runtime_settings import set_mode
from tests.browser.day import NOON, seed_activity, seed_failures
from tests.browser.forms import open_forms
from tests.support.browser_cases import LOOKS
from tests.support.plan import DEFAULT_PLAN

PAGES: Final = {
    "overview": "Usage",
    "budgets": "Budgets",
    "drifts": "Billing discrepancies",
    "deliveries": "Deliveries",
    "tokens": "Tokens",
    "service": "Status",
    "dead-letters": "Dead letters",
    "webhooks": "Rejected webhooks",
    "jobs": "Jobs",
}
"""The heading of each page, by its path."""

pytestmark = pytest.mark.parametrize("gateway", [pytest.param(DEFAULT_PLAN, id=pytest.HIDDEN_PARAM)], indirect=True)


@pytest.mark.parametrize("visit", LOOKS, indirect=True)
def test_every_page_can_be_seen(visit, dead_queues, capture):
    seed_failures(dead_queues)
    seed_activity()
    set_mode(Mode.REAL, Mode.LOCAL, initiator="operator", now=NOON)
    dashboard = f"{visit.gateway.url}/dashboard"
    log_in = visit.page()
    log_in.goto(dashboard)
    capture(log_in, "log-in")
    page = visit.log_in()
    page.goto(f"{dashboard}?by=user")
    page.wait_for_selector("#chart canvas")
    capture(page, "dashboard")
    page.goto(f"{dashboard}/drifts/2")
    capture(page, "drift")
    for name, heading in PAGES.items():
        response = page.goto(f"{dashboard}/{name}")
        assert (response.status, page.get_by_role("heading", level=1).inner_text()) == (200, heading)
        capture(page, name, whole=name != "jobs")
    page.get_by_role("link", name="payroll.pdf").click()
    page.locator("#timeline summary").click()
    capture(page, "job")
    visit.expected.append("status of 422")
    for name in open_forms(page, visit.gateway.url):
        capture(page, name)


@pytest.mark.parametrize("visit", LOOKS, indirect=True)
def test_every_page_of_a_new_installation_can_be_seen(empty, visit, capture):
    page = visit.log_in()
    assert page.locator("#start").is_visible()
    assert page.locator("#spent .big").inner_text() == "$0.00"
    assert page.locator("#attention .all-clear").is_visible()
    capture(page, "empty-dashboard")
    for name, heading in PAGES.items():
        response = page.goto(f"{visit.gateway.url}/dashboard/{name}")
        assert (response.status, page.get_by_role("heading", level=1).inner_text()) == (200, heading)
        capture(page, f"empty-{name}")
