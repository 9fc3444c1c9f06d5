"""PostgreSQL databases whose encoding is not UTF8."""

import re
import shlex
import subprocess

import psycopg
import pytest

from domain.errors import BadSetting
from tests.conftest import server_url
from tests.support.docs.markdown import manual
from tests.support.failed_imports import assert_refused
from tests.support.system.servers import postgres_binary

CREATEDB = re.compile(r"createdb (?:--\S+ )+\w+")


def as_administrator(statement):
    with psycopg.connect(server_url("PARSEGATE_TEST_DATABASE_URL"), autocommit=True) as connection:
        connection.execute(statement)


@pytest.fixture
def owner_url(postgres_url):
    """Unlike the package's, it holds no connection, so the database can be replaced."""
    return postgres_url


def name_of(move):
    return move.url.rpartition("/")[2]


def recreate(move, encoding):
    as_administrator(f"DROP DATABASE {name_of(move)}")
    as_administrator(f"CREATE DATABASE {name_of(move)} ENCODING '{encoding}' LOCALE 'C' TEMPLATE template0")


def test_sql_ascii_is_refused_with_a_createdb_that_fixes_it(move):
    recreate(move, "SQL_ASCII")
    for command in (["db", "migrate"], ["token", "list"], ["db", "import", str(move.old), "--yes"]):
        with pytest.raises(BadSetting, match="SQL_ASCII"):
            move.command(*command)
    doctor = move.command("doctor")
    assert doctor.exit_code == 1

    as_administrator(f"DROP DATABASE {name_of(move)}")
    program, *arguments = shlex.split(CREATEDB.search(doctor.output)[0])
    server = server_url("PARSEGATE_TEST_DATABASE_URL")
    subprocess.run([postgres_binary(program), f"--maintenance-db={server}", *arguments], check=True)

    move.run()
    assert "encoding" not in move.command("doctor").output.partition("\nmode:")[0]


@pytest.mark.parametrize(("encoding", "query"), [("LATIN1", ""), ("SQL_ASCII", "?client_encoding=utf8")])
def test_a_database_that_can_start_gets_a_warning_but_no_import(move, start_program, encoding, query):
    recreate(move, encoding)
    move.url += query
    assert_refused(move, f"{encoding}.*createdb")

    migrated = move.command("db", "migrate")
    assert migrated.exit_code == 0
    assert encoding in migrated.stderr
    assert "encoding: WARNING" in move.command("doctor").output
    with start_program("up", "--port", "0", environment=move.environment) as server:
        server.ready_url()
        assert server.output.count(encoding) == 1


def test_a_good_database_is_not_blamed_for_the_setting_of_its_client(unused):
    with pytest.raises(BadSetting, match="PGCLIENTENCODING"):
        unused.command("db", "migrate", PGCLIENTENCODING="SQL_ASCII")


def test_every_createdb_in_the_manual_asks_for_utf8():
    [command] = set(CREATEDB.findall(manual()))

    assert {"--encoding=UTF8", "--template=template0"} <= set(command.split())
