"""Deleting a document in a real browser."""

from datetime import timedelta

import pytest
from playwright.sync_api import expect

from models.admin.tokens import TokenScope
from models.tables import Attempt, Document, SentFile, UploadFile
from tests.browser.day import LONG_NAME, NOON, complete_job
from tests.support.browser_cases import BOTH_WAYS
from tests.support.money import add_attempt, create_job

pytestmark = pytest.mark.usefixtures("empty")


def open_delete_page(page, name):
    page.get_by_role("link", name=name).click()
    page.get_by_role("link", name="Delete document").click()
    page.wait_for_url("**/delete")


@BOTH_WAYS
def test_the_sdks_files_are_named_and_deleted_on_request(visit, capture):
    app, content = visit.gateway.client(TokenScope.SUBMIT), b"The salaries of 2026."
    app.post("/v1/documents", files={"file": ("salaries.txt", content)}).raise_for_status()
    for name in ("salaries (1).txt", LONG_NAME):
        app.post("/api/v1/beta/files", files={"file": (name, content)}, data={"purpose": "parse"}).raise_for_status()
    page = visit.log_in()
    user = visit.driver(page)
    page.goto(f"{visit.gateway.url}/dashboard/jobs")
    open_delete_page(page, "salaries.txt")
    expect(page.locator("#uploaded-files .file")).to_have_count(2)
    expect(page.locator("#uploaded-files")).to_contain_text(LONG_NAME)
    capture(page, "delete-with-files")

    user.tick(page.get_by_label("Also delete 2 uploaded files"))
    user.press(page.get_by_role("button", name="Delete document"))

    expect(page.locator(".notice")).to_contain_text("uploaded files deleted")
    assert UploadFile.select().count() == 0


def test_deleting_from_a_filtered_list_returns_to_it(visit):
    for name in ("a&b 1.pdf", "a&b 2.pdf", "other.pdf"):
        create_job(NOON, filename=name, tenant="acme")
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/jobs?q=a%26b&tenant=acme")
    for name, left in (("a&b 1.pdf", ["a&b 2.pdf"]), ("a&b 2.pdf", [])):
        open_delete_page(page, name)
        page.get_by_role("button", name="Delete document").click()
        expect(page).to_have_url(f"{visit.gateway.url}/dashboard/jobs?q=a%26b&tenant=acme&done=deleted")
        expect(page.locator(".jobs tbody .file")).to_have_text(left)


def job_of(name, sha256, minutes_ago, *, upload=None):
    """A completed job. `upload` is None, or whether the provider acknowledged the job's upload."""
    at = NOON - timedelta(minutes=minutes_ago)
    job = create_job(at, filename=name)
    complete_job(job, at, bought=1)
    Document.update(raw_sha256=sha256).where(Document.document_id == job.document_id).execute()
    if upload is not None:
        SentFile.create(job=job.job_id, sha256=sha256, sent_at=at, last_sent_at=at)
    if upload:
        attempt = add_attempt(job, 1000, at)
        Attempt.update(provider_date=at).where(Attempt.attempt_id == attempt.attempt_id).execute()


@BOTH_WAYS
def test_a_file_stays_sent_when_its_first_job_is_deleted(visit, capture):
    job_of("first.pdf", "a" * 64, 4, upload=True)
    job_of("repeat.pdf", "a" * 64, 3)
    job_of("cut-off.pdf", "b" * 64, 2, upload=False)
    job_of("local.pdf", "c" * 64, 1)
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/jobs?sent=yes")
    open_delete_page(page, "first.pdf")
    page.get_by_role("button", name="Delete document").click()

    expect(page.locator(".jobs tbody a")).to_have_text(["cut-off.pdf", "repeat.pdf", "Deleted document"])
    expect(page.locator(".jobs .sent")).to_contain_text(["may not have arrived", "A deleted job sent", "Its copy"])
    expect(page.locator(".jobs tbody input")).to_have_count(2)
    capture(page, "sent-files")
    open_delete_page(page, "repeat.pdf")
    expect(page.locator("#sent")).to_contain_text("sent the same file")
    capture(page, "delete-repeat")
    page.goto(f"{visit.gateway.url}/dashboard/jobs?sent=no")
    expect(page.locator(".jobs tbody a")).to_have_text(["local.pdf"])
