"""A name that matches nothing, in a real browser."""

import pytest
from playwright.sync_api import expect

from tests.browser.day import NOON
from tests.support.browser_cases import PHONE_AND_DESKTOP
from tests.support.money import create_job


@PHONE_AND_DESKTOP
@pytest.mark.parametrize(("path", "answer"), [("overview", "#spent"), ("jobs", "#figures")])
def test_a_misspelt_tenant_gets_its_near_match_instead_of_figures(visit, capture, path, answer):
    visit.expected.append("status of 4")
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/{path}?tenant=Northlight")
    expect(page.get_by_role("alert")).to_contain_text("Did you mean 'northlight'?")
    expect(page.locator(answer)).to_have_count(0)
    capture(page, f"unknown-tenant-{path}")

    page.locator("#tenant").fill("northlight")
    page.locator("#tenant").press("Enter")
    expect(page.locator(answer)).to_be_visible()


@PHONE_AND_DESKTOP
def test_a_budget_for_a_user_without_the_tenant_names_the_tenant(visit, capture):
    create_job(NOON, tenant="acme", user_id="dave")
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/budgets/new?scope=user&subject=dave&limit=5")
    page.get_by_role("button", name="Create budget").click()

    warning = page.locator("main > .warning")
    expect(warning).to_contain_text("Did you mean 'dave' in the tenant 'acme'?")
    expect(warning).not_to_contain_text("spelling")
    capture(page, "unused-budget")
    page.locator(".budget", has_text="user dave").get_by_role("link", name="Edit").click()
    expect(page.get_by_role("note")).to_contain_text("limits nobody")
