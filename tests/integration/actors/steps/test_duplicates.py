"""Duplicate work is paid for once, despite delays, restarts or other processes between admission and the
billable call.
"""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any, BinaryIO, NoReturn
from uuid import uuid4

import pytest

from actors.admission import reservations
from actors.recovery.in_doubt import recover_after_restart
from actors.results import free_pages
from actors.scheduler.loop import sweep
from actors.steps import send
from actors.steps.budget_check import check_budget
from domain.errors import ProviderUnavailable
from domain.job.states import JobState, Provenance
from domain.settings import Mode
from llamaparse.client import LlamaParseClient
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.jobs import records
from models.jobs.redo import create_redo, create_retry, find_fallback_jobs
from models.jobs.snapshot import get_snapshot
from models.money import ledger_check
from models.tables import Job
from tests.support.database import KINDS, state_of
from tests.support.orphan_jobs import create_orphan, restore, search
from tests.support.world import World, world_of

HOURS = timedelta(minutes=130)
"""Longer than `PARSEGATE_STUCK_AFTER_SECONDS`."""


@pytest.fixture
def simulator() -> Iterator[RunningSimulator]:
    """Without a cache of its own, which would hide what is paid twice."""
    settings = SimulatorSettings(latency_s=0.01, cache_hours=0, parse_limit="500/1", upload_limit="500/1")
    running = serve(settings, "127.0.0.1", 0)
    yield running
    running.stop()


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as built:
        yield built
        assert ledger_check.find_ledger_inconsistencies() == []


def check_paid_once(world: World, *same_work: Job) -> None:
    ended = [world.run_until(job) for job in same_work]
    assert {job.state for job in ended} == {JobState.COMPLETED}
    assert {job.provenance for job in ended} == {Provenance.REAL, Provenance.CACHED}
    assert world.stats()["jobs_created"] == 1


def retry_for_hours(world: World) -> None:
    """Advance time by `HOURS`, running scheduler sweeps and their messages."""
    for _ in range(26):
        world.ahead += HOURS / 26
        sweep(world.services)
        world.drain()


def test_duplicates_are_paid_once_while_uploads_fail_for_hours(world: World) -> None:
    world.faults(upload_500=1)
    same_work = world.submit_sample(), world.submit_sample()
    world.drain()
    retry_for_hours(world)
    world.faults(upload_500=0)
    check_paid_once(world, *same_work)


def test_stuck_leader_does_not_delay_its_duplicate_forever(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """Nothing was paid for the first one: the second one goes after PARSEGATE_STUCK_AFTER_SECONDS."""
    first, second = world.submit_sample(), world.submit_sample()
    upload, stuck = LlamaParseClient.upload_file, list[str]()

    def upload_file(client: LlamaParseClient, content: BinaryIO, filename: str, **kwargs: Any) -> Any:
        stuck.append(str(kwargs["external_file_id"]))
        if kwargs["external_file_id"] == stuck[0]:
            raise ProviderUnavailable("503")
        return upload(client, content, filename, **kwargs)

    monkeypatch.setattr(LlamaParseClient, "upload_file", upload_file)
    world.drain()
    retry_for_hours(world)
    assert world.run_until(second).provenance == Provenance.REAL
    monkeypatch.undo()
    check_paid_once(world, first, second)


def test_duplicates_are_paid_once_while_the_list_is_unavailable_for_hours(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first job may have been billed, so its duplicate waits until that is known."""

    def away(*_: object, **kwargs: object) -> NoReturn:
        raise ProviderUnavailable("503")

    world.faults(create_answer_lost=1)
    first = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0)
    monkeypatch.setattr(LlamaParseClient, "list_jobs", away)
    second = world.submit_sample()
    world.drain()
    retry_for_hours(world)
    monkeypatch.undo()
    check_paid_once(world, first, second)


def test_duplicates_are_paid_once_after_hours_of_downtime(world: World) -> None:
    """The first one's result is there, and the second one is looked at before it."""
    first = world.run_until(world.submit_sample(), JobState.PARSING)
    second = world.submit_sample()
    world.drain()
    world.wait_for_provider_completion()
    world.ahead += HOURS
    recover_after_restart(world.services)
    sweep(world.services)
    check_budget(world.services, get_snapshot(second.job_id))
    check_paid_once(world, second, first)


def test_duplicates_are_paid_once_when_one_is_adopted_after_a_restore(world: World) -> None:
    """The copy knows neither as admitted; the first was paid since, and the second is looked at first."""
    first, second = world.submit_sample(), world.submit_sample()
    world.queue.clear()
    restore(world)
    check_budget(world.services, get_snapshot(second.job_id))
    check_budget(world.services, get_snapshot(first.job_id))
    world.drain()
    create_orphan(world, records.get_job(first.job_id), parsegate_attempt=str(uuid4()))
    search(world)
    check_paid_once(world, first, second)


def mocked(world: World) -> Job:
    """Return a job that was parsed by the local fallback."""
    world.mode = Mode.LOCAL
    job = world.run_until(world.submit_sample())
    world.mode = Mode.REAL
    return job


def redo(world: World, job: Job) -> Job | None:
    made = create_redo(job, initiator="me", now=world.now(), due_at=world.now())
    return None if made is None else records.get_job(made)


def test_document_already_reparsed_by_a_retry_is_not_redone(world: World) -> None:
    job = mocked(world)
    first = redo(world, job)
    assert first is not None
    again = create_retry(world.cancel(first), initiator="me", token=None, now=world.now(), due_at=world.now())
    assert world.run_until(again).provenance == Provenance.REAL
    assert find_fallback_jobs(10) == []
    assert redo(world, job) is None


def test_document_with_a_possibly_billed_attempt_is_not_redone(world: World) -> None:
    job = mocked(world)
    first = redo(world, job)
    assert first is not None
    world.faults(create_answer_lost=1)
    world.run_until(first, JobState.IN_DOUBT)
    world.faults(create_answer_lost=0)
    world.cancel(first)
    assert find_fallback_jobs(10) == []
    assert redo(world, job) is None


def test_sdk_and_native_submissions_are_recognized_as_duplicates(world: World) -> None:
    """The SDK explicitly sends the default version."""
    first = world.run_until(world.submit_sample())
    second = world.run_until(world.submit_sample(options={"version": "latest"}))
    assert (first.provenance, second.provenance) == (Provenance.REAL, Provenance.CACHED)
    assert (second.reused_from, world.stats()["jobs_created"]) == (first.job_id, 1)


@pytest.mark.parametrize("state", [JobState.PARSING, JobState.IN_DOUBT])
def test_cancelled_jobs_paid_result_goes_to_its_duplicate(world: World, state: JobState) -> None:
    """The cancellation reaches the provider too late, and the duplicate is checked before that is known."""
    world.faults(create_answer_lost=int(state is JobState.IN_DOUBT))
    first = world.run_until(world.submit_sample(), state)
    world.faults(create_answer_lost=0)
    second = world.submit_sample()
    world.drain()
    world.settle_simulator()
    world.cancel(first)
    check_budget(world.services, get_snapshot(second.job_id))
    done = world.run_until(second)
    assert (done.state, done.provenance, done.cost) == (JobState.COMPLETED, Provenance.CACHED, 0)
    assert world.stats()["jobs_created"] == 1


@pytest.mark.parametrize("fault", ["job_stuck", "create_500_before"])
def test_duplicate_pays_if_the_cancelled_job_produced_nothing(world: World, fault: str) -> None:
    world.faults(**{fault: 1})
    first = world.run_until(world.submit_sample(), JobState.PARSING, JobState.IN_DOUBT)
    world.faults(**{fault: 0})
    second = world.submit_sample()
    world.drain()
    world.cancel(first)
    assert world.run_until(second).provenance == Provenance.REAL


def test_duplicate_cancelled_just_before_the_claim_is_not_paid_again(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first job stalled for hours, so the second was sent. The second is cancelled as the first resumes."""
    first = world.submit_sample()
    world.handle_until("start_parse")
    world.ahead += HOURS
    second, claim = world.submit_sample(), send._claim
    world.drain()
    world.settle_simulator()

    def cancel_and_claim(*args: Any) -> bool:
        assert world.cancel(second).state == JobState.CANCELLED
        return claim(*args)

    with monkeypatch.context() as meanwhile:
        meanwhile.setattr(send, "_claim", cancel_and_claim)
        send.start_parse(world.services, get_snapshot(first.job_id))
    assert world.run_until(first).provenance == Provenance.CACHED
    assert world.stats()["jobs_created"] == 1


@pytest.mark.both_databases
def test_a_leader_that_completes_before_it_is_locked_is_copied_at_once(world, monkeypatch):
    leader = world.run_until(world.submit_sample(), JobState.PARSING)
    follower = world.submit_sample()
    world.handle_until("check_budget")
    plan = reservations.plan_job

    def plan_and_complete(*arguments):
        found = plan(*arguments)
        world.run_until(leader)
        return found

    monkeypatch.setattr(free_pages, "plan_job", plan_and_complete)
    check_budget(world.services, get_snapshot(follower.job_id))
    assert records.get_job(follower.job_id).reused_from == leader.job_id
