"""A program's own tests may replace httpx's classes or its transport."""

import asyncio
import subprocess
import sys
from functools import partial
from unittest import mock

import httpx
import pytest

from parsegate_client import AsyncClient, Client
from parsegate_client._connection import MAX_CONNECTIONS
from tests.support.scripted_gateway import TOKEN

URL = "http://parsegate.invalid"
JOB_ID = "0b1b2c3d-0000-4000-8000-00000000000b"


def answer(request):
    job = {"job_id": JOB_ID, "document_id": "d", "state": "completed"}
    return httpx.Response(200, json=job, headers={"Correlation-Id": "c"}, request=request)


def states_of_async_calls(count):
    async def call():
        async with AsyncClient(URL, TOKEN) as client:
            return [(await client.job(JOB_ID)).state for _ in range(count)]

    return asyncio.run(asyncio.wait_for(call(), 20))


@pytest.mark.parametrize("name", ["httpx.Client", "httpx.AsyncClient"])
@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_a_client_can_be_made_while_httpx_is_patched(name, kind):
    with mock.patch(name):
        assert isinstance(kind(URL, TOKEN), kind)


def test_the_clients_can_be_imported_while_httpx_is_patched():
    program = f"""
from unittest import mock
with mock.patch("httpx.Client", autospec=True), mock.patch("httpx.AsyncClient", autospec=True):
    from parsegate_client import AsyncClient, Client
    Client({URL!r}, "token"), AsyncClient({URL!r}, "token")
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_a_mock_transport_wins_over_a_proxy(server, monkeypatch):
    monkeypatch.setenv("http_proxy", server.url)
    for name in ("Client", "AsyncClient"):
        monkeypatch.setattr(httpx, name, partial(getattr(httpx, name), transport=httpx.MockTransport(answer)))

    with Client(URL, TOKEN) as client:
        assert client.job(JOB_ID).state == "completed"
    assert states_of_async_calls(1) == ["completed"]


def test_responses_that_are_already_read_do_not_use_up_the_connections():
    count = MAX_CONNECTIONS + 1
    with mock.patch("httpx.AsyncHTTPTransport.handle_async_request", side_effect=answer):
        assert states_of_async_calls(count) == ["completed"] * count


def test_a_single_mock_client_stays_open_after_a_network_error():
    failures = [httpx.ConnectError("refused")]

    def fail_once(request):
        if failures:
            raise failures.pop()
        return answer(request)

    http = httpx.AsyncClient(transport=httpx.MockTransport(fail_once))
    with mock.patch("httpx.AsyncClient", return_value=http):
        assert states_of_async_calls(1) == ["completed"]
