"""Restoring a backup with the commands in `docs/recover.md` pays for nothing twice."""

import shutil
import subprocess
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from uuid import UUID, uuid4

import httpx
import pytest

from tests.conftest import fresh_database
from tests.support.docs.backup_commands import follow_manual
from tests.support.samples.documents import TestDocument, make_documents
from tests.support.samples.fifty_documents import stats_of, upload, wait_for_jobs
from tests.support.system.embedded_server import client_of, settings_of
from tests.support.system.processes import Program
from tests.support.system.servers import postgres_binary

Start = Callable[..., Program]


@contextmanager
def running(start: Start, settings: dict[str, str]) -> Iterator[httpx.Client]:
    """All of Parsegate in one process over RabbitMQ and PostgreSQL."""
    up = start("up", "--port", "0", environment=settings)
    with client_of(Path(settings["PARSEGATE_DATA_DIR"]), up.ready_url()) as http:
        yield http
    assert up.stop() == 0, up.output


def submit_and_wait(http: httpx.Client, documents: Mapping[TestDocument, UUID]) -> None:
    """Submit all documents and wait for them to finish."""
    job_ids = [upload(http, document, "fast", document_id) for document, document_id in documents.items()]
    wait_for_jobs(http, job_ids, lambda: True)


def run(tool: str, *arguments: str) -> None:
    """One of PostgreSQL's own tools."""
    program = postgres_binary(tool)
    assert program is not None
    subprocess.run([program, *arguments], check=True)


def test_documented_restore_pays_nothing_twice(
    start_program: Start, tmp_path: Path, fresh_amqp_url: str, postgres_url: str
) -> None:
    simulator_url = start_program("simulator", "--port", "0", "--parse-limit", "500/1").ready_url()
    settings = settings_of(tmp_path, simulator_url) | {
        "PARSEGATE_AMQP_URL": fresh_amqp_url,
        "PARSEGATE_DATABASE_URL": postgres_url,
    }
    store, copy, dump = tmp_path / "data" / "store", tmp_path / "copy-of-store", tmp_path / "parsegate.dump"
    (tmp_path / "documents").mkdir()
    documents = {document: uuid4() for document in make_documents(6, tmp_path / "documents", 5)}
    with running(start_program, settings) as http:
        submit_and_wait(http, dict(list(documents.items())[:3]))
        run("pg_dump", "--format=custom", f"--file={dump}", postgres_url)
        shutil.copytree(store, copy)
        submit_and_wait(http, documents)
    paid = stats_of(simulator_url)["jobs_created"]
    with fresh_database() as empty:
        run("pg_restore", "--no-owner", "--single-transaction", f"--dbname={empty}", str(dump))
        shutil.rmtree(store)
        shutil.copytree(copy, store)
        settings["PARSEGATE_DATABASE_URL"] = empty
        for command in (("db", "migrate"), ("db", "restored", "--yes")):
            program = start_program(*command, environment=settings)
            assert program.wait() == 0, program.output
            assert "PARSEGATE_DATA_DIR" not in program.output
        with running(start_program, settings) as http:
            # The client resubmits everything sent since the backup, with the same ids.
            submit_and_wait(http, documents)
    stats = stats_of(simulator_url)
    assert stats["jobs_created"] == paid
    assert set(stats["by_parsegate_job"].values()) == {1}


@pytest.mark.parametrize("kind", ["sqlite", "postgresql"])
def test_restore_brings_back_neither_a_retired_key_nor_newer_files(start_program, tmp_path, postgres_url, kind):
    data = tmp_path / "parsegate-data"
    simulator_url = start_program("simulator", "--port", "0").ready_url()
    settings = settings_of(tmp_path, simulator_url) | {"PARSEGATE_DATA_DIR": str(data)}
    if kind == "postgresql":
        settings["PARSEGATE_DATABASE_URL"] = postgres_url

    def parse(http, text):
        job = http.post("/v1/documents", files={"file": ("a.txt", text)}).json()
        wait_for_jobs(http, [job["job_id"]], lambda: True)
        return job

    with running(start_program, settings) as http:
        kept = parse(http, b"Before the backup.")
        follow_manual(tmp_path, settings, "VACUUM INTO", "first")
    for options in ((), ("--finish", "--yes")):
        assert start_program("secrets", "rotate", *options, environment=settings).wait() == 0
    key = (data / "secret-key").read_text()
    with running(start_program, settings) as http:
        follow_manual(tmp_path, settings, "VACUUM INTO", "second")
        newer = parse(http, b"After the backup.")
    with fresh_database() as empty:
        if kind == "postgresql":
            settings["PARSEGATE_DATABASE_URL"] = empty
        follow_manual(tmp_path, settings, "pg_restore --no-owner", "second")
        with running(start_program, settings) as http:
            assert "Before the backup." in http.get(f"/v1/documents/{kept['job_id']}/result").text
    assert (data / "secret-key").read_text() == key != (tmp_path / "first-key" / "secret-key").read_text()
    [old_store] = tmp_path.glob("second-old-store.*")
    assert [any(folder.rglob(f"{newer['document_id']}.*")) for folder in (data, old_store)] == [False, True]


def test_marking_an_empty_database_as_restored_warns(start_program: Start) -> None:
    assert start_program("db", "migrate").wait() == 0
    program = start_program("db", "restored", "--yes")
    assert (program.wait(), "PARSEGATE_DATA_DIR" in program.output) == (0, True)


def test_restoring_without_the_secret_key_warns(start_program: Start, tmp_path: Path) -> None:
    data, first = tmp_path / "parsegate-data", start_program("up", "--simulator", "--port", "0")
    with client_of(data, first.ready_url()) as http:
        job_id = http.post("/v1/documents", files={"file": ("a.txt", b"A note.")}).json()["job_id"]
        wait_for_jobs(http, [job_id], lambda: True)
    first.stop()
    (data / "secret-key").unlink()
    second = start_program("up", "--simulator", "--port", "0")
    second.ready_url()
    assert ["secret key" in up.output for up in (first, second)] == [False, True]
