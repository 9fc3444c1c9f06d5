"""The alert rules in a real Prometheus that scrapes real processes."""

import re
import shutil
from uuid import uuid4

import httpx
import pika
import pytest
import yaml

from domain.wire.messages import QUEUES, Message
from gateway.dependencies import host_now
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway
from tests.support.system.servers import ROOT, Server, free_port, require_binary
from tests.support.waiting import until

RULES = ROOT / "deploy" / "prometheus" / "alerts.yml"


class Prometheus(Server):
    """Scrapes one address every second, and evaluates the project's rules as often."""

    name = "Prometheus"
    package = "prometheus"

    def __init__(self, folder, job, address):
        super().__init__(folder)
        self._target = {"job_name": job, "static_configs": [{"targets": [address]}]}

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}"

    def query(self, expression):
        response = httpx.get(f"{self.url}/api/v1/query", params={"query": expression})
        return response.raise_for_status().json()["data"]["result"]

    def _prepare(self):
        self.port = free_port()
        intervals = {"scrape_interval": "1s", "evaluation_interval": "1s"}
        settings = {"global": intervals, "rule_files": [str(RULES)], "scrape_configs": [self._target]}
        (self.folder / "prometheus.yml").write_text(yaml.safe_dump(settings))

    def _start_process(self):
        binary = require_binary(shutil.which("prometheus"), self.package)
        flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=data"]
        return self._spawn([binary, *flags, f"--web.listen-address=127.0.0.1:{self.port}"], {})

    def _ready(self):
        try:
            return httpx.get(f"{self.url}/-/ready").is_success
        except httpx.TransportError:
            return False


@pytest.fixture
def scrape(request, tmp_path):
    """Start a Prometheus, and return it after its first successful scrape."""

    def start(job, address):
        prometheus = Prometheus(tmp_path / "prometheus", job, address)
        request.addfinalizer(prometheus.stop)
        prometheus.start()
        until(lambda: prometheus.query("up == 1"), 60)
        return prometheus

    return start


def test_every_counter_in_the_rules_is_tested_here():
    assert set(re.findall(r"(?:increase|rate)\((\w+)", RULES.read_text())) == {
        "parsegate_rejected_webhooks_total",
        "dramatiq_messages_total",
    }


def test_the_first_burst_of_forged_webhooks_raises_the_alert(scrape, tmp_path):
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway, httpx.Client() as http:
        prometheus = scrape("parsegate-gateway", gateway.url.removeprefix("http://"))
        assert prometheus.query("ALERTS") == []
        counters = prometheus.query('parsegate_rejected_webhooks_total{reason=~"signature_.+"} == 0')
        # The alert needs 21, which no reason reaches alone.
        for signatures in ([], ["x"], ["x", "y"], ["sha256=" + "0" * 64]):
            headers = [("LC-Signature", signature) for signature in signatures]
            for _ in range(6):
                response = http.post(f"{gateway.url}/webhooks/llamaparse/{uuid4()}", content=b"{}", headers=headers)
                assert response.status_code == 401
        until(lambda: prometheus.query('ALERTS{alertname="ParsegateForgedWebhooks",alertstate="firing"}'), 20)
        assert len(prometheus.query("parsegate_rejected_webhooks_total == 6")) == len(counters) == 4


def test_a_workers_first_message_counts_as_progress(scrape, start_program, fresh_amqp_url, tmp_path):
    """Otherwise ParsegateOrdersWait takes a worker that is busy with its second message for a hung one."""
    port = free_port()
    settings = {"PARSEGATE_AMQP_URL": fresh_amqp_url, "PARSEGATE_SECRET_KEY": "0f" * 32, "PARSEGATE_MODE": "mock"}
    with state_of("postgresql", tmp_path) as url:
        command = ("worker", "--processes", "1", "--metrics-port", str(port))
        start_program(*command, environment=settings | {"PARSEGATE_DATABASE_URL": url}).wait_for("worker ready")
        prometheus = scrape("parsegate-worker", f"127.0.0.1:{port}")
        counters = prometheus.query("dramatiq_messages_total == 0")
        with pika.BlockingConnection(pika.URLParameters(fresh_amqp_url)) as connection:
            message = Message.for_actor("check_waiting", host_now())
            connection.channel().basic_publish("", message.queue_name, message.encode())
        until(lambda: prometheus.query("increase(dramatiq_messages_total[5m]) > 0"), 20)
        assert {counter["metric"]["queue_name"] for counter in counters} == set(QUEUES)
