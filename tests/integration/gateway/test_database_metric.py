"""`parsegate_database_up` tells a silent or read-only PostgreSQL from a slow one, and the scrape is always answered."""

import asyncio
import threading
from contextlib import suppress

import psycopg
import pytest

from gateway.dependencies import host_now
from models.admin.tokens import TokenScope
from models.db.database import close_connection, open_database
from tests.support.database import make_read_only, state_of
from tests.support.gateway_harness import running_gateway
from tests.support.metrics import numbers
from tests.support.money import create_job
from tests.support.system.sql_proxy import SqlProxy
from tests.support.waiting import until

pytestmark = [pytest.mark.both_databases, pytest.mark.timeout(60)]

UP = ("parsegate_database_up",)
OVERDUE = ("parsegate_overdue_seconds",)


class SilentProxy(SqlProxy):
    """Holds the server's responses back while `is_silent` is true."""

    is_silent = False

    async def pump_responses(self, reader, writer):
        with suppress(OSError):
            while data := await reader.read(65536):
                while self.is_silent:
                    await asyncio.sleep(0.02)
                writer.write(data)
        writer.transport.abort()


@pytest.fixture
def url(tmp_path):
    with state_of("postgresql", tmp_path) as url:
        yield url


@pytest.fixture
def short_waits(monkeypatch):
    monkeypatch.setattr("gateway.v1.admin.shared_read.MAX_WAIT_S", 0.5)
    monkeypatch.setattr("gateway.v1.admin.latest_saving.MAX_WAIT_S", 0.5)


def is_healthy(gateway):
    found = numbers(gateway)
    return found[UP] == 1 and OVERDUE in found


def test_a_silent_database_is_down_until_it_answers(url, short_waits, tmp_path, request):
    proxy = SilentProxy(url)
    request.addfinalizer(proxy.stop)
    proxy.resume()
    open_database(proxy.database_url)
    with running_gateway(tmp_path / "store") as gateway:
        until(lambda: is_healthy(gateway))
        proxy.is_silent = True
        try:
            scrapes = [numbers(gateway) for _ in range(10)]
        finally:
            proxy.is_silent = False

        assert [(found[UP], OVERDUE in found) for found in scrapes] == [(0, False)] * 10
        assert scrapes[-1]["parsegate_store_writable",] == 1
        until(lambda: is_healthy(gateway))
    close_connection()


def test_a_slow_database_is_up_and_keeps_its_figures(url, short_waits, tmp_path):
    with running_gateway(tmp_path / "store") as gateway, psycopg.connect(url) as holder:
        until(lambda: is_healthy(gateway))
        holder.execute("LOCK TABLE job")

        until(lambda: is_healthy(gateway), 3)


def test_a_table_that_stays_locked_counts_as_an_outage(url, tmp_path, monkeypatch):
    open_database(f"{url}?options=-clock_timeout%3D50ms")
    with running_gateway(tmp_path / "store") as gateway, psycopg.connect(url) as holder:
        until(lambda: is_healthy(gateway))
        holder.execute("LOCK TABLE job")
        assert is_healthy(gateway)

        monkeypatch.setattr("gateway.v1.admin.metrics.MAX_LATE_S", 0)
        found = numbers(gateway)
        assert (found[UP], OVERDUE in found) == (0, False)

        holder.rollback()
        assert is_healthy(gateway)


def test_a_busy_gateway_does_not_blame_the_database(url, short_waits, tmp_path):
    may_finish = threading.Event()
    with running_gateway(tmp_path / "store") as gateway:
        for _ in range(32):
            gateway.dependencies.pool.submit(may_finish.wait, 30)
        try:
            until(lambda: numbers(gateway)[UP] == 1, 10)
        finally:
            may_finish.set()


def test_a_read_only_database_is_down_but_still_serves_reads(url, tmp_path):
    with running_gateway(tmp_path / "store") as gateway:
        reader = gateway.client(TokenScope.READ)
        job_id = str(create_job(host_now()).job_id)
        assert is_healthy(gateway)
        make_read_only(url, True)

        found = numbers(gateway)
        assert (found[UP], OVERDUE in found) == (0, True)
        assert reader.get("/readyz").status_code == 200
        assert reader.get("/v1/documents").status_code == 200
        assert gateway.post_event(job_id).status_code == 204

        make_read_only(url, False, disconnect=False)
        assert is_healthy(gateway)
