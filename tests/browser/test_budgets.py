"""A budget's card, its waiting jobs and its removal, in a real browser."""

from datetime import timedelta

import pytest
from click.testing import CliRunner
from playwright.sync_api import expect

from domain.money.amounts import ZERO, Millicredits
from domain.money.budgets import parse_budget_key
from domain.wire.events import EventType
from gateway.dashboard import money
from gateway.dashboard.words import labels
from models.admin.tokens import TokenScope, create_token, revoke_token
from models.db.database import transaction
from models.money.budgets import set_budget
from models.outbox.service_events import ServiceEvents
from models.tables import Job
from parsegate.cli import cli
from tests.browser.day import BERLIN, NOON, spend
from tests.support.money import create_job, defer

PAID = {"PARSEGATE_MODE": "real", "LLAMA_CLOUD_API_KEY": "llx-test", "LLAMA_CLOUD_BASE_URL": "http://127.0.0.1:9"}
"""Home mentions no budget in local mode. Without a worker, nothing calls the provider."""
SCREENS = pytest.mark.parametrize(
    "visit", [{}, {"viewport": {"width": 390, "height": 800}}], ids=["desktop", "phone"], indirect=True
)


def block(name):
    set_budget(parse_budget_key(name), ZERO, initiator="test", now=NOON, zone=BERLIN)


def open_page(visit, path):
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/{path}")
    return page


def test_a_card_stops_counting_at_a_limit_but_a_removal_counts_every_job(visit, monkeypatch):
    for module in (labels, money):
        monkeypatch.setattr(module, "MAX_COUNT", 2)
    block("tenant:acme")
    for _ in range(4):
        defer(create_job(NOON, tenant="acme"), NOON + timedelta(hours=9), waits_for="tenant:acme/day")
    page = open_page(visit, "budgets")
    card = page.locator(".budget", has_text="tenant acme")
    expect(card).to_contain_text("More than 2 jobs waiting")

    card.get_by_role("link", name="Edit").click()
    page.get_by_text("Remove this budget").click()
    expect(page.locator("details[open] form")).to_contain_text("up to 4 waiting jobs")


@SCREENS
def test_a_card_links_its_waiting_jobs_and_its_removal_releases_them(visit, capture):
    block("tenant:acme")
    block("each-tenant")
    for tenant in ("acme", "globex", "globex"):
        defer(create_job(NOON, tenant=tenant), NOON + timedelta(hours=9), waits_for=f"tenant:{tenant}/day")
    page = open_page(visit, "budgets")
    card = page.locator(".budget", has_text="Daily budget of each tenant")
    expect(page.locator(".budget", has_text="tenant acme")).to_contain_text("1 job waiting")
    capture(page, "waiting-budgets")

    card.get_by_role("link", name="2 jobs waiting").click()
    expect(page.locator(".jobs tbody tr")).to_have_count(2)
    capture(page, "waiting-jobs")

    page.go_back()
    card.get_by_role("link", name="Edit").click()
    page.get_by_text("Remove this budget").click()
    expect(page.locator("details[open] form")).to_contain_text("up to 2 waiting jobs")
    capture(page, "remove-budget")
    page.get_by_role("button", name="Remove budget").click()
    expect(page.locator(".notice")).to_contain_text("released 2 waiting jobs")
    expect(card).to_have_count(0)


def test_an_increase_until_tomorrow_shows_its_total(visit):
    page = open_page(visit, "budgets/edit?budget=global/day")
    expect(page.get_by_text("Remove this budget")).to_have_count(0)
    page.get_by_label("Amount").fill("$1,000")
    page.get_by_label("Until").fill("tomorrow")
    page.get_by_role("button", name="Grant increase").click()

    expect(page.locator(".budget").first).to_contain_text("Each of 2 days gets the whole increase: $2,000.00")


@pytest.mark.parametrize("gateway", [PAID], indirect=True)
def test_the_budget_of_a_revoked_token_needs_no_attention(visit):
    create_token("scans", TokenScope.SUBMIT, now=NOON)
    block("token:scans")
    page = visit.log_in()
    expect(page.locator("main")).to_contain_text("token scans is used up")

    revoke_token("scans", NOON)
    page.reload()
    expect(page.locator("main")).not_to_contain_text("token scans")


def test_a_new_token_does_not_replace_a_budget_of_its_name(visit):
    visit.expected.append("status of 422")
    block("token:scans")
    page = open_page(visit, "tokens/new")
    page.get_by_label("Name", exact=True).fill("scans")
    page.get_by_label("Shared:").check()
    page.get_by_label("Daily budget").fill("10,000 credits")
    page.get_by_role("button", name="Create token").click()

    expect(page.get_by_role("alert")).to_contain_text("already has a limit of 0 credits")


@SCREENS
@pytest.mark.parametrize("gateway", [PAID], indirect=True)
def test_a_job_that_exceeds_a_lowered_limit_is_promised_no_reset(visit, capture):
    job = create_job(NOON, tenant="acme")
    defer(job, NOON + timedelta(hours=9), waits_for="tenant:acme/day")
    Job.update(estimate=5000).where(Job.job_id == job.job_id).execute()
    set_budget(parse_budget_key("tenant:acme"), Millicredits(4000), initiator="test", now=NOON, zone=BERLIN)

    page = open_page(visit, f"jobs/{job.job_id}")
    expect(page.locator(".summary")).to_contain_text("Only if the limit is raised")
    capture(page, f"over-limit-job-{page.viewport_size['width']}")
    page.goto(f"{visit.gateway.url}/dashboard")
    expect(page.locator("main")).to_contain_text("No reset will start 1 job")
    page.goto(f"{visit.gateway.url}/dashboard/budgets")
    card = page.locator(".budget", has_text="tenant acme")
    expect(card).to_contain_text("No reset will start 1 job")
    card.get_by_role("link", name="Edit").click()
    expect(page.locator("main")).to_contain_text("is rejected")
    capture(page, f"over-limit-budget-{page.viewport_size['width']}")


def wait_for_budget(name, estimate, **job_fields):
    job = create_job(NOON, **job_fields)
    defer(job, NOON + timedelta(hours=9), waits_for=name)
    Job.update(estimate=estimate).where(Job.job_id == job.job_id).execute()


@SCREENS
@pytest.mark.parametrize("gateway", [PAID], indirect=True)
def test_only_a_job_that_a_reset_can_start_has_a_next_try(visit, capture):
    wait_for_budget("tenant:acme/day", 5000, tenant="acme", filename="large.pdf")
    wait_for_budget("tenant:acme/day", 3000, tenant="acme", filename="small.pdf")
    set_budget(parse_budget_key("tenant:acme"), Millicredits(4000), initiator="test", now=NOON, zone=BERLIN)

    page = open_page(visit, "service")
    rows = page.locator("#waiting tbody tr")
    expect(rows.filter(has_text="large.pdf").locator("[data-label='Next try']")).to_have_text("None")
    expect(rows.filter(has_text="small.pdf").locator("[data-label='Next try']")).to_have_text("23:20 CET")
    capture(page, "no-next-try")
    headers = {"Authorization": f"Bearer {visit.gateway.token(TokenScope.ADMIN)}"}
    waiting = page.request.get(f"{visit.gateway.url}/v1/limits", headers=headers).json()["waiting"]
    assert sorted(job["at"] is None for job in waiting) == [False, True]


@SCREENS
def test_a_budget_that_has_stopped_work_does_not_forecast_when_it_will(visit, capture):
    set_budget(parse_budget_key("tenant:acme"), Millicredits(100_000), initiator="test", now=NOON, zone=BERLIN)
    spend(95, NOON, tenant="acme")
    wait_for_budget("tenant:acme/day", 500_000, tenant="acme")  # It exceeds the whole limit, and stops no other job.
    page = open_page(visit, "budgets/edit?budget=tenant:acme/day")
    expect(page.locator(".budget")).to_contain_text("spending stops at the limit at about")

    wait_for_budget("tenant:acme/day", 9000, tenant="acme")
    page.reload()

    expect(page.locator(".budget")).to_contain_text("Work has stopped")
    expect(page.locator(".budget")).not_to_contain_text("Forecast")
    capture(page, "stopped-work")
    environment = {"PARSEGATE_URL": visit.gateway.url, "PARSEGATE_TOKEN": visit.gateway.token(TokenScope.ADMIN)}
    output = CliRunner().invoke(cli, ["budget", "show"], env=environment).output
    assert "tenant:acme/day: Work has stopped" in output
    assert "tenant:acme/day: At the current rate" not in output


@SCREENS
def test_the_delivery_of_an_alert_names_its_budget(visit, capture):
    events = ServiceEvents("test", exchange=False)
    with transaction():
        for event_type, budget in ((EventType.THRESHOLD, "tenant:acme/day"), (EventType.EXHAUSTED, "account")):
            events.publish(event_type, budget, {"budget": budget}, NOON, url="https://ops.example/alerts")

    page = open_page(visit, "deliveries")

    rows = page.locator(".deliveries tbody tr")
    expect(rows.filter(has_text="budget.threshold")).to_contain_text("The daily budget of tenant acme")
    expect(rows.filter(has_text="budget.exhausted")).to_contain_text("account's credits")
    capture(page, "alerts")
    environment = {"PARSEGATE_URL": visit.gateway.url, "PARSEGATE_TOKEN": visit.gateway.token(TokenScope.ADMIN)}
    output = CliRunner().invoke(cli, ["webhooks", "deliveries"], env=environment | {"COLUMNS": "200"}).output
    assert "tenant:acme/day" in output
