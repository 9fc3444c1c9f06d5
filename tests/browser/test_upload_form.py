"""The upload form after Back, an ended session and a failed connection."""

import pytest
from playwright.sync_api import expect

from models.admin.tokens import TokenScope
from models.tables import Job
from tests.browser.forms import DROP

pytestmark = pytest.mark.usefixtures("empty")
PAGES = pytest.mark.parametrize("path", ["upload", "jobs"])


def open_form(visit, path="upload"):
    page = visit.log_in()
    page.add_init_script("document.addEventListener('htmx:before:request', (event) => event.preventDefault())")
    page.goto(f"{visit.gateway.url}/dashboard/{path}")
    return page


def choose_files(page, folder, *names):
    page.locator("#order").evaluate("order => order.hidden = false")
    for name in names:
        (folder / name).write_text(name)
    page.get_by_label("Files").set_input_files([folder / name for name in names])


def send(page):
    page.get_by_role("button", name="Upload and parse").click()


def submitted():
    return sorted(job.document.filename for job in Job.select())


@PAGES
def test_back_from_the_login_keeps_the_tier_and_the_routing(visit, path):
    page = open_form(visit, path)
    page.evaluate(DROP, [["one.txt", "One"]])
    page.get_by_label("Tier").select_option("fast")
    page.get_by_label("Pay for").select_option("auto")
    visit.context.clear_cookies()
    send(page)
    expect(page.get_by_role("alert")).to_contain_text("session has ended")

    page.go_back()
    page.get_by_label("Token").fill(visit.gateway.token(TokenScope.ADMIN))
    page.get_by_role("button", name="Log in").click()

    expect(page.get_by_label("Tier")).to_have_value("fast")
    expect(page.get_by_label("Pay for")).to_have_value("auto")


@PAGES
def test_a_file_that_is_added_after_back_is_sent_alone(visit, tmp_path, path):
    page = open_form(visit, path)
    choose_files(page, tmp_path, "one.txt", "two.txt")
    send(page)
    expect(page.get_by_role("heading", level=1)).to_have_text("2 files submitted")

    page.go_back()
    page.evaluate(DROP, [["three.txt", "Three"]])
    expect(page.locator("#chosen")).to_have_text("three.txt")
    send(page)

    expect(page.get_by_role("heading", level=1)).to_have_text("three.txt")
    assert submitted() == ["one.txt", "three.txt", "two.txt"]


def test_a_sent_form_that_the_browser_kept_starts_afresh(visit, tmp_path):
    """Playwright turns the back/forward cache off, so the answer keeps the page open, and the test sends the event."""
    page = open_form(visit)
    choose_files(page, tmp_path, "one.txt")
    first_id = page.locator("[name=document_id]").input_value()
    page.route("**/dashboard/jobs?back=*", lambda route: route.fulfill(status=204))
    with page.expect_response("**/dashboard/jobs?back=*"):
        send(page)

    page.evaluate("dispatchEvent(new PageTransitionEvent('pageshow', {persisted: true}))")

    expect(page.locator("[name=document_id]")).not_to_have_value(first_id)
    expect(page.get_by_label("Files")).to_have_value("")


@pytest.mark.parametrize("outage", ["network", "server"])
def test_the_files_stay_chosen_while_the_server_cannot_be_reached(visit, capture, outage):
    visit.expected += ["ERR_INTERNET_DISCONNECTED", "status of 502"]
    page = open_form(visit)
    page.evaluate(DROP, [["one.txt", "One"]])
    if outage == "network":
        visit.context.set_offline(True)
    else:
        page.route("**/dashboard/upload", lambda route: route.fulfill(status=502), times=1)

    send(page)
    expect(page.get_by_role("alert")).to_contain_text("nothing was uploaded")
    capture(page, "unreachable")
    visit.context.set_offline(False)
    send(page)

    expect(page.get_by_role("heading", level=1)).to_have_text("one.txt")
    assert submitted() == ["one.txt"]
