"""One client in several processes, threads and event loops. The server says which connection each request came on."""

import asyncio
import gc
import itertools
import json
import os
import socket
import ssl
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, closing
from unittest.mock import Mock

import pytest

from parsegate_client import AsyncClient, Client, _connection
from tests.support.scripted_gateway import TOKEN
from tests.support.system.certificates import server_context, write_certificate
from tests.support.system.raw_server import RawServer, reply
from tests.support.system.servers import ROOT
from tests.support.waiting import until

CLOSE_WAIT_S = 5
"""Less than the time after which the server gives up on a connection."""


class NumberingServer(RawServer):
    def __init__(self, tls=None):
        self.open = set()
        self._numbers = itertools.count(1)
        super().__init__(self._answer, tls=tls)

    def _answer(self, conversation):
        number = next(self._numbers)
        self.open.add(number)
        try:
            while conversation.read():
                conversation.send(reply(200, number, headers={"Correlation-Id": "c1"}))
        finally:
            self.open.remove(number)

    def wait_until_open(self, at_most):
        until(lambda: len(self.open) <= at_most, CLOSE_WAIT_S, what="connections stay open")


@pytest.fixture
def server():
    with NumberingServer() as running:
        yield running


@pytest.fixture
def client(server):
    return AsyncClient(server.url, TOKEN, max_retries=0)


async def connection_of(client):
    return (await client.request("GET", "/number")).json()


@pytest.mark.parametrize("has_tls", [False, True])
@pytest.mark.parametrize("kind", ["sync", "async"])
def test_a_forked_child_neither_uses_nor_closes_its_parents_connection(kind, has_tls, tmp_path, monkeypatch):
    certificate = write_certificate(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
    with NumberingServer(server_context(certificate) if has_tls else None) as server:
        program = [sys.executable, "-m", "tests.support.forking_caller", kind, server.url]
        lines = subprocess.check_output(program, cwd=ROOT, text=True).splitlines()
    seen = dict(map(json.loads, lines))

    assert seen["child"] == [2, 2]
    assert min(seen["child's threads"]) > 2
    assert seen["parent"] == [1, 1, 1, 1]
    assert seen["child of a closed client"] == "RuntimeError"


def test_each_loop_reuses_one_connection_and_closes_it_at_its_end(client, server):
    async def twice():
        return [await connection_of(client), await connection_of(client)]

    assert [asyncio.run(twice()) for _ in range(3)] == [[1, 1], [2, 2], [3, 3]]
    server.wait_until_open(0)


def test_loops_side_by_side_have_a_connection_each(client):
    all_connected = threading.Barrier(4, timeout=30)

    async def twice():
        first = await connection_of(client)
        all_connected.wait()
        return first, await connection_of(client)

    with ThreadPoolExecutor(4) as threads:
        seen = threads.map(lambda _: asyncio.run(twice()), range(4))
    assert sorted(seen) == [(1, 1), (2, 2), (3, 3), (4, 4)]


def test_loops_that_take_turns_keep_their_connections(client):
    with asyncio.Runner() as first, asyncio.Runner() as second:
        assert [runner.run(connection_of(client)) for runner in (first, second, first, second)] == [1, 2, 1, 2]


@pytest.mark.filterwarnings("ignore::ResourceWarning")
@pytest.mark.parametrize(("is_closed", "kept"), [(True, 1), (False, 5)])
def test_loops_that_skip_their_shutdown_do_not_pile_up_connections(server, is_closed, kept):
    client = AsyncClient(server.url, TOKEN)
    for _ in range(10):
        loop = asyncio.new_event_loop()
        loop.run_until_complete(client.ping())
        if is_closed:
            loop.close()
    gc.collect()
    server.wait_until_open(kept)

    del client, loop
    gc.collect()  # This frees the client, whose finalizers then release the loops.
    gc.collect()
    server.wait_until_open(0)


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_a_client_that_is_dropped_unclosed_leaves_neither_a_connection_nor_a_task(server):
    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(AsyncClient(server.url, TOKEN).ping())
        assert not asyncio.all_tasks(loop)
        gc.collect()
        server.wait_until_open(0)


@pytest.mark.parametrize("verify", [True, False])
def test_all_loops_share_one_ssl_context(tmp_path, monkeypatch, verify):
    async def context_of(client):
        async with client.stream("GET", "/number") as response:
            return response.extensions["network_stream"].get_extra_info("ssl_object").context

    certificate = write_certificate(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
    with NumberingServer(server_context(certificate)) as server:
        client = AsyncClient(server.url, TOKEN, verify=verify)
        [context] = {asyncio.run(context_of(client)) for _ in range(2)}
    assert (context.verify_mode == ssl.CERT_REQUIRED) == verify


def test_closing_in_one_loop_closes_the_client_in_all(client, server):
    with asyncio.Runner() as other:
        other.run(client.ping())
        asyncio.run(client.aclose())
        other.run(asyncio.to_thread(server.wait_until_open, 0))
        for run in (other.run, asyncio.run):
            with pytest.raises(RuntimeError):
                run(client.ping())
    assert server.connections == 1


def test_a_new_pool_follows_a_replaced_ssl_class(client, monkeypatch):
    """gevent replaces it in a forked worker, where a context of the original class fails."""
    made = []

    class Replaced(ssl.SSLContext):
        def __init__(self, protocol):
            made.append(self)

    asyncio.run(client.ping())
    monkeypatch.setattr(ssl, "SSLContext", Replaced)
    for _ in range(2):
        asyncio.run(client.ping())
    assert len(made) == 1


async def hold_connections(stack, client, count):
    async with asyncio.timeout(CLOSE_WAIT_S):
        return [await stack.enter_async_context(client.stream("GET", "/number")) for _ in range(count)]


def test_calls_that_are_cancelled_as_their_turn_comes_keep_no_connection(client, server):
    async def main():
        async with AsyncExitStack() as stack:
            *others, last = await hold_connections(stack, client, 100)
            waiting = [asyncio.create_task(connection_of(client)) for _ in range(3)]
            await asyncio.sleep(0)
            await last.aclose()
            for call in waiting:
                call.cancel()
            await asyncio.wait(waiting)

            assert await asyncio.wait_for(connection_of(client), CLOSE_WAIT_S) == 101
            assert [int(await response.aread()) for response in others] == list(range(1, 100))

    asyncio.run(main())
    server.wait_until_open(0)


@pytest.mark.parametrize("times", [1, 2])
def test_a_call_that_is_cancelled_at_any_step_keeps_no_connection(client, server, times):
    async def main():
        for steps in range(60):
            call = asyncio.create_task(connection_of(client))
            for _ in range(steps):
                await asyncio.sleep(0)
            for _ in range(times):
                call.cancel()
                await asyncio.sleep(0)
            await asyncio.wait([call])
        await asyncio.to_thread(server.wait_until_open, 1)
        async with AsyncExitStack() as stack:
            await hold_connections(stack, client, 100)

    asyncio.run(main())


def test_a_call_that_is_cancelled_in_the_tls_handshake_closes_its_socket():
    async def main(listener):
        call = asyncio.create_task(AsyncClient(f"https://127.0.0.1:{listener.getsockname()[1]}", TOKEN).ping())
        accepted, _ = await asyncio.to_thread(listener.accept)
        with accepted, accepted.makefile("rb") as received:
            accepted.settimeout(CLOSE_WAIT_S)
            assert await asyncio.to_thread(received.read, 1)
            call.cancel()
            await asyncio.to_thread(received.read)  # It times out unless the client closes the socket.

    with socket.create_server(("127.0.0.1", 0)) as listener:
        asyncio.run(main(listener))


def test_the_next_call_closes_expired_connections(client, server, monkeypatch):
    async def main():
        async with AsyncExitStack() as stack:
            for response in await hold_connections(stack, client, 5):
                await response.aread()
        await client.ping()
        await asyncio.to_thread(server.wait_until_open, 1)

    monkeypatch.setattr("parsegate_client._cancel_safe.KEEP_ALIVE_S", -1)
    asyncio.run(main())


@pytest.mark.parametrize("has_proxy", [False, True])
@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_a_forked_child_uses_its_parents_proxies_without_looking_them_up(server, monkeypatch, kind, has_proxy):
    look_up = Mock(return_value={"http": server.url} if has_proxy else {"no": "internal"})
    monkeypatch.setattr("urllib.request.getproxies", look_up)
    monkeypatch.setattr("urllib.request.proxy_bypass", lambda _: False)
    monkeypatch.setattr(_connection, "_is_loopback", lambda _: False)
    client = kind(server.url, TOKEN)
    look_up.reset_mock()

    with monkeypatch.context() as child:
        child.setattr(os, "getpid", Mock(return_value=os.getpid() + 1))
        if kind is Client:
            with client:
                client.ping()
        else:
            for _ in range(2):
                asyncio.run(client.ping())

    assert not look_up.called
    assert server.requests[-1].target.startswith("http://") == has_proxy
