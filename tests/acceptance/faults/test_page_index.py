"""`examples/index_pages.py` ends with the living versions, whatever is restarted while documents come and go."""

import json
import sqlite3
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from random import Random

import pika
import psycopg
import pytest
from pika.exceptions import AMQPError

from llamaparse.simulator import SimulatorSettings, serve
from parsegate_client import Client
from tests.chaos.site import client_of
from tests.chaos.supervisor import Supervisor
from tests.support.provider.proxy import provider_proxy
from tests.support.provider.simulator_control import make_pdf
from tests.support.system.installation import start_processes
from tests.support.system.processes import Program
from tests.support.system.servers import ROOT, RabbitMQ
from tests.support.waiting import until

pytestmark = [pytest.mark.timeout(1500), pytest.mark.tier("soak")]

DOCUMENTS = 200
SEED = 1
TENANTS = ("default", "acme")
STEP_S = 0.15
"""The pause between steps, so that documents are in every state when a fault strikes."""
LIMIT_S = 600
"""The longest wait is for a paid call that a killed worker may have made."""
UNFINISHED = """
    SELECT 1 FROM job WHERE finished_at IS NULL
    UNION ALL SELECT 1 FROM delivery WHERE delivered_at IS NULL"""


class Example:
    """A program of `examples/`, started again after each end."""

    def __init__(self, folder, environment, name, *arguments):
        self._command = (str(ROOT / "examples" / name), *arguments)
        self._options = {"folder": folder, "environment": environment, "executable": sys.executable}
        self.runs = []
        self.restart()

    def restart(self):
        self.close()
        self.runs.append(Program(*self._command, **self._options))
        self.runs[-1].wait_for("^ready")

    def close(self):
        for run in self.runs:
            run.kill()

    @property
    def output(self):
        return "".join(run.output for run in self.runs)


class UploadService:
    """Publishes and deletes versions, and knows which of them live."""

    def __init__(self, folder, amqp_url, client):
        self._folder = folder
        self._amqp_url = amqp_url
        self._client = client
        self.messages = {}
        self.living = set()
        self.outcomes = {}

    def publish(self, version):
        if version not in self.messages:
            tenant, document_id = version
            path = make_pdf(self._folder / f"{tenant}-{document_id}.pdf", pages_of(version))
            fields = {"tenant": tenant, "document_id": document_id, "user_id": "ann", "tier": "cost_effective"}
            self.messages[version] = json.dumps(fields | {"source": path.as_uri()})
            self.living.add(version)
        until(lambda: self._is_confirmed(self.messages[version]), LIMIT_S, what="RabbitMQ took no message")

    def _is_confirmed(self, body):
        with suppress(AMQPError, OSError), pika.BlockingConnection(pika.URLParameters(self._amqp_url)) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish("parsegate.submit", "", body, pika.BasicProperties(delivery_mode=2), mandatory=True)
            return True
        return False

    def delete(self, version):
        tenant, document_id = version
        outcome = self._client.delete_document(document_id, tenant=tenant, block_unseen=True).outcome
        assert self.outcomes.setdefault(version, outcome) == outcome
        self.living.discard(version)

    def was_uploaded(self, version, request_bodies):
        tenant, document_id = version
        content = (self._folder / f"{tenant}-{document_id}.pdf").read_bytes()
        return any(content in body for body in request_bodies)


def pages_of(version):
    return [f"Page {number} of {' '.join(version)}." for number in (1, 2)]


def life_of(number, service, random):
    """Yield after each step of one document. Both tenants use the same ids."""
    versions = [(TENANTS[number % 2], f"doc{number // 2}-v{count}") for count in range(1, random.randint(1, 3) + 1)]
    for older, version in zip([None, *versions], versions, strict=False):
        service.publish(version)
        yield
        if older is not None:
            service.delete(older)
            yield
    if random.random() < 0.4:
        service.delete(versions[-1])
        yield
    if random.random() < 0.2:
        repeated = random.choice(versions)
        service.publish(repeated)
        if repeated in service.outcomes:
            service.delete(repeated)


def play(service, random, pause):
    """Take the steps of all documents in random order. Half of them follow the same document's last step at once."""
    lives = [life_of(number, service, random) for number in range(DOCUMENTS)]
    while lives:
        life = random.choice(lives)
        try:
            next(life)
            while random.random() < 0.5:
                next(life)
        except StopIteration:
            lives.remove(life)
        pause(STEP_S)


def restart_in_turn(faults, is_over):
    """Cause each fault in turn, until `is_over` is set. Return the number of complete rounds."""
    rounds = 0
    while True:
        for fault in faults:
            if is_over.wait(2) and rounds:
                return rounds
            fault()
        rounds += 1


def indexed_pages(path):
    with closing(sqlite3.connect(path, timeout=30)) as index:
        rows = index.execute("SELECT tenant, document_id, page_number, markdown FROM page").fetchall()
    return {(tenant, document_id, number): markdown.strip() for tenant, document_id, number, markdown in rows}


def has_pending_results(path):
    with closing(sqlite3.connect(path, timeout=30)) as index:
        return index.execute("SELECT 1 FROM pending").fetchone() is not None


def has_queued_messages(rabbitmq):
    listed = rabbitmq.control("list_queues", "-p", rabbitmq.vhost, "name", "messages", "--formatter", "json", "-q")
    return any(queue["messages"] for queue in json.loads(listed) if not queue["name"].endswith(".XQ"))


def has_unfinished_work(postgres_url):
    with psycopg.connect(postgres_url) as connection:
        return connection.execute(UNFINISHED).fetchone() is not None


@pytest.fixture
def rabbitmq(tmp_path):
    """A node of the test's own, which it may kill."""
    node = RabbitMQ(tmp_path / "rabbitmq")
    try:
        yield node.start()
    finally:
        node.stop()


@pytest.fixture
def provider():
    """The provider's address, and the body of every request that it got."""
    bodies = []
    with (
        serve(SimulatorSettings(latency_s=0.3, parse_limit="500/1", upload_limit="500/1")) as simulator,
        provider_proxy(simulator.base_url, on_request=lambda exchange: bodies.append(exchange.sent)) as url,
    ):
        yield url, bodies


def test_index_ends_with_the_living_versions_and_no_blocked_document_is_uploaded(
    rabbitmq, postgres_url, provider, tmp_path
):
    provider_url, request_bodies = provider
    random, index_path = Random(SEED), tmp_path / "index.db"
    with ExitStack() as stack:
        supervisor = stack.enter_context(Supervisor(tmp_path))
        started = start_processes(
            supervisor.start,
            rabbitmq.url,
            postgres_url,
            tmp_path,
            workers=[("worker", "--threads", "4")] * 2,
            simulator=None,
            LLAMA_CLOUD_BASE_URL=provider_url,
            PARSEGATE_PRIVATE_HOSTS="127.0.0.1",
            PARSEGATE_PARSE_LIMIT="100/1",
            PARSEGATE_UPLOAD_LIMIT="100/1",
            PARSEGATE_DOUBT_SECONDS="10",
            PARSEGATE_POLL_AFTER_SECONDS="2",
        )
        url = started.settings["PARSEGATE_PUBLIC_URL"]
        admin = stack.enter_context(client_of(url, started.token))
        admin.post("/v1/tokens", json={"name": "acme", "scope": "read", "tenant": "acme"}).raise_for_status()
        environment = {"AMQP_URL": rabbitmq.url, "PARSEGATE_URL": url, "PARSEGATE_TOKEN": started.token}
        consumer = stack.enter_context(closing(Example(tmp_path, environment, "index_pages.py", str(index_path))))
        listener = stack.enter_context(closing(Example(tmp_path, environment, "listen.py")))
        service = UploadService(tmp_path, rabbitmq.url, stack.enter_context(Client(url, started.token)))

        def kill_workers():
            for worker in supervisor.running("worker"):
                worker.kill()

        def stop_worker():
            supervisor.running("worker")[0].stop()

        def kill_broker():
            connections = consumer.runs[-1].output.count("ready\n")
            rabbitmq.kill()
            rabbitmq.launch()
            listener.restart()  # It exits when its connection drops. The consumer must reconnect by itself.
            until(lambda: consumer.runs[-1].output.count("ready\n") > connections, 60, what="no reconnection")

        is_over = threading.Event()
        faults = [consumer.restart, kill_workers, consumer.restart, kill_broker, stop_worker]
        with ThreadPoolExecutor(1) as pool:
            rounds = pool.submit(restart_in_turn, faults, is_over)
            try:
                play(service, random, is_over.wait)
            finally:
                is_over.set()
        assert rounds.result() >= 1

        def is_at_rest():
            return not (
                has_queued_messages(rabbitmq) or has_unfinished_work(postgres_url) or has_pending_results(index_path)
            )

        expected = {
            (*version, number): text for version in service.living for number, text in enumerate(pages_of(version), 1)
        }
        # A message may pass from one place to another between the looks, so look twice.
        until(lambda: is_at_rest() and is_at_rest(), LIMIT_S, what="work is left")
        assert indexed_pages(index_path) == expected

        blocked = {version for version, outcome in service.outcomes.items() if outcome == "blocked"}
        assert set() < blocked < set(service.outcomes)
        uploaded = {version for version in service.messages if service.was_uploaded(version, request_bodies)}
        assert uploaded >= service.living
        assert uploaded.isdisjoint(blocked)
        assert admin.get("/v1/dead-letters").json()["items"] == []
        with psycopg.connect(postgres_url) as connection:
            query = "SELECT tenant, split_part(message, ' ', 2) FROM job WHERE reason = 'order_conflict'"
            assert set(connection.execute(query)) >= blocked, "each blocked message is reported"

        assert supervisor.crashes == []
        assert "Traceback" not in consumer.output
        assert listener.runs[-1].process.poll() is None
        assert "KeyError" not in listener.output
        assert all(f"document.parsed {document_id} completed" in listener.output for _, document_id in service.living)
        print(
            f"{len(service.messages)} versions, {len(service.living)} living, {len(blocked)} blocked, "
            f"{len(uploaded)} uploaded, {rounds.result()} rounds of restarts"
        )
