"""The dashboard's job, service, dead letter and webhook pages in a real browser."""

import re
from datetime import timedelta
from pathlib import Path

import pytest
from playwright.sync_api import expect

from domain.job.documents import ParsedPage
from domain.job.states import JobState
from domain.ratelimit.policy import EndpointGroup
from domain.settings import Mode
from domain.wire.messages import Message
from gateway.dashboard.frame import NOTICES
from models.admin.rejected_webhooks import Rejection, record_rejections
from models.admin.runtime_settings import set_mode
from models.admin.tokens import TokenScope
from models.jobs.cancel import cancel_job
from models.jobs.listing import JobFilter, list_jobs
from models.jobs.records import get_job
from parsegate.demo.documents import SAMPLES, sample_path
from tests.browser.conftest import Visit
from tests.browser.day import NOON
from tests.support.browser_cases import BOTH_WAYS, HOSTILE
from tests.support.database import make_submission
from tests.support.dead_letters import DeadLetterQueues
from tests.support.gateway_harness import complete, stop_endpoint
from tests.support.money import create_job

LETTER: Path = sample_path(SAMPLES[0])


@pytest.mark.tier("default")
@BOTH_WAYS
def test_submit_document_then_view_result_and_timeline(visit: Visit) -> None:
    page = visit.log_in(TokenScope.SUBMIT)
    user = visit.driver(page)
    user.press(page.get_by_role("link", name="Upload", exact=True))
    page.get_by_label("Files").set_input_files(LETTER)
    user.choose(page.get_by_label("Tier"), "Agentic, $0.0125 a page")
    user.press(page.get_by_role("button", name="Upload and parse"))
    expect(page.get_by_role("status").first).to_have_text(NOTICES["ordered"])
    expect(page.get_by_role("heading", level=1)).to_have_text(LETTER.name)
    [job] = list_jobs(JobFilter(text=LETTER.name), 2)
    assert (job.tier, job.document.raw_bytes) == ("agentic", LETTER.stat().st_size)
    complete(visit.gateway, str(job.job_id), [ParsedPage(1, "# A letter", "A letter", True)])
    expect(page.get_by_role("heading", name="A letter")).to_be_visible(timeout=30_000)
    user.press(page.locator("#timeline summary"))
    expect(page.locator(".story").get_by_text("Received").first).to_be_visible()
    for link, suffix, shown in (("JSON", ".json", '"markdown"'), ("Markdown", ".md", "# A letter")):
        with page.expect_download() as download:
            user.press(page.get_by_role("link", name=link))
        assert download.value.suggested_filename == LETTER.stem + suffix
        assert shown in download.value.path().read_text()
    user.press(page.get_by_role("link", name="Back to jobs"))
    user.write(page.get_by_label("Name or id"), "POLICY")
    user.press(page.get_by_text("Filters"))
    user.choose(page.get_by_label("State"), "Completed")
    user.press(page.get_by_role("button", name="Search"))
    expect(page.locator(".jobs tbody tr")).to_have_count(1)
    user.press(page.get_by_role("link", name="Failed"))
    expect(page.locator("#figures .empty")).to_be_visible()


@BOTH_WAYS
def test_job_list_paginates_and_filters_by_tenant(visit: Visit) -> None:
    for number in range(60):
        create_job(NOON - timedelta(days=30, minutes=number), tenant="harbour-claims")
    page = visit.log_in()
    user = visit.driver(page)
    user.press(page.get_by_role("link", name="Jobs", exact=True))
    user.press(page.get_by_text("Filters"))
    user.write(page.get_by_label("Tenant"), "harbour-claims")
    user.press(page.get_by_role("button", name="Search"))
    expect(page.locator(".jobs tbody")).to_contain_text("harbour-claims")
    expect(page.locator(".jobs tbody")).not_to_contain_text("northlight")
    first = page.locator(".jobs tbody tr").first.get_attribute("id")
    user.press(page.get_by_role("link", name="Older jobs"))
    expect(page.locator(f"#{first}")).to_have_count(0)
    expect(page.locator(".jobs tbody")).to_contain_text("harbour-claims")
    user.press(page.get_by_role("link", name="Newest jobs"))
    expect(page.locator(f"#{first}")).to_be_visible()
    expect(page.get_by_label("Tenant")).to_have_value("harbour-claims")


def test_rejected_submission_shows_an_error_on_the_form(visit: Visit) -> None:
    visit.expected.append("status of 422")
    page = visit.log_in(TokenScope.SUBMIT)
    page.goto(f"{visit.gateway.url}/dashboard/jobs")
    page.get_by_role("link", name="Upload", exact=True).click()
    page.get_by_label("Files").set_input_files({"name": "empty.pdf", "mimeType": "application/pdf", "buffer": b""})
    page.get_by_role("button", name="Upload and parse").click()
    expect(page.get_by_role("alert")).to_contain_text("empty")


@BOTH_WAYS
def test_job_can_be_cancelled_and_retried(visit: Visit) -> None:
    job = create_job(NOON)
    page = visit.log_in()
    user = visit.driver(page)
    page.goto(f"{visit.gateway.url}/dashboard/jobs/{job.job_id}")
    user.press(page.get_by_role("button", name="Cancel job"))
    expect(page.get_by_role("status").first).to_have_text(NOTICES["cancelled"])
    assert get_job(job.job_id).state == JobState.CANCELLED
    user.press(page.get_by_role("button", name="Retry"))
    user.press(page.get_by_role("button", name="Retry locally"))
    expect(page.get_by_role("status").first).to_have_text(NOTICES["retried"])
    assert page.url.partition("?")[0] != f"{visit.gateway.url}/dashboard/jobs/{job.job_id}"


@BOTH_WAYS
def test_the_mode_and_a_limit_are_changed(visit: Visit) -> None:
    visit.expected.append("status of 422")
    set_mode(Mode.REAL, Mode.LOCAL, initiator="t", now=NOON)
    page = visit.log_in()
    user = visit.driver(page)
    user.press(page.get_by_role("link", name="Service"))
    expect(page.locator("#mode")).to_have_text("LlamaParse")
    user.pick(page.get_by_label("LlamaParse with fallback"))
    user.press(page.get_by_role("button", name="Save mode"))
    expect(page.get_by_role("alert")).to_contain_text("LLAMA_CLOUD_API_KEY")
    user.pick(page.get_by_label("Local parser only"))
    user.press(page.get_by_role("button", name="Save mode"))
    user.press(page.get_by_role("button", name="Switch to the local parser"))
    expect(page.get_by_role("status").first).to_have_text(NOTICES["mode"])
    expect(page.locator("#mode")).to_have_text("Local parser only")
    user.write(page.get_by_label("New limit"), "10/2")
    user.press(page.get_by_role("button", name="Set"))
    expect(page.locator("#limit-parse")).to_contain_text("10 per 2 seconds")


@BOTH_WAYS
@pytest.mark.parametrize("gateway", [{"LLAMA_CLOUD_API_KEY": "llx-any"}], indirect=True)
def test_open_breaker_is_shown_and_closes_on_switch_to_hybrid(visit: Visit) -> None:
    stop_endpoint(EndpointGroup.UPLOAD)
    page = visit.log_in()
    user = visit.driver(page)
    user.press(page.get_by_role("link", name="Service"))
    upload = page.locator(".endpoints li", has_text="upload")
    expect(upload).to_contain_text(re.compile(r"Stopped\s+Since .*\d\d:\d\d.*: .*3"))
    user.pick(page.get_by_label("LlamaParse with fallback"))
    user.press(page.get_by_role("button", name="Save mode"))
    expect(page.get_by_role("status").first).to_have_text(NOTICES["mode"])
    expect(page.locator("#mode")).to_have_text("LlamaParse with fallback")
    expect(upload).to_have_text("File uploads Available")


@BOTH_WAYS
def test_dead_letters_are_sent_again_and_dropped(visit: Visit, dead_queues: DeadLetterQueues) -> None:
    body = Message("submit_document", make_submission().model_dump(mode="json", exclude_unset=True), "m", 1).encode()
    dead_queues.add_dead_letter("submit", body, "store_unavailable: no database")
    dead_queues.add_dead_letter("parse", b"not json", f"refused {HOSTILE}")
    page = visit.log_in()
    user = visit.driver(page)
    user.navigate("Service", "Dead letters")
    expect(page.locator(".letters li")).to_have_count(2)
    expect(page.locator(".letters .cost")).to_have_count(2)
    expect(page.get_by_role("heading", name=f"refused {HOSTILE}")).to_be_visible()
    user.press(page.get_by_role("button", name="Replay (Database"))
    expect(page.locator(".letters li")).to_have_count(1)
    user.press(page.get_by_role("button", name="Drop (refused"))
    expect(page.locator("#no-letters")).to_be_visible()
    assert dead_queues.bodies("submit") == [body]
    assert dead_queues.count("parse.XQ") == 0


@BOTH_WAYS
def test_rejected_webhooks_are_shown_as_text(visit: Visit) -> None:
    record_rejections(
        [Rejection(NOON, "/webhooks/llamaparse/{job_id}", "bad_signature", HOSTILE, [("User-Agent", HOSTILE)])]
    )
    page = visit.log_in()
    user = visit.driver(page)
    user.navigate("Service", "Rejected webhooks")
    row = page.locator(".rejected tbody tr")
    expect(row).to_contain_text("Invalid signature")
    expect(row.locator("td").nth(1)).to_have_text(HOSTILE)
    user.press(row.locator("summary"))
    expect(row.get_by_text(f"User-Agent: {HOSTILE}")).to_be_visible()
    assert page.locator("main img").count() == 0
    user.navigate("Service", "Dead letters")
    expect(page.locator("#no-broker")).to_be_visible()


def test_read_only_token_sees_only_its_tenant_and_no_actions(visit: Visit) -> None:
    visit.expected.append("status of 403")
    own, foreign = create_job(NOON, tenant="northlight"), create_job(NOON, tenant="harbour-claims")
    cancel_job(own.job_id, initiator="t", now=NOON, instance="t", exchange=False)
    page = visit.log_in(TokenScope.READ, "northlight")
    page.get_by_role("link", name="Jobs", exact=True).click()
    expect(page.locator(f"#job-{own.job_id}")).to_be_visible()
    expect(page.locator(f"#job-{foreign.job_id}")).to_have_count(0)
    assert page.locator("#upload, #order").count() == 0
    page.locator(f"#job-{own.job_id} a").click()
    expect(page.get_by_role("heading", name="Details")).to_be_visible()
    assert page.get_by_role("button", name="Retry").count() == 0
    page.get_by_role("link", name="Service").click()
    expect(page.get_by_role("heading", name="Status", exact=True)).to_be_visible()
    assert page.get_by_role("button", name="Save mode").count() == 0
    page.goto(f"{visit.gateway.url}/dashboard/dead-letters")
    expect(page.get_by_role("heading", name="Not allowed")).to_be_visible()
