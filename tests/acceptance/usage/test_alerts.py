"""The shipped configurations, alert rules and Grafana queries in a real Prometheus that scrapes real processes."""

import json
import re
import shutil
import subprocess
from uuid import uuid4

import httpx
import pika
import pytest
import yaml

from domain.wire.messages import QUEUES, Message
from gateway.dependencies import host_now
from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.system.installation import SECRET_KEY, run_to_end
from tests.support.system.scraped_rabbitmq import ScrapedRabbitMQ
from tests.support.system.servers import ROOT, Server, free_port, require_binary
from tests.support.waiting import until

RULES = ROOT / "deploy" / "prometheus" / "alerts.yml"
PANELS = json.loads((ROOT / "deploy" / "grafana" / "parsegate.json").read_text())["panels"]


class Prometheus(Server):
    """Runs a copy of a shipped configuration, in which every interval and every rule's `for` is one second.

    `addresses` replaces the targets by job name. Other jobs are dropped, so that only the test's processes are scraped.
    """

    name = "Prometheus"
    package = "prometheus"

    def __init__(self, folder, configuration, addresses):
        super().__init__(folder)
        self._configuration = configuration
        self._addresses = addresses

    @property
    def url(self):
        return f"http://127.0.0.1:{self.port}"

    def query(self, expression):
        response = httpx.get(f"{self.url}/api/v1/query", params={"query": expression})
        return response.raise_for_status().json()["data"]["result"]

    def firing(self):
        """Each firing alert's name, with its job if it has one."""
        alerts = [alert["metric"] for alert in self.query('ALERTS{alertstate="firing"}')]
        return {(alert["alertname"], alert.get("job")) for alert in alerts}

    def _prepare(self):
        self.port = free_port()
        settings = shipped(self._configuration)
        settings["global"] = {"scrape_interval": "1s", "evaluation_interval": "1s"}
        settings["scrape_configs"] = [
            job | {"static_configs": [{"targets": [self._addresses[job["job_name"]]]}]}
            for job in settings["scrape_configs"]
            if job["job_name"] in self._addresses
        ]
        (self.folder / RULES.name).write_text(re.sub(r"for: \d+m", "for: 1s", RULES.read_text()))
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


def shipped(configuration):
    return yaml.safe_load(RULES.with_name(configuration).read_text())


def jobs_of(configuration):
    return {job["job_name"] for job in shipped(configuration)["scrape_configs"]}


@pytest.fixture
def scrape(request, tmp_path):
    """Start a Prometheus, and return it once it has scraped every address."""

    def start(addresses, configuration="prometheus.yml"):
        prometheus = Prometheus(tmp_path / "prometheus", configuration, addresses)
        request.addfinalizer(prometheus.stop)
        prometheus.start()
        until(lambda: len(prometheus.query("up == 1")) == len(addresses), 60)
        return prometheus

    return start


def use(prometheus, url, token):
    """Save 10 credits by routing and fail a job. Return once Prometheus has both, and no alert is even pending."""
    with httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token.strip()}"}, timeout=30) as http:
        for content in (mixed_pdf("pT"), b"%PDF-1.7 damaged"):
            fields = {"tier": "agentic", "routing": "auto"}
            http.post("/v1/documents", files={"file": ("a.pdf", content)}, data=fields).raise_for_status()
        until(lambda: prometheus.query('parsegate_saved_credits{simulated="true"} == 10'), 60)
        until(lambda: prometheus.query("increase(parsegate_failed_jobs_total[1h]) > 0"), 60)
        [saved] = prometheus.query("parsegate_saved_usd")
        assert float(saved["value"][1]) == http.get("/v1/usage").json()["saved_usd"]
    until(lambda: prometheus.query("ALERTS") == [], 20)


def empty_panels(prometheus):
    """Run every query of the Grafana dashboard, and return the titles of the panels without data."""
    results = {panel["title"]: [prometheus.query(target["expr"]) for target in panel["targets"]] for panel in PANELS}
    return {title for title, found in results.items() if not any(found)}


@pytest.mark.parametrize("configuration", ["embedded.yml", "prometheus.yml"])
def test_prometheus_accepts_the_shipped_files_with_alerting_uncommented(configuration, tmp_path):
    text = RULES.with_name(configuration).read_text().replace("# alerting:", "alerting:")
    assert "alerting" in yaml.safe_load(text)
    (tmp_path / configuration).write_text(text)
    shutil.copy(RULES, tmp_path)
    promtool = require_binary(shutil.which("promtool"), Prometheus.package)
    command = [promtool, "check", "config", tmp_path / configuration]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert f"{RULES.read_text().count('- alert:')} rules found" in done.stdout


@pytest.mark.parametrize(
    ("alert", "metric", "values"),
    [
        ("ParsegateOutOfCredits", "parsegate_provider_out_of_credits", "0 0 1 1 1 1 0"),
        ("ParsegateStoreNotWritable", "parsegate_store_writable", "1 1 0 0 0 0 1"),
        ("ParsegateReceiverDisabled", "parsegate_disabled_receivers", "0 0 2 2 2 2 0"),
    ],
)
def test_an_alert_for_stopped_work_fires_and_clears(alert, metric, values, tmp_path):
    """The series has one value a minute."""
    firing = f'count(ALERTS{{alertname="{alert}",alertstate="firing"}}) or vector(0)'
    case = {
        "interval": "1m",
        "input_series": [{"series": f'{metric}{{instance="gateway"}}', "values": values}],
        "promql_expr_test": [
            {"expr": firing, "eval_time": time, "exp_samples": [{"labels": "{}", "value": count}]}
            for time, count in {"1m": 0, "5m": 1, "6m": 0}.items()
        ],
    }
    check_rules(case, tmp_path)


@pytest.mark.parametrize(
    ("database_up", "store_writable", "blamed"), [(1, 1, ["cut"]), (0, 1, []), (1, 0, [])], ids=str
)
def test_a_blocked_worker_is_blamed_only_if_a_gateway_works(database_up, store_writable, blamed, tmp_path):
    series = {
        'parsegate_worker_blocked_threads{instance="cut"}': "0 8 8 8 8 0",
        'parsegate_worker_blocked_threads{instance="healthy"}': "0 1 0 0 1 0",
        "parsegate_database_up": f"{database_up}x5",
        "parsegate_store_writable": f"{store_writable}x5",
    }
    firing = 'count by (instance) (ALERTS{alertname="ParsegateWorkerCutOff",alertstate="firing"})'
    samples = [{"labels": f'{{instance="{name}"}}', "value": 1} for name in blamed]
    case = {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {"expr": firing, "eval_time": time, "exp_samples": expected}
            for time, expected in {"2m": [], "4m": samples, "5m": []}.items()
        ],
    }
    check_rules(case, tmp_path)


def check_rules(case, folder):
    path = folder / "test.yml"
    path.write_text(yaml.safe_dump({"rule_files": [str(RULES)], "tests": [case]}))
    promtool = require_binary(shutil.which("promtool"), Prometheus.package)
    done = subprocess.run([promtool, "test", "rules", path], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_a_single_process_raises_an_alert_only_when_it_stops(scrape, start_program, tmp_path):
    up = start_program("up", "--simulator", "--port", "0")
    url = up.ready_url()
    addresses = {"parsegate-gateway": url.removeprefix("http://")}
    assert jobs_of("embedded.yml") == set(addresses)
    prometheus = scrape(addresses, "embedded.yml")
    use(prometheus, url, (tmp_path / "parsegate-data" / "admin-token").read_text())
    until(lambda: empty_panels(prometheus) == {"Messages per second, by actor", "Queue depth"}, 30)
    assert prometheus.firing() == set()

    up.stop()
    until(lambda: prometheus.firing() == {("ParsegateGatewayAway", None)}, 20)


@pytest.mark.timeout(240)
def test_separate_processes_raise_an_alert_for_each_that_stops(scrape, start_program, postgres_url, request, tmp_path):
    rabbitmq = ScrapedRabbitMQ(tmp_path / "rabbitmq")
    request.addfinalizer(rabbitmq.stop)
    rabbitmq.start()
    settings = {
        "PARSEGATE_AMQP_URL": rabbitmq.url,
        "PARSEGATE_DATABASE_URL": postgres_url,
        "PARSEGATE_SECRET_KEY": SECRET_KEY,
        "PARSEGATE_DAILY_BUDGET_USD": "10",
        "LLAMA_CLOUD_API_KEY": "llx-test",
        "LLAMA_CLOUD_BASE_URL": start_program("simulator", "--port", "0").ready_url(),
    }
    run_to_end(start_program("db", "migrate", environment=settings))
    programs = {}
    addresses = {"rabbitmq": f"127.0.0.1:{rabbitmq.metrics_port}"}
    for name, option in {"worker": "--metrics-port", "clock": "--metrics-port", "gateway": "--port"}.items():
        port = free_port()
        programs[name] = start_program(name, option, str(port), environment=settings)
        programs[name].wait_for(r"\bready\b")
        addresses[f"parsegate-{name}"] = f"127.0.0.1:{port}"
    assert jobs_of("prometheus.yml") == set(addresses)
    token = run_to_end(start_program("token", "create", "--name", "t", "--scope", "admin", environment=settings))
    prometheus = scrape(addresses)
    use(prometheus, programs["gateway"].ready_url(), token)
    until(lambda: empty_panels(prometheus) == set(), 30)
    until(lambda: prometheus.firing() == set(), 20)

    expected = set()
    for name, alert in {
        "clock": ("ParsegatePartAway", "parsegate-clock"),
        "worker": ("ParsegatePartAway", "parsegate-worker"),
        "gateway": ("ParsegateGatewayAway", None),
    }.items():
        programs[name].stop()
        expected.add(alert)
        until(lambda: prometheus.firing() == expected, 20)


def test_every_counter_in_the_rules_is_tested_here():
    assert set(re.findall(r"(?:increase|rate)\((\w+)", RULES.read_text())) == {
        "parsegate_rejected_webhooks_total",
        "dramatiq_messages_total",
    }


def test_the_first_burst_of_forged_webhooks_raises_the_alert(scrape, tmp_path):
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway, httpx.Client() as http:
        prometheus = scrape({"parsegate-gateway": gateway.url.removeprefix("http://")})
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
        prometheus = scrape({"parsegate-worker": f"127.0.0.1:{port}"})
        counters = prometheus.query("dramatiq_messages_total == 0")
        with pika.BlockingConnection(pika.URLParameters(fresh_amqp_url)) as connection:
            message = Message.for_actor("check_waiting", host_now())
            connection.channel().basic_publish("", message.queue_name, message.encode())
        until(lambda: prometheus.query("increase(dramatiq_messages_total[5m]) > 0"), 20)
        assert {counter["metric"]["queue_name"] for counter in counters} == set(QUEUES)
