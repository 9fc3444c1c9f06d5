"""What the screens say where a page could otherwise mislead, on a desktop and a phone."""

from datetime import timedelta
from uuid import uuid4

import pytest
from playwright.sync_api import expect

from tests.browser.day import NOON, complete_job, failed_job, failing_delivery
from tests.support.browser_cases import BOTH_WAYS
from tests.support.money import create_job, defer

pytestmark = pytest.mark.usefixtures("empty")


def open_page(visit, path):
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/{path}")
    return page


def waiting_job():
    job = create_job(NOON, tenant="acme")
    defer(job, NOON + timedelta(hours=9), waits_for="tenant:acme/day")
    return job


@BOTH_WAYS
def test_cancelling_a_job_that_has_just_ended_leads_to_the_job(visit):
    job = create_job(NOON, filename="late.pdf")
    page = open_page(visit, f"jobs/{job.job_id}")

    def end_first(route):
        complete_job(job, NOON, bought=1)
        route.continue_()

    page.route("**/cancel", end_first)
    page.get_by_role("button", name="Cancel job").click()

    expect(page.locator(".warning[role=status]")).to_contain_text("not cancelled")
    expect(page.get_by_role("heading", level=1)).to_have_text("late.pdf")


def test_an_error_page_has_plain_words(visit):
    visit.expected.append("status of 404")
    page = open_page(visit, "nowhere")
    expect(page.get_by_role("heading", level=1)).to_have_text("Not found")
    expect(page.locator("#detail")).to_contain_text("no page at this address")

    job_id = uuid4()
    page.goto(f"{visit.gateway.url}/dashboard/jobs/{job_id}")
    expect(page.locator("#detail")).to_contain_text(str(job_id))


def test_a_budget_for_each_tenant_asks_for_no_name(visit):
    page = open_page(visit, "budgets/new")
    expect(page.get_by_label("Name or id")).to_be_visible()
    page.get_by_label("Each tenant").check()
    expect(page.get_by_label("Name or id")).to_be_hidden()


def test_files_that_are_dragged_onto_the_job_list_get_the_warning_of_local_mode(visit):
    page = open_page(visit, "jobs")
    files = page.evaluate_handle("""() => {
        const files = new DataTransfer();
        files.items.add(new File(["text"], "a.txt"));
        return files;
    }""")
    page.dispatch_event("main", "dragover", {"dataTransfer": files})
    expect(page.get_by_text("will not be sent to LlamaParse")).to_be_visible()


def test_status_says_that_a_job_waits_for_a_budget(visit):
    waiting_job()
    page = open_page(visit, "service")
    expect(page.locator("[data-label='Waiting for']")).to_have_text("Room in a budget")


def test_a_waiting_job_shows_its_start_apart_from_its_place(visit):
    page = open_page(visit, f"jobs/{waiting_job().job_id}")
    expect(page.locator(".summary div", has_text="Jobs ahead").locator("dd")).to_have_text("0")
    expect(page.locator(".summary div", has_text="Expected start").locator("dd")).to_have_text("23:20 CET")


def test_the_job_list_names_the_tenant_and_the_budget_that_it_shows(visit):
    waiting_job()
    page = open_page(visit, "jobs?tenant=acme&budget=tenant:acme/day")
    expect(page.locator(".live")).to_contain_text("Showing tenant acme.")
    expect(page.locator("#budget-filter")).to_contain_text("the daily budget of tenant acme")


@BOTH_WAYS
def test_the_review_of_a_retry_says_why_the_job_ended(visit, capture):
    page = open_page(visit, f"jobs/{failed_job().job_id}/retry")
    expect(page.locator("#last-outcome")).to_contain_text("protected by a password")
    capture(page, "retry-cause")


def test_the_timeline_shows_a_callback_that_keeps_failing(visit):
    job = failed_job()
    failing_delivery(job, "https://app.example/hook")
    page = open_page(visit, f"jobs/{job.job_id}")
    expect(page.locator("#timeline")).to_contain_text("not delivered yet: The endpoint returned HTTP 503.")
