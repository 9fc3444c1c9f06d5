"""What an open page shows after something has changed elsewhere."""

from datetime import timedelta

import pytest
from playwright.sync_api import expect

from domain.settings import Mode
from gateway.dashboard.admin import deliveries
from gateway.dashboard.joblist import page as job_list
from models.admin.runtime_settings import set_mode
from models.outbox.deliveries import mark_delivered, mark_failed
from tests.browser.day import NOON, failing_delivery
from tests.support.browser_cases import PHONE_AND_DESKTOP
from tests.support.money import create_job

pytestmark = pytest.mark.usefixtures("empty")
HOOK = "https://app.example/hook"
EARLIER = NOON - timedelta(hours=1)
PAID = {"LLAMA_CLOUD_API_KEY": "llx-test", "LLAMA_CLOUD_BASE_URL": "http://127.0.0.1:9"}
UPDATE_MS = 15_000


def open_page(visit, address):
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/{address}")
    return page


def test_a_later_page_of_deliveries_shows_that_an_event_has_arrived(visit, monkeypatch):
    monkeypatch.setattr(deliveries, "PAGE_SIZE", 1)
    old = failing_delivery(create_job(NOON), HOOK, EARLIER)
    failing_delivery(create_job(NOON), HOOK)
    page = open_page(visit, "deliveries")
    page.get_by_role("link", name="Older deliveries").click()
    outcome = page.locator(f"#delivery-{old} .tag")
    expect(outcome).to_have_text("Failing")

    mark_delivered(old, NOON)

    expect(outcome).to_have_text("Delivered", timeout=UPDATE_MS)


def test_a_later_page_of_jobs_shows_that_a_job_has_ended(visit, monkeypatch):
    monkeypatch.setattr(job_list, "PAGE_SIZE", 1)
    old = create_job(EARLIER)
    create_job(NOON)
    page = open_page(visit, "jobs")
    page.get_by_role("link", name="Older jobs").click()
    expect(page.locator(f"#job-{old.job_id}")).to_be_visible()

    visit.gateway.client().post(f"/v1/documents/{old.job_id}/cancel").raise_for_status()

    expect(page.locator(f"#job-{old.job_id}")).to_contain_text("Cancelled", timeout=UPDATE_MS)


@PHONE_AND_DESKTOP
def test_sending_most_failing_events_is_no_error(visit, capture):
    first = failing_delivery(create_job(NOON), HOOK, EARLIER)
    failing_delivery(create_job(NOON), HOOK, EARLIER)
    page = open_page(visit, "deliveries")
    with page.expect_navigation():
        page.locator(f"#delivery-{first}").get_by_role("button").click()
    mark_failed(first, "The endpoint returned HTTP 503.", now=NOON, due_at=NOON + timedelta(hours=1))

    page.get_by_role("button", name="Send all now").click()

    expect(page.locator(".warning[role=status]")).to_contain_text("Queued 1 of 2 events")
    expect(page.locator("#fault")).to_have_count(0)
    capture(page, "queued-some")


@pytest.mark.parametrize("gateway", [PAID], indirect=True)
def test_the_choice_of_mode_follows_a_switch_until_it_is_touched(visit):
    page = open_page(visit, "service")
    chosen = page.locator("[name=mode]:checked")
    expect(chosen).to_have_value("real")

    set_mode(Mode.LOCAL, Mode.REAL, initiator="colleague", now=NOON)
    expect(chosen).to_have_value("mock", timeout=UPDATE_MS)

    page.locator("[name=mode][value=hybrid]").check()
    set_mode(Mode.REAL, Mode.REAL, initiator="colleague", now=NOON)
    expect(page.locator("#mode")).to_have_attribute("data-code", "real", timeout=UPDATE_MS)
    expect(chosen).to_have_value("hybrid")
