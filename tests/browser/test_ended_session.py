"""What a browser does with a page that was opened before its session ended."""

from urllib.parse import urlencode

import pytest
from playwright.sync_api import expect

from domain.job.documents import ParsedPage
from models.admin.tokens import TokenScope
from models.tables import Job
from tests.browser.day import NOON
from tests.browser.forms import DROP
from tests.support.browser_cases import PHONE_AND_DESKTOP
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


def choose_options(page):
    page.get_by_label("Tier").select_option("fast")
    page.get_by_label("Pay for").select_option("auto")
    page.get_by_label("Encoding").fill("windows-1252")


def expect_login_and_then_the_options(visit, page):
    expect(page.get_by_role("alert")).to_contain_text("nothing was uploaded", timeout=15_000)
    log_in_again(visit, page)
    expect_the_options(page)


def expect_the_options(page):
    expect(page.get_by_role("heading", level=1)).to_have_text("Upload documents")
    expect(page.get_by_label("Tier")).to_have_value("fast")
    expect(page.get_by_label("Pay for")).to_have_value("auto")
    expect(page.get_by_label("Encoding")).to_have_value("windows-1252")


def log_out_in_another_tab(visit):
    tab = visit.page()
    tab.goto(f"{visit.gateway.url}/dashboard/upload")
    tab.get_by_role("button", name="Log out").click()
    tab.wait_for_url("**/login")
    return tab


def log_in_with(page, token):
    page.get_by_label("Token").fill(token)
    page.get_by_role("button", name="Log in").click()
    page.get_by_role("button", name="Log out").wait_for()


def test_live_update_says_that_dropped_files_were_not_uploaded(visit):
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/jobs")
    page.evaluate(DROP, [["one.txt", "One"], ["two.txt", "Two"]])
    choose_options(page)
    log_out_in_another_tab(visit)
    page.bring_to_front()
    expect_login_and_then_the_options(visit, page)


def test_upload_checks_the_session_before_it_sends_a_file(visit):
    page = open_without_updates(visit, "/dashboard/upload")
    page.evaluate(DROP, [["one.txt", "One"]])
    choose_options(page)
    log_out_in_another_tab(visit)
    posted = []
    page.on("request", lambda request: request.method == "POST" and posted.append(request.url))
    page.get_by_role("button", name="Upload and parse").click()
    expect_login_and_then_the_options(visit, page)
    assert posted == [f"{visit.gateway.url}/dashboard/login"]


def test_upload_keeps_its_options_if_the_session_ends_after_that_check(visit):
    def answer_and_end_session(route):
        response = route.fetch()
        visit.context.clear_cookies()
        route.fulfill(response=response)

    page = open_without_updates(visit, "/dashboard/upload")
    page.evaluate(DROP, [["one.txt", "One"]])
    choose_options(page)
    page.route("**/dashboard/upload", answer_and_end_session, times=1)
    page.get_by_role("button", name="Upload and parse").click()
    expect_login_and_then_the_options(visit, page)


@pytest.mark.parametrize("visit", [{"java_script_enabled": False}], indirect=True)
@pytest.mark.parametrize("size", [10, 40_000_000])
def test_upload_without_scripts_says_that_nothing_was_uploaded(visit, tmp_path, size):
    (tmp_path / "a.txt").write_bytes(b"a" * size)
    page = open_without_updates(visit, "/dashboard/upload")
    page.get_by_label("Files").set_input_files(tmp_path / "a.txt")
    visit.context.clear_cookies()
    page.get_by_role("button", name="Upload and parse").click()
    expect(page.get_by_role("alert")).to_contain_text("nothing was uploaded")
    log_in_again(visit, page)
    expect(page).to_have_url(f"{visit.gateway.url}/dashboard/upload")


@pytest.mark.parametrize("is_same_token", [True, False])
def test_after_a_new_login_the_chosen_files_are_sent_only_for_the_same_token(visit, empty, is_same_token):
    token = visit.gateway.token(TokenScope.SUBMIT)
    page = visit.page()
    page.goto(f"{visit.gateway.url}/dashboard/upload")
    log_in_with(page, token)
    page.evaluate(DROP, [["one.txt", "One"]])
    choose_options(page)
    next_token = token if is_same_token else visit.gateway.token(TokenScope.SUBMIT, "other")
    log_in_with(log_out_in_another_tab(visit), next_token)
    visit.expected.append("status of 403")

    page.get_by_role("button", name="Upload and parse").click()

    if is_same_token:
        expect(page.get_by_role("heading", level=1)).to_have_text("one.txt")
    else:
        page.get_by_role("link", name="Open the form again").click()
        expect_the_options(page)
    assert Job.select().count() == is_same_token


@PHONE_AND_DESKTOP
@pytest.mark.parametrize("way", ["link", "reload"])
def test_a_form_of_an_earlier_login_works_once_it_is_opened_again(visit, capture, way):
    page = open_without_updates(visit, f"/dashboard/jobs/{create_job(NOON).job_id}")
    log_in_with(log_out_in_another_tab(visit), visit.gateway.token(TokenScope.ADMIN))
    visit.expected.append("status of 403")
    page.get_by_role("button", name="Cancel job").click()
    expect(page.locator("#detail")).to_contain_text("nothing was done")
    capture(page, "earlier-login")

    if way == "link":
        page.get_by_role("link", name="Open the form again").click()
    else:
        page.reload()
    page.get_by_role("button", name="Cancel job").click()

    expect(page.get_by_role("status").first).to_have_text("Job cancelled.")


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
