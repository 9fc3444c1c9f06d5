"""A job's story on the dashboard: whatever happened to it is there, and by whose doing."""

from __future__ import annotations

import re
from pathlib import Path
from uuid import uuid4

import pytest

from domain.job.states import JobState
from domain.money.budgets import GLOBAL_DAY
from domain.ratelimit.policy import Outcome, Route, limits_of
from domain.wire.messages import EventMessage
from gateway.dashboard.money import Writer
from gateway.dashboard.timeline import CALLS, story_of
from gateway.dashboard.timeline import KINDS as ENTRY_LABELS
from gateway.dependencies import host_now
from llamaparse.simulator import RunningSimulator
from models.admin.rejected_webhooks import Rejection, keep
from models.db.database import server_now
from models.outbox import deliveries
from models.ratelimit.limiter import Pacer, Taken
from models.tables import Attempt
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import settings_of
from tests.support.money import a_job
from tests.support.world import world_of


def test_it_has_steps_calls_money_events_and_webhooks(simulator: RunningSimulator, tmp_path: Path) -> None:
    with (
        state_of("sqlite", tmp_path),
        world_of(
            simulator, tmp_path, PARSEGATE_PUBLIC_URL=simulator.base_url, PARSEGATE_POLL_AFTER_SECONDS="600"
        ) as world,
    ):
        job = world.run_until(world.order_sample(), JobState.PARSING)
        # A worker's middleware does so around each call.
        slot = world.services.pacer.take(Route.CREATE, uuid4(), job.job_id)
        assert isinstance(slot, Taken)
        world.services.pacer.finish(slot.slot_id, Outcome.OK)
        world.settle_simulator()
        world.handle_event(EventMessage(job_id=job.job_id, event_id="evt-7", event_type="parse.success"))
        keep([Rejection(world.now(), "/webhooks/llamaparse/{job_id}", "bad_signature", str(job.job_id), [])])
        world.drain()
        writer = Writer.at(world.now(), world.services.settings)
        story = story_of(job.job_id, writer, is_admin=True)
        told = [(moment.kind, moment.words, moment.who) for moment in story]
        others = story_of(job.job_id, writer, is_admin=False)
    assert [moment.at for moment in story] == sorted(moment.at for moment in story)
    for kind, words, who in (
        ("step", "Received:", "submit message"),
        ("money", f"3 credits ($0.00375) {ENTRY_LABELS['reserve']} {GLOBAL_DAY.words}", None),
        ("call", f"{CALLS[Route.CREATE]}: ok", None),
        ("step", "evt-7", "ingest_result"),
        ("money", f"3 credits ($0.00375) {ENTRY_LABELS['settle']} {GLOBAL_DAY.words}", None),
        ("event", "document.parsed", None),
        ("webhook", "bad_signature", None),
    ):
        assert any(one[0] == kind and words in one[1] and one[2] == who for one in told), (kind, words, told)
    assert {moment.kind for moment in others} == {"step", "call", "money", "event"}


@pytest.mark.parametrize("kind", KINDS)
def test_a_webhook_that_told_what_was_known_is_there_once(
    simulator: RunningSimulator, tmp_path: Path, kind: str
) -> None:
    with state_of(kind, tmp_path), world_of(simulator, tmp_path) as world:
        job = world.run_until(world.order_sample())
        said = {"event_type": "parse.success", "provider_job_id": Attempt.get().provider_job_id}
        event = EventMessage.model_validate({"job_id": job.job_id, "body_sha256": "0f" * 32, **said})
        for _ in range(2):
            world.handle_event(event)
        story = story_of(job.job_id, Writer.at(world.now(), world.services.settings), is_admin=False)
    assert [moment.kind for moment in story if "parse.success" in moment.words] == ["event"]


def test_it_says_what_has_no_answer_yet_and_who_was_told(tmp_path: Path) -> None:
    now, settings = host_now(), settings_of()
    with state_of("sqlite", tmp_path):
        job = a_job(now)
        Pacer(limits_of(settings), server_now).take(Route.CREATE, uuid4(), job.job_id)
        targets = (deliveries.EVENTS, "https://deaf.example/hook?token=hush", "https://slow.example/hook")
        told, deaf, _ = deliveries.add_deliveries(
            deliveries.About(job.tenant, job.job_id), "document.failed", dict.fromkeys(targets, "{}"), now
        )
        deliveries.delivered(told, now)
        deliveries.failed(deaf, "answered 500", now=now, due_at=None)
        story = story_of(job.job_id, Writer.at(now, settings), is_admin=False)
    (call,) = [moment.words for moment in story if moment.kind == "call"]
    assert call.startswith(CALLS[Route.CREATE])
    assert not re.search(r"\d|\bok\b", call), "no outcome or duration before the response"
    events = {moment.words for moment in story if "document.failed" in moment.words}
    # One line when an event is queued, and a second when it is delivered or given up.
    lines = {"RabbitMQ": 2, "https://deaf.example/hook?...": 2, "https://slow.example/hook": 1, "answered 500": 1}
    assert {value: sum(value in line for line in events) for value in lines} == lines
    assert len(events) == 5
    assert "hush" not in str(events)
