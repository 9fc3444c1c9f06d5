"""Dashboard job and service pages: each form either applies its change or shows an error."""

import re
from collections.abc import Iterator, Mapping
from datetime import timedelta
from html import unescape
from pathlib import Path
from typing import Any, Final
from uuid import uuid4

import httpx
import pytest

from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY
from domain.settings import Mode
from gateway.dashboard.frame import NOTICES
from gateway.dashboard.joblist.page import PAGE_SIZE
from gateway.dependencies import host_now
from models.admin import audit_log
from models.admin.runtime_settings import effective_mode
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.tables import Job
from tests.support.dashboard import detail_of, notice_of, shown
from tests.support.dashboard_visitor import Visitor, visit
from tests.support.database import state_of
from tests.support.gateway_harness import Gateway, RecordingPublisher, running_gateway, settings_of
from tests.support.money import create_job, limit, reserve_credits
from tests.support.provider.learned_limits import Installation

JOBS: Final = "/dashboard/jobs"


@pytest.fixture
def publisher() -> RecordingPublisher:
    return RecordingPublisher()


@pytest.fixture
def gateway(request: pytest.FixtureRequest, tmp_path: Path, publisher: RecordingPublisher) -> Iterator[Gateway]:
    """A gateway; `request.param`: settings."""
    settings = settings_of(**getattr(request, "param", {}))
    with (
        state_of("sqlite", tmp_path),
        running_gateway(tmp_path / "store", settings=settings, publisher=lambda _: publisher) as running,
    ):
        limit(GLOBAL_DAY, 8000)
        yield running


@pytest.fixture
def visitor(gateway: Gateway) -> Iterator[Visitor]:
    yield from visit(gateway)


def submit_form(visitor: Visitor, content: bytes = b"A letter", **fields: str) -> httpx.Response:
    """Fill in the form of the page, and send it."""
    page = visitor.http.get(JOBS).text
    hidden = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]+)"', page[page.index('id="order"') :]))
    request_args: Mapping[str, Any] = {"files": {"file": ("letter.txt", content)}, "headers": {"Origin": visitor.url}}
    return visitor.http.post(JOBS, data=hidden | {"tier": "fast"} | fields, **request_args)


def test_resubmitted_form_creates_one_job(gateway: Gateway, visitor: Visitor, publisher: RecordingPublisher) -> None:
    visitor.log_in(gateway.token(TokenScope.SUBMIT))
    document_id = str(uuid4())
    first, again = (submit_form(visitor, document_id=document_id) for _ in range(2))
    (job,) = Job.select()
    assert {answer.headers["location"] for answer in (first, again)} == {f"{JOBS}/{job.job_id}?done=ordered"}
    assert (str(job.document_id), job.tier, job.document.filename) == (document_id, "fast", "letter.txt")
    assert {message.actor_name for message in publisher.enqueued} == {"check_budget"}
    assert notice_of(visitor.http.get(first.headers["location"]).text) == NOTICES["ordered"]


def test_page_shows_why_an_upload_was_rejected(gateway: Gateway, visitor: Visitor) -> None:
    visitor.log_in(gateway.token(TokenScope.SUBMIT))
    taken = str(uuid4())
    submit_form(visitor, document_id=taken)
    for answer, words in (
        (submit_form(visitor, b""), "empty"),
        (submit_form(visitor, document_id=taken, tier="agentic"), taken),
    ):
        assert answer.status_code == 422
        assert words in detail_of(answer)
        assert '<input id="file"' in answer.text
    assert Job.select().count() == 1


def test_every_job_is_on_one_page_of_the_list(gateway: Gateway, visitor: Visitor) -> None:
    """Newest first, and a filter holds for the older ones too."""
    now = host_now()
    jobs = [str(create_job(now - timedelta(minutes=number), tenant="acme").job_id) for number in range(PAGE_SIZE + 2)]
    create_job(now, tenant="other")
    visitor.log_in(gateway.token(TokenScope.ADMIN))
    first = visitor.http.get(JOBS, params={"tenant": "acme", "state": "received"}).text
    (older,) = re.findall(r'rel="next" href="([^"]+)"', first)
    last = visitor.http.get(unescape(older)).text
    assert shown(first) + shown(last) == jobs
    assert 'rel="next"' not in last
    assert 'class="empty"' in visitor.http.get(JOBS, params={"q": "nothing.pdf"}).text
    odd = visitor.http.get(JOBS, params={"q": "a\0b"})
    assert (odd.status_code, "'q'" in detail_of(odd)) == (400, True)


@pytest.mark.parametrize(
    ("known", "words"),
    [({}, ""), ({"pages": 7}, "7"), ({"pages": 7, "pages_guessed": True}, "at most 7"),
     ({"pages": 7, "pages_guessed": True, "parsed_pages": 3, "paid_pages": 3}, "3")],
)  # fmt: skip
def test_job_list_shows_best_known_page_count(
    gateway: Gateway, visitor: Visitor, known: dict[str, Any], words: str
) -> None:
    job = create_job(host_now())
    if known:
        Job.update(known).where(Job.job_id == job.job_id).execute()
    visitor.log_in(gateway.token(TokenScope.READ))
    assert f'data-label="Pages">{words}</td>' in visitor.http.get(JOBS).text


def test_job_can_be_cancelled_and_retried(gateway: Gateway, visitor: Visitor, publisher: RecordingPublisher) -> None:
    job, foreign = create_job(host_now()), create_job(host_now(), tenant="other")
    visitor.log_in(gateway.token(TokenScope.SUBMIT))
    key = {"form_key": visitor.form_key()}
    cancelled = visitor.post(f"{JOBS}/{job.job_id}/cancel", key)
    assert (cancelled.status_code, cancelled.headers["location"]) == (303, f"{JOBS}/{job.job_id}?done=cancelled")
    assert get_job(job.job_id).state == JobState.CANCELLED
    again = visitor.post(f"{JOBS}/{job.job_id}/retry", key)
    (new,) = Job.select().where(Job.document == job.document_id, Job.job_id != job.job_id)
    assert (again.status_code, again.headers["location"]) == (303, f"{JOBS}/{new.job_id}?done=retried")
    assert visitor.post(f"{JOBS}/{foreign.job_id}/cancel", key).status_code == 404
    assert get_job(foreign.job_id).state == JobState.RECEIVED


@pytest.mark.parametrize("gateway", [{"LLAMA_CLOUD_API_KEY": "llx-any"}], indirect=True)
def test_an_admin_switches_the_mode_and_sets_a_limit(gateway: Gateway, visitor: Visitor) -> None:
    visitor.log_in(gateway.token(TokenScope.ADMIN))
    key = {"form_key": visitor.form_key()}

    def done(**fields: str) -> str:
        answer = visitor.post("/dashboard/service", key | fields)
        assert answer.status_code == 303, answer.text
        return visitor.http.get(answer.headers["location"]).text

    assert notice_of(done(mode="mock")) == NOTICES["mode"]
    assert effective_mode(Mode.REAL).mode == Mode.LOCAL
    assert ">10 per 2 seconds<" in done(limit="parse", value=" 10/2 ")
    assert "10 per 2 seconds" not in done(limit="parse", value="")
    assert [change.what for change in audit_log.list_changes(3)] == ["limit", "limit", "mode"]


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"mode": "dream"}, "dream"),
        ({"mode": "hybrid"}, "LLAMA_CLOUD_API_KEY"),
        ({"limit": "parse", "value": "fast"}, "50/10"),
        ({}, "in_flight"),
    ],
    ids=str,
)
def test_invalid_service_setting_shows_error_and_changes_nothing(
    gateway: Gateway, visitor: Visitor, fields: dict[str, str], words: str
) -> None:
    visitor.log_in(gateway.token(TokenScope.ADMIN))
    before = len(audit_log.list_changes(10))
    answer = visitor.post("/dashboard/service", {"form_key": visitor.form_key(), **fields})
    assert answer.status_code == 422
    assert words in detail_of(answer)
    assert len(audit_log.list_changes(10)) == before


def test_status_page_shows_a_learned_limit_beside_the_configured_one(gateway: Gateway, visitor: Visitor) -> None:
    visitor.log_in(gateway.token(TokenScope.READ))
    assert "accepted only" not in visitor.http.get("/dashboard/service").text
    Installation("5/10").call_until(1)
    page = visitor.http.get("/dashboard/service").text
    (row,) = re.findall(r'<tr id="limit-parse">.*?</tr>', page, re.DOTALL)
    assert "500 per 10 seconds" in row
    assert "accepted only 5 per 10 seconds" in row


def test_a_forged_webhook_is_on_the_page_at_once(gateway: Gateway, visitor: Visitor) -> None:
    job_id = str(uuid4())
    assert gateway.post_event(job_id, signature=f"sha256={'0' * 64}").status_code == 401
    visitor.log_in(gateway.token(TokenScope.ADMIN))
    page = visitor.http.get("/dashboard/webhooks").text
    assert f"<code>{job_id}</code>" in page
    assert "<dt>Wrong signature</dt><dd>1</dd>" in page


def test_dead_letter_form_accepts_only_replay_and_drop(gateway: Gateway, visitor: Visitor) -> None:
    visitor.log_in(gateway.token(TokenScope.ADMIN))
    form = {"form_key": visitor.form_key(), "letter": "submit-1", "do": "burn"}
    answer = visitor.post("/dashboard/dead-letters", form)
    assert (answer.status_code, "replay" in detail_of(answer)) == (422, True)
    assert "RabbitMQ" in detail_of(visitor.post("/dashboard/dead-letters", form | {"do": "drop"}))


def test_money_fragment_has_figures_without_navigation(gateway: Gateway, visitor: Visitor) -> None:
    visitor.log_in(gateway.token(TokenScope.READ))
    reserve_credits(7)
    part = visitor.http.get("/dashboard/money").text
    assert "$0.00875 reserved" in part
    assert "<nav" not in part
    assert "<nav" in visitor.http.get("/dashboard").text
