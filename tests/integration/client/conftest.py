"""A scripted server for the client's tests. `tests/acceptance/usage/test_client.py` uses the real one."""

import pytest

from parsegate_client import _connection
from tests.support.clients import make_client  # noqa: F401
from tests.support.scripted_gateway import TOKEN, ScriptedGateway


@pytest.fixture(autouse=True)
def short_backoff(monkeypatch):
    monkeypatch.setattr(_connection, "FIRST_DELAY_S", 0.001)


@pytest.fixture
def server():
    scripted = ScriptedGateway()
    with scripted.raw:
        yield scripted


@pytest.fixture
def client(server, make_client):  # noqa: F811
    return make_client(server.url, TOKEN, max_retries=3)
