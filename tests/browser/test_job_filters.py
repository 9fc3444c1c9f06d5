"""The job list's filters and Usage's count of jobs in a real browser."""

from datetime import timedelta

import pytest
from playwright.sync_api import expect

from domain.job.states import JobState
from models.storage.erasures import open_erasure
from models.tables import Job
from tests.browser.day import NOON, failed_job
from tests.support.browser_cases import BOTH_WAYS
from tests.support.money import create_job

pytestmark = pytest.mark.usefixtures("empty")


def open_page(visit, address):
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/{address}")
    return page


def test_after_back_the_fields_agree_with_the_rows(visit):
    create_job(NOON, filename="MÜLLER Vertrag.pdf")
    create_job(NOON, filename="Договор.pdf")
    page = open_page(visit, "jobs?q=müller&since=2026-11-01")
    page.get_by_label("Name or id").fill("договор")
    page.get_by_label("State").select_option("received")
    page.get_by_label("From").fill("2026-11-02")
    page.get_by_role("button", name="Search").click()
    expect(page.locator(".jobs tbody")).to_contain_text("Договор")
    page.go_back()
    expect(page.locator(".jobs tbody")).to_contain_text("MÜLLER")
    expect(page.get_by_label("Name or id")).to_have_value("müller")
    expect(page.get_by_label("State")).to_have_value("")
    expect(page.get_by_label("From")).to_have_value("2026-11-01")


def test_after_back_the_period_agrees_with_the_usage(visit):
    page = open_page(visit, "overview?since=2026-11-01")
    page.get_by_label("From").fill("2026-11-02")
    page.get_by_role("button", name="Show").click()
    page.wait_for_url("**since=2026-11-02**")
    page.go_back()
    expect(page.get_by_label("From")).to_have_value("2026-11-01")


def test_a_page_that_the_browser_kept_resets_its_filter(visit):
    page = open_page(visit, "jobs?q=first")
    page.get_by_label("Name or id").fill("second")
    # Playwright turns the back-forward cache off.
    page.evaluate("dispatchEvent(new PageTransitionEvent('pageshow', {persisted: true}))")
    expect(page.get_by_label("Name or id")).to_have_value("first")


def test_back_to_jobs_keeps_the_filters(visit):
    create_job(NOON, filename="a&b.pdf", tenant="acme")
    page = open_page(visit, "jobs?q=a%26b&tenant=acme")
    filtered = page.url
    job_link = page.get_by_role("link", name="a&b.pdf")
    back = page.get_by_role("link", name="Back to jobs")
    with visit.context.expect_page() as opened:
        job_link.click(modifiers=["ControlOrMeta"])
    expect(opened.value.get_by_role("link", name="Back to jobs")).to_have_attribute("href", filtered)
    opened.value.close()

    job_link.click()
    with page.expect_response(page.url):  # a live update
        expect(back).to_have_attribute("href", filtered)
    page.wait_for_function("() => !document.querySelector('.htmx-request')")
    expect(back).to_have_attribute("href", filtered)
    page.get_by_role("button", name="Cancel job").click()
    page.wait_for_url("**done=cancelled")
    back.click()
    expect(page).to_have_url(filtered)

    page.get_by_role("link", name="Parsegate", exact=True).click()
    job_link.click()
    back.click()
    expect(page).to_have_url(f"{visit.gateway.url}/dashboard/jobs")


def test_the_failed_tab_has_rejected_jobs_too(visit):
    failed_job(NOON)
    rejected = failed_job(NOON - timedelta(minutes=1))
    Job.update(state=JobState.REJECTED).where(Job.job_id == rejected.job_id).execute()
    create_job(NOON)
    page = open_page(visit, "jobs")
    page.get_by_role("link", name="Failed", exact=True).click()
    expect(page.locator(".jobs td.state")).to_have_text(["Failed", "Rejected"])
    page.get_by_role("button", name="Search").click()
    page.wait_for_url("**q=**")
    expect(page.locator(".jobs td.state")).to_have_text(["Failed", "Rejected"])


@BOTH_WAYS
@pytest.mark.parametrize("name", ["jobs", "overview"])
def test_from_after_to_is_pointed_out(visit, name, capture):
    visit.expected += ["status of 400", "status of 422"]
    page = open_page(visit, f"{name}?since=2026-11-24&until=2026-11-23")
    expect(page.get_by_role("alert")).to_contain_text("From is after To")
    capture(page, "reversed")
    page.get_by_label("To", exact=True).fill("2026-11-24")
    page.get_by_label("To", exact=True).press("Enter")
    expect(page.get_by_role("alert")).to_have_count(0)


@BOTH_WAYS
def test_usage_counts_deleted_documents_apart(visit, capture):
    failed_job(NOON)
    deleted = failed_job(NOON)
    open_erasure(deleted.document_id, initiator="t", why="asked", now=NOON, instance="t", exchange=False)
    page = open_page(visit, "overview")
    expect(page.locator("#submitted .big")).to_have_text("2")
    expect(page.locator("#submitted li")).to_have_text(["1 Failed", "1 Deleted"])
    capture(page, "deleted")


def test_search_ignores_accents_apostrophes_and_word_order_and_takes_the_start_of_an_id(visit):
    job = create_job(NOON, filename="John’s Résumé.pdf")
    create_job(NOON, filename="letter.pdf")
    page = open_page(visit, "jobs")
    for text in ("resume", "john's", "pdf resume john", job.job_id.hex[:6]):
        page.get_by_label("Name or id").fill(text)
        with page.expect_navigation():
            page.get_by_role("button", name="Search").click()
        expect(page.locator(".jobs tbody .file")).to_have_text(["John’s Résumé.pdf"])
