"""Data that release 0.1 wrote still opens after the migrations.

`release_0_1.json` has the documents, jobs, attempts, results, history and files of four jobs as that release stored
them: one completed, one failed, one failed and deleted, and one deferred. The failures' history quotes a file name.
"""

import json
from datetime import timedelta
from pathlib import Path

import pytest

from domain.job.states import JobState
from models.admin.tokens import TokenScope
from models.db.database import close_connection, database, open_database, transaction
from models.jobs import records
from models.jobs.attempts import FILE_GONE
from models.migrations import migrate, steps
from models.ratelimit.waiters import RATE_LIMITED
from models.storage.store import Store
from models.storage.usage import used_bytes
from models.tables import Document, Job
from tests.support.database import KINDS, database_of
from tests.support.gateway_harness import running_gateway
from tests.support.world import world_of

RELEASED = json.loads(Path(__file__).with_name("release_0_1.json").read_text())
RELEASED_SCHEMA = 28


def write_released_rows(url):
    open_database(url)
    migrate(steps()[:RELEASED_SCHEMA])
    with transaction():
        for table, rows in RELEASED["rows"].items():
            for row in rows:
                places = ", ".join([database.param] * len(row))
                # As text, which PostgreSQL converts to each column's type.
                values = [str(value) for value in row.values()]
                database.execute_sql(f"INSERT INTO {table} ({', '.join(row)}) VALUES ({places})", values)


@pytest.fixture(params=KINDS)
def upgraded(request, tmp_path):
    with database_of(request.param, tmp_path) as url:
        write_released_rows(url)
        for path, text in RELEASED["files"].items():
            Store(str(tmp_path / "store")).write_bytes(path, text.encode())
        migrate()
        yield
        close_connection()


def job_of(filename):
    return Job.select(Job, Document).join(Document).where(Document.filename == filename).get()


@pytest.mark.both_databases
def test_a_migrated_result_is_served_in_every_format(upgraded, tmp_path):
    job_id = job_of("letter.txt").job_id
    with running_gateway(tmp_path / "store") as gateway:
        http = gateway.client(TokenScope.READ)
        job = http.get(f"/v1/documents/{job_id}").json()
        assert (job["state"], job["failed_pages"], job["warnings"]) == ("completed", [], [])
        for name in ("markdown", "text", "json", "items"):
            assert "A finished letter." in http.get(f"/v1/documents/{job_id}/result?format={name}").text
        assert http.get(f"/v1/documents/{job_id}/artifacts").json()["artifacts"] == []
        assert http.get(f"/api/v2/parse/{job_id}?expand=markdown_full").json()["markdown_full"] == "A finished letter."


@pytest.mark.both_databases
def test_the_migration_erases_error_texts_of_deleted_documents_only(upgraded):
    def quotes_name(filename):
        return any("private.txt" in step.why for step in records.history(job_of(filename).job_id))

    assert (quotes_name("kept.txt"), quotes_name("deleted")) == (True, False)


@pytest.mark.both_databases
def test_a_migrated_deferred_job_is_estimated_again_and_completes(upgraded, simulator, tmp_path):
    with world_of(simulator, tmp_path) as world:
        deferred = job_of("waiting.txt")
        assert deferred.state == JobState.DEFERRED
        world.ahead = max(timedelta(), deferred.updated_at - world.now())
        job = world.run_until(deferred)
        assert (job.state, job.page_count["pages"], world.stats()["jobs_created"]) == (JobState.COMPLETED, 1, 1)


@pytest.mark.both_databases
@pytest.mark.parametrize("kind", KINDS)
def test_sentences_from_before_reason_codes_get_their_codes(kind, tmp_path):
    with database_of(kind, tmp_path) as url:
        write_released_rows(url)
        database.execute_sql("UPDATE job SET message = 'waits for its create slot at 12:00:00 UTC'")
        database.execute_sql("UPDATE history SET why = 'the uploaded file is gone: 404'")
        migrate()
        assert job_of("waiting.txt").message_code == RATE_LIMITED
        assert {step.code for step in records.history(job_of("waiting.txt").job_id)} == {FILE_GONE}
        close_connection()


def test_existing_files_count_as_storage_until_they_are_deleted(upgraded, tmp_path):
    kept = list(Job.select(Job, Document).join(Document).where(Document.deleted_at.is_null()))
    [result] = RELEASED["rows"]["result"]
    assert used_bytes("default") == sum(job.document.raw_bytes or 0 for job in kept) + 3 * result["markdown_bytes"]
    with running_gateway(tmp_path / "store") as gateway:
        for job in kept:
            gateway.client().delete(f"/v1/documents/{job.job_id}").raise_for_status()
    assert used_bytes("default") == 0
