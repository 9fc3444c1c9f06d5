"""The storage quota: what counts, where it refuses, and what it must never refuse."""

import json
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from uuid import uuid4

import httpx
import llama_cloud
import pytest

import parsegate_client
from actors.recovery.refetch import replace_files
from actors.scheduler.retention import apply_retention
from domain.job.documents import ParsedDocument, ParsedPage
from domain.settings import Mode
from models.admin.tokens import TokenScope
from models.db.database import close_connection
from models.jobs import records
from models.jobs.redo import create_redo, create_retry
from models.storage import erasures
from models.storage.store import Store
from models.storage.usage import merge_changes, used_bytes, used_bytes_by_tenant
from models.tables import Job, StorageChange
from tests.support.database import KINDS, state_of
from tests.support.gateway_harness import running_gateway, settings_of
from tests.support.system.installation import run_to_end
from tests.support.world import world_of

QUOTA = "1kB,large=1MB,archive=unlimited"
URL = "https://files.example/a.pdf"
REASON = "storage_quota_exceeded"
CONFIGURATION = {"tier": "fast", "version": "latest"}


@pytest.fixture(params=KINDS)
def state(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield


@pytest.fixture
def gateway(state, tmp_path):
    with running_gateway(tmp_path / "store", settings=settings_of(PARSEGATE_STORAGE_QUOTA=QUOTA)) as running:
        yield running


@pytest.fixture
def world(state, simulator, tmp_path):
    with world_of(simulator, tmp_path, PARSEGATE_STORAGE_QUOTA=QUOTA, PARSEGATE_RETENTION_DAYS="1") as built:
        yield built


def upload(http, size, path="/v1/documents", headers=None, **fields):
    return http.post(path, files={"file": ("a.txt", b"x" * size)}, data=fields, headers=headers)


def submit_text(world, size, **fields):
    path = world.folder / f"{uuid4()}.txt"
    path.write_text((f"{path.stem} " * size)[:size])
    return world.submit_file(path, **fields)


def bytes_on_disk(world):
    return sum(path.stat().st_size for path in (world.folder / "store").rglob("*") if path.is_file())


def test_upload_that_does_not_fit_is_refused_until_space_is_freed(gateway):
    http = gateway.client()
    first = upload(http, 600).raise_for_status()
    files = gateway.files()
    refused = upload(http, 401, headers={"Idempotency-Key": "second"})
    assert (refused.status_code, refused.json()["type"]) == (413, f"/problems/{REASON}")
    assert all(part in refused.json()["detail"] for part in ("600 B of 1 kB", "401 B", "jobs delete"))
    assert (gateway.files(), Job.select().count(), used_bytes("default")) == (files, 1, 600)
    http.delete(first.headers["Location"]).raise_for_status()
    assert upload(http, 401, headers={"Idempotency-Key": "second"}).status_code == 202
    assert upload(http, 599).status_code == 202


def test_every_route_refuses_a_full_tenant_and_keeps_nothing(gateway):
    http = gateway.client()
    file_id = upload(http, 1000, "/api/v1/beta/files", purpose="parse").json()["id"]
    files = gateway.files()
    responses = [
        upload(http, 1),
        http.post("/v1/documents", json={"source_url": URL}),
        http.post("/v1/batches", json={"documents": [URL]}),
        upload(http, 1, "/api/v1/beta/files", purpose="parse"),
        upload(http, 1, "/api/v2/parse/upload", configuration=json.dumps(CONFIGURATION)),
        http.post("/api/v2/parse", json={"file_id": file_id, **CONFIGURATION}),
        http.post("/api/v2/parse", json={"source_url": URL, **CONFIGURATION}),
        upload(http, 1, "/api/parsing/upload"),
    ]
    assert [(each.status_code, "quota" in each.json()["detail"]) for each in responses] == [(413, True)] * 8
    assert (gateway.files(), Job.select().count()) == (files, 0)
    http.delete(f"/api/v1/beta/files/{file_id}").raise_for_status()
    assert upload(http, 1000).status_code == 202


def test_repeated_request_gets_its_job_although_the_tenant_is_full(gateway):
    http, document_id, configuration = gateway.client(), str(uuid4()), json.dumps(CONFIGURATION)

    def submit_all(retry_count):
        retry = {"x-stainless-retry-count": retry_count}
        return [
            http.post("/v1/documents", json={"source_url": URL}, headers={"Idempotency-Key": "url"}).json()["job_id"],
            http.post("/v1/batches", json={"documents": [URL]}, headers={"Idempotency-Key": "batch"}).json()["items"],
            upload(http, 250, headers={"Idempotency-Key": "file"}).json()["job_id"],
            upload(http, 250, document_id=document_id).json()["job_id"],
            upload(http, 250, "/api/v2/parse/upload", retry, configuration=configuration).json()["id"],
            upload(http, 250, "/api/parsing/upload").json()["id"],
        ]

    assert submit_all("0") == submit_all("1")
    assert used_bytes("default") == 1000


def test_clients_do_not_retry_the_refusal(gateway):
    token, requests = gateway.token(), []
    with (
        httpx.Client(event_hooks={"request": [requests.append]}) as http,
        pytest.raises(llama_cloud.APIStatusError, match="quota"),
    ):
        sdk = llama_cloud.LlamaCloud(api_key=token, base_url=gateway.url, http_client=http)
        sdk.files.create(file=("a.txt", b"x" * 1001), purpose="parse")
    assert len(requests) == 1
    with parsegate_client.Client(gateway.url, token) as client, pytest.raises(parsegate_client.InvalidRequest) as error:
        client.submit(b"x" * 1001, filename="a.txt")
    assert error.value.code == REASON


@pytest.mark.both_databases
def test_concurrent_uploads_never_exceed_the_quota(gateway):
    http = gateway.client()
    with ThreadPoolExecutor(12) as threads:
        statuses = [each.status_code for each in threads.map(lambda _: upload(http, 600), range(12))]
    assert sorted(statuses) == [202] + [413] * 11
    assert (used_bytes("default"), len(gateway.files())) == (600, 1)


@pytest.mark.both_databases
def test_concurrent_merges_lose_no_change(state):
    def add_and_merge(_):
        for _ in range(10):
            StorageChange.insert_many([{"tenant": "a", "bytes": 2}, {"tenant": "b", "bytes": 1}]).execute()
            merge_changes()
        close_connection()

    with ThreadPoolExecutor(3) as threads:
        list(threads.map(add_and_merge, range(3)))
    assert (used_bytes_by_tenant(), StorageChange.select().count()) == ({"a": 60, "b": 30}, 2)


def test_tenants_have_their_own_quotas_and_see_only_their_own_usage(gateway, start_program):
    statuses = [upload(gateway.client(tenant=name), 2500).status_code for name in ("small", "large", "archive")]
    assert statuses == [413, 202, 202]
    assert gateway.client(TokenScope.READ, "large").get("/v1/storage").json()["items"] == [
        {"tenant": "large", "used_bytes": 2500, "quota_bytes": 1_000_000, "remaining_bytes": 997_500}
    ]
    environment = {"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": gateway.token(TokenScope.ADMIN)}
    output = run_to_end(start_program("storage", environment=environment))
    assert [" ".join(line.split()) for line in output.splitlines() if "B" in line] == [
        "archive 2.5 kB unlimited -",
        "large 2.5 kB 1 MB 997.5 kB",
        "default 0 B 1 kB 1 kB",
    ]


def test_source_that_does_not_fit_fails_its_job_and_can_be_retried(world):
    first, second = submit_text(world, 600), submit_text(world, 600)
    assert (second.state, second.reason, bytes_on_disk(world)) == ("failed", REASON, 600)
    erasures.open_erasure(
        first.document_id, initiator="me", why="test", now=world.now(), instance="test", exchange=False
    )
    retry = create_retry(
        records.get_job(second.job_id), initiator="me", token=None, now=world.now(), due_at=world.now()
    )
    assert world.run_until(retry).state == "completed"


def test_paid_result_is_kept_beyond_the_quota_and_retention_frees_it(world):
    job = world.run_until(submit_text(world, 1000))
    assert (job.state, job.cost > 0, job.archive_bytes > 0) == ("completed", True, True)
    assert used_bytes("default") == bytes_on_disk(world) > 2000
    assert submit_text(world, 1).reason == REASON
    world.ahead += timedelta(days=2)
    apply_retention(world.services)
    assert used_bytes("default") == 0


def test_usage_follows_the_files_when_results_are_replaced_or_copied(world):
    world.mode = Mode.LOCAL
    local = world.run_until(world.submit_sample(tenant="large"))
    assert used_bytes("large") == bytes_on_disk(world)
    world.mode = Mode.REAL
    redo_id = create_redo(local, initiator="me", now=world.now(), due_at=world.now())
    redo = world.run_until(records.get_job(redo_id))
    copy = world.run_until(world.submit_sample(tenant="large"))
    assert (redo.provenance, copy.provenance) == ("real", "cached")
    assert used_bytes("large") == bytes_on_disk(world)
    replace_files(world.services, redo, ParsedDocument((ParsedPage(1, "Fetched again. " * 500, "", True, None),)))
    assert used_bytes("large") == bytes_on_disk(world)
    for job in (redo, copy):
        erasures.open_erasure(
            job.document_id, initiator="me", why="test", now=world.now(), instance="test", exchange=False
        )
    assert used_bytes("large") == 0


@pytest.mark.tier("full")
def test_refused_file_never_reaches_an_object_store(state, s3, tmp_path):
    settings = settings_of(PARSEGATE_STORAGE_QUOTA=QUOTA)
    with running_gateway(tmp_path, settings=settings, store=Store(s3.url)) as gateway:
        http = gateway.client()
        assert upload(http, 1001).status_code == 413
        assert upload(http, 1001, "/api/v1/beta/files", purpose="parse").status_code == 413
        assert not [request for request in s3.proxy.requests if request.startswith("PUT")]
        assert (upload(http, 1000).status_code, len(s3.files())) == (202, 1)
