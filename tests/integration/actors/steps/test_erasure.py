"""Deleting documents on request and by retention: locally, at the provider, and with unsettled costs."""

from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import timedelta
from io import BytesIO
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx
import pytest

from actors.scheduler import retention
from actors.scheduler.loop import sweep
from actors.scheduler.retention import apply_retention
from actors.steps.erase import MAX_UPLOAD_DURATION
from actors.steps.submit import fetch_source
from domain.errors import RequestConflict, RequestRejected
from domain.job.events import Uploaded
from domain.job.states import JobState
from domain.wire.messages import Message
from llamaparse.schemas import FilePage
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.jobs import records, redo
from models.jobs.cancel import cancel_job
from models.jobs.snapshot import get_snapshot
from models.money import ledger_check
from models.outbox.deliveries import EventSubject, add_deliveries, mark_delivered
from models.storage import erasures, files
from models.storage.erasures import Removal, ResourceKind
from models.storage.store import staged_path
from models.tables import Attempt, Delivery, Document, ErasedItem, Erasure, Job, UploadFile
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.races import overtaken, run_and_disconnect, wait_until_blocked
from tests.support.world import KEY, World, world_of


@pytest.fixture
def simulator() -> Iterator[RunningSimulator]:
    running = serve(SimulatorSettings(parse_limit="500/1", upload_limit="500/1"), "127.0.0.1", 0)
    yield running
    running.stop()


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with (
        state_of(request.param, tmp_path),
        world_of(simulator, tmp_path, PARSEGATE_RETENTION_DAYS="3", PARSEGATE_REUSE_SECONDS="0") as built,
    ):
        yield built
        assert ledger_check.find_ledger_inconsistencies() == []


def request_deletion(world: World, job: Job) -> None:
    erasures.open_erasure(
        job.document_id, initiator="me", why="asked for", now=world.now(), instance="test-instance", exchange=True
    )
    world.queue.append(Message.for_actor("erase_document", world.now(), document_id=job.document_id))


def run_for(world: World, seconds: int = 5) -> None:
    for _ in range(seconds):
        world.drain()
        world.ahead += timedelta(seconds=1)
        sweep(world.services)
    world.drain()


def erasure_of(job: Job) -> Erasure:
    found = erasures.get_erasure(job.document_id)
    assert found is not None
    return found


def removed(job: Job) -> dict[tuple[str, str], str]:
    return {(thing.what, thing.place): thing.outcome for thing in erasures.list_removals(job.document_id)}


def stored(world: World) -> list[Path]:
    return [path for path in (world.folder / "store").rglob("*") if path.is_file()]


def test_everything_of_a_document_is_removed_and_recorded(world: World) -> None:
    job = world.run_until(world.submit_sample(callback_url="https://example.org/hook"))
    attempt = Attempt.get(Attempt.job == job.job_id)
    assert job.state == JobState.COMPLETED
    assert len(stored(world)) == 4
    delivery = Delivery.get(Delivery.job == job.job_id, Delivery.target != "events")
    mark_delivered(delivery.delivery_id, world.now())
    request_deletion(world, job)
    run_for(world)
    document, base = job.document, world.simulator.base_url
    assert removed(job) == {
        ("raw_file", document.raw_path): "removed",
        ("result", f"files/user/{document.user_id}/parsed/{document.document_id}.md"): "removed",
        ("result", f"files/user/{document.user_id}/parsed/{document.document_id}.json"): "removed",
        ("result", f"files/user/{document.user_id}/parsed/{document.document_id}.zip"): "removed",
        ("provider_job", f"{base}/api/v2/parse/{attempt.provider_job_id}"): "removed",
        ("provider_file", f"{base}/api/v1/beta/files/{attempt.file_id}"): "removed",
        ("provider_file", f"{base}/api/v1/beta/files?external_file_id={attempt.attempt_id}"): "absent",
        ("webhook_payloads", "database"): "removed",
    }
    assert erasure_of(job).finished_at is not None
    assert stored(world) == []
    assert (world.stats()["jobs_deleted"], world.stats()["files"]) == (1, 0)
    kept = records.get_job(job.job_id)
    assert (kept.document.filename, kept.document.source, kept.message) == ("deleted", None, erasures.DELETED_MESSAGE)
    assert {row.body for row in Delivery.select()} == {""}
    assert "https://example.org/hook" not in {row.target for row in Delivery.select()}
    assert (kept.cost, kept.state) == (job.cost, "completed"), "the money and the story stay"


def upload_again(world: World, attempt: Attempt) -> None:
    """Upload a file without recording it, as a crashed process would."""
    assert world.services.provider is not None
    world.services.provider.client.upload_file(BytesIO(b"%PDF-"), "a.pdf", external_file_id=str(attempt.attempt_id))


def test_files_left_by_a_crashed_process_are_removed(world: World) -> None:
    job = world.run_until(world.submit_sample())
    attempt = Attempt.get(Attempt.job == job.job_id)
    for _ in range(2):
        upload_again(world, attempt)
        world.services.store.write_bytes(staged_path(job.job_id), b"half of it")
    other = staged_path(uuid4())
    world.services.store.write_bytes(other, b"another document's")
    assert world.stats()["files"] == 3
    request_deletion(world, job)
    run_for(world)
    assert erasure_of(job).finished_at is not None
    assert {how for (_, place), how in removed(job).items() if "external_file_id" in place} == {"removed"}
    assert world.stats()["files"] == 0
    assert [path.name for path in stored(world)] == [other.rpartition("/")[2]]


def test_unfiltered_file_list_does_not_delete_other_documents_files(world: World) -> None:
    """A server that does not know the filter answers with all there are."""
    job, other = (world.run_until(world.submit_sample()) for _ in range(2))
    upload_again(world, Attempt.get(Attempt.job == job.job_id))
    provider = world.services.provider
    assert provider is not None

    def unfiltered(*, external_file_id: str) -> FilePage:
        answer = httpx.get(f"{world.simulator.base_url}/api/v1/beta/files", headers={"Authorization": f"Bearer {KEY}"})
        return FilePage.model_validate(answer.raise_for_status().json())

    provider.client.list_files = unfiltered  # type: ignore[method-assign]
    request_deletion(world, job)
    run_for(world)
    assert erasure_of(job).finished_at is not None
    assert {how for (_, place), how in removed(job).items() if "external_file_id" in place} == {"given_up"}
    kept = Attempt.get(Attempt.job == other.job_id)
    assert [file.id for file in unfiltered(external_file_id="").items] == [kept.file_id]


def test_an_upload_that_may_be_under_way_is_waited_for(world: World) -> None:
    world.faults(upload_500=1)
    job = world.submit_sample()
    world.drain()
    attempt = Attempt.get(Attempt.job == job.job_id)
    assert (attempt.state, attempt.file_id, attempt.base_url) == ("open", None, world.simulator.base_url)
    request_deletion(world, job)
    run_for(world)
    assert "upload" in str(erasure_of(job).last_error)
    world.faults(upload_500=0)
    upload_again(world, attempt)
    world.ahead += MAX_UPLOAD_DURATION
    run_for(world)
    assert erasure_of(job).finished_at is not None, erasure_of(job).last_error
    assert world.stats()["files"] == 0


def test_deletion_is_idempotent_and_prevents_resubmission(world: World) -> None:
    job = world.run_until(world.submit_sample())
    request_deletion(world, job)
    first = erasure_of(job).asked_at
    world.ahead += timedelta(seconds=9)
    request_deletion(world, job)
    assert erasure_of(job).asked_at == first
    with pytest.raises(RequestConflict, match="deleted"):
        world.submit_sample(document_id=str(job.document_id))
    assert redo.create_redo(job, initiator="me", now=world.now(), due_at=world.now()) is None


def test_a_job_under_way_is_cancelled_and_kept_at_the_provider_until_it_is_settled(world: World) -> None:
    world.faults(usage_never=1)
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    request_deletion(world, job)
    assert records.get_job(job.job_id).state == JobState.CANCELLED
    attempt = Attempt.get(Attempt.job == job.job_id)
    for _ in range(20):
        run_for(world, 1)
        if Attempt.get_by_id(attempt.attempt_id).settled_at is None:
            assert (
                ResourceKind.PROVIDER_JOB,
                f"{attempt.base_url}/api/v2/parse/{attempt.provider_job_id}",
            ) not in removed(job)
    assert "cost" in erasure_of(job).last_error
    for _ in range(2):  # what the provider never tells is assumed after a day
        world.ahead += timedelta(days=1)
        run_for(world)
    assert erasure_of(job).finished_at is not None, erasure_of(job).last_error
    assert world.stats()["jobs_deleted"] == 1


def test_an_upload_that_ends_after_the_deletion_is_removed_too(world: World) -> None:
    job = world.submit_sample()
    provider = world.services.provider
    assert provider is not None
    upload = provider.client.upload_file

    def slow(*given: Any, **kwargs: Any) -> Any:
        answer = upload(*given, **kwargs)
        request_deletion(world, job)
        run_for(world)
        assert "upload" in str(erasure_of(job).last_error)
        return answer

    provider.client.upload_file = slow  # type: ignore[method-assign]
    world.drain()
    run_for(world)
    assert ("provider_file", Removal.REMOVED) in {(what, how) for (what, _), how in removed(job).items()}
    assert world.stats()["files"] == 0
    assert erasure_of(job).finished_at is not None


@pytest.mark.both_databases
def test_concurrent_fetch_and_deletion_do_not_deadlock(world: World) -> None:
    job = world.submit_sample()
    Document.update(raw_sha256=None, raw_bytes=None).execute()
    Job.update(state=JobState.RECEIVED, finished_at=None, due_at=world.now()).execute()
    move, deleting = world.services.store.move, list[Future[object]]()

    def meanwhile(source: str, target: str) -> None:
        deleting.append(pool.submit(run_and_disconnect, lambda: request_deletion(world, job)))
        wait_until_blocked(deleting[0])
        move(source, target)

    world.services.store.move = meanwhile  # type: ignore[method-assign]
    with ThreadPoolExecutor(1) as pool:
        fetch_source(world.services, get_snapshot(job.job_id))
        deleting[0].result()
    run_for(world)
    assert stored(world) == []
    assert erasure_of(job).finished_at is not None


def test_bytes_that_are_fetched_after_the_deletion_are_not_kept(world: World) -> None:
    job = world.submit_sample()
    Document.update(raw_sha256=None, raw_bytes=None).execute()
    stale = records.get_job(job.job_id)
    request_deletion(world, job)
    run_for(world)
    assert stored(world) == []
    Job.update(state=JobState.RECEIVED, finished_at=None, due_at=world.now()).execute()  # as the fetcher has seen it
    Document.update(source=stale.document.source).execute()
    fetch_source(world.services, get_snapshot(job.job_id))
    assert stored(world) == []


def test_failed_provider_deletion_is_retried_and_eventually_abandoned(world: World) -> None:
    job = world.run_until(world.submit_sample())
    world.simulator.stop()
    request_deletion(world, job)
    run_for(world)
    assert erasure_of(job).finished_at is None
    assert world.simulator.base_url in str(erasure_of(job).last_error)
    world.ahead += timedelta(days=31)
    run_for(world)
    outcomes = {what: how for (what, _), how in removed(job).items()}
    assert (outcomes["provider_job"], outcomes["provider_file"]) == ("given_up", "given_up")
    assert erasure_of(job).finished_at is not None


def test_already_missing_resources_are_recorded_as_absent(world: World) -> None:
    job = world.run_until(world.submit_sample())
    attempt = Attempt.get(Attempt.job == job.job_id)
    provider = world.services.provider
    assert provider is not None
    assert attempt.provider_job_id is not None
    assert attempt.file_id is not None
    provider.client.delete_job(attempt.provider_job_id)
    provider.client.delete_file(attempt.file_id)
    world.services.store.delete(job.document.raw_path)
    request_deletion(world, job)
    run_for(world)
    assert sorted(removed(job).values()) == [*["absent"] * 4, *["removed"] * 4]


def test_retention_limits_the_number_of_open_deletions(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """All expired documents are still deleted eventually."""
    monkeypatch.setattr(retention, "BATCH", 2)
    old = [world.run_until(world.submit_sample()) for _ in range(3)]
    world.ahead += timedelta(days=4)
    assert apply_retention(world.services)
    assert apply_retention(world.services), "one is left, and has no room"
    assert sum(erasures.get_erasure(job.document_id) is not None for job in old) == 2
    run_for(world)
    assert apply_retention(world.services)
    assert not apply_retention(world.services)
    assert all(erasures.get_erasure(job.document_id) is not None for job in old)


def test_documents_are_kept_as_long_as_the_setting_says(world: World) -> None:
    job, young = world.run_until(world.submit_sample()), None
    world.ahead += timedelta(days=2)
    young = world.run_until(world.submit_sample())
    now = world.now()
    file = UploadFile(
        file_id=uuid4(),
        tenant="t",
        name="n",
        purpose="parse",
        sha256="",
        bytes=1,
        path="files/uploads/x",
        created_at=now,
    )
    files.add_file(file, lambda: None)
    world.services.store.write_bytes(file.path, b"x")
    (delivery_id,) = add_deliveries(EventSubject(), "service.degraded", {"events": "{}"}, world.now())
    mark_delivered(delivery_id, world.now())
    apply_retention(world.services)
    assert erasures.get_erasure(job.document_id) is None, "not old enough"
    world.ahead += timedelta(days=1, seconds=5)
    apply_retention(world.services)
    run_for(world)
    assert erasure_of(job).finished_at is not None
    assert (erasure_of(job).asked_by, "3" in erasure_of(job).why) == ("retention", True)
    assert (erasures.get_erasure(young.document_id), UploadFile.select().count()) == (None, 1)
    world.ahead += timedelta(days=2)
    apply_retention(world.services)
    run_for(world)
    assert erasure_of(young).finished_at is not None
    assert UploadFile.select().count() == 0
    assert stored(world) == []
    assert Delivery.select().where(Delivery.job.is_null()).count() == 0


def test_one_unremovable_file_does_not_prevent_removing_others(world: World) -> None:
    for number in range(3):
        at = world.now() - timedelta(days=9 - number)
        path = f"files/uploads/{number}"
        file = UploadFile(
            file_id=uuid4(), tenant="t", name="n", purpose="parse", sha256="", bytes=1, path=path, created_at=at
        )
        files.add_file(file, lambda: None)
        if number == 1:
            (world.folder / "store" / path / "in the way").mkdir(parents=True)  # a folder is no file
        else:
            world.services.store.write_bytes(path, b"x")
    apply_retention(world.services)
    assert [file.path for file in UploadFile.select()] == ["files/uploads/1"]


@pytest.mark.both_databases
def test_a_job_that_ends_while_its_document_is_deleted_stays_as_it_ended(world: World) -> None:
    """On PostgreSQL the deletion waits for the job's row lock. On SQLite the transactions are serialized."""
    job = world.submit_sample()
    overtaken(
        lambda: request_deletion(world, job),
        lambda: arrange.fail(job, RequestRejected("no"), initiator="t", now=world.now()),
    )
    assert records.get_job(job.job_id).state == JobState.FAILED
    assert erasures.get_erasure(job.document_id) is not None


def test_upload_recorded_during_the_last_removal_is_removed_too(world: World) -> None:
    job = world.submit_sample()
    while world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    cancel_job(job.job_id, initiator="me", now=world.now(), instance="i", exchange=False)
    provider = world.services.provider
    assert provider is not None
    delete, came = provider.client.delete_file, list[str]()

    def late(file_id: str) -> None:
        delete(file_id)
        if not came:
            came.append(file_id)
            attempt = Attempt.get(Attempt.job == job.job_id)
            uploaded = Uploaded(
                attempt_id=attempt.attempt_id,
                base_url=provider.base_url,
                file_id="dfl-late",
                project_id=None,
                provider_date=world.now(),
            )
            assert arrange.happen(job.job_id, uploaded, world.now()).snapshot.attempt is None
            erasures.reopen_erasure(job.document_id, world.now())

    provider.client.delete_file = late  # type: ignore[method-assign]
    request_deletion(world, job)
    run_for(world)
    assert erasure_of(job).finished_at is not None
    assert erasures.remaining_at_provider(job.document_id) == []
    assert removed(job)["provider_file", f"{provider.base_url}/api/v1/beta/files/dfl-late"] == "absent"


def test_retention_counts_from_the_documents_latest_job(world: World) -> None:
    job = cancel_job(world.submit_sample().job_id, initiator="me", now=world.now(), instance="i", exchange=False)
    world.ahead += timedelta(days=2)
    again = redo.create_retry(
        records.get_job(job.job_id), initiator="me", token=None, now=world.now(), due_at=world.now()
    )
    world.ahead += timedelta(days=2)
    apply_retention(world.services)
    assert erasures.get_erasure(job.document_id) is None, "the last one has not ended"
    world.run_until(again)
    apply_retention(world.services)
    assert erasures.get_erasure(job.document_id) is None
    world.ahead += timedelta(days=3, seconds=5)
    apply_retention(world.services)
    assert erasures.get_erasure(job.document_id) is not None
    assert ErasedItem.select().count() == 0, "nothing before its message"
