"""Back and reload never send a form again, and a form returns to the page that it was on."""

import re
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from domain.money.settlement import DriftKind
from domain.wire.messages import QUEUES
from gateway.dashboard import drift_pages
from gateway.dashboard.admin import deliveries
from gateway.dashboard.joblist import page as job_list
from models.admin.tokens import TokenScope
from models.jobs.records import postpone
from models.tables import Job
from tests.browser.day import NOON, budgets, delivery, drifted, taken_job
from tests.browser.forms import DROP
from tests.support.browser_cases import PHONE_AND_DESKTOP
from tests.support.money import create_job

pytestmark = pytest.mark.usefixtures("empty")
PAID = {"LLAMA_CLOUD_API_KEY": "llx-test", "LLAMA_CLOUD_BASE_URL": "http://127.0.0.1:9"}
WITH_KEY = pytest.mark.parametrize("gateway", [PAID], indirect=True)


def open_page(visit, address):
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/{address}")
    return page


def press(page, name):
    with page.expect_navigation():
        page.get_by_role("button", name=name).first.click()


def expect_to_survive(page, heading):
    """Open the page's first document, go back and reload. The page must be the same, and no form must be sent."""
    expect(page.get_by_role("heading", level=1)).to_have_text(heading)
    shown = page.title(), page.locator("main").inner_text()
    methods = set()
    page.on("request", lambda request: methods.add(request.method))
    page.locator("main tbody a").first.click()
    page.locator("#facts-title").wait_for()
    for action in (page.go_back, page.reload, page.reload):
        action()
        assert (page.title(), page.locator("main").inner_text()) == shown
    assert methods == {"GET"}


def upload_with_a_skipped_file(page):
    page.evaluate(DROP, [["one.txt", "One"], ["<img src=x> empty.txt", ""]])
    press(page, "Upload and parse")


def log_in_anew(visit, token):
    tab = visit.page()
    visit.context.clear_cookies()
    tab.goto(f"{visit.gateway.url}/dashboard/upload")
    tab.get_by_label("Token").fill(token)
    press(tab, "Log in")
    return tab


@PHONE_AND_DESKTOP
def test_the_result_of_an_upload_survives(visit, capture):
    page = open_page(visit, "upload")
    upload_with_a_skipped_file(page)
    expect_to_survive(page, "1 of 2 files submitted")
    expect(page.get_by_role("row").filter(has_text="<img src=x> empty.txt")).to_contain_text("Skipped")
    capture(page, "upload-result")


@pytest.mark.parametrize("times", [1, 2])
def test_the_result_of_an_upload_survives_the_skip_link(visit, times):
    page = open_page(visit, "upload")
    upload_with_a_skipped_file(page)
    for _ in range(times):
        page.get_by_role("link", name="Skip to content").press("Enter")
    expect_to_survive(page, "1 of 2 files submitted")

    page.get_by_role("link", name="Skip to content").press("Enter")
    page.reload()
    expect(page.get_by_role("heading", level=1)).to_have_text("1 of 2 files submitted")


def test_the_review_and_the_result_of_a_bulk_action_survive(visit):
    for _ in range(5):
        create_job(NOON)
    page = open_page(visit, "jobs")
    for selected, action, done in (("Cancel", "Cancel 5 jobs", "cancelled"), ("Retry", "Retry 5 jobs", "retried")):
        page.get_by_label("Select all").check()
        press(page, f"{selected} selected")
        expect_to_survive(page, f"{action}?")
        press(page, action)
        expect_to_survive(page, f"5 jobs {done}")
        page.get_by_role("link", name="Back to jobs").click()
    assert Job.select().count() == 10


def test_a_kept_review_can_be_confirmed_after_a_new_login(visit):
    create_job(NOON)
    token = visit.gateway.token(TokenScope.SUBMIT)
    page = log_in_anew(visit, token)
    page.goto(f"{visit.gateway.url}/dashboard/jobs")
    page.get_by_label("Select all").check()
    press(page, "Cancel selected")
    log_in_anew(visit, token)
    page.reload()
    press(page, "Cancel 1 job")
    expect(page.get_by_role("heading", level=1)).to_have_text("1 job cancelled")


def test_another_token_does_not_see_a_kept_result(visit):
    page = open_page(visit, "upload")
    upload_with_a_skipped_file(page)
    log_in_anew(visit, visit.gateway.token(TokenScope.SUBMIT, "other"))
    page.reload()
    expect(page.get_by_role("heading", level=1)).to_have_text("Page no longer available")
    assert "one.txt" not in page.content()


def test_back_does_not_show_a_kept_result_after_a_logout(visit):
    page = open_page(visit, "upload")
    upload_with_a_skipped_file(page)
    press(page, "Log out")
    page.go_back()
    expect(page.get_by_role("heading", level=1)).to_have_text("Log in")
    assert "one.txt" not in page.content() + str(page.evaluate("history.state"))


def test_back_leads_from_a_corrected_form_to_the_form_and_never_to_a_new_token(visit):
    visit.expected.append("status of 422")
    page = open_page(visit, "tokens/new")
    press(page, "Create token")
    page.get_by_label("Name").fill("uploads")
    page.get_by_label("Shared:").check()
    press(page, "Create token")
    secret = page.locator("#secret").inner_text()
    page.get_by_role("link", name="Done").click()
    for _ in range(2):
        page.go_back()
        expect(page.get_by_role("button", name="Create token")).to_be_visible()
        assert secret not in page.content() + str(page.evaluate("history.state"))


@WITH_KEY
def test_the_forms_of_status_return_to_its_later_page(visit):
    visit.expected.append("status of 422")
    for number in range(53):
        postpone(create_job(NOON, filename=f"waiting-{number}.pdf"), NOON, message="The provider returned HTTP 503.")
    page = open_page(visit, "service?waiting_page=2")
    for value, notices in (("10/2", 1), ("plenty", 0)):
        page.get_by_label("New limit").fill(value)
        press(page, "Set limit")
        expect(page.locator("#waiting .file")).to_have_count(3)
        expect(page.locator(".notice")).to_have_count(notices)
    page.get_by_label("Local parser only").check()
    press(page, "Save mode")
    press(page, "Switch to the local parser")
    expect(page).to_have_url(re.compile(r"/service\?waiting_page=2&done=mode$"))


@WITH_KEY
def test_the_review_and_its_result_lead_back_to_status(visit):
    for number in range(22):
        taken_job(filename=f"taken-{number}.pdf")
    page = open_page(visit, "service?taken_page=2")
    status = page.url
    for link in ("Go back", "Back to the status"):
        press(page, "Parse 22 documents")
        page.get_by_role("link", name=link).click()
        expect(page).to_have_url(status)
    press(page, "Parse 22 documents")
    press(page, "Parse 22 jobs")
    page.get_by_role("link", name="Back to the status").click()
    expect(page).to_have_url(status)


def test_a_bulk_action_leads_back_to_the_older_jobs(visit, monkeypatch):
    monkeypatch.setattr(job_list, "PAGE_SIZE", 1)
    create_job(NOON, filename="new.pdf")
    create_job(NOON - timedelta(hours=1), filename="old.pdf")
    page = open_page(visit, "jobs?q=pdf")
    page.get_by_role("link", name="Older jobs").click()
    page.get_by_label("Select old.pdf").check()
    press(page, "Cancel selected")
    press(page, "Cancel 1 job")
    page.get_by_role("link", name="Back to jobs").click()
    expect(page.locator(".jobs .file")).to_have_text("old.pdf")
    expect(page.get_by_label("Name or id")).to_have_value("pdf")


def test_resending_stays_among_the_older_deliveries(visit, monkeypatch):
    monkeypatch.setattr(deliveries, "PAGE_SIZE", 1)
    old = delivery(create_job(NOON), "https://app.example/hook", NOON - timedelta(hours=1))
    delivery(create_job(NOON), "https://app.example/hook")
    page = open_page(visit, "deliveries")
    page.get_by_role("link", name="Older deliveries").click()
    press(page, "Resend")
    expect(page.locator(".notice")).to_be_visible()
    expect(page.locator(f"#delivery-{old}")).to_be_visible()


def test_explaining_returns_to_the_older_discrepancies(visit, monkeypatch):
    monkeypatch.setattr(drift_pages, "MAX_DRIFTS", 2)
    budgets(NOON)
    for _ in range(4):
        drifted(NOON, DriftKind.UNDER_PRICE, 10, 5)
    page = open_page(visit, "drifts")
    page.get_by_role("link", name="Older discrepancies").click()
    page.get_by_role("link", name="Explain discrepancy 2").click()
    page.get_by_role("textbox", name="Explanation").fill("See the invoice")
    press(page, "Save")
    expect(page.locator(".drifts tbody tr")).to_have_id("drift-1")


def test_dropping_a_dead_letter_keeps_the_longer_list(visit, dead_queues):
    for number in range(3):
        dead_queues.add_dead_letter(next(iter(QUEUES)), b"not JSON %d" % number, "unreadable")
    page = open_page(visit, "dead-letters?limit=1000")
    press(page, "Replay")
    press(page, "Drop")
    expect(page).to_have_url(re.compile(r"\?limit=1000&done=dropped$"))
