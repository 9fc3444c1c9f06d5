"""A lost result is refetched unchanged and at no cost. A deleted one is not."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from actors.recovery.refetch import refetch_result
from actors.scheduler.loop import sweep
from domain.job.states import JobState, Provenance
from domain.settings import Mode
from llamaparse.client import LlamaParseClient
from llamaparse.simulator import RunningSimulator
from models.storage.erasures import open_erasure
from models.storage.results import is_intact
from models.tables import Job
from tests.support.database import KINDS, state_of
from tests.support.world import World, world_of


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as built:
        yield built


def files(world: World) -> dict[Path, bytes]:
    """Every stored file except raw documents."""
    found = (world.folder / "store").rglob("*")
    return {path: path.read_bytes() for path in found if path.is_file() and path.parent.name != "raw"}


def lost(world: World) -> Job:
    job = world.run_until(world.submit_sample())
    for path in files(world):
        path.unlink()
    return job


@pytest.mark.parametrize("suffix", [".md", ".json"])
def test_a_damaged_result_and_its_copy_come_back_as_they_were(world: World, suffix: str) -> None:
    both = [world.run_until(world.submit_sample()) for _ in range(2)]
    assert [job.provenance for job in both] == [Provenance.REAL, Provenance.CACHED]
    before = files(world)
    for path, content in before.items():
        if path.suffix == suffix:
            path.write_bytes(content.replace(b"olicy", b"olice"))
    for job in both:
        assert not is_intact(world.services.store, job)
        refetch_result(world.services, job.job_id)
    assert (files(world), world.stats()["jobs_created"]) == (before, 1)


def test_intact_mock_unfinished_and_unknown_jobs_are_not_refetched(world: World) -> None:
    world.mode = Mode.LOCAL
    mocked = lost(world)
    world.mode = Mode.REAL
    whole, unfinished = world.run_until(world.submit_sample()), world.submit_sample()
    before = world.stats()["requests"]
    for job_id in (mocked.job_id, whole.job_id, unfinished.job_id, uuid4()):
        refetch_result(world.services, job_id)
    assert world.stats()["requests"] == before


def test_failed_refetch_succeeds_on_a_later_try(world: World) -> None:
    job = lost(world)
    for is_away in (True, False):
        world.faults(html_error=int(is_away))
        refetch_result(world.services, job.job_id)
        assert is_intact(world.services.store, job) is not is_away


def test_refetched_result_with_a_different_hash_is_discarded(world: World) -> None:
    job = lost(world)
    Job.update(parsed_sha256="0" * 64).execute()
    refetch_result(world.services, job.job_id)
    assert files(world) == {}


def test_document_deleted_during_a_refetch_stays_deleted(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    job, get_result = lost(world), LlamaParseClient.get_result

    def deleted_meanwhile(*args: Any, **more: Any) -> Any:
        open_erasure(job.document_id, initiator="me", why="asked", now=world.now(), instance="test", exchange=False)
        return get_result(*args, **more)

    monkeypatch.setattr(LlamaParseClient, "get_result", deleted_meanwhile)
    refetch_result(world.services, job.job_id)
    assert files(world) == {}


def test_result_adopted_from_a_cancelled_job_can_be_refetched(world: World) -> None:
    first = world.run_until(world.submit_sample(), JobState.PARSING)
    world.settle_simulator()
    world.cancel(first)
    sweep(world.services)
    job = lost(world)
    refetch_result(world.services, job.job_id)
    assert (is_intact(world.services.store, job), world.stats()["jobs_created"]) == (True, 1)
