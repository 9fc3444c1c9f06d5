"""A finished deletion leaves nothing of a document's name or metadata in SQLite's files."""

import sqlite3
import subprocess
from contextlib import closing
from datetime import timedelta
from random import Random
from unittest.mock import Mock

import pytest

from actors.scheduler.loop import sweep
from actors.scheduler.retention import apply_retention, run_cleanup
from actors.steps.erase import erase_document
from models.db.database import database, transaction
from models.jobs.records import accept_submission
from models.storage import erasures
from models.tables import Document, Job
from tests.support.database import make_submission, state_of
from tests.support.serving_site import site_of
from tests.support.world import world_of

PRIVATE = {"filename": "secret-name.pdf", "metadata": {"patient": "secret-value"}}


@pytest.fixture
def world(simulator, tmp_path):
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, PARSEGATE_RETENTION_DAYS="3") as built:
        yield built


def files_with(text, folder):
    """Search in another process: closing a database file here would drop this process's locks on it."""
    found = subprocess.run(["grep", "-rlaF", text, folder], capture_output=True, text=True, check=False)
    assert found.returncode in {0, 1}, found.stderr
    return found.stdout.split()


def delete(world, job):
    erasures.open_erasure(
        job.document_id, initiator="me", why="requested", now=world.now(), instance="test", exchange=False
    )
    erase_document(world.services, job.document_id)


def run_after(world, **delay):
    world.ahead += timedelta(**delay)
    sweep(world.services)
    world.drain()


def is_finished(job):
    return erasures.get_erasure(job.document_id).finished_at is not None


def schema_version():
    """Every VACUUM raises it by one."""
    return database.execute_sql("PRAGMA schema_version").fetchone()[0]


@pytest.mark.parametrize("secure_delete", ["on", "off"])
def test_deleted_document_leaves_no_trace(world, secure_delete):
    database.execute_sql(f"PRAGMA secure_delete = {secure_delete}")  # The default depends on SQLite's build.
    job = world.run_until(world.submit_sample(**PRIVATE, options={"page_ranges": {"max_pages": 987654}}))
    assert files_with("secret-", world.folder)
    delete(world, job)
    assert is_finished(job)
    assert files_with("secret-", world.folder) == files_with(":987654", world.folder) == []


def test_retention_leaves_no_trace_of_an_sdk_upload(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_RETENTION_DAYS="3") as site:
        site.parse(name="secret-name.pdf", user_metadata={"patient": "secret-value"})
        (tmp_path / "secret-name.pdf").unlink()
        site.world.ahead += timedelta(days=4)
        apply_retention(site.world.services)
        site.world.drain()
        assert is_finished(Job.get())
        assert files_with("secret-", tmp_path) == []


@pytest.mark.parametrize("is_stopped", [[False, True], [True]], ids=["next pass", "shutdown"])
def test_deleted_upload_leaves_no_trace_after_the_next_cleanup(simulator, tmp_path, is_stopped):
    with site_of(simulator, tmp_path) as site:
        file = site.sdk.files.create(file=("secret-name.txt", b"Some text."), purpose="parse")
        site.sdk.files.delete(file.id)
        stop = Mock(is_set=Mock(side_effect=is_stopped))
        run_cleanup(site.world.services, stop)
        assert files_with("secret-", tmp_path) == []


def test_copies_left_by_moved_rows_are_removed(world):
    """A row that grows makes SQLite move its neighbours, and `secure_delete` does not clear their old places."""
    random = Random(1)
    with transaction():
        jobs = [
            accept_submission(
                make_submission(filename=f"secret-{number}.pdf"), initiator="test", now=world.now(), due_at=world.now()
            ).job
            for number in range(200)
        ]
        for job in random.sample(jobs, len(jobs)):
            metadata = {"note": "x" * random.randint(20, 400)}
            Document.update(metadata=metadata).where(Document.document_id == job.document_id).execute()
        for job in jobs:
            erasures.open_erasure(
                job.document_id, initiator="me", why="test", now=world.now(), instance="a", exchange=False
            )
    erase_document(world.services, jobs[0].document_id)
    assert is_finished(jobs[0])
    assert files_with("secret-", world.folder) == []


def test_deletion_stays_open_while_a_concurrent_reader_needs_the_old_data(world):
    job = world.run_until(world.submit_sample(**PRIVATE))
    with closing(sqlite3.connect(world.folder / "state.db", isolation_level=None)) as reader:
        reader.execute("BEGIN")
        reader.execute("SELECT count(*) FROM document").fetchall()
        delete(world, job)
        assert not is_finished(job)
        reader.execute("COMMIT")
        run_after(world, minutes=1)
        assert is_finished(job)
        assert files_with("secret-", world.folder) == []


def test_deletions_in_a_large_database_share_one_rewrite(world):
    first, *others = [world.run_until(world.submit_sample(**PRIVATE, mode="mock")) for _ in range(3)]
    database.execute_sql("CREATE TABLE ballast AS SELECT zeroblob(8000000)")
    before = schema_version()
    for job in (first, *others):
        delete(world, job)
    assert [is_finished(job) for job in (first, *others)] == [True, False, False]
    run_after(world, minutes=1)
    assert all(map(is_finished, others))
    assert schema_version() == before + 2
    assert files_with("secret-", world.folder) == []


def test_deletion_stays_open_if_the_database_cannot_be_rewritten(world):
    job = world.run_until(world.submit_sample(**PRIVATE))
    unfinished_query = database.execute_sql("SELECT name FROM temp.sqlite_master UNION ALL VALUES (1), (2), (3)")
    delete(world, job)
    assert not is_finished(job)
    del unfinished_query
    run_after(world, minutes=1)
    assert is_finished(job)
    assert files_with("secret-", world.folder) == []
