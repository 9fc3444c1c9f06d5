"""Parsegate behind a real PgBouncer, and in a schema that the database URL names."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from uuid import uuid4

import psycopg
import pytest

from domain.errors import BadSetting, StoreRefused, StoreUnavailable, WrongSchema
from domain.settings import Mode
from models.admin import runtime_settings
from models.db.database import (
    close_connection,
    database,
    open_database,
    reading,
    retry_on_reconnect,
    transaction,
    writing,
)
from models.jobs.queue import admission_lock
from models.migrations import check_schema, migrate, steps
from models.money.ledger import lock_exclusively
from tests.support.samples.documents import TestDocument
from tests.support.samples.fifty_documents import submit_message
from tests.support.system.installation import installation, run_to_end
from tests.support.system.pgbouncer import pgbouncer
from tests.support.system.sql_proxy import sql_proxy
from tests.support.waiting import until

ROUTES = {
    "direct": None,
    "session": {},
    "transaction": {"pool_mode": "transaction"},
    "ignored_options": {"pool_mode": "transaction", "ignore_startup_parameters": "options"},
    "small_transaction_pool": {"pool_mode": "transaction", "default_pool_size": 2},
    "small_session_pool": {"default_pool_size": 4},
}
SETTINGS = """SELECT current_setting('lock_timeout'), current_setting('idle_in_transaction_session_timeout'),
    current_setting('statement_timeout'), current_setting('timezone'), current_setting('synchronous_commit'),
    current_schema()"""
RELEASED_STEPS = 28
every_route = pytest.mark.parametrize("route", ["direct", "session", "transaction", "ignored_options"])
both_routes = pytest.mark.parametrize("route", ["direct", "transaction"])


@pytest.fixture
def url(route, postgres_url):
    with ExitStack() as stack:
        yield (
            postgres_url if ROUTES[route] is None else stack.enter_context(pgbouncer(postgres_url, **ROUTES[route])).url
        )


@pytest.fixture
def admin(postgres_url):
    with psycopg.connect(postgres_url, autocommit=True) as connection:
        yield connection


@contextmanager
def opened(url, options=""):
    open_database(f"{url}?options={options}" if options else url)
    try:
        yield
    finally:
        close_connection()


def row(query, *values, **named):
    with reading():
        return database.execute_sql(query, values or named).fetchone()


@every_route
def test_settings_are_in_effect_in_and_outside_transactions(url, admin):
    for setting in ("timezone = 'Asia/Tokyo'", "synchronous_commit = off"):
        admin.execute(f"ALTER DATABASE {admin.info.dbname} SET {setting}")
    expected = ("5s", "11s", "0", "UTC", "on", "public")
    with opened(url):
        assert row(SETTINGS) == expected
        with transaction():
            assert row(SETTINGS) == expected


@every_route
@pytest.mark.parametrize("style", ["SQL, DMY", "German, DMY", "Postgres, MDY"])
def test_times_are_read_whatever_the_date_style_and_other_clients_keep_it(url, admin, style):
    admin.execute(f"ALTER DATABASE {admin.info.dbname} SET datestyle = '{style}'")
    moment = datetime(2026, 3, 4, 5, 6, 7, 890000, UTC)
    values = (moment, moment.replace(tzinfo=None), moment.date(), [moment])
    with opened(url):
        assert row("SELECT %s, %s, %s, %s", *values) == values
        with transaction():
            assert row("SELECT %s, %s, %s, %s", *values) == values
            read_later = database.execute_sql("SELECT %s", [moment])
        assert read_later.fetchone() == (moment,)
    with psycopg.connect(url) as other:
        assert other.execute("SHOW datestyle").fetchone() == (style,)


@every_route
@pytest.mark.parametrize("default", ["serializable", "repeatable read"])
def test_statements_run_at_read_committed_whatever_the_default(url, admin, default):
    admin.execute(f"ALTER DATABASE {admin.info.dbname} SET default_transaction_isolation = '{default}'")
    admin.execute("CREATE TABLE counter AS SELECT 0 AS value")

    def increment():
        try:
            with writing():
                cursor = database.execute_sql("UPDATE counter SET value = value + 1 RETURNING value")
                return cursor.fetchone()
        finally:
            close_connection()

    def is_blocked():
        return admin.execute("SELECT FROM pg_locks WHERE pg_backend_pid() = ANY(pg_blocking_pids(pid))").rowcount

    with opened(url), ThreadPoolExecutor(1) as pool:
        with admin.transaction():
            admin.execute("UPDATE counter SET value = value + 1")
            concurrent = pool.submit(increment)
            until(is_blocked)
        assert concurrent.result() == (2,)
        for block in (reading, writing, transaction):
            with block():
                assert row("SELECT current_setting('transaction_isolation')") == ("read committed",)


@every_route
@pytest.mark.parametrize("timeout", ["lock", "statement"])
def test_waiting_for_a_lock_times_out(url, admin, timeout):
    admin.execute("CREATE TABLE shared AS SELECT 1")
    with opened(url, f"-c{timeout}_timeout%3D200ms"), admin.transaction():
        admin.execute("SET LOCAL idle_in_transaction_session_timeout = '20s'; LOCK TABLE shared")
        for block in (transaction, writing):
            with pytest.raises(StoreUnavailable, match=f"{timeout} timeout"), block():
                database.execute_sql("DELETE FROM shared")


@every_route
def test_an_idle_transaction_loses_its_locks_and_cannot_continue(url, admin):
    admin.execute("CREATE TABLE shared AS SELECT 1; SET lock_timeout = '20s'")

    def freeze():
        database.execute_sql("LOCK TABLE shared")
        admin.execute("SELECT FROM shared")
        with pytest.raises(Exception, match=r"idle-in-transaction|closed"):
            database.execute_sql("DELETE FROM shared")
        database.execute_sql("DELETE FROM shared")

    with opened(url, "-cidle_in_transaction_session_timeout%3D500ms"):
        with pytest.raises(StoreUnavailable), transaction():
            freeze()
        assert row("SELECT count(*) FROM shared") == (1,)


def test_clients_of_one_server_connection_do_not_affect_each_other(postgres_url, admin):
    admin.execute("CREATE SCHEMA ours; CREATE SCHEMA theirs")
    with (
        pgbouncer(postgres_url, pool_mode="transaction", default_pool_size=1) as pooler,
        psycopg.connect(pooler.url, autocommit=True, prepare_threshold=None) as other,
    ):
        before = other.execute(SETTINGS).fetchone()
        with opened(pooler.url, "-csearch_path%3Dours"):
            migrate()
            for _ in range(10):
                with admission_lock():
                    check_schema()
                assert other.execute(SETTINGS).fetchone() == before
                check_schema()
                assert other.execute(SETTINGS).fetchone() == before
        assert other.execute("SELECT name FROM pg_prepared_statements").fetchall() == []
        other.execute("SET search_path = theirs; SET statement_timeout = '7s'; SET lock_timeout = '1h'")
        with opened(pooler.url):
            assert row(SETTINGS) == ("5s", "11s", "0", "UTC", "on", "public")


@both_routes
def test_values_arrive_unchanged(url):
    values = (-1, 2**40, 0.1, True, None, "it's 100% \\ %s; é", uuid4(), datetime.now(UTC), b"\0'", [1, 2])
    with opened(url):
        assert row(f"SELECT {', '.join(['%s'] * len(values))}", *values) == values
        assert row("SELECT %(a)s + %(a)s", a=2) == (4,)
        assert row("SELECT count(*) FROM pg_class WHERE false GROUP BY %s ORDER BY %s", 0, 7) is None


def test_settings_take_no_round_trip_of_their_own(postgres_url):
    with (
        pgbouncer(postgres_url, pool_mode="transaction") as pooler,
        sql_proxy(pooler.url) as proxy,
        opened(proxy.database_url),
    ):
        row("SELECT 1")
        proxy.round_trips = 0
        row("SELECT %s", 1)
        with transaction():
            row("SELECT %s", 1)
        assert proxy.round_trips == 4


def test_a_write_survives_a_restart_of_the_pooler(postgres_url):
    with pgbouncer(postgres_url, pool_mode="transaction") as pooler, opened(pooler.url):
        row("SELECT 1")
        pooler.kill()
        pooler.launch()
        assert retry_on_reconnect(lambda: row(SETTINGS))[0] == "5s"


def test_idle_threads_do_not_exhaust_a_session_pool(postgres_url):
    def read(number):
        return row("SELECT %s, pg_sleep(0.05)", number)[0]

    with pgbouncer(postgres_url, default_pool_size=2, query_wait_timeout=20) as pooler, opened(pooler.url):
        with ThreadPoolExecutor(5) as threads:
            assert list(threads.map(read, range(10))) == list(range(10))
        with psycopg.connect(pooler.url) as first, psycopg.connect(pooler.url) as second:
            assert [other.execute("SELECT 1").fetchone() for other in (first, second)] == [(1,), (1,)]
        assert read(1) == 1


@pytest.mark.parametrize("route", ["small_transaction_pool"])
def test_concurrent_migrations_apply_each_step_once(url, start_program):
    programs = [start_program("db", "migrate", environment={"PARSEGATE_DATABASE_URL": url}) for _ in range(3)]
    assert sum(run_to_end(program).count("Applied") for program in programs) == len(steps())


@pytest.mark.parametrize("route", ["small_transaction_pool", "small_session_pool"])
def test_documents_are_parsed_behind_a_small_pool(url, admin, start_program, fresh_amqp_url, tmp_path):
    admin.execute("CREATE SCHEMA ours")
    url += "?sslmode=disable&options=-csearch_path%3Dours"
    options = {"workers": [("worker", "--processes", "1")], "PARSEGATE_DAILY_BUDGET_USD": "100"}
    with installation(start_program, fresh_amqp_url, url, tmp_path, **options) as system:
        documents = [uuid4() for _ in range(10)]
        for document in documents:
            path = tmp_path / f"{document}.txt"
            path.write_text(f"Letter {document}")
            system.publish(submit_message(TestDocument(path.name, path, (), "text"), "cost_effective", document))
        for document in documents:
            assert system.http.get(f"/v1/documents/{system.job_of(document)}").status_code == 200
        assert {event["type"] for event in system.events.values()} == {"document.parsed"}
        for path in ("/v1/documents", "/v1/usage", "/v1/budget", "/metrics", "/readyz"):
            assert system.http.get(path).status_code == 200
    assert admin.execute("SELECT count(*) FROM ours.attempt").fetchone() == (len(documents),)
    assert admin.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public'").fetchall() == []


@both_routes
def test_doctor_reports_the_timeouts_and_the_pooler(url, route, admin, start_program):
    admin.execute(f"ALTER DATABASE {admin.info.dbname} SET statement_timeout = '2min'")
    with opened(url):
        migrate()
    doctor = start_program("doctor", environment={"PARSEGATE_DATABASE_URL": url, "PARSEGATE_MODE": "mock"})
    until(lambda: "ledger" in doctor.output, 60)
    assert "lock_timeout 5s, statement_timeout 2min, idle_in_transaction_session_timeout 11s" in doctor.output
    assert ("through a pooler" in doctor.output) == (route != "direct")


@both_routes
def test_every_spelling_of_the_search_path_is_honoured(url, admin):
    admin.execute('CREATE SCHEMA ours; CREATE SCHEMA "Our 100%"')
    spellings = {
        "options=-csearch_path%3Dours": "ours",
        "options=-csearch_path=ours": "ours",
        "options=-c%20search_path%3DOURS,public&sslmode=disable": "ours",
        "sslmode=disable&options=-c+search_path%3Dours+-c+work_mem%3D8MB&connect_timeout=9": "ours",
        "options=--search-path%3Dours%20-cTimeZone%3DAsia/Tokyo%20-csynchronous_commit%3Doff": "ours",
        "options=-csearch_path%3D%22Our%5C%20100%25%22": "Our 100%",
    }
    for query, schema in spellings.items():
        with opened(f"{url}?{query}"):
            assert row(SETTINGS) == ("5s", "11s", "0", "UTC", "on", schema), query
            assert row("SHOW work_mem") == ("8MB" if "work_mem" in query else "4MB",)
            with pytest.raises(WrongSchema, match="is empty"):
                check_schema()


@both_routes
@pytest.mark.parametrize(
    ("options", "named"),
    [
        ("-csearch_path%3Dtypo", "typo"),
        ("-csearch_path%3Dtypo,public", "typo"),
        ("-cno_such_setting%3D1", "no_such_setting"),
        ("-clock_timeout%3Dsoon", "soon"),
        ("search_path%3Dours", "-c name=value"),
    ],
)
def test_wrong_options_are_reported_and_nothing_is_created(url, admin, options, named):
    for action in (migrate, check_schema):
        with pytest.raises(BadSetting, match=named), opened(url, options):
            action()
    assert admin.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public'").fetchall() == []


@both_routes
def test_installations_in_two_schemas_are_independent(url, admin):
    admin.execute("CREATE SCHEMA one; CREATE SCHEMA two")
    locks = "SELECT classid, objid FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"
    keys = set()
    for schema in ("one", "two"):
        with opened(url, f"-csearch_path%3D{schema}"):
            assert len(migrate()) == len(steps())
            assert runtime_settings.effective_mode(Mode.REAL).mode is Mode.REAL
            runtime_settings.set_mode(Mode.LOCAL, Mode.REAL, initiator="a person", now=datetime.now(UTC))
            with admission_lock():
                lock_exclusively()
                keys |= set(database.execute_sql(locks))
    assert len(keys) == 4
    indexed = "SELECT schemaname FROM pg_indexes WHERE indexname = 'document_filename' ORDER BY 1"
    assert admin.execute(indexed).fetchall() == [("one",), ("two",)]


@both_routes
@pytest.mark.parametrize("path", ["ours", "ours,public", "missing"])
def test_an_upgrade_does_not_start_a_second_ledger(url, admin, path):
    """Version 0.1.0 ignored the URL's options, so its tables are in `public`."""
    admin.execute("CREATE SCHEMA ours")
    with opened(url):
        migrate(steps()[:RELEASED_STEPS])
    for action in (migrate, check_schema):
        with opened(url, f"-csearch_path%3D{path}"), pytest.raises(BadSetting, match=r"'public'.*--new-installation"):
            action()
    assert admin.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'ours'").fetchall() == []


def test_a_second_installation_beside_public_can_be_requested(postgres_url, admin, start_program):
    admin.execute("CREATE SCHEMA ours")
    with opened(postgres_url):
        migrate()
    url = f"{postgres_url}?options=-csearch_path%3Dours"
    run_to_end(start_program("db", "migrate", "--new-installation", environment={"PARSEGATE_DATABASE_URL": url}))
    with opened(url):
        assert migrate() == []
    assert admin.execute("SELECT count(*) FROM ours.schema_migration").fetchone() == (len(steps()),)


@pytest.mark.parametrize("auth_type", ["md5", "scram-sha-256"])
def test_a_wrong_login_at_the_pooler_is_not_taken_for_an_outage(postgres_url, auth_type):
    with pgbouncer(postgres_url, auth_type=auth_type) as pooler:
        for url in (pooler.url.replace("@", "x@"), pooler.url.replace("://", "://x")):
            with opened(url), pytest.raises(StoreRefused):
                check_schema()
