"""Fifty documents on RabbitMQ 4, PostgreSQL behind PgBouncer, S3 and nginx, through a crash and a store outage."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from urllib.parse import urlsplit
from uuid import uuid4

import httpx
import psycopg
import pytest

from llamaparse.simulator import SimulatorSettings, serve
from tests.support.provider.proxy import PARSE, provider_proxy
from tests.support.samples.fifty_documents import (
    LIMIT_S,
    billed,
    check_result,
    fifty,
    stats_of,
    submit_message,
    tier_of,
)
from tests.support.system.installation import installation
from tests.support.system.nginx import PREFIX, nginx
from tests.support.system.pgbouncer import pgbouncer
from tests.support.system.servers import free_port
from tests.support.waiting import until

UNFINISHED = {
    "reservations": "SELECT 1 FROM budget_window WHERE reserved <> 0",
    "attempts": "SELECT 1 FROM attempt WHERE settled_at IS NULL",
    "jobs": "SELECT 1 FROM job WHERE finished_at IS NULL",
    "events": "SELECT 1 FROM delivery WHERE delivered_at IS NULL",
}
SKIP_CREATE_TIMEOUT = """
    WITH due AS (UPDATE job SET due_at = now() WHERE job_id = ANY(%s) AND state = 'submitting' RETURNING job_id)
    UPDATE attempt SET submitted_at = submitted_at - interval '150 s' WHERE job_id IN (SELECT job_id FROM due)"""


@dataclass
class HeldResponses:
    """Withholds the provider's responses to `method` requests about parse jobs, until the worker is dead."""

    method: str | None = None
    paths: list[str] = field(default_factory=list)
    released: threading.Event = field(default_factory=threading.Event)

    def __call__(self, exchange):
        is_about_one_job = exchange.path.startswith(f"{PARSE}/pjb-") or exchange.method == "POST"
        if exchange.method == self.method and exchange.path.startswith(PARSE) and is_about_one_job:
            self.paths.append(exchange.path)
            self.released.wait(LIMIT_S)

    def release(self):
        self.method = None
        self.released.set()


@pytest.fixture
def held():
    responses = HeldResponses()
    yield responses
    responses.release()


@pytest.fixture
def simulator():
    with serve(SimulatorSettings(latency_s=0.3, parse_limit="500/1")) as running:
        yield running


@pytest.fixture
def proxy():
    with nginx(free_port()) as running:
        yield running


@pytest.fixture
def system(rabbitmq4_url, postgres_url, s3, proxy, simulator, held, start_program, tmp_path):
    with ExitStack() as stack:
        pooler = stack.enter_context(pgbouncer(postgres_url, pool_mode="transaction"))
        settings = s3.environment | {
            "LLAMA_CLOUD_BASE_URL": stack.enter_context(provider_proxy(simulator.base_url, on_response=held)),
            "PARSEGATE_PUBLIC_URL": proxy.url,
            "PARSEGATE_TRUSTED_PROXIES": "127.0.0.1",
            "PARSEGATE_PRIVATE_HOSTS": "127.0.0.1",
            "PARSEGATE_POLL_AFTER_SECONDS": "10",
            "PARSEGATE_DAILY_BUDGET_USD": "1000",
            "PARSEGATE_STORAGE_QUOTA": "1GB",
        }
        options = {"workers": (), "simulator": None, "port": proxy.gateway_port}
        yield stack.enter_context(
            installation(start_program, rabbitmq4_url, pooler.url, tmp_path, **options, **settings)
        )


def queued_messages(node, amqp_url):
    """The queues that have ready or unacknowledged messages, including the delay and dead letter queues."""
    vhost = urlsplit(amqp_url).path[1:]
    queues = json.loads(node.control("list_queues", "-p", vhost, "name", "messages", "--formatter", "json", "-q"))
    assert any(queue["name"] == "submit.XQ" for queue in queues)
    return {queue["name"]: queue["messages"] for queue in queues if queue["messages"]}


def test_fifty_documents_survive_a_killed_worker_and_a_store_outage(
    system, s3, proxy, simulator, held, rabbitmq4, rabbitmq4_url, postgres_url, start_program, tmp_path
):
    # The documents that cannot be parsed come last, so that the first ones all reach the provider.
    documents = sorted(fifty(tmp_path / "documents"), key=lambda document: document.failure is not None)
    ids, http, statuses = [uuid4() for _ in documents], system.http, []

    def upload(number):
        file = (documents[number].filename, documents[number].path.read_bytes())
        fields = {"tier": tier_of(number), "document_id": str(ids[number])}
        response = http.post("/v1/documents", files={"file": file}, data=fields)
        statuses.append(response.status_code)
        assert response.status_code in {202, 503}, response.text
        return response.headers.get("Location")

    def set_faults(rates):
        httpx.put(f"{simulator.base_url}/_sim/faults", json=rates).raise_for_status()

    def submit(numbers, threads):
        """Send the even documents as messages, and upload the odd ones until they are accepted."""
        for number in numbers[::2]:
            system.publish(submit_message(documents[number], tier_of(number), ids[number]))
        return [threads.submit(until, lambda n=number: upload(n), LIMIT_S) for number in numbers[1::2]]

    with ThreadPoolExecutor(4) as threads, psycopg.connect(postgres_url, autocommit=True) as database:
        # The worker dies while it fetches two paid results, and before it learns of two more jobs that it has created.
        worker = start_program("worker", environment=system.settings)
        held.method = "GET"
        uploads = submit(range(2), threads)
        until(lambda: len(set(held.paths)) == 2, LIMIT_S, what="the worker did not fetch two results")
        held.method = "POST"
        set_faults({"webhook-lost": 1})
        uploads += submit(range(2, 4), threads)
        until(lambda: held.paths.count(PARSE) == 2, LIMIT_S, what="the worker did not create two more jobs")
        until(lambda: stats_of(simulator.base_url)["jobs"]["COMPLETED"] == 4, LIMIT_S)
        worker.kill()
        held.release()
        set_faults({"webhook-lost": 0})
        unanswered = [job_id for (job_id,) in database.execute("SELECT job_id FROM job WHERE state = 'submitting'")]
        assert len(unanswered) == 2
        uploads += submit(range(4, 30), threads)
        workers = [start_program("worker", environment=system.settings) for _ in range(2)]

        # The store fails while results arrive, and stays down until uploads and a worker have run into the outage.
        until(lambda: database.execute("SELECT count(*) >= 5 FROM result").fetchone()[0], LIMIT_S)
        s3.proxy.cut()
        uploads += submit(range(30, 50), threads)
        until(lambda: statuses.count(503) >= 8 and http.get("/readyz").status_code == 503, LIMIT_S)
        until(lambda: any("file store" in each.output for each in workers), LIMIT_S)
        assert http.get("/v1/documents").status_code == 200
        s3.proxy.resume()

        # Skip the 150 seconds for which the dead worker's create calls might still be running.
        database.execute(SKIP_CREATE_TIMEOUT, (unanswered,))
        assert all(urlsplit(each.result()).path.startswith(f"{PREFIX}/v1/documents/") for each in uploads)
        job_ids = [system.job_of(document_id) for document_id in ids]
        until(lambda: not any(database.execute(query).rowcount for query in UNFINISHED.values()), LIMIT_S)

        # None lost
        jobs = [http.get(f"/v1/documents/{job_id}").json() for job_id in job_ids]
        for document, job in zip(documents, jobs, strict=True):
            check_result(http, document, job)
        assert database.execute("SELECT 1 FROM job").rowcount == len(documents)

        # None paid twice
        stats = stats_of(simulator.base_url)
        assert set(stats["by_parsegate_job"].values()) == {1}
        assert set(stats["by_parsegate_job"]) >= {job["job_id"] for job in jobs if job["provenance"] == "real"}
        assert sum(round(job["credits"] * 1000) for job in jobs) == billed(stats) > 0
        assert f"POST {PREFIX}/webhooks/llamaparse/" in proxy.access_log

        # Nothing left behind. Claims of interrupted writes last a minute; a new scheduler cleans up at once.
        database.execute("UPDATE pending_write SET expires_at = now()")
        start_program("clock", environment=system.settings)
        until(lambda: not database.execute("SELECT 1 FROM pending_write").rowcount, LIMIT_S)
        paths = database.execute(
            "SELECT raw_path FROM document WHERE raw_bytes > 0 UNION SELECT markdown_path FROM result "
            "UNION SELECT pages_path FROM result UNION SELECT replace(markdown_path, '.md', '.zip') FROM result"
        )
        files = set(s3.files()) - {"probe"}
        assert files == {path for (path,) in paths}
    assert s3.unfinished_uploads() == []
    assert [path for path in (tmp_path / "data").rglob("*") if path.is_file()] == []
    [storage] = http.get("/v1/storage").json()["items"]
    assert storage["used_bytes"] == sum(len(s3.read(path)) for path in files)
    until(lambda: not queued_messages(rabbitmq4, rabbitmq4_url), LIMIT_S, what="messages or dead letters remain")
