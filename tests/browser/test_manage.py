"""The overview, budgets, tokens, deliveries and actions on many jobs, in a real browser."""

import re
from pathlib import Path

import pytest
from playwright.sync_api import expect

from domain.reach import Reach
from domain.settings import Mode
from gateway.dashboard.frame import NOTICES
from models.admin.runtime_settings import configure_mode
from models.admin.tokens import TokenScope, find_bearer
from models.db.database import transaction
from models.jobs.listing import JobFilter, list_jobs
from models.outbox import endpoints
from models.outbox.deliveries import mark_delivered
from models.service_tables import Endpoint
from models.tables import Delivery, Job
from tests.browser.conftest import Visit
from tests.browser.day import NOON, delivery, failed_job, failing_delivery, seed_activity
from tests.browser.forms import DROP
from tests.support.browser_cases import BOTH_WAYS, HOSTILE, PHONE_AND_DESKTOP, SOON_MS
from tests.support.money import create_job


@BOTH_WAYS
def test_overview_exports_csv_and_leads_to_the_jobs_of_a_state(visit: Visit) -> None:
    seed_activity()
    page = visit.log_in()
    user = visit.driver(page)
    user.navigate("Spending")
    expect(page.locator("#chart canvas")).to_be_visible()
    user.press(page.get_by_role("link", name="Today"))
    expect(page.locator("#spent > .credits")).to_have_text("4,305 credits")
    with page.expect_download() as download:
        user.press(page.get_by_role("link", name="Export CSV by tenant"))
    assert download.value.suggested_filename == "usage-by-tenant-2026-11-24-to-2026-11-24.csv"
    assert Path(download.value.path()).read_bytes().startswith(b'\xef\xbb\xbf"tenant",')
    user.press(page.get_by_role("link", name="2 failed"))
    expect(page.locator(".jobs tbody tr")).to_have_count(2)
    expect(page.locator(".jobs tbody tr").first).to_contain_text("protected by a password")


@BOTH_WAYS
def test_budget_is_created_increased_and_removed(visit: Visit) -> None:
    visit.expected.append("status of 422")
    page = visit.log_in()
    user = visit.driver(page)
    user.navigate("Spending", "Budgets")
    user.press(page.get_by_role("link", name="New budget"))
    user.pick(page.get_by_label("One user"))
    user.write(page.get_by_label("Name or id"), "auth0|a/b")
    user.write(page.get_by_label("The user's tenant"), "northlight")
    user.write(page.get_by_label("Limit"), "1,000")
    user.press(page.get_by_role("button", name="Create budget"))
    expect(page.get_by_role("alert")).to_contain_text("comma")
    user.write(page.get_by_label("Limit"), "5 USD")
    user.press(page.get_by_role("button", name="Create budget"))
    card = page.locator(".budget", has_text="auth0|a/b in tenant northlight")
    expect(card.locator(".big")).to_have_text("$5.00")
    user.press(card.get_by_role("link", name="Edit"))
    user.write(page.get_by_label("Amount"), "$2")
    user.write(page.get_by_label("Until"), "2h")
    user.press(page.get_by_role("button", name="Grant increase"))
    expect(card).to_contain_text("Extra until 16:20")
    user.press(card.get_by_role("link", name="Edit"))
    user.press(page.get_by_role("button", name="Remove increase"))
    expect(card.locator(".big")).to_have_text("$5.00")
    user.press(card.get_by_role("link", name="Edit"))
    user.press(page.get_by_text("Remove this budget"))
    user.press(page.get_by_role("button", name="Remove budget"))
    expect(page.locator(".notice")).to_contain_text("Budget removed")
    expect(card).to_have_count(0)


@BOTH_WAYS
def test_token_is_shown_once_then_narrowed_and_revoked(visit: Visit) -> None:
    visit.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page = visit.log_in()
    user = visit.driver(page)
    user.navigate("Developers")
    user.press(page.get_by_role("link", name="New token"))
    user.write(page.get_by_label("Name"), "ci <b>")
    user.pick(page.get_by_label("Shared:"))
    user.press(page.get_by_role("button", name="Create token"))
    user.press(page.get_by_role("button", name="Copy"))
    expect(page.locator("#copied")).to_have_text("Copied.")
    secret = page.evaluate("navigator.clipboard.readText()")
    assert find_bearer(secret, NOON).scope is TokenScope.SUBMIT
    user.press(page.get_by_role("link", name="Done"))
    user.press(page.get_by_role("link", name="ci <b>"))
    user.pick(page.get_by_label("Read only:"))
    assert secret not in page.content()
    user.press(page.get_by_role("button", name="Save"))
    expect(page.locator(".notice")).to_have_text(NOTICES["token_saved"])
    assert find_bearer(secret, NOON).scope is TokenScope.READ
    user.press(page.get_by_role("link", name="ci <b>"))
    user.press(page.get_by_text("Revoke this token"))
    user.press(page.get_by_role("button", name="Revoke"))
    expect(page.get_by_role("row", name="ci <b>")).to_contain_text("Revoked")
    assert find_bearer(secret, NOON) is None


@BOTH_WAYS
def test_failed_delivery_is_resent(visit: Visit) -> None:
    delivery(create_job(NOON), "https://a.example/hook")
    failed = delivery(create_job(NOON), "https://b.example/hook", error=HOSTILE)
    page = visit.log_in(TokenScope.SUBMIT)
    user = visit.driver(page)
    user.navigate("Developers")
    user.press(page.get_by_role("link", name="Failed"))
    expect(page.locator(".deliveries tbody tr")).to_have_count(1)
    expect(page.locator(".deliveries")).to_contain_text(HOSTILE)
    user.press(page.get_by_role("button", name="Resend"))
    user.press(page.get_by_role("link", name="Pending", exact=True))
    expect(page.locator(f"#delivery-{failed} .tag")).to_have_text("Pending")


@BOTH_WAYS
def test_failing_deliveries_are_shown_and_sent_now(visit, capture):
    first, second = (
        failing_delivery(create_job(NOON, tenant="acme", filename=name), "https://app.acme.example/hooks/parsed")
        for name in ("invoice-2041.pdf", "contract.docx")
    )
    page = visit.log_in()
    user = visit.driver(page)
    user.press(page.get_by_role("link", name="View deliveries"))
    row = page.locator(f"#delivery-{first}")
    expect(row).to_contain_text(re.compile(r"invoice-2041.pdf\s+tenant acme.*Failing", re.DOTALL))
    capture(page, "failing-deliveries")

    user.press(row.get_by_role("button", name="Send now"))
    expect(page.get_by_role("status").first).to_have_text(NOTICES["resent"])
    assert [Delivery.get_by_id(one).retried_at for one in (first, second)] == [NOON, None]
    mark_delivered(first, NOON)
    user.press(page.get_by_role("button", name="Send all now"))
    expect(page.get_by_role("status").first).to_have_text(NOTICES["resent_all"])
    assert Delivery.get_by_id(second).due_at == NOON

    page.goto(f"{visit.gateway.url}/dashboard")
    expect(page.locator("#receivers")).to_contain_text("1 event ")
    mark_delivered(second, NOON)
    expect(page.locator("#receivers")).to_have_count(0, timeout=SOON_MS)


@BOTH_WAYS
def test_enabling_a_receiver_sends_what_it_missed_and_home_warns_until_that_arrives(visit, capture):
    receiver = "https://app.acme.example/hooks/parsed"
    missed = [delivery(create_job(NOON, tenant="acme"), receiver, error="HTTP 503") for _ in range(2)]
    with transaction():
        endpoints.record_failure("acme", receiver, "The endpoint returned HTTP 503.", NOON)
        Endpoint.update(disabled_at=NOON).execute()
    page = visit.log_in()
    user = visit.driver(page)
    user.press(page.get_by_role("link", name="View deliveries"))
    expect(page.get_by_role("button", name="Enable")).to_be_visible()
    capture(page, "disabled-receiver")
    user.press(page.get_by_role("button", name="Enable"))
    expect(page.locator("#backlog")).to_contain_text("2 events")
    capture(page, "enabled-receiver")
    assert [Delivery.get_by_id(one).due_at for one in missed] == [NOON, NOON]

    page.goto(f"{visit.gateway.url}/dashboard")
    expect(page.locator("#receivers")).to_contain_text("2 events")
    for one in missed:
        mark_delivered(one, NOON)
    expect(page.locator("#receivers")).to_have_count(0, timeout=SOON_MS)


@BOTH_WAYS
def test_selected_jobs_are_retried_once_and_cancelled(visit: Visit) -> None:
    configure_mode(Mode.REAL, now=NOON)
    for name in ("a.pdf", "b.pdf", "c.pdf"):
        failed_job(tenant="acme", filename=name, tier="agentic")
    page = visit.log_in(TokenScope.SUBMIT, "acme")
    user = visit.driver(page)
    user.press(page.get_by_role("link", name="Jobs", exact=True))
    user.tick(page.get_by_label("Select all"))
    expect(page.get_by_label("Select a.pdf")).to_be_checked()
    user.tick(page.get_by_label("Select c.pdf"))
    expect(page.locator("#selected")).to_contain_text("2 selected")
    user.press(page.get_by_role("button", name="Retry selected"))
    expect(page.locator("#cost")).to_contain_text("80 credits")
    page.get_by_role("button", name="Retry 2 jobs").dblclick()
    expect(page.get_by_role("heading", level=1)).to_have_text("2 jobs retried")
    assert sorted(job.document.filename for job in Job.select().where(Job.redoes.is_null(False))) == ["a.pdf", "b.pdf"]
    user.press(page.get_by_role("link", name="Back to jobs"))
    user.tick(page.get_by_label("Select all"))
    user.press(page.get_by_role("button", name="Cancel selected"))
    user.press(page.get_by_role("button", name="Cancel 2 jobs"))
    expect(page.get_by_role("heading", level=1)).to_have_text("2 jobs cancelled")


def test_live_updates_wait_while_jobs_are_selected(visit: Visit) -> None:
    failed_job(tenant="acme", filename="a.pdf")
    page = visit.log_in(TokenScope.SUBMIT, "acme")
    page.clock.install()
    page.get_by_role("link", name="Jobs", exact=True).click()
    page.wait_for_load_state()
    page.get_by_label("Select a.pdf").check()
    polls = []
    page.on("request", lambda request: polls.append(request.url))
    failed_job(tenant="acme", filename="b.pdf")
    page.clock.run_for(7000)
    expect(page.get_by_label("Select a.pdf")).to_be_checked()
    assert polls == []
    page.get_by_label("Select a.pdf").uncheck()
    expect(page.get_by_label("Select b.pdf")).to_be_visible(timeout=SOON_MS)


def test_dropped_files_become_jobs_despite_a_bad_one(visit: Visit) -> None:
    page = visit.log_in(TokenScope.SUBMIT, "acme")
    page.get_by_role("link", name="Jobs", exact=True).click()
    page.wait_for_load_state()
    page.evaluate(DROP, [["one.txt", "One"], ["empty.txt", ""]])
    page.evaluate(DROP, [["zwei ü.txt", "Two"]])
    expect(page.locator("#chosen")).to_have_text("one.txt, empty.txt, zwei ü.txt")
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", level=1)).to_have_text("2 of 3 files submitted")
    expect(page.get_by_role("row", name="empty.txt")).to_contain_text(re.compile("Skipped.*empty"))
    assert {job.document.filename for job in list_jobs(JobFilter(Reach("acme")), 9)} == {"one.txt", "zwei ü.txt"}


@pytest.mark.parametrize("visit", [pytest.param({"java_script_enabled": False}, id="no-script")], indirect=True)
def test_several_files_are_submitted_and_cancelled_without_javascript(visit: Visit) -> None:
    page = visit.log_in(TokenScope.SUBMIT, "acme")
    page.get_by_role("link", name="Upload", exact=True).click()
    files = [{"name": name, "mimeType": "text/plain", "buffer": b"A letter"} for name in ("a.txt", "b.txt")]
    page.get_by_label("Files").set_input_files(files)
    page.get_by_role("button", name="Upload and parse").click()
    page.get_by_role("link", name="follow the progress in the job list").click()
    page.get_by_label("Select all").check()
    page.get_by_role("button", name="Cancel selected").click()
    page.get_by_role("button", name="Cancel 2 jobs").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("2 jobs cancelled")
    assert [job.state for job in list_jobs(JobFilter(Reach("acme")), 9)] == ["cancelled"] * 2


@PHONE_AND_DESKTOP
@pytest.mark.parametrize(("user", "is_private"), [("", False), ("dave", True)])
def test_the_new_token_form_works_with_its_defaults(visit, capture, user, is_private):
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/tokens/new")
    for field, text in {"name": "ci", "tenant": "acme", "user": user}.items():
        page.locator(f"#{field}").fill(text)
    capture(page, f"new-token-{page.viewport_size['width']}")
    page.get_by_role("button", name="Create token").click()
    bearer = find_bearer(page.locator("#secret").text_content(), NOON)
    assert (bearer.tenant, bearer.is_private) == ("acme", is_private)
