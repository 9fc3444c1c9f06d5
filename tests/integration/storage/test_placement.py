"""Files reach their final paths on S3 outside transactions, and races and crashes still leave the right ones."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import timedelta
from uuid import uuid4

import pytest

from actors.scheduler.loop import sweep
from actors.scheduler.retention import remove_leftover_files
from actors.steps.erase import erase_document
from domain.errors import ResultLost, StoreUnavailable
from domain.job.states import JobState
from models.db.database import database, server_now, transaction
from models.jobs import records
from models.jobs.redo import create_retry
from models.storage import erasures
from models.storage.placement import placing
from models.storage.results import is_intact, read_markdown
from models.storage.store import Store, staged_path
from models.tables import PendingWrite
from parsegate.runtime.scheduler import running_scheduler
from tests.support.gateway_harness import THREADS, running_gateway
from tests.support.interrupted_uploads import Crash, around_upload, crash, delete, expire_claims
from tests.support.waiting import until

both_databases = pytest.mark.parametrize("database_kind", ["sqlite", "postgresql"])


def parsing_job(world):
    """A job whose result is ready at the provider."""
    job = world.submit_sample()
    world.run_until(job, JobState.PARSING)
    world.wait_for_provider_completion()
    return job


@contextmanager
def uploaded(store, path, content):
    staged = staged_path(uuid4())
    store.write(staged, [content])
    try:
        with placing(store, uuid4(), {staged: path}, lambda: True):
            yield lambda: store.move(staged, path)
    finally:
        store.discard(staged)


@both_databases
def test_rival_with_other_bytes_cannot_replace_an_uncommitted_file(world, s3, monkeypatch):
    monkeypatch.setattr("models.storage.placement.MAX_WAIT_S", 0)
    store = world.services.store
    with uploaded(store, "files/a", b"first") as move:
        with pytest.raises(StoreUnavailable), uploaded(store, "files/a", b"second"):
            pass
        with uploaded(store, "files/a", b"first"):
            pass  # This writer gives up, and must not delete the other's file.
        with transaction():
            move()
    assert s3.read("files/a") == b"first"


@both_databases
def test_writer_whose_claim_expired_cannot_commit(world, s3):
    with pytest.raises(StoreUnavailable), uploaded(world.services.store, "files/a", b"first") as move:
        expire_claims()
        remove_leftover_files(world.services)
        with transaction():
            move()
    assert s3.files() == []


def test_claim_is_renewed_during_a_long_upload(world, s3, monkeypatch):
    for name, value in {"LEASE": timedelta(seconds=2.5), "MARGIN": timedelta(0), "RENEWAL_S": 0}.items():
        monkeypatch.setattr(f"models.storage.placement.{name}", value)
    s3.proxy.bytes_per_s = 100_000
    with uploaded(world.services.store, "files/a", bytes(350_000)) as move, transaction():
        move()
    assert s3.files() == ["files/a"]


@both_databases
def test_two_workers_racing_store_one_result(world, s3, monkeypatch):
    job = parsing_job(world)
    around_upload(world, monkeypatch, ".md", before=lambda: world.run_until(job))
    job = world.run_until(job)
    assert (job.state, is_intact(world.services.store, job)) == (JobState.COMPLETED, True)
    assert (len(s3.files()), PendingWrite.select().count(), world.services.store.remote.staged) == (4, 0, {})


def test_crash_between_upload_and_commit_is_retried_without_paying_again(world, s3, monkeypatch):
    job = parsing_job(world)
    around_upload(world, monkeypatch, ".md", after=crash)
    with pytest.raises(Crash):
        world.run_until(job)
    job = world.run_until(job)
    expire_claims()
    remove_leftover_files(world.services)
    assert (job.state, is_intact(world.services.store, job)) == (JobState.COMPLETED, True)
    assert (world.stats()["jobs_created"], PendingWrite.select().count()) == (1, 0)


@pytest.mark.parametrize("crashes", [False, True])
def test_deletion_racing_ingest_leaves_no_file(world, s3, monkeypatch, crashes):
    job = parsing_job(world)
    around_upload(world, monkeypatch, ".md", before=lambda: delete(world, job), after=crash if crashes else list)
    with suppress(Crash):
        world.run_until(job)
    if crashes:
        world.ahead += timedelta(hours=1)
        world.run_until(job, JobState.CANCELLED)
        assert any(path.endswith(".md") for path in s3.files())
        expire_claims()
        remove_leftover_files(world.services)
    assert s3.files() == []


def test_writer_that_resumes_after_its_claim_was_removed_leaves_no_file(world, s3, monkeypatch):
    def pause():
        delete(world, job)
        expire_claims()
        remove_leftover_files(world.services)

    monkeypatch.setattr("models.storage.placement.RENEWAL_S", 0)
    job = parsing_job(world)
    around_upload(world, monkeypatch, ".zip", before=pause)
    with suppress(StoreUnavailable):
        world.run_until(job)
    assert any(path.endswith(".zip") for path in s3.files())
    expire_claims()
    remove_leftover_files(world.services)
    assert s3.files() == []


def test_erasure_is_unfinished_while_a_write_may_still_arrive(world, s3):
    job = world.run_until(world.submit_sample())
    claim = {"path": "files/a", "write_id": uuid4(), "sha256": "0", "expires_at": server_now()}
    PendingWrite.create(owner_id=job.document_id, **claim)
    delete(world, job)
    assert erasures.get_erasure(job.document_id).finished_at is None
    remove_leftover_files(world.services)
    erase_document(world.services, job.document_id)
    assert erasures.get_erasure(job.document_id).finished_at is not None


def test_outage_while_a_paid_result_is_salvaged_does_not_pay_again(world, s3, monkeypatch):
    cancelled = world.cancel(parsing_job(world))
    world.ahead += timedelta(minutes=10)
    sweep(world.services)
    world.drain()
    retry = create_retry(cancelled, initiator="me", token=None, now=world.now(), due_at=world.now())
    around_upload(world, monkeypatch, ".md", before=s3.proxy.cut)
    with suppress(StoreUnavailable):
        world.run_until(retry, JobState.INGESTING)
    assert records.get_job(retry.job_id).state == JobState.INGESTING
    s3.proxy.resume()
    assert (world.run_until(retry).state, world.stats()["jobs_created"]) == (JobState.COMPLETED, 1)


@pytest.mark.parametrize("state", [JobState.RECEIVED, JobState.RESERVED, JobState.PARSING])
def test_long_outage_uses_no_retries_and_pays_once(world, s3, state):
    job = parsing_job(world) if state is JobState.PARSING else world.submit_sample()
    if state is JobState.RESERVED:
        world.handle_until("upload_file")
    s3.proxy.cut()
    for _ in range(8):
        world.ahead += timedelta(hours=1)
        with suppress(StoreUnavailable, AssertionError):
            world.run_until(job, rounds=2)
    assert records.get_job(job.job_id).state == state
    s3.proxy.resume()
    world.ahead += timedelta(hours=1)
    assert (world.run_until(job).state, world.stats()["jobs_created"]) == (JobState.COMPLETED, 1)


def test_scheduler_enqueues_work_while_its_clean_up_waits_for_the_store(world, s3):
    sent, job = [], parsing_job(world)
    context = replace(world.services, store=Store(s3.url, patience_s=60), send=sent.append)
    s3.proxy.hang()
    s3.proxy.requests.clear()
    with running_scheduler(context):
        try:
            until(lambda: s3.proxy.requests, what="the clean-up did not reach the store")
            sent.clear()
            world.ahead += timedelta(minutes=10)
            until(lambda: any(str(job.job_id) in str(message) for message in sent), 10)
        finally:
            s3.proxy.resume()


def test_result_that_a_suspended_writer_overwrites_is_detected_and_fetched_again(world, s3):
    job = world.run_until(parsing_job(world))
    paid_for = s3.read(job.parsed_path)
    s3.write(job.parsed_path, b"An upload that arrived long after its lease had expired.")
    with pytest.raises(ResultLost):
        read_markdown(world.services.store, job)
    world.services.enqueue("refetch_result", job_id=job.job_id)
    world.drain()
    assert (read_markdown(world.services.store, job), world.stats()["jobs_created"]) == (paid_for, 1)


def test_refused_upload_keeps_the_earlier_file_and_leaves_no_other(world, s3, monkeypatch, tmp_path):
    around_upload(world, monkeypatch, "never")
    with running_gateway(tmp_path, store=world.services.store) as gateway:
        http, first = gateway.client(), {"document_id": str(uuid4())}

        def post(content, fields, key):
            files = {"file": ("a.txt", content)}
            return http.post("/v1/documents", files=files, data=fields, headers={"Idempotency-Key": key}).status_code

        assert post(b"first", first, "one") == 202
        assert post(b"second", first, "two") in {409, 422}
        assert post(b"third", {"document_id": str(uuid4())}, "one") == 422
    assert [s3.read(path) for path in s3.files()] == [b"first"]
    assert (PendingWrite.select().count(), world.services.store.remote.staged) == (0, {})


def test_compatible_api_stores_files_outside_transactions(world, s3, monkeypatch, tmp_path):
    around_upload(world, monkeypatch, "never")
    with running_gateway(tmp_path, store=world.services.store) as gateway:
        http, files = gateway.client(), {"file": ("a.txt", b"text")}
        file_id = (
            http.post("/api/v1/beta/files", files=files, data={"purpose": "parse"}).raise_for_status().json()["id"]
        )
        http.post("/api/v2/parse", json={"file_id": file_id, "tier": "fast", "version": "latest"}).raise_for_status()
        link = http.get(f"/api/v1/beta/files/{file_id}/content").json()["url"]
        assert http.get(link).content == b"text"
        s3.proxy.cut()
        assert http.get(link).status_code == 503
    assert [s3.read(path) for path in s3.files()] == [b"text", b"text"]
    assert world.services.store.remote.staged == {}


@pytest.mark.parametrize("database_kind", ["postgresql"])
def test_uploads_waiting_for_the_store_hold_no_transaction_and_few_connections(world, s3, tmp_path):
    uploads = 10 * THREADS
    store = Store(s3.url, patience_s=60)
    store.check()
    s3.proxy.ignored_method, s3.proxy.ignored_path = "PUT", "/files/"
    with running_gateway(tmp_path, store=store) as gateway, ThreadPoolExecutor(uploads) as clients:
        http = gateway.client()
        posts = [clients.submit(http.post, "/v1/documents", files={"file": ("a.txt", b"a")}) for _ in range(uploads)]
        try:
            until(lambda: sum("/files/" in request for request in s3.proxy.requests) >= uploads)
            query = "SELECT state FROM pg_stat_activity WHERE datname = current_database()"
            states = [state for (state,) in database.execute_sql(query)]
        finally:
            s3.proxy.ignored_method = None
            s3.proxy.resume()
        assert {post.result().status_code for post in posts} <= {202, 503}
    assert "idle in transaction" not in states
    assert len(states) <= 3 * THREADS + 1
