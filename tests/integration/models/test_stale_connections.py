"""Connections to PostgreSQL that a proxy closed, that a switchover outdated, or whose host vanished."""

import pytest

from domain.errors import StoreUnavailable
from models.db.database import close_connection, database, open_database, reading, transaction, writing
from tests.support.database import make_read_only, state_of
from tests.support.system.sql_proxy import sql_proxy

pytestmark = pytest.mark.both_databases


@pytest.fixture
def url(tmp_path):
    with state_of("postgresql", tmp_path) as url:
        yield url


@pytest.fixture
def proxy(url):
    with sql_proxy(url) as proxy:
        open_database(proxy.database_url)
        yield proxy
        close_connection()


def close_idle_connections(proxy):
    proxy.cut()
    proxy.resume()


def keepalives():
    query = "SELECT name, setting::int FROM pg_settings WHERE starts_with(name, 'tcp_')"
    with reading():
        return dict(database.execute_sql(query))


@pytest.mark.parametrize("block", [reading, writing, transaction])
def test_a_connection_that_was_closed_while_idle_is_replaced(proxy, block):
    database.execute_sql("SELECT 1")
    close_idle_connections(proxy)

    with block():
        assert database.execute_sql("SELECT 2").fetchone() == (2,)


def test_checking_an_open_connection_sends_nothing(proxy):
    database.execute_sql("SELECT 1")
    before = proxy.round_trips
    with reading():
        database.execute_sql("SELECT 2")

    assert proxy.round_trips == before + 1


def test_a_transaction_does_not_continue_on_another_connection(proxy):
    with pytest.raises(StoreUnavailable), transaction():
        database.execute_sql("CREATE TABLE first (number int)")
        close_idle_connections(proxy)
        with reading():
            database.execute_sql("CREATE TABLE second (number int)")

    assert {"first", "second"}.isdisjoint(database.get_tables())


@pytest.mark.parametrize("block", [writing, transaction])
def test_the_first_write_after_a_switchover_succeeds(url, block):
    make_read_only(url, True)
    with reading():
        database.execute_sql("SELECT 1 FROM setting")
    make_read_only(url, False, disconnect=False)

    with block():
        assert database.execute_sql("DELETE FROM setting").rowcount == 0


def test_the_server_drops_a_silent_client_within_about_a_minute(url):
    found = keepalives()

    probing_s = found["tcp_keepalives_interval"] * found["tcp_keepalives_count"]
    assert 30 <= found["tcp_keepalives_idle"] + probing_s <= 70
    assert 30_000 <= found["tcp_user_timeout"] <= 70_000


def test_the_url_overrides_the_servers_keepalives(url):
    open_database(f"{url}?options=-ctcp_keepalives_idle%3D300")

    assert keepalives()["tcp_keepalives_idle"] == 300
