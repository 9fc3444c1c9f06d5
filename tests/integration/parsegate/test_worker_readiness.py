"""A worker that cannot consume its queues does not report ready."""

import os
import threading
from contextlib import ExitStack
from urllib.parse import urlsplit

import httpx
import pytest

from actors.broker import _DiscardingConsumer
from domain.errors import Misconfigured
from domain.settings import read_settings
from parsegate.runtime.stack import running_up
from tests.support.database import state_of
from tests.support.waiting import until


@pytest.fixture
def settings(tmp_path):
    return read_settings({"PARSEGATE_DATA_DIR": str(tmp_path)}, dotenv=None)


@pytest.fixture
def broken(monkeypatch):
    """While this event is set, embedded consumers fail, as they do with an incompatible Dramatiq."""
    event, poll = threading.Event(), _DiscardingConsumer.__next__

    def poll_unless_broken(consumer):
        if event.is_set():
            raise TypeError("incompatible")
        return poll(consumer)

    monkeypatch.setattr(_DiscardingConsumer, "__next__", poll_unless_broken)
    monkeypatch.setattr("dramatiq.worker.CONSUMER_RESTART_DELAY_SECS", 0.05)
    return event


@pytest.mark.parametrize("method", ["__init__", "__next__"])
def test_up_does_not_start_with_broken_consumers(settings, monkeypatch, method):
    monkeypatch.setattr(_DiscardingConsumer, method, lambda: None)
    monkeypatch.setattr("dramatiq.worker.CONSUMER_RESTART_DELAY_SECS", 0.05)
    with ExitStack() as stack, pytest.raises(Misconfigured, match="TypeError"):
        stack.enter_context(running_up(settings, "127.0.0.1", 0))


def test_readyz_follows_the_consumers(settings, broken):
    with running_up(settings, "127.0.0.1", 0) as server, httpx.Client(base_url=server.url) as client:
        assert client.get("/readyz").status_code == 200
        broken.set()
        until(lambda: client.get("/readyz").status_code == 503, what="not ready")
        [reason] = client.get("/readyz").json()["missing"]
        assert "consume" in reason
        assert "incompatible" not in reason  # The route needs no token.
        broken.clear()
        until(lambda: client.get("/readyz").status_code == 200, what="ready again")


@pytest.mark.tier("full")
@pytest.mark.parametrize("command", [("worker",), ("up", "--port", "0")], ids=lambda command: command[0])
def test_connection_limit_keeps_the_worker_from_reporting_ready(
    command, fresh_amqp_url, management_url, start_program, tmp_path
):
    """Hosted plans limit connections. Declaring the queues takes one, and each consumer takes another."""
    limit = f"{management_url}/api/vhost-limits{urlsplit(fresh_amqp_url).path}/max-connections"
    httpx.put(limit, json={"value": 1}, trust_env=False).raise_for_status()
    with state_of("postgresql", tmp_path) as database_url:
        environment = {
            "PARSEGATE_AMQP_URL": fresh_amqp_url,
            "PARSEGATE_DATABASE_URL": database_url,
            "PARSEGATE_SECRET_KEY": os.urandom(32).hex(),
            "PARSEGATE_START_WAIT_SECONDS": "1",
        }
        program = start_program(*command, environment=environment)
        assert program.wait_for(r"\bready\b|cannot consume")[0] == "cannot consume"
        assert program.wait() == 1
    assert "connection limit" in program.output.partition("cannot consume")[2]
    assert "worker ready" not in program.output
    assert "ready on" not in program.output
