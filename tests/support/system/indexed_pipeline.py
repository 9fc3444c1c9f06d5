"""A deployment with two workers and the examples' consumers, whose parts are restarted while documents come and go."""

import json
import sqlite3
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress

import pika
import psycopg
from pika.exceptions import AMQPError

from llamaparse.simulator import SimulatorSettings, serve
from tests.chaos.site import client_of
from tests.chaos.supervisor import Supervisor
from tests.support.provider.proxy import provider_proxy
from tests.support.system.installation import start_processes
from tests.support.system.processes import Program
from tests.support.system.servers import ROOT, RabbitMQ
from tests.support.waiting import until

LIMIT_S = 600
"""The longest wait is for a paid call that a killed worker may have made."""
UNFINISHED = """
    SELECT 1 FROM job WHERE finished_at IS NULL
    UNION ALL SELECT 1 FROM delivery WHERE delivered_at IS NULL
    UNION ALL SELECT 1 FROM follow_up WHERE kind = 'versions'"""


class Example:
    """An example program, started again after each end."""

    def __init__(self, folder, environment, path, *arguments):
        self._command = (str(path), *arguments)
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


class IndexedPipeline:
    """`request_bodies` has the body of every request that the provider got. RabbitMQ is a node of its own."""

    def __init__(self, stack, folder, postgres_url, examples):
        self.postgres_url = postgres_url
        self.index_path = folder / "index.db"
        self.request_bodies = []
        self.rabbitmq = RabbitMQ(folder / "rabbitmq")
        stack.callback(self.rabbitmq.stop)
        self.rabbitmq.start()
        settings = SimulatorSettings(latency_s=0.3, parse_limit="500/1", upload_limit="500/1")
        self.simulator = stack.enter_context(serve(settings))
        proxy = provider_proxy(self.simulator.base_url, on_request=lambda call: self.request_bodies.append(call.sent))
        provider_url = stack.enter_context(proxy)
        self.supervisor = stack.enter_context(Supervisor(folder))
        started = start_processes(
            self.supervisor.start,
            self.rabbitmq.url,
            postgres_url,
            folder,
            workers=[("worker", "--threads", "4")] * 2,
            simulator=None,
            LLAMA_CLOUD_BASE_URL=provider_url,
            PARSEGATE_PRIVATE_HOSTS="127.0.0.1",
            PARSEGATE_PARSE_LIMIT="100/1",
            PARSEGATE_UPLOAD_LIMIT="100/1",
            PARSEGATE_DOUBT_SECONDS="10",
            PARSEGATE_POLL_AFTER_SECONDS="2",
        )
        self.url = started.settings["PARSEGATE_PUBLIC_URL"]
        self.token = started.token
        self.admin = stack.enter_context(client_of(self.url, self.token))
        self.admin.post("/v1/tokens", json={"name": "acme", "scope": "read", "tenant": "acme"}).raise_for_status()
        terms = {"name": "index", "scope": "read", "all_tenants": True}
        reader = self.admin.post("/v1/tokens", json=terms).raise_for_status().json()["token"]
        environment = {"AMQP_URL": self.rabbitmq.url, "PARSEGATE_URL": self.url, "PARSEGATE_TOKEN": reader}
        self.consumer = Example(folder, environment, examples / "index_pages.py", str(self.index_path))
        stack.callback(self.consumer.close)
        self.listener = stack.enter_context(closing(Example(folder, environment, examples / "listen.py")))

    def run_with_restarts(self, play):
        """Call `play` with a function that pauses, and wait until all work is done. Return the rounds of restarts."""
        is_over = threading.Event()
        restart = self.consumer.restart
        faults = [restart, self._kill_workers, restart, self._kill_broker, self._stop_worker]
        with ThreadPoolExecutor(1) as pool:
            rounds = pool.submit(restart_in_turn, faults, is_over)
            try:
                play(is_over.wait)
            finally:
                is_over.set()
        assert rounds.result() >= 1
        # A message may pass from one place to another between the looks, so look twice.
        until(lambda: self._is_at_rest() and self._is_at_rest(), LIMIT_S, what="work is left")
        return rounds.result()

    def assert_nothing_broke(self):
        assert self.admin.get("/v1/dead-letters").json()["items"] == []
        assert self.supervisor.crashes == []
        assert "Traceback" not in self.consumer.output
        assert self.listener.runs[-1].process.poll() is None
        assert "KeyError" not in self.listener.output

    def _kill_workers(self):
        for worker in self.supervisor.running("worker"):
            worker.kill()

    def _stop_worker(self):
        self.supervisor.running("worker")[0].stop()

    def _kill_broker(self):
        connections = self.consumer.runs[-1].output.count("ready\n")
        self.rabbitmq.kill()
        self.rabbitmq.launch()
        self.listener.restart()  # It exits when its connection drops. The consumer must reconnect by itself.
        until(lambda: self.consumer.runs[-1].output.count("ready\n") > connections, 60, what="no reconnection")

    def _is_at_rest(self):
        if has_queued_messages(self.rabbitmq) or has_unfinished_work(self.postgres_url):
            return False
        return not has_pending_results(self.index_path)


@contextmanager
def indexed_pipeline(folder, postgres_url, examples=ROOT / "examples"):
    with ExitStack() as stack:
        yield IndexedPipeline(stack, folder, postgres_url, examples)


def publish(amqp_url, body):
    """Publish a submit message until RabbitMQ confirms it."""

    def is_confirmed():
        with suppress(AMQPError, OSError), pika.BlockingConnection(pika.URLParameters(amqp_url)) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish("parsegate.submit", "", body, pika.BasicProperties(delivery_mode=2), mandatory=True)
            return True
        return False

    until(is_confirmed, LIMIT_S, what="RabbitMQ took no message")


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
