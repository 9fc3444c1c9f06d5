"""What a browser does with a page that was opened before its session ended."""

from urllib.parse import urlencode

import pytest
from playwright.sync_api import expect

from domain.job.documents import ParsedPage
from models.admin.tokens import TokenScope
from tests.browser.day import NOON
from tests.support.gateway_harness import complete
from tests.support.money import create_job


def log_in_again(visit, page):
    page.get_by_label("Token").fill(visit.gateway.token(TokenScope.ADMIN))
    page.get_by_role("button", name="Log in").click()


def open_without_updates(visit, path):
    """Open a page whose live updates cannot notice the end of the session first."""
    page = visit.log_in()
    page.add_init_script("document.addEventListener('htmx:before:request', (event) => event.preventDefault())")
    page.goto(f"{visit.gateway.url}{path}")
    return page


def job_path(visit):
    files = {"file": ("Größe.pdf", b"%PDF-1.7")}
    job_id = visit.gateway.client().post("/v1/documents", files=files).json()["job_id"]
    complete(visit.gateway, job_id, [ParsedPage(1, "# Result", "Result")])
    visit.expected.append("404")  # The file has no preview.
    return f"/dashboard/jobs/{job_id}"


@pytest.mark.parametrize(
    ("link", "name"), [("Markdown", "Größe.md"), ("Original", "Größe.pdf"), ("Export CSV", ".csv")]
)
def test_download_asks_for_a_login_and_then_works(visit, link, name):
    page = open_without_updates(visit, "/dashboard/overview?since=2026-11-01" if name == ".csv" else job_path(visit))
    path = page.url.partition("?")[0]
    downloads = []
    page.on("download", lambda download: downloads.append(download))
    visit.context.clear_cookies()
    page.get_by_role("link", name=link).first.click()
    expect(page.get_by_role("alert")).to_contain_text("nothing was downloaded")
    log_in_again(visit, page)
    page.wait_for_url(lambda url: url.partition("?")[0] == path)
    assert downloads == []
    with page.expect_download() as download:
        page.get_by_role("link", name=link).first.click()
    assert download.value.suggested_filename.endswith(name)
    assert b"Log in" not in download.value.path().read_bytes()


@pytest.mark.parametrize("size", [10, 40_000_000])
def test_upload_says_that_nothing_was_uploaded(visit, tmp_path, size):
    (tmp_path / "a.txt").write_bytes(b"a" * size)
    page = open_without_updates(visit, "/dashboard/upload")
    page.get_by_label("Files").set_input_files(tmp_path / "a.txt")
    visit.context.clear_cookies()
    page.get_by_role("button", name="Upload and parse").click()
    expect(page.get_by_role("alert")).to_contain_text("nothing was uploaded")
    log_in_again(visit, page)
    expect(page).to_have_url(f"{visit.gateway.url}/dashboard/upload")


def test_other_form_says_that_nothing_was_changed(visit):
    page = open_without_updates(visit, f"{job_path(visit)}/delete")
    address = page.url
    visit.context.clear_cookies()
    page.locator("main form button").click()
    expect(page.get_by_role("alert")).to_contain_text("nothing was changed")
    log_in_again(visit, page)
    expect(page).to_have_url(address)


@pytest.mark.parametrize("search", ["a.pdf", 'Договор "5*" & 1+1%'])
def test_login_leads_back_to_the_search(visit, search):
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/jobs?{urlencode({'q': search})}")
    visit.context.clear_cookies()
    page.reload()
    log_in_again(visit, page)
    expect(page.locator("input[name=q]").first).to_have_value(search)


def test_live_update_leads_to_the_login_and_back_to_the_filter(visit):
    create_job(NOON, tenant="acme.eu")
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/jobs?tenant=acme.eu")
    visit.context.clear_cookies()
    log_in_again(visit, page)
    expect(page).to_have_url(f"{visit.gateway.url}/dashboard/jobs?tenant=acme.eu")
