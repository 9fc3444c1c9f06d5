"""The dashboard's job timeline lists every event and its source."""

import re
from pathlib import Path
from uuid import uuid4

import pytest

from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY
from domain.ratelimit.policy import CallOutcome, EndpointGroup, configured_limits
from domain.reach import EVERYTHING
from domain.wire.messages import EventMessage
from gateway.dashboard.job.timeline import CALL_LABELS, load_timeline
from gateway.dashboard.job.timeline import LEDGER_LABELS as ENTRY_LABELS
from gateway.dashboard.money import Formatter
from gateway.dependencies import host_now
from llamaparse.simulator import RunningSimulator
from models.admin.rejected_webhooks import Rejection, record_rejections
from models.db.database import server_now
from models.outbox import deliveries
from models.ratelimit.limiter import Granted, RateLimiter
from models.tables import Attempt
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import settings_of
from tests.support.money import create_job
from tests.support.world import world_of


def test_timeline_has_steps_calls_ledger_entries_events_and_webhooks(
    simulator: RunningSimulator, tmp_path: Path
) -> None:
    with (
        state_of("sqlite", tmp_path),
        world_of(
            simulator, tmp_path, PARSEGATE_PUBLIC_URL=simulator.base_url, PARSEGATE_POLL_AFTER_SECONDS="600"
        ) as world,
    ):
        job = world.run_until(world.submit_sample(), JobState.PARSING)
        # A worker's middleware does so around each call.
        permit = world.services.limiter.acquire(EndpointGroup.CREATE, uuid4(), job.job_id)
        assert isinstance(permit, Granted)
        world.services.limiter.finish(permit.permit_id, CallOutcome.OK)
        world.settle_simulator()
        world.handle_event(EventMessage(job_id=job.job_id, event_id="evt-7", event_type="parse.success"))
        record_rejections(
            [Rejection(world.now(), "/webhooks/llamaparse/{job_id}", "bad_signature", str(job.job_id), [])]
        )
        world.drain()
        writer = Formatter.at(world.now(), world.services.settings)
        timeline = load_timeline(job.job_id, writer, is_admin=True, reach=EVERYTHING)
        entries = [(moment.kind, moment.description, moment.initiator) for moment in timeline]
        others = load_timeline(job.job_id, writer, is_admin=False, reach=EVERYTHING)
    assert [moment.at for moment in timeline] == sorted(moment.at for moment in timeline)
    for kind, words, initiator in (
        ("step", "Received:", "submit message"),
        ("money", f"3 credits ($0.00375) {ENTRY_LABELS['reserve']} {GLOBAL_DAY.description}", None),
        ("call", f"{CALL_LABELS[EndpointGroup.CREATE]}: ok", None),
        ("step", "evt-7", "ingest_result"),
        ("money", f"3 credits ($0.00375) {ENTRY_LABELS['settle']} {GLOBAL_DAY.description}", None),
        ("event", "document.parsed", None),
        ("webhook", "bad_signature", None),
    ):
        assert any(one[0] == kind and words in one[1] and one[2] == initiator for one in entries), (
            kind,
            words,
            entries,
        )
    assert {moment.kind for moment in others} == {"step", "call", "money", "event"}


@pytest.mark.parametrize("kind", KINDS)
def test_redundant_webhook_appears_once(simulator: RunningSimulator, tmp_path: Path, kind: str) -> None:
    with state_of(kind, tmp_path), world_of(simulator, tmp_path) as world:
        job = world.run_until(world.submit_sample())
        fields = {"event_type": "parse.success", "provider_job_id": Attempt.get().provider_job_id}
        event = EventMessage.model_validate({"job_id": job.job_id, "body_sha256": "0f" * 32, **fields})
        for _ in range(2):
            world.handle_event(event)
        timeline = load_timeline(
            job.job_id, Formatter.at(world.now(), world.services.settings), is_admin=False, reach=EVERYTHING
        )
    assert [moment.kind for moment in timeline if "parse.success" in moment.description] == ["event"]


def test_timeline_shows_pending_calls_and_delivery_outcomes(tmp_path: Path) -> None:
    now, settings = host_now(), settings_of()
    with state_of("sqlite", tmp_path):
        job = create_job(now)
        RateLimiter(configured_limits(settings), server_now).acquire(EndpointGroup.CREATE, uuid4(), job.job_id)
        targets = (deliveries.EVENTS, "https://deaf.example/hook?token=hush", "https://slow.example/hook")
        delivered, failed, _ = deliveries.add_deliveries(
            deliveries.EventSubject(job.tenant, job.job_id), "document.failed", dict.fromkeys(targets, "{}"), now
        )
        deliveries.mark_delivered(delivered, now)
        deliveries.mark_failed(failed, "answered 500", now=now, due_at=None)
        timeline = load_timeline(job.job_id, Formatter.at(now, settings), is_admin=False, reach=EVERYTHING)
    (call,) = [moment.description for moment in timeline if moment.kind == "call"]
    assert call.startswith(CALL_LABELS[EndpointGroup.CREATE])
    assert not re.search(r"\d|\bok\b", call), "no outcome or duration before the response"
    events = {moment.description for moment in timeline if "document.failed" in moment.description}
    # One line when an event is queued, and a second when it is delivered or given up.
    lines = {"RabbitMQ": 2, "https://deaf.example/hook?...": 2, "https://slow.example/hook": 1, "answered 500": 1}
    assert {value: sum(value in line for line in events) for value in lines} == lines
    assert len(events) == 5
    assert "hush" not in str(events)


def test_frequent_polls_share_an_entry(tmp_path: Path) -> None:
    now, settings = host_now(), settings_of()
    with state_of("sqlite", tmp_path):
        job = create_job(now)
        limiter = RateLimiter(configured_limits(settings), server_now)
        for outcome in [CallOutcome.OK] * 30 + [CallOutcome.FAILED, CallOutcome.OK]:
            limiter.finish(limiter.acquire(EndpointGroup.READ, uuid4(), job.job_id).permit_id, outcome)
        timeline = load_timeline(job.job_id, Formatter.at(now, settings), is_admin=False, reach=EVERYTHING)
    summary, *others = [moment.description for moment in timeline if moment.kind == "call"]
    assert "29 times" in summary
    assert len(others) == 3
