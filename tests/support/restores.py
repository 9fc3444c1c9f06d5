"""Takes a `World` through a backup, further work and a restore."""

import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import timedelta
from pathlib import Path
from urllib.parse import urlsplit
from uuid import UUID

import psycopg
from psycopg import sql

from actors.scheduler.loop import sweep
from domain.job.states import FINAL
from domain.job.submission import Submission
from models.db.database import close_connection, open_database
from models.jobs.redo import create_retry
from models.money import ledger_check
from models.recovery.checkpoint import mark_restored, read_restored
from models.tables import Job
from tests.conftest import fresh_database, server_url
from tests.support.orphan_jobs import request_scan
from tests.support.world import World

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


def submit(world: World, document_id: UUID, content: bytes | None = None) -> Job:
    """Submit a document as the upload service would. Repeatable."""
    path = world.folder / f"{document_id}.txt"
    path.write_bytes(text_of(document_id).encode() if content is None else content)
    return world.submit(Submission.model_validate({"document_id": document_id, "source": path.as_uri()}))


def retry(world: World) -> None:
    """Retry the most recent job."""
    job = Job.select().order_by(Job.created_at.desc()).first()
    create_retry(job, initiator="test", token=None, now=world.now(), due_at=world.now())
    run_to_completion(world)


def run_up_to(world: World, actor: str) -> None:
    """Handle all messages but those to `actor`, which get lost."""
    while world.queue:
        message = world.queue.popleft()
        if message.actor_name != actor:
            world.handle(message)


def run_to_completion(world: World) -> None:
    """Run until every job is in a final state."""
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


def restore_backup(world: World, copy: str) -> None:
    """Switch to the backup of the database and the store."""
    close_connection()
    open_database(copy)
    shutil.rmtree(world.folder / "store")
    shutil.move(world.folder / "store-copy", world.folder / "store")
    world.queue.clear()
    mark_restored(world.now())
    world.services.flags.invalidate()


class Backups:
    """A world whose database can be copied and put back."""

    def __init__(self, world: World, kind: str, url: str) -> None:
        self.world, self._kind, self._url = world, kind, url

    @contextmanager
    def of_now(self) -> Iterator[str]:
        """A copy of the database, and of the store."""
        world = self.world
        world.queue.clear()
        with copy_of(self._kind, self._url, world.folder) as copy:
            (world.folder / "store").mkdir(exist_ok=True)
            shutil.copytree(world.folder / "store", world.folder / "store-copy")
            yield copy
            assert ledger_check.find_ledger_inconsistencies() == []
            close_connection()


def run_reconciliation(world: World, after: timedelta = HOUR) -> None:
    """The provider's list is compared before anything else is done."""
    world.ahead += after
    request_scan(world.services)
    world.drain()
    assert read_restored() is None
    world.services.flags.invalidate()
