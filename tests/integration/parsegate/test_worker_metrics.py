"""A worker's metrics port, and what it shows while the worker is cut from the database."""

import os
import socket
import subprocess
import sys
from contextlib import suppress

import httpx
import pika
import pytest
from prometheus_client.parser import text_string_to_metric_families

from domain.wire.messages import Message
from gateway.dependencies import host_now
from tests.support.database import state_of
from tests.support.system.processes import Program
from tests.support.system.servers import free_port
from tests.support.system.sql_proxy import sql_proxy
from tests.support.waiting import until

pytestmark = pytest.mark.tier("full")  # Each test starts a worker.


@pytest.fixture
def proxy(tmp_path):
    with state_of("postgresql", tmp_path) as url, sql_proxy(url) as proxy:
        yield proxy


@pytest.fixture
def settings(proxy, fresh_amqp_url):
    return {
        "PARSEGATE_AMQP_URL": fresh_amqp_url,
        "PARSEGATE_DATABASE_URL": proxy.database_url,
        "PARSEGATE_SECRET_KEY": "0f" * 32,
        "PARSEGATE_MODE": "mock",
    }


@pytest.fixture
def start_worker(settings, start_program):
    def start(*options):
        port = free_port()
        worker = start_program("worker", "--metrics-port", str(port), *options, environment=settings)
        worker.wait_for("worker ready")
        return worker, port

    return start


def scrape(host, port):
    """The sum of each metric's samples. It is empty while nothing listens."""
    with suppress(httpx.ConnectError):
        text = httpx.get(f"http://{host}:{port}/metrics").raise_for_status().text
        families = text_string_to_metric_families(text)
        return {family.name: sum(sample.value for sample in family.samples) for family in families}
    return {}


def has_ipv6():
    with suppress(OSError), socket.create_server(("::1", 0), family=socket.AF_INET6):
        return True
    return False


def blocked(port):
    return scrape("127.0.0.1", port).get("parsegate_worker_blocked_threads")


def publish(amqp_url, count):
    message = Message.for_actor("check_waiting", host_now())
    with pika.BlockingConnection(pika.URLParameters(amqp_url)) as connection:
        for _ in range(count):
            connection.channel().basic_publish("", message.queue_name, message.encode())


def test_threads_that_wait_for_the_database_are_counted(start_worker, proxy, fresh_amqp_url):
    _, port = start_worker("--processes", "2")
    until(lambda: blocked(port) == 0, 30)

    proxy.cut()
    publish(fresh_amqp_url, 3)
    until(lambda: blocked(port) == 3, 30)

    proxy.resume()
    until(lambda: blocked(port) == 0, 60)


def test_the_blocked_threads_of_a_dead_process_are_forgotten(settings, tmp_path):
    """`dramatiq actors` keeps its folder of metrics, where a killed process leaves its last value."""
    gauge = "prometheus_client.Gauge('parsegate_worker_blocked_threads', '', multiprocess_mode='livesum')"
    leave_value = [sys.executable, "-c", f"import prometheus_client; {gauge}.set(3)"]
    subprocess.run(leave_value, env=os.environ | {"PROMETHEUS_MULTIPROC_DIR": str(tmp_path)}, check=True)
    port = free_port()
    exporter = {"dramatiq_prom_host": "127.0.0.1", "dramatiq_prom_port": str(port), "dramatiq_prom_db": str(tmp_path)}
    arguments = ("-m", "dramatiq", "actors", "--processes", "1")

    with Program(*arguments, folder=tmp_path, environment=settings | exporter, executable=sys.executable) as worker:
        worker.wait_for("worker ready")
        until(lambda: scrape("127.0.0.1", port), 30)
        assert blocked(port) == 0


def test_a_silent_connection_blocks_neither_a_scrape_nor_the_stop(start_worker):
    worker, port = start_worker("--metrics-host", "localhost")
    until(lambda: scrape("127.0.0.1", port), 30)

    with socket.create_connection(("127.0.0.1", port)):
        assert "dramatiq_messages" in scrape("127.0.0.1", port)
        assert worker.stop() == 0


@pytest.mark.skipif(not has_ipv6(), reason="this host has no IPv6 loopback address")
def test_metrics_are_served_on_an_ipv6_address(start_worker):
    _, port = start_worker("--metrics-host", "::1")

    until(lambda: "dramatiq_messages" in scrape("[::1]", port), 30)
