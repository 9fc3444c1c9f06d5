"""One listing for many questions; and what the provider has made that is not known here."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any, NoReturn
from uuid import uuid4
from zoneinfo import ZoneInfo

import httpx
import pytest

from actors.scheduler.loop import BATCH_POLL_THRESHOLD, sweep
from domain.errors import ProviderUnavailable
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY
from llamaparse.adapter import LlamaParseProvider
from llamaparse.client import LlamaParseClient
from llamaparse.simulator import RunningSimulator
from models.admin.audit_log import ChangeKind, list_changes
from models.jobs import attempts, records
from models.jobs.schedule import wake_all
from models.money import budgets, ledger_check
from models.recovery.checkpoint import SCAN_INTERVAL, mark_restored, read_restored
from models.tables import Attempt, Drift, Job
from tests.support.database import KINDS, state_of
from tests.support.orphan_jobs import letters, look, made_there, request_scan, restore, search, states
from tests.support.world import World, world_of

MANY = 12


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with (
        state_of(request.param, tmp_path),
        world_of(simulator, tmp_path, PARSEGATE_STUCK_AFTER_SECONDS="86400") as built,
    ):
        yield built
        assert ledger_check.find_ledger_inconsistencies() == []


def reserved(world: World, job: Job) -> Job:
    """The document waits for nothing but its paid call, which nobody makes."""
    while world.queue:
        message = world.queue.popleft()
        if message.actor_name != "start_parse":
            world.handle(message)
    found = records.get_job(job.job_id)
    assert found.state == JobState.RESERVED
    return found


def pass_time(world: World, seconds: float) -> list[str]:
    """Let the clock sweep once, and answer whom it nudged."""
    world.ahead += timedelta(seconds=seconds)
    sweep(world.services)
    nudged = [message.actor_name for message in world.queue]
    world.drain()
    return nudged


# One listing for many


def test_many_that_are_silent_are_asked_for_with_one_listing(world: World) -> None:
    world.faults(job_stuck=1)
    orders = letters(world, MANY)
    assert states(orders) == {JobState.PARSING}
    before = world.stats()["requests"]
    assert pass_time(world, 30) == ["reconcile"]
    assert world.stats()["requests"] == before + 1
    waits = {records.get_job(job.job_id).due_at for job in orders}
    assert min(due_at for due_at in waits if due_at is not None) > world.now() + timedelta(seconds=2), "it grows"


def test_those_that_have_ended_there_are_taken_in(world: World) -> None:
    orders = letters(world, MANY)
    world.settle_simulator()
    nudged = pass_time(world, 30)
    assert nudged == ["reconcile"]
    assert states(orders) == {JobState.COMPLETED}
    assert world.stats()["jobs_created"] == MANY


def test_those_of_a_paused_provider_are_taken_in_once_it_goes_on(world: World) -> None:
    pause = f"{world.simulator.base_url}/_sim/pause"
    httpx.put(pause).raise_for_status()
    orders = letters(world, MANY)
    pass_time(world, 30)
    assert (states(orders), world.stats()["jobs"]["PENDING"]) == ({JobState.PARSING}, MANY)
    httpx.delete(pause).raise_for_status()
    world.settle_simulator()
    pass_time(world, 60)
    assert states(orders) == {JobState.COMPLETED}


def test_a_few_are_asked_for_one_by_one(world: World) -> None:
    world.faults(job_stuck=1)
    letters(world, BATCH_POLL_THRESHOLD - 1)
    assert pass_time(world, 30) == ["ingest_result"] * (BATCH_POLL_THRESHOLD - 1)


def test_many_results_that_could_not_be_had_are_asked_for_soon(world: World) -> None:
    """Events may have told of them, and the next poll is minutes away where there are webhooks."""
    orders = letters(world, MANY)
    world.settle_simulator()
    world.faults(html_error=1)
    assert pass_time(world, 30) == ["reconcile"]
    world.faults(html_error=0)
    waits = {records.get_job(job.job_id).due_at for job in orders}
    assert max(due_at for due_at in waits if due_at is not None) < world.now() + timedelta(seconds=10)


def test_many_in_doubt_are_found_with_one_listing(world: World) -> None:
    world.faults(create_answer_lost=1, job_stuck=1)
    orders = letters(world, MANY)
    assert states(orders) == {JobState.IN_DOUBT}
    world.faults(create_answer_lost=0)
    before = world.stats()["requests"]
    assert pass_time(world, 2) == ["reconcile"]
    assert world.stats()["requests"] == before + 1
    assert states(orders) == {JobState.PARSING}
    assert world.stats()["jobs_created"] == MANY


def test_who_is_not_in_the_list_is_paid_again_only_when_that_is_proof(world: World) -> None:
    world.faults(create_500_before=1)
    orders = letters(world, MANY)
    world.faults(create_500_before=0)
    assert states(orders) == {JobState.IN_DOUBT}
    assert pass_time(world, 2) == ["reconcile"]
    assert states(orders) == {JobState.IN_DOUBT}, "a slow request could still land"
    assert world.stats()["jobs_created"] == 0
    for _ in range(6):
        pass_time(world, 5)
    assert world.stats()["jobs_created"] == MANY
    assert Attempt.select().where(Attempt.state == AttemptState.NEVER_MADE).count() == MANY


def test_while_the_list_cannot_be_had_everybody_is_held(world: World) -> None:
    world.faults(create_500_before=1)
    orders = letters(world, MANY)
    world.faults(create_500_before=0, html_error=1)
    for _ in range(6):
        pass_time(world, 60)
    assert states(orders) == {JobState.IN_DOUBT}
    assert world.stats()["jobs_created"] == 0
    said = records.get_job(orders[0].job_id).message
    assert said is not None
    assert "list" in said


# What is not known here


def test_a_job_that_nobody_knows_is_stopped_and_put_on_record_once(world: World) -> None:
    world.faults(job_stuck=1)
    (known,) = letters(world, 1)
    stray = made_there(world, known, **{f"parsegate_{name}": str(uuid4()) for name in ("job", "document", "attempt")})
    foreign = made_there(world, known, parsegate_instance="another", parsegate_attempt=str(uuid4()))
    for _ in range(2):
        look(world)
        letters(world, 1)
    (change,) = list_changes(10, what=ChangeKind.ORPHAN_JOB)
    assert (change.subject, change.who) == (stray.id, "reconciler")
    assert world.services.provider is not None
    assert world.services.provider.client.get_job(stray.id).job.status.value == "CANCELLED"
    assert world.services.provider.client.get_job(foreign.id).job.status.value == "PENDING"


def test_strays_are_found_wherever_they_stand_in_a_long_list(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.recovery.orphans.LOOKUP_BATCH", 3)
    world.faults(job_stuck=1)
    for _ in range(4):
        made_there(world, *letters(world, 1))
    Job.update(due_at=world.now() + 2 * SCAN_INTERVAL).execute()
    look(world)
    there = world.stats()["jobs"]
    assert (there["CANCELLED"], there["PENDING"], Drift.select().count()) == (4, 4, 4)


def test_what_a_second_job_has_cost_is_spent(world: World) -> None:
    world.faults(job_stuck=1)
    (job,) = letters(world, 1)
    world.faults(job_stuck=0)
    job.tier = "agentic"
    stray = made_there(world, job)
    world.settle_simulator()
    look(world)
    pass_time(world, 30)
    surplus = Attempt.get(Attempt.provider_job_id == stray.id)
    assert (surplus.billed, surplus.assumed, surplus.estimate) == (10_000, False, 0)
    assert records.get_job(job.job_id).cost == 10_000


def test_a_second_job_of_an_attempt_is_a_drift(world: World) -> None:
    world.faults(job_stuck=1)
    (job,) = letters(world, 1)
    stray = made_there(world, job)
    look(world)
    (drift,) = Drift.select()
    assert (drift.kind, stray.id in str(drift.explanation)) == ("surplus", True)
    assert records.get_job(job.job_id).state == JobState.PARSING
    assert world.services.provider is not None
    assert world.services.provider.client.get_job(stray.id).job.status.value == "CANCELLED"


@pytest.mark.parametrize("is_known", [True, False], ids=["a second one of an attempt", "nobody's"])
def test_what_could_not_be_stopped_is_stopped_the_next_time(
    world: World, monkeypatch: pytest.MonkeyPatch, is_known: bool
) -> None:
    def unreachable(client: LlamaParseClient, job_id: str) -> NoReturn:
        raise ProviderUnavailable("not now")

    world.faults(job_stuck=1)
    (job,) = letters(world, 1)
    ids = {} if is_known else {f"parsegate_{name}": str(uuid4()) for name in ("job", "document", "attempt")}
    stray = made_there(world, job, **ids)
    provider = world.services.provider
    assert provider is not None
    with monkeypatch.context() as patched:
        patched.setattr(LlamaParseClient, "cancel_job", unreachable)
        look(world)
    assert not provider.client.get_job(stray.id).job.status.is_final
    look(world)
    assert provider.client.get_job(stray.id).job.status.value == "CANCELLED"
    assert Drift.select().count() + len(list_changes(10, what=ChangeKind.ORPHAN_JOB)) == 1


def test_what_was_said_not_to_be_made_is_adopted(world: World) -> None:
    """The answer was 429, and yet it was made: the attempt is as if it had not been sent."""
    world.order_sample()
    job = reserved(world, Job.get())
    Attempt.update(submitted_at=world.now()).execute()
    made = made_there(world, job)
    look(world)
    attempt = Attempt.get()
    assert (attempt.provider_job_id, records.get_job(job.job_id).state) == (made.id, JobState.PARSING)
    done = world.run_until(records.get_job(job.job_id))
    assert (done.state, world.stats()["jobs_created"]) == (JobState.COMPLETED, 1)


def test_what_surfaces_after_it_was_proved_not_to_be_made_is_not_paid_again(world: World) -> None:
    """The provider's list was later than the doubt time, and the document had not been paid again."""
    world.faults(create_500_before=1)
    (job,) = letters(world, 1)
    world.faults(create_500_before=0)
    first = Attempt.get()
    while records.get_job(job.job_id).state == JobState.IN_DOUBT:
        world.ahead += timedelta(seconds=5)
        world.services.enqueue("search_in_doubt", job_id=job.job_id)
        world.handle(world.queue.popleft())
    world.queue.clear()
    made_there(world, reserved(world, job), parsegate_attempt=str(first.attempt_id))
    world.settle_simulator()
    look(world)
    done = world.run_until(job)
    assert (done.state, done.provenance) == (JobState.COMPLETED, Provenance.CACHED)
    assert world.stats()["jobs_created"] == 1


def test_a_database_that_took_over_without_the_last_commit_pays_once(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As a standby that is not synchronous may: it does not know of the paid call that is under way."""
    create = LlamaParseClient.create_job

    def failing_over(client: LlamaParseClient, *said: Any, **more: Any) -> Any:
        made = create(client, *said, **more)
        Attempt.update(state=AttemptState.OPEN, submitted_at=None).execute()
        Job.update(state=JobState.RESERVED).execute()
        return made

    monkeypatch.setattr(LlamaParseClient, "create_job", failing_over)
    (job,) = letters(world, 1)
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


# An older copy


@pytest.mark.parametrize("state", [JobState.RECEIVED, JobState.RESERVED])
def test_a_restored_copy_pays_nothing_before_it_has_looked(world: World, state: JobState) -> None:
    (first,) = letters(world, 1)
    world.run_until(first)
    path = world.folder / "later.txt"
    path.write_text("made after the copy")
    job = world.order_file(path)
    if state is JobState.RESERVED:
        reserved(world, job)
    world.queue.clear()
    restore(world)
    made = made_there(world, records.get_job(job.job_id), parsegate_attempt=str(uuid4()))
    assert world.stats()["jobs_created"] == 2
    wake_all(world.now())
    sweep(world.services)
    world.drain()
    found = records.get_job(job.job_id)
    assert (found.state, "restored" in (found.message or "")) == (JobState.RESERVED, True)
    request_scan(world.services)
    assert not world.queue, "a slow request of the last processes could still land"
    search(world)
    assert attempts.active_attempt(job.job_id).provider_job_id == made.id  # type: ignore[union-attr]
    done = world.run_until(found)
    assert (done.state, done.cost, world.stats()["jobs_created"]) == (JobState.COMPLETED, 3000, 2)


def test_one_listing_is_not_enough_after_a_restore(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """A job that is deleted between two pages hides another one."""
    there, looks = world.simulator.simulator.jobs, list[int]()
    listed = there.list_for_project

    def miss_them_once(project_id: str) -> Any:
        looks.append(1)
        return listed(project_id) if len(looks) > 1 else []

    job = world.order_sample()
    reserved(world, job)
    world.queue.clear()
    restore(world)
    made = made_there(world, records.get_job(job.job_id), parsegate_attempt=str(uuid4()))
    monkeypatch.setattr(there, "list_for_project", miss_them_once)
    search(world)
    assert attempts.active_attempt(job.job_id).provider_job_id == made.id  # type: ignore[union-attr]


def test_the_list_of_another_project_ends_no_search_after_a_restore(world: World) -> None:
    (paid,) = letters(world, 1)
    world.run_until(paid)
    Attempt.update(file_id=None).execute()
    restore(world)
    right = world.services
    world.ahead += timedelta(seconds=right.settings.doubt_seconds + 1)
    with closing(LlamaParseProvider(LlamaParseClient(world.simulator.base_url, "llx-another-project"))) as other:
        world.services = replace(right, provider=other)
        made_there(world, paid)
        for _ in range(2):
            request_scan(world.services)
            world.drain()
            assert read_restored() is not None
            world.ahead += timedelta(minutes=5)
    world.services = right
    world.ahead += timedelta(minutes=5)
    request_scan(right)
    world.drain()
    assert read_restored() is None


def test_who_says_it_twice_forgets_nothing(world: World) -> None:
    """What was recorded on the copy since it was restored is no news of what it lacks."""
    (first,) = letters(world, 1)
    world.run_until(first)
    said = mark_restored(world.now())
    world.ahead += timedelta(hours=10)
    letters(world, 1)
    assert mark_restored(world.now()).copied_at == said.copied_at


def test_a_document_that_is_ordered_again_adopts_what_its_lost_job_has_paid(world: World) -> None:
    """The upload service sends its orders again: the jobs have other ids, the documents are the same."""
    (first,) = letters(world, 1)
    world.run_until(first)
    restore(world)
    path = world.folder / "again.txt"
    path.write_text("ordered, paid, and lost")
    job = world.order_file(path)
    world.drain()
    made = made_there(world, job, parsegate_job=str(uuid4()), parsegate_attempt=str(uuid4()))
    search(world)
    done = world.run_until(records.get_job(job.job_id))
    assert (done.state, world.stats()["jobs_created"]) == (JobState.COMPLETED, 2)
    assert [attempt.provider_job_id for attempt in Attempt.select().where(Attempt.job == job.job_id)] == [None, made.id]


def test_what_was_paid_is_adopted_though_the_budget_is_overdrawn(world: World) -> None:
    (first,) = letters(world, 1)
    world.run_until(first)
    path = world.folder / "later.txt"
    path.write_text("made after the copy")
    job = reserved(world, world.order_file(path))
    restore(world)
    made_there(world, job, parsegate_attempt=str(uuid4()))
    budgets.set_budget(GLOBAL_DAY, Millicredits(1000), who="t", now=world.now(), zone=ZoneInfo("UTC"))
    search(world)
    done = world.run_until(records.get_job(job.job_id))
    assert (done.state, done.cost, world.stats()["jobs_created"]) == (JobState.COMPLETED, 3000, 2)


def test_what_can_not_be_stopped_does_not_hold_up_a_restored_copy(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The list was compared: what is paid is known, though one job that is nobody's goes on there."""

    def unreachable(client: LlamaParseClient, job_id: str) -> NoReturn:
        raise ProviderUnavailable("not for this one")

    monkeypatch.setattr(LlamaParseClient, "cancel_job", unreachable)
    world.faults(job_stuck=1)
    (job,) = letters(world, 1)
    made_there(world, job, **{f"parsegate_{name}": str(uuid4()) for name in ("job", "document", "attempt")})
    restore(world)
    search(world)
    world.faults(job_stuck=0)
    assert world.run_until(world.order_sample()).state == JobState.COMPLETED


def test_an_older_copy_that_knows_nothing_of_the_provider_goes_on(world: World) -> None:
    restore(world)
    (job,) = letters(world, 1)
    assert states([job]) == {JobState.RESERVED}
    search(world)
    assert world.run_until(records.get_job(job.job_id)).state == JobState.COMPLETED
    assert list_changes(1, what=ChangeKind.RESTORED)


@pytest.mark.parametrize("doubtful", [0, 1, MANY], ids=["the hourly one", "for one in doubt", "for many in doubt"])
def test_no_listing_begins_beside_one_that_takes_long(
    world: World, monkeypatch: pytest.MonkeyPatch, doubtful: int
) -> None:
    """Those would fill the workers, and take the pace from each other."""
    for job in letters(world, 6):
        world.run_until(job)
    look(world)
    if not doubtful:
        letters(world, 1)
        world.ahead += SCAN_INTERVAL
    world.faults(create_500_before=1)
    letters(world, doubtful)
    iterate, reading, beside = LlamaParseProvider.iter_jobs, list[int](), list[int]()

    def slowly(provider: LlamaParseProvider, *period: Any) -> Iterator[Any]:
        beside.append(len(reading))
        reading.append(1)
        for made in iterate(provider, *period):
            if len(reading) == 1:
                request_scan(world.services)
                pass_time(world, 20)
            yield made
        reading.pop()

    monkeypatch.setattr(LlamaParseProvider, "iter_jobs", slowly)
    request_scan(world.services)
    pass_time(world, 2)
    assert set(beside) == {0}
