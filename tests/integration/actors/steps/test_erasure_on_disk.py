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
from models.db.engines import EmbeddedDatabase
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


def make_large():
    database.execute_sql("CREATE TABLE ballast AS SELECT zeroblob(8000000)")


def expire_one_an_hour(world, count):
    """Let retention delete documents from a large database. Return their jobs, and the number of rewrites."""
    jobs = []
    for _ in range(count):
        jobs.append(world.run_until(world.submit_sample(**PRIVATE)))
        world.ahead += timedelta(hours=1)
    make_large()
    before = schema_version()
    world.ahead += timedelta(days=3, hours=-count, minutes=-30)
    for _ in jobs:
        run_after(world, hours=1)
        apply_retention(world.services)
        world.drain()
    return jobs, schema_version() - before


def test_retention_in_a_large_database_waits_only_with_the_rewrite(world):
    jobs, rewrites = expire_one_an_hour(world, 3)
    assert (rewrites, [is_finished(job) for job in jobs]) == (1, [True, False, False])
    for job in jobs:
        assert not world.services.store.exists(job.document.raw_path)
        assert erasures.remaining_at_provider(job.document_id) == []
    assert {document.filename for document in Document.select()} == {"deleted"}
    assert not erasures.has_pending_removals()


def test_expired_documents_share_a_rewrite_after_twelve_hours_despite_restarts(world):
    jobs, _ = expire_one_an_hour(world, 3)
    before = schema_version()
    rewrites = []
    for hours in (9, 2):
        database.close()
        database.initialize(EmbeddedDatabase(database.database))
        world.ahead += timedelta(hours=hours)
        erase_document(world.services, jobs[1].document_id)
        rewrites.append(schema_version() - before)
    assert rewrites == [0, 1]
    assert all(map(is_finished, jobs))
    assert files_with("secret-", world.folder) == []


@pytest.mark.parametrize("has_expired", [False, True])
def test_requested_deletion_does_not_wait_for_the_rewrite_of_retention(world, has_expired):
    jobs, _ = expire_one_an_hour(world, 3)
    job = jobs[-1] if has_expired else world.run_until(world.submit_sample(**PRIVATE))
    delete(world, job)
    assert all(map(is_finished, [job, *jobs]))
    assert files_with("secret-", world.folder) == []


def test_rewrite_does_not_finish_an_erasure_that_was_reopened(world):
    (_, reopened, other), _ = expire_one_an_hour(world, 3)
    erasures.reopen_erasure(reopened.document_id, world.now())
    delete(world, other)
    assert not is_finished(reopened)
    assert erasures.has_pending_removals()


def test_expired_uploads_share_rewrites_but_a_deleted_one_does_not_wait(simulator, tmp_path):
    with site_of(simulator, tmp_path, PARSEGATE_RETENTION_DAYS="3") as site:

        def upload():
            return site.sdk.files.create(file=("secret-name.txt", b"Some text."), purpose="parse")

        def rewrites_after(**delay):
            before = schema_version()
            site.world.ahead += timedelta(**delay)
            run_cleanup(site.world.services, Mock(is_set=Mock(side_effect=[False, True])))
            return schema_version() - before

        make_large()
        for _ in range(2):
            upload()
            site.world.ahead += timedelta(hours=1)
        assert [rewrites_after(hours=hours) for hours in (70.5, 1, 12, 12)] == [1, 0, 1, 0]
        for _ in range(2):
            site.sdk.files.delete(upload().id)
            assert rewrites_after(minutes=1) == 1
        assert files_with("secret-", tmp_path) == []
