"""The same bytes with the same options are paid for once. Later submissions get a copy of the result."""

import json
import sys
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from actors.results import free_pages, reuse
from actors.scheduler.loop import sweep
from domain.job.coverage import offer_of
from domain.job.duplicates import work_key
from domain.job.states import AttemptState, JobState, Provenance
from domain.settings import Mode
from llamaparse.simulator import RunningSimulator
from models.db.database import transaction
from models.jobs import attempts, records
from models.jobs.queue import queue_position
from models.storage.erasures import open_erasure
from models.tables import Attempt, Document, Job, Result
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.time_zone import noon_zone
from tests.support.world import World, world_of

LETTER = next(sample for sample in SAMPLES if sample.pages == 1 and sample.expected_state == "completed")
LONG = max(SAMPLES, key=lambda sample: sample.pages)


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as made:
        yield made


def submit(world: World, name: str = "letter.pdf", **fields: Any) -> Job:
    path = world.folder / name
    if not path.exists():
        path.write_bytes(sample_path(LETTER).read_bytes())
    return world.submit_file(path, **fields)


def text_of(world: World, job: Job) -> str:
    return world.services.store.read(records.get_job(job.job_id).parsed_path or "").decode()


def jobs_created(world: World) -> int:
    return int(world.stats()["jobs_created"])


def test_duplicate_is_paid_once_and_gets_its_own_copy(world: World) -> None:
    first = world.run_until(submit(world))
    again = world.run_until(submit(world))
    assert (again.state, again.provenance, again.cost) == (JobState.COMPLETED, Provenance.CACHED, 0)
    assert (again.pages, again.parsed_pages, again.truncated) == (first.pages, first.parsed_pages, first.truncated)
    assert jobs_created(world) == 1
    assert again.parsed_sha256 == first.parsed_sha256
    assert again.parsed_path != first.parsed_path
    stored = json.loads(world.services.store.read(Result.get_by_id(again.job_id).pages_path))
    assert stored["provenance"] == "cached"
    world.services.store.delete(first.parsed_path or "")
    assert LETTER.snippet in text_of(world, again)
    assert not Attempt.select().where(Attempt.job == again.job_id).exists()


@pytest.mark.parametrize(
    "other",
    [
        {"tier": "agentic"},
        {"options": {"crop_box": {"top": 0.1}}},
        {"options": {"disable_cache": True}},
        {"tenant": "another"},
        {"name": "letter.txt"},
    ],
    ids=str,
)
def test_different_work_is_paid_separately(world: World, other: dict[str, Any]) -> None:
    world.run_until(submit(world))
    again = world.run_until(submit(world, **other))
    assert again.provenance != Provenance.CACHED or again.cost > 0 or jobs_created(world) == 2
    assert jobs_created(world) == 2


def test_duplicates_wait_for_the_leader(world: World) -> None:
    duplicates = [submit(world) for _ in range(4)]
    world.drain()
    waiting = [job for job in map(reloaded, duplicates) if job.leader_job_id is not None]
    (leader,) = [job for job in map(reloaded, duplicates) if job.leader_job_id is None]
    assert len(waiting) == 3
    assert {(job.leader_job_id, job.queue_rank) for job in waiting} == {(leader.job_id, None)}
    assert all(str(leader.job_id) in (job.message or "") for job in waiting)
    ended = [world.run_until(job) for job in duplicates]
    assert sorted(job.provenance or "" for job in ended) == ["cached"] * 3 + ["real"]
    assert sum(job.cost for job in ended) == 3000
    assert jobs_created(world) == 1
    assert len({text_of(world, job) for job in ended}) == 1


def reloaded(job: Job) -> Job:
    return records.get_job(job.job_id)


def test_if_the_first_fails_the_next_takes_over(world: World) -> None:
    world.faults(job_fails=1.0)
    duplicates = [submit(world) for _ in range(3)]
    world.drain()
    (leader,) = [job for job in map(reloaded, duplicates) if job.leader_job_id is None]
    assert world.run_until(leader).state == JobState.FAILED
    world.faults(job_fails=0.0)
    ended = {job.job_id: world.run_until(job) for job in duplicates}
    assert sorted(job.provenance or "" for job in ended.values()) == ["", "cached", "real"]
    assert jobs_created(world) == 2


def test_duplicates_stop_waiting_for_a_deferred_leader(world: World) -> None:
    duplicates = [submit(world) for _ in range(3)]
    world.drain()
    (leader,) = [job for job in map(reloaded, duplicates) if job.leader_job_id is None]
    now = world.now()
    assert arrange.step(
        leader.job_id, JobState(leader.state), JobState.DEFERRED, initiator="test", why="test", now=now, due_at=now
    )
    assert {reloaded(job).leader_job_id for job in duplicates} == {None}
    assert all((reloaded(job).due_at or now) <= world.now() for job in duplicates)


@pytest.mark.parametrize("end", [JobState.REJECTED, JobState.CANCELLED])
def test_if_the_first_is_rejected_or_cancelled_the_next_takes_over(world: World, end: JobState) -> None:
    duplicates = [submit(world) for _ in range(3)]
    while not Job.select().where(Job.state == JobState.RESERVED).exists():
        world.handle(world.queue.popleft())
    (leader,) = [job for job in map(reloaded, duplicates) if job.state == JobState.RESERVED]
    now, attempt = world.now(), attempts.active_attempt(leader.job_id)
    assert attempt is not None
    with transaction():
        assert arrange.never_made(attempt, AttemptState.OPEN, why="test", now=now)
        # Apply the transition directly: its cause is not under test.
        assert arrange.step(leader.job_id, JobState.RESERVED, end, initiator="test", why="test", now=now, due_at=None)
    ended = [world.run_until(job) for job in duplicates if job.job_id != leader.job_id]
    assert sorted(job.provenance or "" for job in ended) == ["cached", "real"]
    assert jobs_created(world) == 1


def test_duplicate_with_a_lost_leader_link_is_rechecked(world: World) -> None:
    """A duplicate has its own due time, so it never waits forever."""
    first = submit(world)
    world.drain()
    second = submit(world)
    world.drain()
    assert reloaded(second).leader_job_id == first.job_id
    Job.update(leader_job_id=None).where(Job.job_id == second.job_id).execute()
    for job in (first, second):
        assert world.run_until(job).state == JobState.COMPLETED
    assert jobs_created(world) == 1


def test_a_result_that_is_gone_is_paid_for(world: World) -> None:
    first = world.run_until(submit(world))
    world.services.store.delete(Result.get_by_id(first.job_id).pages_path)
    again = world.run_until(submit(world))
    assert (again.state, again.reused_from, offer_of(reloaded(first)).is_lost) == (JobState.COMPLETED, None, True)
    assert world.run_until(submit(world)).reused_from == again.job_id
    assert LETTER.snippet in text_of(world, again)
    assert jobs_created(world) == 2


def test_a_result_that_was_changed_is_paid_for(world: World) -> None:
    first = world.run_until(submit(world))
    stored = json.loads(world.services.store.read(Result.get_by_id(first.job_id).pages_path))
    stored["pages"][0]["markdown"] = stored["pages"][0]["text"] = "Something else."
    world.services.store.write_bytes(Result.get_by_id(first.job_id).pages_path, json.dumps(stored).encode())
    again = world.run_until(submit(world))
    assert (again.state, again.reused_from, jobs_created(world)) == (JobState.COMPLETED, None, 2)
    assert LETTER.snippet in text_of(world, again)


def test_a_deleted_documents_result_is_not_used(world: World) -> None:
    first = world.run_until(submit(world))
    Document.update(deleted_at=world.now()).where(Document.document_id == first.document_id).execute()
    assert world.run_until(submit(world)).reused_from is None
    assert jobs_created(world) == 2


def test_a_document_that_is_deleted_before_its_copy_was_made_is_parsed_again(world: World, monkeypatch) -> None:
    first = world.run_until(submit(world))
    again = submit(world)
    copy_next = reuse.copy_pages

    def delete_and_copy(*arguments):
        open_erasure(first.document_id, initiator="me", why="w", now=world.now(), instance="i", exchange=True)
        return copy_next(*arguments)

    monkeypatch.setattr(free_pages, "copy_pages", delete_and_copy)
    ended = world.run_until(again)
    assert (ended.state, ended.reused_from, jobs_created(world)) == (JobState.COMPLETED, None, 2)
    assert LETTER.snippet in text_of(world, again)


def test_interrupted_copy_is_finished(world: World, monkeypatch) -> None:
    """The process ended between reading the result and storing its copy."""
    world.run_until(submit(world))
    job = submit(world)
    with monkeypatch.context() as patch:
        patch.setattr(reuse, "store_part", lambda *_: sys.exit())
        with pytest.raises(SystemExit):
            world.drain()
    world.ahead += timedelta(minutes=2)
    sweep(world.services)
    assert world.run_until(job).provenance == Provenance.CACHED
    assert jobs_created(world) == 1


def test_mock_results_are_not_reused_for_real_jobs(world: World) -> None:
    world.mode = Mode.LOCAL
    assert world.run_until(submit(world)).provenance == Provenance.STAND_IN
    world.mode = Mode.REAL
    assert world.run_until(submit(world)).provenance == Provenance.REAL
    world.mode = Mode.LOCAL
    assert world.run_until(submit(world)).provenance == Provenance.STAND_IN


def test_a_copy_needs_no_budget(simulator: RunningSimulator, tmp_path: Path) -> None:
    day: dict[str, Any] = {"PARSEGATE_DAILY_BUDGET_USD": "0.00375", "PARSEGATE_BUDGET_TIMEZONE": noon_zone()}
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, **day) as world:
        assert world.run_until(submit(world)).cost == 3000
        other = world.folder / "other.txt"
        other.write_text("Another document.")
        assert world.run_until(world.submit_file(other, tier="fast"), JobState.DEFERRED).state == JobState.DEFERRED
        assert world.run_until(submit(world)).provenance == Provenance.CACHED


@pytest.mark.parametrize(
    ("name", "value", "paid"),
    [("PARSEGATE_REUSE_SECONDS", "0", 2), ("PARSEGATE_REUSE_ACROSS_TENANTS", "true", 1)],
)
def test_reuse_settings_disable_it_or_extend_it_across_tenants(
    simulator: RunningSimulator, tmp_path: Path, name: str, value: str, paid: int
) -> None:
    changed: dict[str, Any] = {name: value}
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, **changed) as world:
        world.run_until(submit(world, tenant="one"))
        world.run_until(submit(world, tenant="two"))
        assert jobs_created(world) == paid


def test_duplicate_does_not_reveal_another_tenants_job_id(simulator: RunningSimulator, tmp_path: Path) -> None:
    with (
        state_of("sqlite", tmp_path),
        world_of(simulator, tmp_path, PARSEGATE_REUSE_ACROSS_TENANTS="true") as world,
    ):
        duplicates = [submit(world, tenant=tenant) for tenant in ("one", "two")]
        world.drain()
        (waiting,) = [job for job in map(reloaded, duplicates) if job.leader_job_id is not None]
        assert waiting.message
    assert str(waiting.leader_job_id) not in waiting.message


def test_work_key_depends_on_bytes_type_tier_options_and_tenant() -> None:
    options = {"a": 1, "b": {"c": [1]}}
    key = work_key("ff", "a.PDF", "fast", options, base_url="p", tenant="t")
    assert key == work_key("ff", "b.pdf", "fast", {"b": {"c": [1]}, "a": 1}, base_url="p", tenant="t")
    others = [
        work_key("fe", "a.pdf", "fast", options, base_url="p", tenant="t"),
        work_key("ff", "a.txt", "fast", options, base_url="p", tenant="t"),
        work_key("ff", "a.pdf", "agentic", options, base_url="p", tenant="t"),
        work_key("ff", "a.pdf", "fast", {"a": 1}, base_url="p", tenant="t"),
        work_key("ff", "a.pdf", "fast", options, base_url="p", tenant="u"),
        work_key("ff", "a.pdf", "fast", options, base_url="p", tenant=None),
        work_key("ff", "a.pdf", "fast", options, base_url="q", tenant="t"),
    ]
    assert len({key, *others}) == 8
    assert work_key("ff", "a.pdf", "fast", {"disable_cache": True}, base_url="p", tenant="t") is None


def test_real_job_does_not_wait_for_a_mock_duplicate(world: World) -> None:
    """The real job keeps its reservation because it cannot use the local parser's result."""
    real = submit(world)
    while world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    start = world.queue.popleft()
    submit(world, mode="mock")
    while world.queue[0].actor_name != "upload_file":
        world.handle(world.queue.popleft())
    world.handle(start)
    assert reloaded(real).state == JobState.PARSING
    world.drain()


def test_reuse_does_not_change_queue_positions(simulator: RunningSimulator, tmp_path: Path) -> None:
    """A submission with a reusable result bypasses the queue."""
    day: dict[str, Any] = {"PARSEGATE_DAILY_BUDGET_USD": "0.00375", "PARSEGATE_BUDGET_TIMEZONE": noon_zone()}
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, **day) as world:
        world.run_until(submit(world, tenant="many"))
        for number in range(5):
            path = world.folder / f"{number}.txt"
            path.write_text(f"Number {number}")
            world.run_until(world.submit_file(path, tier="fast", tenant="many"), JobState.DEFERRED)
        assert world.run_until(submit(world, tenant="many")).provenance == Provenance.CACHED
        path = world.folder / "one.txt"
        path.write_text("The only one.")
        one = world.run_until(world.submit_file(path, tier="fast", tenant="one"), JobState.DEFERRED)
        assert queue_position(reloaded(one)) <= 1
