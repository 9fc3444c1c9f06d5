"""The wait of a worker without the API key, on a real RabbitMQ. The test decides what happens in each second."""

import os
import signal
from contextlib import ExitStack
from types import SimpleNamespace
from urllib.parse import urlsplit

import pika
import pytest

from actors import missing_key
from domain.errors import BadSetting
from domain.settings import Mode, read_settings
from models.admin.runtime_settings import configure_mode
from models.db import startup
from models.db.database import server_now
from tests.support.database import state_of
from tests.support.system.tcp_proxy import proxy_to


@pytest.fixture
def proxy(fresh_amqp_url):
    with proxy_to(urlsplit(fresh_amqp_url).port) as running:
        yield running


@pytest.fixture
def start(fresh_amqp_url, proxy, tmp_path, monkeypatch):
    """Start a worker, run each event in its second of the wait, and return how many seconds it waited."""
    url = fresh_amqp_url.replace(f":{urlsplit(fresh_amqp_url).port}/", f":{proxy.port}/")

    def run(events=None, **settings):
        slept = []

        def sleep(seconds):
            slept.append(seconds)
            (events or {}).get(sum(slept), lambda: None)()

        monkeypatch.setattr(missing_key, "time", SimpleNamespace(sleep=sleep))
        missing_key.require_key_unless_alone(read_settings({"PARSEGATE_AMQP_URL": url} | settings))
        return sum(slept)

    with state_of("sqlite", tmp_path):
        configure_mode(Mode.REAL, now=server_now())
        yield run


@pytest.fixture
def add_worker(fresh_amqp_url):
    with ExitStack() as stack:

        def add():
            channel = stack.enter_context(pika.BlockingConnection(pika.URLParameters(fresh_amqp_url))).channel()
            channel.queue_declare("parse", durable=True)
            channel.basic_consume("parse", lambda *delivery: None)

        yield add


@pytest.mark.parametrize("mode", [Mode.REAL, Mode.HYBRID])
def test_a_lone_worker_says_why_it_waits(start, capfd, mode):
    configure_mode(mode, now=server_now())
    assert start() == 45
    assert capfd.readouterr().err.count("LLAMA_CLOUD_API_KEY") == 1


def test_a_worker_that_appears_in_the_last_second_keeps_it_out(start, add_worker):
    with pytest.raises(BadSetting):
        start({45: add_worker})


def test_the_count_begins_again_after_rabbitmq_was_unreachable(start, proxy, monkeypatch):
    monkeypatch.setattr(startup, "time", SimpleNamespace(monotonic=lambda: 0, sleep=lambda seconds: proxy.resume()))
    assert start({10: proxy.cut}) == 10 + 45


def test_the_wait_ends_when_another_worker_has_switched_to_local_mode(start, add_worker):
    def switch():
        configure_mode(Mode.LOCAL, now=server_now())
        add_worker()

    assert start({3: switch}) == 3
    assert start() == 0


@pytest.mark.parametrize(
    "settings", [{"LLAMA_CLOUD_API_KEY": "llx-test"}, {"PARSEGATE_MODE": "local"}, {"PARSEGATE_AMQP_URL": ""}]
)
def test_there_is_no_wait_with_a_key_or_a_mode_or_without_rabbitmq(start, settings):
    assert start(**settings) == 0


def test_the_processes_of_a_worker_that_has_waited_only_look_once(start, add_worker, monkeypatch):
    monkeypatch.setattr(missing_key, "os", SimpleNamespace(environ={}))
    missing_key.skip_wait_in_children()
    assert start() == 0
    add_worker()
    with pytest.raises(BadSetting):
        start()


def test_a_worker_that_is_stopped_while_it_waits_does_not_go_on(start):
    handler = signal.getsignal(signal.SIGTERM)
    with pytest.raises(SystemExit):
        start({2: lambda: os.kill(os.getpid(), signal.SIGTERM)})
    assert signal.getsignal(signal.SIGTERM) is handler
