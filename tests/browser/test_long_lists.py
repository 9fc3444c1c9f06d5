"""Every row of a long list can be reached, and a failure's advice can be read, in a real browser."""

from datetime import timedelta

import pytest
from playwright.sync_api import expect

from domain.wire.messages import QUEUES
from models.admin.rejected_webhooks import Rejection, record_rejections
from models.db.database import transaction
from models.jobs.records import postpone
from models.outbox import endpoints
from models.tables import Job
from tests.browser.day import NOON, budgets, complete_job, failed_job, spend, taken_job
from tests.support.browser_cases import BOTH_WAYS
from tests.support.money import create_job

pytestmark = pytest.mark.usefixtures("empty")
PAID = {"LLAMA_CLOUD_API_KEY": "llx-test", "LLAMA_CLOUD_BASE_URL": "http://127.0.0.1:9"}


def open_page(visit, address):
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/{address}")
    return page


def read_both_pages(page, section, rows):
    """Follow Next and Previous, and return the texts of the two pages' rows."""
    links, texts = page.locator(f"{section} .pages a"), page.locator(f"{section} {rows}")
    first = texts.all_inner_texts()
    links.click()
    expect(links).to_contain_text("Previous")
    second = texts.all_inner_texts()
    links.click()
    expect(links).to_contain_text("Next")
    assert texts.all_inner_texts() == first
    assert set(first).isdisjoint(second)
    return first, second


@BOTH_WAYS
def test_usage_and_budgets_lead_to_the_tenants_that_they_leave_out(visit, capture):
    budgets(NOON)
    for number in range(1, 23):
        spend(100 - number, NOON, tenant=f"tenant-{number}")
    page = open_page(visit, "budgets")
    page.get_by_role("link", name="2 others").click()
    expect(page.locator("#by-tenant tbody a")).to_have_text(["tenant-21", "tenant-22"])
    capture(page, "usage-second-page")
    page.get_by_role("link", name="Previous").click()
    expect(page.locator("#by-tenant tbody a")).to_have_count(20)
    expect(page.get_by_label("From")).to_have_value("2026-11-24")
    page.get_by_role("link", name="Next").click()
    expect(page.locator("#by-tenant tbody a")).to_have_count(2)


def test_every_failing_receiver_can_be_reached(visit):
    with transaction():
        for number in range(52):
            endpoints.record_failure("acme", f"https://app.example/{number}", "HTTP 503", NOON)
    page = open_page(visit, "deliveries?state=failed")
    first, second = read_both_pages(page, "#receivers", "code")
    assert (len(first), len(second)) == (50, 2)
    assert "state=failed" in page.url


@BOTH_WAYS
def test_status_leads_to_every_waiting_job_and_fallback_result(visit, capture):
    for number in range(22):
        complete_job(create_job(NOON, filename=f"fallback-{number}.pdf"), NOON, local=1)
    Job.update(provenance="mock", in_local_mode=False).execute()
    for number in range(53):
        postpone(create_job(NOON, filename=f"waiting-{number}.pdf"), NOON, message="The provider returned HTTP 503.")
    page = open_page(visit, "service")
    assert [len(names) for names in read_both_pages(page, "#fallbacks", ".file")] == [20, 2]
    assert [len(names) for names in read_both_pages(page, "#waiting", ".file")] == [50, 3]
    page.get_by_role("link", name="Next waiting jobs").click()
    expect(page.locator("#waiting .file")).to_have_count(3)
    capture(page, "status-pages")


def test_a_later_page_of_status_stays_when_it_refreshes(visit):
    for number in range(22):
        complete_job(create_job(NOON, filename=f"fallback-{number}.pdf"), NOON, local=1)
    Job.update(provenance="mock", in_local_mode=False).execute()
    for number in range(53):
        postpone(create_job(NOON, filename=f"waiting-{number}.pdf"), NOON, message="The provider returned HTTP 503.")
    page = open_page(visit, "service?fallbacks_page=2&waiting_page=2")
    postpone(create_job(NOON, filename="later.pdf"), NOON, message="The provider returned HTTP 503.")
    expect(page.locator("#waiting .file")).to_have_count(4, timeout=15_000)
    expect(page.locator("#fallbacks .file")).to_have_count(2)


def test_every_rejected_webhook_can_be_reached(visit):
    route = "/webhooks/llamaparse/{job_id}"
    record_rejections([Rejection(NOON, route, "signature_wrong", f"job-{number}", []) for number in range(101)])
    page = open_page(visit, "webhooks")
    assert [len(jobs) for jobs in read_both_pages(page, "#rejected", "[data-label=Job]")] == [100, 1]


def test_a_page_beyond_the_end_shows_the_last_one(visit):
    with transaction():
        endpoints.record_failure("acme", "https://app.example/hook", "HTTP 503", NOON)
    page = open_page(visit, "deliveries?receivers_page=3")
    expect(page.locator("#receivers code")).to_have_count(1)
    expect(page.locator("#receivers .pages")).to_have_count(0)


@BOTH_WAYS
@pytest.mark.parametrize("address", ["jobs", "../dashboard"], ids=["jobs", "home"])
def test_a_failures_advice_is_shown_whole(visit, capture, address):
    advice = "The PDF is protected by a password. " * 4 + "Remove the password, and upload the file again."
    failed_job(NOON - timedelta(minutes=1), filename="a.pdf")
    Job.update(message=advice).execute()
    page = open_page(visit, address)
    note = page.locator(".problem", has_text=advice)
    assert note.evaluate("note => note.scrollWidth <= note.clientWidth && note.scrollHeight <= note.clientHeight")
    assert note.bounding_box()["width"] > 200
    capture(page, "advice")


def test_dead_letters_lead_to_those_that_they_leave_out(visit, dead_queues):
    for number in range(102):
        dead_queues.add_dead_letter(next(iter(QUEUES)), b"not JSON %d" % number, "unreadable")
    page = open_page(visit, "dead-letters")
    expect(page.locator(".letters li")).to_have_count(100)
    page.get_by_role("link", name="Show more").click()
    expect(page.locator(".letters li")).to_have_count(102)
    expect(page.get_by_role("link", name="Show more")).to_have_count(0)


@pytest.mark.parametrize("gateway", [PAID], indirect=True)
def test_status_leads_to_every_job_that_a_switch_took(visit):
    for number in range(22):
        taken_job(filename=f"taken-{number}.pdf")
    page = open_page(visit, "service")
    assert [len(names) for names in read_both_pages(page, "#taken", ".file")] == [20, 2]
    page.get_by_role("link", name="Next documents").click()
    expect(page.locator("#taken .file")).to_have_count(2)
    expect(page.locator("#taken button")).to_have_text("Parse 22 documents with LlamaParse")
