"""Batch polling through the provider's job list, and handling of orphan provider jobs."""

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
from tests.support.orphan_jobs import create_orphan, request_scan, restore, run_scan, search, states, submit_documents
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
    """Advance the job to just before its billable call."""
    while world.queue:
        message = world.queue.popleft()
        if message.actor_name != "start_parse":
            world.handle(message)
    found = records.get_job(job.job_id)
    assert found.state == JobState.RESERVED
    return found


def pass_time(world: World, seconds: float) -> list[str]:
    """Run one scheduler sweep and return the names of the enqueued actors."""
    world.ahead += timedelta(seconds=seconds)
    sweep(world.services)
    enqueued = [message.actor_name for message in world.queue]
    world.drain()
    return enqueued


# Batch polling


@pytest.mark.slow
def test_many_pending_jobs_are_polled_with_one_listing(world: World) -> None:
    world.faults(job_stuck=1)
    submitted = submit_documents(world, MANY)
    assert states(submitted) == {JobState.PARSING}
    before = world.stats()["requests"]
    assert pass_time(world, 30) == ["reconcile"]
    assert world.stats()["requests"] == before + 1
    waits = {records.get_job(job.job_id).due_at for job in submitted}
    assert max(waits) <= world.now() + timedelta(seconds=3), "each is polled again soon, not when its claim ends"


def test_jobs_finished_at_the_provider_are_ingested(world: World) -> None:
    submitted = submit_documents(world, MANY)
    world.settle_simulator()
    enqueued = pass_time(world, 30)
    assert enqueued == ["reconcile"]
    assert states(submitted) == {JobState.COMPLETED}
    assert world.stats()["jobs_created"] == MANY


@pytest.mark.slow
def test_jobs_are_ingested_after_a_paused_provider_resumes(world: World) -> None:
    pause = f"{world.simulator.base_url}/_sim/pause"
    httpx.put(pause).raise_for_status()
    submitted = submit_documents(world, MANY)
    pass_time(world, 30)
    assert (states(submitted), world.stats()["jobs"]["PENDING"]) == ({JobState.PARSING}, MANY)
    httpx.delete(pause).raise_for_status()
    world.settle_simulator()
    pass_time(world, 60)
    assert states(submitted) == {JobState.COMPLETED}


def test_few_jobs_with_webhooks_are_polled_individually(world: World) -> None:
    settings = world.services.settings.model_copy(update={"public_url": "https://parsegate.example"})
    world.services = replace(world.services, settings=settings)
    world.faults(job_stuck=1)
    submit_documents(world, BATCH_POLL_THRESHOLD - 1)
    assert pass_time(world, 90) == ["ingest_result"] * (BATCH_POLL_THRESHOLD - 1)


@pytest.mark.slow
def test_failed_batch_poll_is_retried_soon(world: World) -> None:
    """Their webhooks may have arrived already, and with webhooks the next poll is minutes away."""
    submitted = submit_documents(world, MANY)
    world.settle_simulator()
    world.faults(html_error=1)
    assert pass_time(world, 30) == ["reconcile"]
    world.faults(html_error=0)
    waits = {records.get_job(job.job_id).due_at for job in submitted}
    assert max(due_at for due_at in waits if due_at is not None) < world.now() + timedelta(seconds=10)


def test_many_in_doubt_are_found_with_one_listing(world: World) -> None:
    world.faults(create_answer_lost=1, job_stuck=1)
    submitted = submit_documents(world, MANY)
    assert states(submitted) == {JobState.IN_DOUBT}
    world.faults(create_answer_lost=0)
    before = world.stats()["requests"]
    assert pass_time(world, 2) == ["reconcile"]
    assert world.stats()["requests"] == before + 1
    assert states(submitted) == {JobState.PARSING}
    assert world.stats()["jobs_created"] == MANY


def test_unlisted_job_is_resent_only_once_its_absence_is_conclusive(world: World) -> None:
    world.faults(create_500_before=1)
    submitted = submit_documents(world, MANY)
    world.faults(create_500_before=0)
    assert states(submitted) == {JobState.IN_DOUBT}
    assert pass_time(world, 2) == ["reconcile"]
    assert states(submitted) == {JobState.IN_DOUBT}, "a slow request could still land"
    assert world.stats()["jobs_created"] == 0
    for _ in range(6):
        pass_time(world, 5)
    assert world.stats()["jobs_created"] == MANY
    assert Attempt.select().where(Attempt.state == AttemptState.NEVER_MADE).count() == MANY


def test_jobs_stay_in_doubt_while_the_list_is_unavailable(world: World) -> None:
    world.faults(create_500_before=1)
    submitted = submit_documents(world, MANY)
    world.faults(create_500_before=0, html_error=1)
    for _ in range(6):
        pass_time(world, 60)
    assert states(submitted) == {JobState.IN_DOUBT}
    assert world.stats()["jobs_created"] == 0
    message = records.get_job(submitted[0].job_id).message
    assert message is not None
    assert "list" in message


# Orphan jobs


def test_orphan_job_is_cancelled_and_audited_once(world: World) -> None:
    world.faults(job_stuck=1)
    (known,) = submit_documents(world, 1)
    orphan = create_orphan(
        world, known, **{f"parsegate_{name}": str(uuid4()) for name in ("job", "document", "attempt")}
    )
    foreign = create_orphan(world, known, parsegate_instance="another", parsegate_attempt=str(uuid4()))
    for _ in range(2):
        run_scan(world)
        submit_documents(world, 1)
    (change,) = list_changes(10, what=ChangeKind.ORPHAN_JOB)
    assert (change.subject, change.initiator) == (orphan.id, "reconciler")
    assert world.services.provider is not None
    assert world.services.provider.client.get_job(orphan.id).job.status.value == "CANCELLED"
    assert world.services.provider.client.get_job(foreign.id).job.status.value == "PENDING"


def test_orphans_are_found_anywhere_in_a_long_list(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("actors.recovery.orphans.LOOKUP_BATCH", 3)
    world.faults(job_stuck=1)
    for _ in range(4):
        create_orphan(world, *submit_documents(world, 1))
    Job.update(due_at=world.now() + 2 * SCAN_INTERVAL).execute()
    run_scan(world)
    there = world.stats()["jobs"]
    assert (there["CANCELLED"], there["PENDING"], Drift.select().count()) == (4, 4, 4)


def test_cost_of_a_surplus_job_is_recorded_as_spent(world: World) -> None:
    world.faults(job_stuck=1)
    (job,) = submit_documents(world, 1)
    world.faults(job_stuck=0)
    job.tier = "agentic"
    orphan = create_orphan(world, job)
    world.settle_simulator()
    run_scan(world)
    pass_time(world, 30)
    surplus = Attempt.get(Attempt.provider_job_id == orphan.id)
    assert (surplus.billed, surplus.assumed, surplus.estimate) == (10_000, False, 0)
    assert records.get_job(job.job_id).cost == 10_000


def test_a_second_job_of_an_attempt_is_a_drift(world: World) -> None:
    world.faults(job_stuck=1)
    (job,) = submit_documents(world, 1)
    orphan = create_orphan(world, job)
    run_scan(world)
    (drift,) = Drift.select()
    assert (drift.kind, orphan.id in str(drift.explanation)) == ("surplus", True)
    assert records.get_job(job.job_id).state == JobState.PARSING
    assert world.services.provider is not None
    assert world.services.provider.client.get_job(orphan.id).job.status.value == "CANCELLED"


@pytest.mark.parametrize("is_known", [True, False], ids=["a second one of an attempt", "nobody's"])
def test_failed_orphan_cancellation_is_retried_on_the_next_scan(
    world: World, monkeypatch: pytest.MonkeyPatch, is_known: bool
) -> None:
    def unreachable(client: LlamaParseClient, job_id: str) -> NoReturn:
        raise ProviderUnavailable("not now")

    world.faults(job_stuck=1)
    (job,) = submit_documents(world, 1)
    ids = {} if is_known else {f"parsegate_{name}": str(uuid4()) for name in ("job", "document", "attempt")}
    orphan = create_orphan(world, job, **ids)
    provider = world.services.provider
    assert provider is not None
    with monkeypatch.context() as patched:
        patched.setattr(LlamaParseClient, "cancel_job", unreachable)
        run_scan(world)
    assert not provider.client.get_job(orphan.id).job.status.is_final
    run_scan(world)
    assert provider.client.get_job(orphan.id).job.status.value == "CANCELLED"
    assert Drift.select().count() + len(list_changes(10, what=ChangeKind.ORPHAN_JOB)) == 1


def test_job_created_despite_an_error_response_is_adopted(world: World) -> None:
    """The provider returned 429 but created the job, so the attempt looks unsent."""
    world.submit_sample()
    job = reserved(world, Job.get())
    Attempt.update(submitted_at=world.now()).execute()
    made = create_orphan(world, job)
    run_scan(world)
    attempt = Attempt.get()
    assert (attempt.provider_job_id, records.get_job(job.job_id).state) == (made.id, JobState.PARSING)
    done = world.run_until(records.get_job(job.job_id))
    assert (done.state, world.stats()["jobs_created"]) == (JobState.COMPLETED, 1)


def test_job_listed_after_being_declared_never_made_is_not_paid_twice(world: World) -> None:
    """The list lagged beyond the doubt period, but the document has not been resent yet."""
    world.faults(create_500_before=1)
    (job,) = submit_documents(world, 1)
    world.faults(create_500_before=0)
    first = Attempt.get()
    while records.get_job(job.job_id).state == JobState.IN_DOUBT:
        world.ahead += timedelta(seconds=5)
        world.services.enqueue("search_in_doubt", job_id=job.job_id)
        world.handle(world.queue.popleft())
    world.queue.clear()
    create_orphan(world, reserved(world, job), parsegate_attempt=str(first.attempt_id))
    world.settle_simulator()
    run_scan(world)
    done = world.run_until(job)
    assert (done.state, done.provenance) == (JobState.COMPLETED, Provenance.CACHED)
    assert world.stats()["jobs_created"] == 1


def test_database_failover_that_loses_the_last_commit_pays_once(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """An asynchronous standby may have no record of the billable call in flight."""
    create = LlamaParseClient.create_job

    def failing_over(client: LlamaParseClient, *args: Any, **more: Any) -> Any:
        made = create(client, *args, **more)
        Attempt.update(state=AttemptState.OPEN, submitted_at=None).execute()
        Job.update(state=JobState.RESERVED).execute()
        return made

    monkeypatch.setattr(LlamaParseClient, "create_job", failing_over)
    (job,) = submit_documents(world, 1)
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


# Restored databases


@pytest.mark.parametrize("state", [JobState.RECEIVED, JobState.RESERVED])
def test_restored_database_pays_nothing_before_reconciling(world: World, state: JobState) -> None:
    (first,) = submit_documents(world, 1)
    world.run_until(first)
    path = world.folder / "later.txt"
    path.write_text("made after the copy")
    job = world.submit_file(path)
    if state is JobState.RESERVED:
        reserved(world, job)
    world.queue.clear()
    restore(world)
    made = create_orphan(world, records.get_job(job.job_id), parsegate_attempt=str(uuid4()))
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

    job = world.submit_sample()
    reserved(world, job)
    world.queue.clear()
    restore(world)
    made = create_orphan(world, records.get_job(job.job_id), parsegate_attempt=str(uuid4()))
    monkeypatch.setattr(there, "list_for_project", miss_them_once)
    search(world)
    assert attempts.active_attempt(job.job_id).provider_job_id == made.id  # type: ignore[union-attr]


def test_another_projects_list_does_not_end_the_search_after_a_restore(world: World) -> None:
    (paid,) = submit_documents(world, 1)
    world.run_until(paid)
    Attempt.update(file_id=None).execute()
    restore(world)
    right = world.services
    world.ahead += timedelta(seconds=right.settings.doubt_seconds + 1)
    with closing(LlamaParseProvider(LlamaParseClient(world.simulator.base_url, "llx-another-project"))) as other:
        world.services = replace(right, provider=other)
        create_orphan(world, paid)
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


def test_marking_a_restore_twice_keeps_the_original_backup_time(world: World) -> None:
    """Activity since the restore says nothing about what the backup is missing."""
    (first,) = submit_documents(world, 1)
    world.run_until(first)
    marker = mark_restored(world.now())
    world.ahead += timedelta(hours=10)
    submit_documents(world, 1)
    assert mark_restored(world.now()).copied_at == marker.copied_at


def test_resubmitted_document_adopts_the_provider_job_lost_in_a_restore(world: World) -> None:
    """The upload service resubmits the same documents, which get new job ids."""
    (first,) = submit_documents(world, 1)
    world.run_until(first)
    restore(world)
    path = world.folder / "again.txt"
    path.write_text("ordered, paid, and lost")
    job = world.submit_file(path)
    world.drain()
    made = create_orphan(world, job, parsegate_job=str(uuid4()), parsegate_attempt=str(uuid4()))
    search(world)
    done = world.run_until(records.get_job(job.job_id))
    assert (done.state, world.stats()["jobs_created"]) == (JobState.COMPLETED, 2)
    assert [attempt.provider_job_id for attempt in Attempt.select().where(Attempt.job == job.job_id)] == [None, made.id]


def test_paid_job_is_adopted_even_if_the_budget_is_overdrawn(world: World) -> None:
    (first,) = submit_documents(world, 1)
    world.run_until(first)
    path = world.folder / "later.txt"
    path.write_text("made after the copy")
    job = reserved(world, world.submit_file(path))
    restore(world)
    create_orphan(world, job, parsegate_attempt=str(uuid4()))
    budgets.set_budget(GLOBAL_DAY, Millicredits(1000), initiator="t", now=world.now(), zone=ZoneInfo("UTC"))
    search(world)
    done = world.run_until(records.get_job(job.job_id))
    assert (done.state, done.cost, world.stats()["jobs_created"]) == (JobState.COMPLETED, 3000, 2)


@pytest.mark.slow
def test_orphan_that_cannot_be_cancelled_does_not_delay_restore_recovery(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After the scan all paid jobs are known, even though one orphan is still running."""

    def unreachable(client: LlamaParseClient, job_id: str) -> NoReturn:
        raise ProviderUnavailable("not for this one")

    monkeypatch.setattr(LlamaParseClient, "cancel_job", unreachable)
    world.faults(job_stuck=1)
    (job,) = submit_documents(world, 1)
    create_orphan(world, job, **{f"parsegate_{name}": str(uuid4()) for name in ("job", "document", "attempt")})
    restore(world)
    search(world)
    world.faults(job_stuck=0)
    assert world.run_until(world.submit_sample()).state == JobState.COMPLETED


def test_restored_database_without_provider_history_resumes(world: World) -> None:
    restore(world)
    (job,) = submit_documents(world, 1)
    assert states([job]) == {JobState.RESERVED}
    search(world)
    assert world.run_until(records.get_job(job.job_id)).state == JobState.COMPLETED
    assert list_changes(1, what=ChangeKind.RESTORED)


@pytest.mark.parametrize("doubtful", [0, 1, MANY], ids=["the hourly one", "for one in doubt", "for many in doubt"])
@pytest.mark.slow
def test_no_listing_starts_while_a_slow_one_is_running(
    world: World, monkeypatch: pytest.MonkeyPatch, doubtful: int
) -> None:
    """Overlapping listings would occupy the workers and compete for the rate limit."""
    for job in submit_documents(world, 6):
        world.run_until(job)
    run_scan(world)
    if not doubtful:
        submit_documents(world, 1)
        world.ahead += SCAN_INTERVAL
    world.faults(create_500_before=1)
    submit_documents(world, doubtful)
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
