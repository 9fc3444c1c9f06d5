"""Repeated failures of the provider or a source: every job terminates and is paid for at most once."""

import socket
from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest

from actors.recovery.retry_limit import MAX_ATTEMPTS, MAX_CALLS, RECENT
from actors.scheduler.loop import sweep
from domain.errors import InvalidResponse, ProviderResponseLost, RequestRejected
from domain.job.states import FINAL, AttemptState, JobState
from domain.wire.messages import EventMessage
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import ParseRequest
from llamaparse.simulator import RunningSimulator
from models.jobs import attempts, records
from models.money import ledger_check
from models.tables import Attempt, History, Job
from tests.support import arrange
from tests.support.database import KINDS, make_submission, state_of
from tests.support.world import World, world_of


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with (
        state_of(request.param, tmp_path),
        world_of(simulator, tmp_path, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as built,
    ):
        yield built
        assert ledger_check.find_ledger_inconsistencies() == []


def test_create_response_for_another_job_goes_in_doubt_and_is_paid_once(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    make = LlamaParseClient.create_job

    def mixed_up(client: LlamaParseClient, request: Any, **kwargs: Any) -> Any:
        made = make(client, request, **kwargs)
        about = {**(made.job.user_metadata or {}), "parsegate_attempt": "somebody else's"}
        return replace(made, job=made.job.model_copy(update={"id": "pjb-other", "user_metadata": about}))

    monkeypatch.setattr(LlamaParseClient, "create_job", mixed_up)
    job = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    assert History.get(History.attempt_id.is_null(False), History.after == "in_doubt").why.endswith("pjb-other")
    monkeypatch.undo()
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


def test_a_refused_create_fails_the_document_and_costs_nothing(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(client: LlamaParseClient, request: Any, **kwargs: Any) -> Any:
        raise RequestRejected("the provider answered 422: no such version", reason="http_422")

    monkeypatch.setattr(LlamaParseClient, "create_job", refuse)
    job = world.run_until(world.submit_sample())
    assert (job.state, job.reason) == (JobState.FAILED, "http_422")
    assert [(attempt.state, attempt.billed) for attempt in Attempt.select()] == [(AttemptState.NEVER_MADE, 0)]


def test_upload_that_keeps_disappearing_fails_the_document(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    make = LlamaParseClient.create_job

    def gone(client: LlamaParseClient, request: Any, **kwargs: Any) -> Any:
        client.delete_file(request.file_id)
        return make(client, request, **kwargs)

    monkeypatch.setattr(LlamaParseClient, "create_job", gone)
    job = world.run_until(world.submit_sample())
    assert (job.state, job.reason) == (JobState.FAILED, "http_404")
    assert (world.stats()["uploads"], world.stats()["jobs_created"]) == (4, 0), "and three times more"


def reject_uploads_of(monkeypatch: pytest.MonkeyPatch, rejected_name: str) -> None:
    """Simulate a proxy that always rejects one document's upload with its own error page."""
    upload = LlamaParseClient.upload_file

    def refuse(client: LlamaParseClient, content: Any, filename: str, **kwargs: Any) -> Any:
        if filename == rejected_name:
            raise InvalidResponse("the provider answered 403 with something that is not its own")
        return upload(client, content, filename, **kwargs)

    monkeypatch.setattr(LlamaParseClient, "upload_file", refuse)


def submit_text(world: World, number: int) -> Job:
    path = world.folder / f"letter-{number}.txt"
    path.write_text(f"Letter {number}")
    return world.submit_file(path)


def pass_time(world: World, tries: int) -> None:
    for _ in range(tries):
        world.ahead += timedelta(minutes=6)
        sweep(world.services)
        world.drain()


@pytest.mark.slow
def test_never_accepted_document_fails_only_while_others_succeed(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """The same number of failures during a general outage does not fail it."""
    reject_uploads_of(monkeypatch, "one.pdf")
    assert world.run_until(submit_text(world, 0)).state == JobState.COMPLETED
    job = world.submit_sample()
    pass_time(world, 2 * MAX_CALLS)
    assert records.get_job(job.job_id).tries < MAX_CALLS / 2
    for number in range(1, MAX_CALLS + 1):
        if records.get_job(job.job_id).state != JobState.RESERVED:
            break
        assert world.run_until(submit_text(world, number)).state == JobState.COMPLETED
        pass_time(world, 1)
    ended = records.get_job(job.job_id)
    assert (ended.state, ended.reason, number > MAX_CALLS / 4) == (JobState.FAILED, "never_taken", True)
    assert [attempt.billed for attempt in Attempt.select().where(Attempt.job == job.job_id)] == [0]


def test_never_accepted_document_does_not_delay_others(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.admission.admit.MAX_UNSENT", 1)
    reject_uploads_of(monkeypatch, "one.pdf")
    job, other = world.submit_sample(), submit_text(world, 1)
    assert world.run_until(other).state == JobState.COMPLETED
    assert records.get_job(job.job_id).state == JobState.RESERVED


@pytest.mark.parametrize("others_are_taken", [True, False])
def test_repeated_create_failures_fail_the_job_only_while_others_succeed(
    world: World, monkeypatch: pytest.MonkeyPatch, others_are_taken: bool
) -> None:
    assert world.run_until(submit_text(world, 1)).state == JobState.COMPLETED

    def fail(client: LlamaParseClient, request: Any, **kwargs: Any) -> Any:
        raise ProviderResponseLost("the provider answered 500")

    monkeypatch.setattr(LlamaParseClient, "create_job", fail)
    if not others_are_taken:
        world.ahead += RECENT
    job = world.submit_sample()
    mine = Attempt.select().where(Attempt.job == job.job_id)
    while records.get_job(job.job_id).state not in FINAL and mine.count() <= MAX_ATTEMPTS:
        world.drain()
        world.ahead += timedelta(seconds=1)
        sweep(world.services)
    if others_are_taken:
        assert (records.get_job(job.job_id).reason, mine.count()) == ("never_taken", MAX_ATTEMPTS)
    else:
        assert records.get_job(job.job_id).state not in FINAL, "the provider may be ill"


@pytest.mark.parametrize(("before", "counted"), [(AttemptState.IN_DOUBT, 1), (AttemptState.OPEN, 0)])
def test_withdrawn_attempt_does_not_count_against_its_document(
    world: World, before: AttemptState, counted: int
) -> None:
    """As after a 402: the account had no credits, which says nothing about the document."""
    job, now = world.submit_sample(), world.now()
    world.handle_until("start_parse")
    [attempt] = attempts.for_job(job.job_id)
    assert arrange.step_attempt(attempt, AttemptState.OPEN, AttemptState.SUBMITTING, why="t", now=now, submitted_at=now)
    assert arrange.step_attempt(attempt, AttemptState.SUBMITTING, before, why="t", now=now)
    assert arrange.never_made(attempt, before, why="t", now=now)
    assert attempts.never_made_at(job.job_id) == [now] * counted


def test_cost_of_an_unreadable_result_is_settled(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    def unreadable(client: LlamaParseClient, job_id: str, expand: Any) -> Any:
        raise InvalidResponse("the provider's answer is larger than 256 MiB")

    monkeypatch.setattr(LlamaParseClient, "get_result", unreadable)
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.ahead += timedelta(seconds=world.services.settings.stuck_after_seconds)
    assert world.run_until(job).reason == "no_result"
    pass_time(world, 3)
    assert Attempt.get().billed == round(1000 * world.stats()["credits_billed"]) > 0


def test_unavailable_source_is_tried_six_times(world: World) -> None:
    asked = []

    def away(request: httpx.Request) -> httpx.Response:
        asked.append(request.url)
        return httpx.Response(503)

    world.services = replace(world.services, http=httpx.Client(transport=httpx.MockTransport(away)))
    job = world.run_until(world.submit(make_submission(source="http://127.0.0.1/a.pdf")))
    assert (job.state, job.reason, len(asked)) == (JobState.FAILED, "source_unavailable", 6)


def test_unresponsive_source_times_out_and_is_retried(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("parsegate.egress.source_downloads.DEADLINE_S", 0.3)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        job = world.submit(make_submission(source=f"http://127.0.0.1:{silent.getsockname()[1]}/a.pdf"))
        waiting = records.get_job(job.job_id)
    assert waiting.state == JobState.RECEIVED
    assert (waiting.tries, "127.0.0.1" in waiting.message) == (1, True)


def test_failed_result_fetch_after_a_webhook_is_retried_soon(simulator: RunningSimulator, tmp_path: Path) -> None:
    """Where there are webhooks, the next poll is minutes away."""
    with (
        state_of("sqlite", tmp_path),
        world_of(
            simulator, tmp_path, PARSEGATE_PUBLIC_URL=simulator.base_url, PARSEGATE_POLL_AFTER_SECONDS="600"
        ) as world,
    ):
        job = world.run_until(world.submit_sample(), JobState.PARSING)
        world.settle_simulator()
        world.faults(html_error=1)
        world.handle_event(EventMessage(job_id=job.job_id))
        world.faults(html_error=0)
        due_at = records.get_job(job.job_id).due_at
        assert due_at is not None
        assert due_at - world.now() < timedelta(seconds=10)
        assert world.run_until(job, rounds=15).state == JobState.COMPLETED


def test_attempt_in_doubt_for_days_is_searched_one_day_at_a_time(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """A single listing of the whole period could exceed the client's page limit."""
    world.faults(create_500_before=1)
    doubtful = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    world.faults(create_500_before=0)
    attempt, provider = Attempt.get(), world.services.provider
    assert attempt.submitted_at is not None
    assert attempt.provider_date is not None
    assert provider is not None
    before = {name: getattr(attempt, name) - timedelta(days=3) for name in ("submitted_at", "provider_date")}
    arrange.set_attempt(attempt, **before)
    while provider.client.list_jobs().next_page_token is None:
        provider.client.create_job(ParseRequest(tier="fast", version="latest", file_id=attempt.file_id))
    for number, made in enumerate(world.simulator.simulator.jobs):
        made.created_at -= timedelta(days=2 * (number % 2))
    monkeypatch.setattr("llamaparse.client.MAX_LIST_PAGES", 1)
    assert world.run_until(doubtful).state == JobState.COMPLETED
