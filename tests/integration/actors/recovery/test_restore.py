"""Restoring an hour-old backup: jobs paid for since are found, and nothing is paid twice."""

import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from uuid import UUID, uuid4

import pytest

from actors.recovery.salvage import MAX_FAILED_FETCHES
from actors.scheduler.loop import sweep
from actors.steps.send import start_parse
from domain.job.states import JobState
from domain.job.submission import Submission
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import JobStatus, ParseResult
from llamaparse.simulator import RunningSimulator
from models.admin.audit_log import ChangeKind, list_changes
from models.db.database import close_connection
from models.jobs.sent_files import ProviderCopy, SentFilter, list_sent
from models.jobs.snapshot import get_snapshot
from models.money import ledger_check
from models.recovery.checkpoint import mark_restored, read_restored, unmark_restored
from models.recovery.orphans import find_orphans
from models.storage.erasures import open_erasure
from models.tables import Attempt, Document, Job, Result
from tests.support.database import KINDS, state_of
from tests.support.orphan_jobs import request_scan
from tests.support.restores import HOUR, copy_of, restore_backup, retry, run_to_completion, run_up_to, submit, text_of
from tests.support.samples.documents import make_documents
from tests.support.world import World, world_of


def submit_in_every_state(world: World) -> list[UUID]:
    """Two each: completed, in doubt (made, and not made), parsing, about to be paid for, and only just received."""
    ids = [uuid4() for _ in range(12)]
    for document_id in ids[:2]:
        submit(world, document_id)
    run_to_completion(world)
    for fault, some in {"create_answer_lost": ids[2:4], "create_500_before": ids[4:6]}.items():
        world.faults(**{fault: 1})
        for document_id in some:
            submit(world, document_id)
        world.drain()
        world.faults(**{fault: 0})
    for document_id in ids[6:8]:
        submit(world, document_id)
    world.drain()
    for document_id in ids[8:10]:
        submit(world, document_id)
    run_up_to(world, "start_parse")
    for document_id in ids[10:]:
        submit(world, document_id)
    world.queue.clear()
    states = {job.document_id: job.state for job in Job.select()}
    assert [states[document_id] for document_id in ids] == [
        *[JobState.COMPLETED] * 2,
        *[JobState.IN_DOUBT] * 4,
        *[JobState.PARSING] * 2,
        *[JobState.RESERVED] * 2,
        *[JobState.RECEIVED] * 2,
    ]
    return ids


@pytest.mark.parametrize("kind", KINDS)
def test_an_older_copy_goes_on_without_paying_twice(kind: str, tmp_path: Path, simulator: RunningSimulator) -> None:
    with state_of(kind, tmp_path) as url, world_of(simulator, tmp_path) as world:
        known = submit_in_every_state(world)
        with copy_of(kind, url, tmp_path) as copy:
            shutil.copytree(tmp_path / "store", tmp_path / "store-copy")
            unknown = [uuid4() for _ in range(2)]
            for document_id in unknown:
                submit(world, document_id)
            run_to_completion(world)
            paid = world.stats()["jobs_created"]
            assert paid == len(known) + len(unknown)
            world.ahead += HOUR

            restore_backup(world, copy)
            assert Document.select().count() == len(known)
            for document_id in (*known, *unknown):
                submit(world, document_id)
            run_to_completion(world)

            assert world.stats()["jobs_created"] == paid
            assert {job.state for job in Job.select()} == {JobState.COMPLETED}
            for result in Result.select():
                document_id = Job.get_by_id(result.job_id).document_id
                assert text_of(document_id) in world.services.store.read(result.markdown_path).decode()
            assert Attempt.select().where(Attempt.billed > 0).count() == paid
            sent = {row.sha256 for row in list_sent(SentFilter(), 100)}
            assert sent == {document.raw_sha256 for document in Document.select()}
            assert (read_restored(), ledger_check.find_ledger_inconsistencies()) == (None, [])
            close_connection()


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("next_step", ["check_budget", "upload_file", "start_parse"])
def test_deletion_removes_provider_jobs_created_after_the_backup(
    next_step: str, kind: str, tmp_path: Path, simulator: RunningSimulator
) -> None:
    """The deletion seems complete before the provider's list shows the job."""
    with state_of(kind, tmp_path) as url, world_of(simulator, tmp_path) as world:
        provider, document_id = world.services.provider, submit(world, uuid4()).document_id
        assert provider is not None
        run_up_to(world, next_step)
        with copy_of(kind, url, tmp_path) as copy:
            shutil.copytree(tmp_path / "store", tmp_path / "store-copy")
            run_to_completion(world)
            upload = str(Attempt.get().attempt_id)
            restore_backup(world, copy)
            open_erasure(document_id, initiator="test", why="asked", now=world.now(), instance="test", exchange=False)
            world.ahead += HOUR
            sweep(world.services)
            world.drain()
            assert len(provider.client.list_jobs().items) == 1
            assert bool(provider.client.list_files(external_file_id=upload).items) is (next_step != "start_parse")
            request_scan(world.services)
            world.drain()
            for _ in ("its cost", "its removal"):
                world.ahead += HOUR
                sweep(world.services)
                world.drain()
            assert not provider.client.list_jobs().items
            assert not provider.client.list_files(external_file_id=upload).items
            assert [row.provider_copy for row in list_sent(SentFilter(), 100)] == [ProviderCopy.DELETED]
            close_connection()


@contextmanager
def restored_without_document(
    kind: str, folder: Path, simulator: RunningSimulator, content: bytes | None = None, tries: int = 1
) -> Iterator[tuple[World, UUID]]:
    """Yield a restored, reconciled database that has no record of a paid document.

    The document was attempted `tries` times, each after a failure.
    """
    document_id = uuid4()
    with state_of(kind, folder) as url, world_of(simulator, folder) as world, copy_of(kind, url, folder) as copy:
        (folder / "store").mkdir(exist_ok=True)
        shutil.copytree(folder / "store", folder / "store-copy")
        submit(world, document_id, content)
        run_to_completion(world)
        for _ in range(tries - 1):
            retry(world)
        restore_backup(world, copy)
        world.ahead += HOUR
        request_scan(world.services)
        world.drain()
        assert read_restored() is None
        assert len(find_orphans(document_id)) == tries
        yield world, document_id
        assert ledger_check.find_ledger_inconsistencies() == []
        close_connection()


@pytest.fixture(params=KINDS)
def lost(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[tuple[World, UUID]]:
    with restored_without_document(request.param, tmp_path, simulator) as found:
        yield found


@pytest.mark.parametrize("kind", KINDS)
def test_document_the_provider_could_not_read_is_not_resent(
    kind: str, tmp_path: Path, simulator: RunningSimulator
) -> None:
    broken = next(document for document in make_documents(6, tmp_path, 5) if document.failure == "PDF_IS_BROKEN")
    with restored_without_document(kind, tmp_path, simulator, broken.path.read_bytes()) as (world, document_id):
        submit(world, document_id, broken.path.read_bytes())
        run_to_completion(world)
        assert (Job.get().state, Job.get().reason) == (JobState.FAILED, "PDF_IS_BROKEN")
        assert world.stats()["jobs_created"] == 1


def test_explicit_retry_creates_a_new_provider_job(tmp_path: Path, simulator: RunningSimulator) -> None:
    """It must not adopt the outcome of an earlier attempt missing from the backup."""
    broken = next(document for document in make_documents(6, tmp_path, 5) if document.failure == "PDF_IS_BROKEN")
    with restored_without_document("sqlite", tmp_path, simulator, broken.path.read_bytes(), tries=2) as (
        world,
        document_id,
    ):
        submit(world, document_id, broken.path.read_bytes())
        run_to_completion(world)
        assert world.stats()["jobs_created"] == 2
        retry(world)
        assert world.stats()["jobs_created"] == 3


def test_resubmission_after_reconciliation_adopts_the_paid_result(lost: tuple[World, UUID]) -> None:
    """No job was waiting for the result when the provider's list was scanned."""
    world, document_id = lost
    submit(world, document_id)
    run_to_completion(world)
    assert (Job.get().state, Job.get().cost) == (JobState.COMPLETED, 3000)
    assert world.stats()["jobs_created"] == 1


def test_another_document_under_the_same_id_gets_its_own_text(lost: tuple[World, UUID]) -> None:
    world, document_id = lost
    path = world.folder / "other.txt"
    path.write_text("Another tenant's text.")
    payload = {"document_id": document_id, "source": path.as_uri(), "tenant": "another"}
    world.submit(Submission.model_validate(payload))
    run_to_completion(world)
    assert "Another tenant's text." in world.services.store.read(Result.get().markdown_path).decode()
    assert world.stats()["jobs_created"] == 2


def test_deleting_another_document_under_the_same_id_leaves_the_lost_one(lost: tuple[World, UUID]) -> None:
    world, document_id = lost
    submit(world, document_id, b"Somebody else's text.")
    run_to_completion(world)
    open_erasure(document_id, initiator="test", why="asked", now=world.now(), instance="test", exchange=False)
    world.ahead += HOUR
    sweep(world.services)
    world.drain()
    assert world.services.provider is not None
    assert [job.id for job in world.services.provider.client.list_jobs().items] == list(find_orphans(document_id))


def test_job_deleted_at_the_provider_is_paid_again(lost: tuple[World, UUID]) -> None:
    world, document_id = lost
    assert world.services.provider is not None
    world.services.provider.client.delete_job(*find_orphans(document_id))
    submit(world, document_id)
    run_to_completion(world)
    assert Job.get().state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 2


def test_failed_orphan_is_ignored_when_a_completed_one_was_deleted(
    lost: tuple[World, UUID], monkeypatch: pytest.MonkeyPatch
) -> None:
    world, document_id = lost
    ask, [(orphan, metadata)] = LlamaParseClient.get_result, find_orphans(document_id).items()
    monkeypatch.setattr(
        "actors.recovery.salvage.find_orphans", lambda *_: dict.fromkeys(["a failed one", orphan], metadata)
    )

    def get_result(client: LlamaParseClient, job_id: str, expand: Sequence[str] = ()) -> ParseResult:
        if job_id != "a failed one":
            return ask(client, job_id, expand)
        answer = ask(client, orphan, expand)
        client.delete_job(orphan)
        return answer.model_copy(update={"job": answer.job.model_copy(update={"status": JobStatus.FAILED})})

    monkeypatch.setattr(LlamaParseClient, "get_result", get_result)
    submit(world, document_id)
    run_to_completion(world)
    assert Job.get().state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 2


def test_orphan_result_without_pages_is_paid_again(lost: tuple[World, UUID], monkeypatch: pytest.MonkeyPatch) -> None:
    world, document_id = lost
    ask, [orphan] = LlamaParseClient.get_result, find_orphans(document_id)

    def get_result(client: LlamaParseClient, job_id: str, expand: Sequence[str] = ()) -> ParseResult:
        answer = ask(client, job_id, expand)
        return answer.model_copy(update={"markdown": None, "text": None}) if job_id == orphan else answer

    monkeypatch.setattr(LlamaParseClient, "get_result", get_result)
    job = submit(world, document_id)
    world.drain()
    for _ in range(MAX_FAILED_FETCHES - 1):
        assert world.stats()["jobs_created"] == 1
        start_parse(world.services, get_snapshot(job.job_id))
    run_to_completion(world)
    assert Job.get().state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 2


@pytest.mark.parametrize("kind", KINDS)
def test_restore_marker_can_be_removed(kind: str, tmp_path: Path) -> None:
    now = datetime.now(UTC)
    with state_of(kind, tmp_path):
        copy = mark_restored(now)
        assert read_restored() == copy
        assert [unmark_restored(now), unmark_restored(now)] == [True, False]
        assert read_restored() is None
        undone, marked = list_changes(10, what=ChangeKind.RESTORED)
        assert undone.before == marked.after
