"""Alert rules and the Grafana dashboard use only existing metrics."""

import json
import re
from pathlib import Path
from typing import Final
from uuid import uuid4

import httpx
import pika
import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from domain.wire.messages import Message
from gateway.dependencies import host_now
from tests.support.database import state_of
from tests.support.dead_letters import dead_letter_queues
from tests.support.docs.markdown import examples_with, manual
from tests.support.gateway_harness import running_gateway
from tests.support.system.processes import Program
from tests.support.system.scraped_rabbitmq import ScrapedRabbitMQ
from tests.support.system.servers import free_port
from tests.support.waiting import until

DEPLOY: Final = Path(__file__).parents[3] / "deploy"
EXTERNAL_METRICS: Final = {"up", "rabbitmq_detailed_queue_messages"}
"""Prometheus' own, and one of RabbitMQ's plugin (`rabbitmq_prometheus`, "detailed")."""
MESSAGES: Final = 40
PROMQL_KEYWORDS: Final = {"sum", "by", "max", "min", "rate", "increase", "histogram_quantile", "le", "unless"}


def expressions() -> list[str]:
    """Return the PromQL expressions of all rules and panels."""
    rules = re.findall(r"^ +expr: (.+)$", (DEPLOY / "prometheus" / "alerts.yml").read_text(), re.MULTILINE)
    panels = json.loads((DEPLOY / "grafana" / "parsegate.json").read_text())["panels"]
    return rules + [target["expr"] for panel in panels for target in panel["targets"]]


def queried_metrics() -> set[str]:
    """The metrics' names."""
    found = set[str]()
    for text in expressions():
        plain = re.sub(r"\{[^}]*\}|\[[^]]*\]|by \([^)]*\)|\"[^\"]*\"", " ", text)
        found |= set(re.findall(r"[a-z_]{2,}", plain)) - PROMQL_KEYWORDS
    return found


def exported_metrics(text: str) -> set[str]:
    """Return the names of all metrics, including those without samples."""
    families = list(text_string_to_metric_families(text))
    return {sample.name for family in families for sample in family.samples} | {
        f"{family.name}_total" if family.type == "counter" else family.name for family in families
    }


@pytest.mark.tier("full")  # starts several processes
def test_every_queried_metric_exists(tmp_path: Path, fresh_amqp_url: str) -> None:
    port = free_port()
    settings = {
        "PARSEGATE_AMQP_URL": fresh_amqp_url,
        "PARSEGATE_SECRET_KEY": "0f" * 32,
        "PARSEGATE_MODE": "mock",
    }
    with state_of("postgresql", tmp_path) as url, running_gateway(tmp_path / "store") as gateway:
        httpx.get(f"{gateway.url}/healthz")
        known = exported_metrics(httpx.get(f"{gateway.url}/metrics").text)
        settings["PARSEGATE_DATABASE_URL"] = url
        arguments = ("worker", "--processes", "2", "--metrics-port", str(port))
        with Program(*arguments, folder=tmp_path, environment=settings) as worker:
            worker.wait_for("worker ready")
            with pika.BlockingConnection(pika.URLParameters(fresh_amqp_url)) as connection:
                for _ in range(MESSAGES):
                    message = Message.for_actor("check_waiting", host_now())
                    connection.channel().basic_publish("", message.queue_name, message.encode())
            until(lambda: handled(port) == MESSAGES, 30)
            assert [handled(port) for _ in range(10)] == [MESSAGES] * 10, "whichever of its processes answers"
            known |= exported_metrics(scrape(port))
        with Program("clock", "--metrics-port", str(port), folder=tmp_path, environment=settings) as clock:
            clock.wait_for("ready")
            assert "python_info" in exported_metrics(scrape(port))
    assert queried_metrics() - known - EXTERNAL_METRICS == set()


def test_every_queried_metric_is_in_the_reference() -> None:
    documented = set(re.findall(r"^\| `(\w+)`", manual(), re.MULTILINE))
    assert {name.removesuffix("_bucket") for name in queried_metrics()} - documented - EXTERNAL_METRICS == set()


@pytest.mark.tier("full")  # starts a RabbitMQ of its own
@pytest.mark.timeout(180)
def test_rabbitmq_exports_dead_letters_at_the_scraped_path(tmp_path: Path, request: pytest.FixtureRequest) -> None:
    jobs = yaml.safe_load((DEPLOY / "prometheus" / "prometheus.yml").read_text())["scrape_configs"]
    [job], [name] = [job for job in jobs if job["job_name"] == "rabbitmq"], EXTERNAL_METRICS - {"up"}
    node = ScrapedRabbitMQ(tmp_path)
    request.addfinalizer(node.stop)
    node.start()
    with dead_letter_queues(node.url) as dead_queues:
        dead_queues.add_dead_letter("notify", b"{", "it is not JSON")
    url, line = (
        f"http://127.0.0.1:{node.metrics_port}{job['metrics_path']}",
        f'{name}{{vhost="parsegate",queue="notify.XQ"}} 1',
    )
    until(lambda: line in httpx.get(url, params=job["params"]).text.splitlines(), 60)


def scrape(port: int) -> str:
    """Return the program's metrics, or an empty string if it is not listening yet."""
    try:
        return httpx.get(f"http://127.0.0.1:{port}/metrics").raise_for_status().text
    except httpx.ConnectError:
        return ""


def handled(port: int) -> float:
    """How many messages all processes of a worker have handled."""
    families = text_string_to_metric_families(scrape(port))
    samples = [sample for family in families for sample in family.samples]
    return sum(sample.value for sample in samples if sample.name == "dramatiq_messages_total")


def test_label_values_used_by_rules_exist(tmp_path: Path) -> None:
    """An alert that matches no real label value would never fire."""
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        httpx.post(f"{gateway.url}/webhooks/llamaparse/{uuid4()}", content=b"{}")
        until(lambda: "parsegate_rejected_webhooks_total{" in httpx.get(f"{gateway.url}/metrics").text, 30)
        families = list(text_string_to_metric_families(httpx.get(f"{gateway.url}/metrics").text))
    given = {(one.name, *label) for family in families for one in family.samples for label in one.labels.items()}
    wanted = re.findall(r'(parsegate_rejected\w+)\{(\w+)=~"([^"]+)"', " ".join(expressions()))
    assert len(wanted) == 1
    for name, label, form in wanted:
        assert any((name, label) == (one, key) and re.fullmatch(form, value) for one, key, value in given), given


def test_the_runbook_has_every_alert() -> None:
    rules = yaml.safe_load((DEPLOY / "prometheus" / "alerts.yml").read_text())["groups"][0]["rules"]
    runbook = manual()
    assert [rule["alert"] for rule in rules if f"`{rule['alert']}`" not in runbook] == []


def test_alert_rules_are_complete() -> None:
    """Each rule has a summary and a description."""
    path = DEPLOY / "prometheus" / "alerts.yml"
    [group] = yaml.safe_load(path.read_text())["groups"]
    for rule in group["rules"]:
        assert set(rule) - {"for"} == {"alert", "expr", "labels", "annotations"}, rule
        assert rule["labels"]["severity"] in {"page", "ticket"}
        assert set(rule["annotations"]) == {"summary", "description"}


def test_alertmanager_example_is_consistent() -> None:
    """It matches the rules' severities and defines every receiver that it uses."""
    [alertmanager] = map(yaml.safe_load, examples_with("yaml", "receivers:"))
    route = alertmanager["route"]
    assert route["routes"][0]["matchers"] == ['severity="page"']
    assert {route["receiver"], route["routes"][0]["receiver"]} == {one["name"] for one in alertmanager["receivers"]}
