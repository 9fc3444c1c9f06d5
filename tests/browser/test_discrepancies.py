"""The cost that an admin enters for a billing discrepancy, in a real browser."""

from datetime import timedelta

from playwright.sync_api import expect

from domain.money.settlement import DriftKind
from models.admin.tokens import TokenScope
from models.tables import Attempt
from tests.browser.day import NOON, budgets, drifted, overbilled
from tests.support.browser_cases import PHONE_AND_DESKTOP


@PHONE_AND_DESKTOP
def test_a_mistyped_cost_is_listed_and_corrected_without_a_new_explanation(visit, capture):
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/drifts/1")
    page.get_by_role("textbox", name="Explanation").fill("See the invoice")
    page.get_by_label("Actual cost in credits").fill("30000")
    page.get_by_role("button", name="Save").click()
    page.get_by_role("link", name="Back to discrepancies").click()
    row = page.locator("#drift-1")
    expect(row.locator("[data-label='Counted in budgets']")).to_contain_text("30,000 credits")
    expect(row).to_contain_text("Check the cost")
    capture(page, "mistyped-cost")

    row.get_by_role("link").first.click()
    page.get_by_label("Actual cost in credits").fill("30")
    page.get_by_role("button", name="Save").click()
    page.get_by_role("link", name="Explained", exact=True).click()

    expect(row.locator("[data-label='Counted in budgets']")).to_contain_text(" 30 credits")
    expect(row).to_contain_text("See the invoice")
    expect(row).not_to_contain_text("Check the cost")


def test_a_cost_that_is_entered_by_hand_leaves_the_advice_about_a_wrong_price(visit, empty):
    budgets(NOON)
    unreported = drifted(NOON - timedelta(minutes=30), DriftKind.NEVER_REPORTED, 30, None, tier="agentic")
    Attempt.update(parsed_pages=3, page_price=10_000).where(Attempt.attempt_id == unreported.attempt_id).execute()
    for pages in (1, 2):
        overbilled(NOON - timedelta(hours=1), pages=pages)
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/drifts/1")
    page.get_by_role("textbox", name="Explanation").fill("See the invoice")
    page.get_by_label("Actual cost in credits").fill("30")
    page.get_by_role("button", name="Save").click()

    expect(page.locator(".notice")).to_be_visible()
    expect(page.locator(".wrong-price")).to_contain_text("2 bills")


@PHONE_AND_DESKTOP
def test_a_customer_sees_that_its_bill_is_explained_but_not_how(visit, empty, capture):
    budgets(NOON)
    for tenant in ("acme", "globex"):
        overbilled(NOON, pages=1, tenant=tenant)
    admin = visit.log_in()
    admin.goto(f"{visit.gateway.url}/dashboard/drifts")
    admin.get_by_role("link", name="Explain all").click()
    admin.get_by_role("textbox", name="Explanation").fill("globex was billed $0.054, refund asked")
    capture(admin, "explain-all")
    admin.get_by_role("button", name="Save").click()
    expect(admin.locator(".notice")).to_be_visible()
    visit.context.clear_cookies()

    page = visit.log_in(TokenScope.READ, "acme")
    page.goto(f"{visit.gateway.url}/dashboard/drifts?explained=true")

    expect(page.locator("#drift-1")).to_contain_text("by an admin")
    expect(page.locator("main")).not_to_contain_text("globex")
    capture(page, "customers-discrepancies")
