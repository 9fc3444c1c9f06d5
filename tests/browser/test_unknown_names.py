"""A name that matches nothing, in a real browser."""

from uuid import uuid4

import pytest
from playwright.sync_api import expect

from domain.money.amounts import Millicredits
from domain.money.budgets import parse_budget_key
from models.money.budgets import set_budget
from tests.browser.day import BERLIN, NOON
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


@PHONE_AND_DESKTOP
def test_the_card_of_a_budget_that_limits_nobody_says_so(visit, capture):
    set_budget(parse_budget_key("tenant:Northlight"), Millicredits(5000), initiator="test", now=NOON, zone=BERLIN)
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/budgets")

    idle = page.locator(".budget", has_text="limits nobody")
    expect(idle.get_by_role("heading")).to_have_text("Daily budget of tenant Northlight")
    idle.scroll_into_view_if_needed()
    capture(page, "idle-budget", whole=False)


@PHONE_AND_DESKTOP
def test_a_new_token_that_starts_a_similar_tenant_gets_a_note(visit, capture):
    page = visit.log_in()
    for tenant, notes in (("initech", 0), ("initech", 0), ("Initech", 1)):
        page.goto(f"{visit.gateway.url}/dashboard/tokens/new")
        page.get_by_label("Name", exact=True).fill(uuid4().hex[:8])
        page.get_by_label("Tenant", exact=True).fill(tenant)
        page.get_by_role("button", name="Create token").click()
        expect(page.locator("#secret")).to_be_visible()
        expect(page.locator("#new-tenant")).to_have_count(notes)

    expect(page.locator("#new-tenant")).to_contain_text("Did you mean 'initech'?")
    capture(page, "similar-tenant")
