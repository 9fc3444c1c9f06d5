"""Only one thread at a time reads a long provider list for in-doubt jobs, so the others keep processing documents."""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from actors.context import LEASE
from actors.recovery import search
from actors.recovery.in_doubt import UNSHARED_RETRY_S, recover_after_restart
from actors.scheduler.loop import BATCH_POLL_THRESHOLD, sweep
from domain.job.states import AttemptState, JobState
from llamaparse.adapter import LlamaParseProvider
from llamaparse.simulator import RunningSimulator
from models.jobs import records
from models.jobs.cancel import cancel_job
from models.leases import SHARED_SEARCH, UNSHARED_SEARCH, Lease
from models.tables import Attempt, Job
from tests.support.database import KINDS, state_of
from tests.support.orphan_jobs import run_scan, states, submit_documents
from tests.support.world import World, world_of


@pytest.fixture(params=KINDS)
def world(
    request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator, monkeypatch: pytest.MonkeyPatch
) -> Iterator[World]:
    monkeypatch.setattr(search, "LONG_LIST", 1)
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as built:
        built.faults(job_stuck=1)
        yield built


def in_doubt(world: World, count: int) -> list[Job]:
    """Submit documents whose provider jobs are created but whose responses are lost."""
    world.faults(create_answer_lost=1)
    submitted = submit_documents(world, count)
    world.faults(create_answer_lost=0)
    assert states(submitted) == {JobState.IN_DOUBT}
    return submitted


def pass_time(world: World, seconds: float) -> None:
    world.ahead += timedelta(seconds=seconds)
    sweep(world.services)
    world.drain()


def during_first_listing(monkeypatch: pytest.MonkeyPatch, with_each_row: Callable[[], None]) -> list[None]:
    """Run a callback for each row of the next listing. Return a list with one entry per listing."""
    iterate, listings = LlamaParseProvider.iter_jobs, list[None]()

    def slowly(provider: LlamaParseProvider, *period: Any) -> Iterator[Any]:
        listings.append(None)
        is_first = len(listings) == 1
        for made in iterate(provider, *period):
            if is_first:
                with_each_row()
            yield made

    monkeypatch.setattr(LlamaParseProvider, "iter_jobs", slowly)
    return listings


@pytest.mark.parametrize("first", [1, BATCH_POLL_THRESHOLD], ids=["read for one", "read for many"])
def test_jobs_falling_into_doubt_during_a_listing_share_the_next_one(
    world: World, monkeypatch: pytest.MonkeyPatch, first: int
) -> None:
    """They arrive one by one, over more than a lease, so each would otherwise start its own listing."""
    submit_documents(world, 1)
    run_scan(world)  # the hourly comparison, which would find them as well
    submitted, later = in_doubt(world, first), list[Job]()
    for _ in range(BATCH_POLL_THRESHOLD):
        assert states(submit_documents(world, 1)) == {JobState.PARSING}  # rows that come before the one that is sought
    Job.update(due_at=world.now() + timedelta(hours=1)).where(Job.state == JobState.PARSING).execute()

    def one_more() -> None:
        if len(later) <= BATCH_POLL_THRESHOLD:
            later.extend(in_doubt(world, 1))
            pass_time(world, LEASE.total_seconds() / 3)

    listings = during_first_listing(monkeypatch, one_more)
    pass_time(world, 2)
    assert (len(listings), states(submitted), states(later)) == (1, {JobState.PARSING}, {JobState.IN_DOUBT})
    assert {records.get_job(job.job_id).tries for job in later} == {0}, "waiting is not trying"
    pass_time(world, search.RETRY_INTERVAL_S)
    assert (len(listings), states(later)) == (2, {JobState.PARSING})


def test_lease_of_a_killed_process_expires(world: World) -> None:
    submitted = in_doubt(world, 1)
    assert SHARED_SEARCH.acquire(world.now())
    pass_time(world, 2)
    assert states(submitted) == {JobState.IN_DOUBT}
    pass_time(world, LEASE.total_seconds())
    assert states(submitted) == {JobState.PARSING}


def test_single_process_releases_the_shared_lease_on_restart(world: World) -> None:
    submitted = in_doubt(world, 1)
    assert SHARED_SEARCH.acquire(world.now())
    recover_after_restart(world.services)
    pass_time(world, 2)
    assert states(submitted) == {JobState.PARSING}


def test_batch_polling_does_not_wait_for_the_search_lease(world: World) -> None:
    world.faults(job_stuck=0)
    silent = submit_documents(world, BATCH_POLL_THRESHOLD)
    world.faults(create_500_before=1)
    doubtful = submit_documents(world, BATCH_POLL_THRESHOLD)
    world.settle_simulator()
    assert SHARED_SEARCH.acquire(world.now())
    pass_time(world, 30)
    assert (states(silent), states(doubtful)) == ({JobState.COMPLETED}, {JobState.IN_DOUBT})
    assert {records.get_job(job.job_id).tries for job in doubtful} == {0}, "nobody has looked for them"


def test_short_list_is_read_without_a_lease(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(search, "LONG_LIST", 2)
    submitted = in_doubt(world, 1)
    assert SHARED_SEARCH.acquire(world.now())
    pass_time(world, 2)
    assert states(submitted) == {JobState.PARSING}


@pytest.mark.parametrize("taken", [SHARED_SEARCH, UNSHARED_SEARCH], ids=["shared", "unshared"])
def test_cancelled_job_uses_the_unshared_lease(world: World, taken: Lease) -> None:
    """Cancelled jobs share no listing, so on the shared lease they could starve active jobs."""
    [job] = in_doubt(world, 1)
    cancel_job(job.job_id, initiator="me", now=world.now(), instance="test", exchange=False)
    assert taken.acquire(world.now())
    pass_time(world, 2)
    assert (Attempt.get().state == AttemptState.IN_DOUBT) is (taken is UNSHARED_SEARCH)
    pass_time(world, LEASE.total_seconds())
    assert Attempt.get().state != AttemptState.IN_DOUBT


def make_unshared_attempt(world: World, why: str) -> None:
    """One attempt in doubt that is searched for alone."""
    [job] = in_doubt(world, 1)
    if why == "cancelled":
        cancel_job(job.job_id, initiator="me", now=world.now(), instance="test", exchange=False)
    else:
        Attempt.update(key_id="an earlier key").execute()


@pytest.mark.parametrize("why", ["cancelled", "another key"])
def test_unshared_search_retries_its_lease_infrequently(world: World, why: str) -> None:
    make_unshared_attempt(world, why)
    assert UNSHARED_SEARCH.acquire(world.now())
    pass_time(world, 2)
    UNSHARED_SEARCH.release()
    pass_time(world, 10)
    assert Attempt.get().state == AttemptState.IN_DOUBT
    pass_time(world, UNSHARED_RETRY_S)
    assert Attempt.get().state != AttemptState.IN_DOUBT


def test_single_process_releases_the_unshared_lease_on_restart(world: World) -> None:
    make_unshared_attempt(world, "cancelled")
    assert UNSHARED_SEARCH.acquire(world.now())
    recover_after_restart(world.services)
    pass_time(world, 2)
    assert Attempt.get().state != AttemptState.IN_DOUBT


def test_large_group_is_postponed_for_longer(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(search, "JOBS_PER_INTERVAL", 1)
    submit_documents(world, 1)
    run_scan(world)  # the hourly comparison, which would find them as well
    submitted = in_doubt(world, BATCH_POLL_THRESHOLD)
    assert SHARED_SEARCH.acquire(world.now())
    soonest = world.now() + timedelta(seconds=2 + BATCH_POLL_THRESHOLD * search.RETRY_INTERVAL_S)
    pass_time(world, 2)
    assert states(submitted) == {JobState.IN_DOUBT}
    for job in submitted:
        assert soonest < (records.get_job(job.job_id).due_at or soonest) < world.now() + LEASE / 2


def test_shared_retries_are_aligned_and_less_frequent_for_large_groups() -> None:
    even = datetime(2026, 11, 24, 12, tzinfo=UTC)
    again = {search.next_shared_retry(even + timedelta(seconds=seconds)) for seconds in (0, 0.1, 1.9)}
    assert again == {even + timedelta(seconds=2)}
    assert search.next_shared_retry(even, waiting=1000) == even + timedelta(seconds=42)
