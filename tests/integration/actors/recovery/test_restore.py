"""An hour-old copy of the database is put back: what was paid since is found, and nothing is paid twice."""

from __future__ import annotations

import shutil
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import urlsplit
from uuid import UUID, uuid4

import psycopg
import pytest
from psycopg import sql

from actors.recovery.salvage import MAX_FAILED_FETCHES
from actors.scheduler.loop import sweep
from actors.steps.send import start_parse
from domain.job.states import FINAL, JobState
from domain.job.submission import Submission
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import JobStatus, ParseResult
from llamaparse.simulator import RunningSimulator
from models.admin.audit_log import ChangeKind, list_changes
from models.db.database import close_connection, open_database
from models.jobs.redo import create_retry
from models.jobs.snapshot import get_snapshot
from models.money import ledger_check
from models.recovery.checkpoint import mark_restored, read_restored, unmark_restored
from models.recovery.orphans import find_orphans
from models.storage.erasures import open_erasure
from models.tables import Attempt, Document, Job, Result
from tests.conftest import fresh_database, server_url
from tests.support.database import KINDS, state_of
from tests.support.orphan_jobs import request_scan
from tests.support.samples.documents import make_documents
from tests.support.world import World, world_of

HOUR = timedelta(hours=1)


@contextmanager
def copy_of(kind: str, url: str, folder: Path) -> Iterator[str]:
    """A copy of the database as it is now."""
    close_connection()
    if kind == "sqlite":
        copy = folder / "copy.db"
        with closing(sqlite3.connect(urlsplit(url).path[1:])) as source, closing(sqlite3.connect(copy)) as target:
            source.backup(target)
        yield f"sqlite:///{copy}"
        return
    with fresh_database() as empty, psycopg.connect(server_url("PARSEGATE_TEST_DATABASE_URL"), autocommit=True) as main:
        name, source_name = (urlsplit(one).path[1:] for one in (empty, url))
        main.execute(sql.SQL("DROP DATABASE {}").format(sql.Identifier(name)))
        main.execute(
            sql.SQL("CREATE DATABASE {} TEMPLATE {}").format(sql.Identifier(name), sql.Identifier(source_name))
        )
        yield empty


def text_of(document_id: UUID) -> str:
    return f"This is document {document_id} and no other."


def order(world: World, document_id: UUID, content: bytes | None = None) -> Job:
    """What the upload service sends, and sends again."""
    path = world.folder / f"{document_id}.txt"
    path.write_bytes(text_of(document_id).encode() if content is None else content)
    return world.submit(Submission.model_validate({"document_id": document_id, "source": path.as_uri()}))


def retry(world: World) -> None:
    """Order the one document again, which failed."""
    job = Job.select().order_by(Job.created_at.desc()).first()
    create_retry(job, who="test", token=None, now=world.now(), due_at=world.now())
    go_on(world)


def go_as_far_as(world: World, actor: str) -> None:
    """Handle all messages but those to `actor`, which get lost."""
    while world.queue:
        message = world.queue.popleft()
        if message.actor_name != actor:
            world.handle(message)


def go_on(world: World) -> None:
    """Until every document has ended."""
    for _ in range(200):
        world.drain()
        if not Job.select().where(Job.state.not_in(list(FINAL))).exists():
            return
        world.ahead += timedelta(seconds=3)
        world.settle_simulator()
        sweep(world.services)
        request_scan(world.services)
    unfinished = [(job.state, job.message) for job in Job.select().where(Job.state.not_in(list(FINAL)))]
    raise AssertionError(unfinished)


def orders_in_every_state(world: World) -> list[UUID]:
    """Two each: completed, in doubt (made, and not made), parsing, about to be paid for, and only just received."""
    ids = [uuid4() for _ in range(12)]
    for document_id in ids[:2]:
        order(world, document_id)
    go_on(world)
    for fault, some in {"create_answer_lost": ids[2:4], "create_500_before": ids[4:6]}.items():
        world.faults(**{fault: 1})
        for document_id in some:
            order(world, document_id)
        world.drain()
        world.faults(**{fault: 0})
    for document_id in ids[6:8]:
        order(world, document_id)
    world.drain()
    for document_id in ids[8:10]:
        order(world, document_id)
    go_as_far_as(world, "start_parse")
    for document_id in ids[10:]:
        order(world, document_id)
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


def put_back(world: World, copy: str) -> None:
    """Go on with the copy of the database, and with the store as it was then."""
    close_connection()
    open_database(copy)
    shutil.rmtree(world.folder / "store")
    shutil.move(world.folder / "store-copy", world.folder / "store")
    world.queue.clear()
    mark_restored(world.now())
    world.services.flags.invalidate()


@pytest.mark.parametrize("kind", KINDS)
def test_an_older_copy_goes_on_without_paying_twice(kind: str, tmp_path: Path, simulator: RunningSimulator) -> None:
    with state_of(kind, tmp_path) as url, world_of(simulator, tmp_path) as world:
        known = orders_in_every_state(world)
        with copy_of(kind, url, tmp_path) as copy:
            shutil.copytree(tmp_path / "store", tmp_path / "store-copy")
            unknown = [uuid4() for _ in range(2)]
            for document_id in unknown:
                order(world, document_id)
            go_on(world)
            paid = world.stats()["jobs_created"]
            assert paid == len(known) + len(unknown)
            world.ahead += HOUR

            put_back(world, copy)
            assert Document.select().count() == len(known)
            for document_id in (*known, *unknown):
                order(world, document_id)
            go_on(world)

            assert world.stats()["jobs_created"] == paid
            assert {job.state for job in Job.select()} == {JobState.COMPLETED}
            for result in Result.select():
                document_id = Job.get_by_id(result.job_id).document_id
                assert text_of(document_id) in world.services.store.read(result.markdown_path).decode()
            assert Attempt.select().where(Attempt.billed > 0).count() == paid
            assert (read_restored(), ledger_check.find_ledger_inconsistencies()) == (None, [])
            close_connection()


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("next_step", ["check_budget", "upload_file", "start_parse"])
def test_a_deletion_reaches_what_was_paid_since(
    next_step: str, kind: str, tmp_path: Path, simulator: RunningSimulator
) -> None:
    """The deletion seems complete before the provider's list shows the job."""
    with state_of(kind, tmp_path) as url, world_of(simulator, tmp_path) as world:
        provider, document_id = world.services.provider, order(world, uuid4()).document_id
        assert provider is not None
        go_as_far_as(world, next_step)
        with copy_of(kind, url, tmp_path) as copy:
            shutil.copytree(tmp_path / "store", tmp_path / "store-copy")
            go_on(world)
            upload = str(Attempt.get().attempt_id)
            put_back(world, copy)
            open_erasure(document_id, who="test", why="asked", now=world.now(), instance="test", exchange=False)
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
            close_connection()


@contextmanager
def losing(
    kind: str, folder: Path, simulator: RunningSimulator, content: bytes | None = None, tries: int = 1
) -> Iterator[tuple[World, UUID]]:
    """A copy of the database that does not know a document which was paid for, after its list was compared.

    Args:
        tries: how often it was ordered, each time after it had failed.
    """
    document_id = uuid4()
    with state_of(kind, folder) as url, world_of(simulator, folder) as world, copy_of(kind, url, folder) as copy:
        (folder / "store").mkdir(exist_ok=True)
        shutil.copytree(folder / "store", folder / "store-copy")
        order(world, document_id, content)
        go_on(world)
        for _ in range(tries - 1):
            retry(world)
        put_back(world, copy)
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
    with losing(request.param, tmp_path, simulator) as found:
        yield found


@pytest.mark.parametrize("kind", KINDS)
def test_what_the_provider_could_not_read_is_not_sent_to_it_again(
    kind: str, tmp_path: Path, simulator: RunningSimulator
) -> None:
    broken = next(document for document in make_documents(6, tmp_path, 5) if document.failure == "PDF_IS_BROKEN")
    with losing(kind, tmp_path, simulator, broken.path.read_bytes()) as (world, document_id):
        order(world, document_id, broken.path.read_bytes())
        go_on(world)
        assert (Job.get().state, Job.get().reason) == (JobState.FAILED, "PDF_IS_BROKEN")
        assert world.stats()["jobs_created"] == 1


def test_who_tries_again_on_purpose_gets_a_new_try(tmp_path: Path, simulator: RunningSimulator) -> None:
    """And not how an earlier one ended, of which the copy knows nothing."""
    broken = next(document for document in make_documents(6, tmp_path, 5) if document.failure == "PDF_IS_BROKEN")
    with losing("sqlite", tmp_path, simulator, broken.path.read_bytes(), tries=2) as (world, document_id):
        order(world, document_id, broken.path.read_bytes())
        go_on(world)
        assert world.stats()["jobs_created"] == 2
        retry(world)
        assert world.stats()["jobs_created"] == 3


def test_who_sends_again_after_the_comparison_gets_what_was_paid_for(lost: tuple[World, UUID]) -> None:
    """When the provider's list was looked at, nobody waited for it yet."""
    world, document_id = lost
    order(world, document_id)
    go_on(world)
    assert (Job.get().state, Job.get().cost) == (JobState.COMPLETED, 3000)
    assert world.stats()["jobs_created"] == 1


def test_another_document_under_the_same_id_gets_its_own_text(lost: tuple[World, UUID]) -> None:
    world, document_id = lost
    path = world.folder / "other.txt"
    path.write_text("Another tenant's text.")
    said = {"document_id": document_id, "source": path.as_uri(), "tenant": "another"}
    world.submit(Submission.model_validate(said))
    go_on(world)
    assert "Another tenant's text." in world.services.store.read(Result.get().markdown_path).decode()
    assert world.stats()["jobs_created"] == 2


def test_deleting_another_document_under_the_same_id_leaves_the_lost_one(lost: tuple[World, UUID]) -> None:
    world, document_id = lost
    order(world, document_id, b"Somebody else's text.")
    go_on(world)
    open_erasure(document_id, who="test", why="asked", now=world.now(), instance="test", exchange=False)
    world.ahead += HOUR
    sweep(world.services)
    world.drain()
    assert world.services.provider is not None
    assert [job.id for job in world.services.provider.client.list_jobs().items] == list(find_orphans(document_id))


def test_what_is_gone_at_the_provider_is_paid_again(lost: tuple[World, UUID]) -> None:
    world, document_id = lost
    assert world.services.provider is not None
    world.services.provider.client.delete_job(*find_orphans(document_id))
    order(world, document_id)
    go_on(world)
    assert Job.get().state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 2


def test_a_failure_counts_for_nothing_beside_what_was_completed_and_is_gone(
    lost: tuple[World, UUID], monkeypatch: pytest.MonkeyPatch
) -> None:
    world, document_id = lost
    ask, [(stray, said)] = LlamaParseClient.get_result, find_orphans(document_id).items()
    monkeypatch.setattr("actors.recovery.salvage.find_orphans", lambda *_: dict.fromkeys(["a failed one", stray], said))

    def get_result(client: LlamaParseClient, job_id: str, expand: Sequence[str] = ()) -> ParseResult:
        if job_id != "a failed one":
            return ask(client, job_id, expand)
        answer = ask(client, stray, expand)
        client.delete_job(stray)
        return answer.model_copy(update={"job": answer.job.model_copy(update={"status": JobStatus.FAILED})})

    monkeypatch.setattr(LlamaParseClient, "get_result", get_result)
    order(world, document_id)
    go_on(world)
    assert Job.get().state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 2


def test_what_has_no_pages_any_more_is_paid_again(lost: tuple[World, UUID], monkeypatch: pytest.MonkeyPatch) -> None:
    world, document_id = lost
    ask, [stray] = LlamaParseClient.get_result, find_orphans(document_id)

    def get_result(client: LlamaParseClient, job_id: str, expand: Sequence[str] = ()) -> ParseResult:
        answer = ask(client, job_id, expand)
        return answer.model_copy(update={"markdown": None, "text": None}) if job_id == stray else answer

    monkeypatch.setattr(LlamaParseClient, "get_result", get_result)
    job = order(world, document_id)
    world.drain()
    for _ in range(MAX_FAILED_FETCHES - 1):
        assert world.stats()["jobs_created"] == 1
        start_parse(world.services, get_snapshot(job.job_id))
    go_on(world)
    assert Job.get().state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 2


@pytest.mark.parametrize("kind", KINDS)
def test_who_has_restored_nothing_after_all_takes_it_back(kind: str, tmp_path: Path) -> None:
    now = datetime.now(UTC)
    with state_of(kind, tmp_path):
        copy = mark_restored(now)
        assert read_restored() == copy
        assert [unmark_restored(now), unmark_restored(now)] == [True, False]
        assert read_restored() is None
        undone, said = list_changes(10, what=ChangeKind.RESTORED)
        assert undone.before == said.after
