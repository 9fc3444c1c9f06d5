"""Parsegate's tables stay closed to the roles of a web API, such as Supabase's and Neon's."""

from contextlib import contextmanager
from urllib.parse import urlsplit
from uuid import uuid4

import psycopg
import pytest

from domain.settings import read_settings
from models.db.database import close_connection, open_database, transaction
from models.migrations import migrate
from models.trial.databases import Databases
from parsegate.doctor.checks import run_checks
from parsegate.doctor.postgresql_checks import check_postgresql
from tests.conftest import fresh_database

pytestmark = pytest.mark.both_databases

REACHABLE = """
    SELECT relname FROM pg_class
    WHERE relnamespace = %(schema)s::regnamespace AND CASE
        WHEN relkind = 'S' THEN has_sequence_privilege(%(role)s, oid, 'USAGE, SELECT, UPDATE')
        WHEN relkind IN ('r', 'v') THEN has_table_privilege(%(role)s, oid, 'DELETE, TRUNCATE, TRIGGER')
            OR has_any_column_privilege(%(role)s, oid, 'SELECT, INSERT, UPDATE, REFERENCES')
    END"""


class Rented:
    """A database that belongs to an ordinary user. Roles belong to the whole server, so each name gets a suffix."""

    def __init__(self, admin, admin_url, names):
        self.admin = admin
        self.names = names
        self._parts = urlsplit(admin_url)
        self.run(f"ALTER DATABASE {self._parts.path[1:]} OWNER TO {{owner}}")

    def url(self, user):
        address = self._parts.netloc.rpartition("@")[2]
        return self._parts._replace(netloc=f"{self.names[user]}:secret@{address}").geturl()

    def run(self, statements):
        self.admin.execute(statements.format_map(self.names))

    def migrate(self, user="owner"):
        close_connection()
        open_database(self.url(user))
        return migrate()

    def reachable(self, role, schema="public"):
        return {name for (name,) in self.admin.execute(REACHABLE, {"role": self.names[role], "schema": schema})}

    def failures(self, user="owner"):
        """What `doctor` reports up to its check of the ledger, which follows those of the database."""
        settings = read_settings({"PARSEGATE_DATABASE_URL": self.url(user)})
        failed = []
        close_connection()
        for finding in run_checks(settings, []):
            if finding.name == "ledger":
                return failed
            if not finding.ok:
                failed.append(f"{finding.message} {finding.fix}")
        raise AssertionError(failed)


@contextmanager
def roles(server_url, *purposes):
    suffix = uuid4().hex[:12]
    names = {purpose: f"{purpose}_{suffix}" for purpose in purposes}
    with psycopg.connect(server_url, autocommit=True) as server:
        for name in names.values():
            server.execute(f"CREATE ROLE {name} LOGIN PASSWORD 'secret'")
        try:
            yield names
        finally:
            server.execute(f"DROP ROLE {', '.join(names.values())}")


@pytest.fixture
def rented(module_postgres_url, monkeypatch):
    with (
        roles(module_postgres_url, "owner", "anon", "authenticated", "reports") as names,
        fresh_database() as url,
        psycopg.connect(url, autocommit=True) as admin,
    ):
        monkeypatch.setattr("models.db.web_roles.WEB_ROLES", (names["anon"], names["authenticated"], "no_such_role"))
        yield Rented(admin, url, names)
        close_connection()


def test_new_tables_are_never_open_and_nothing_else_changes(rented, capsys):
    rented.run("""
        SET ROLE {owner};
        ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO {anon}, {authenticated}, {reports};
        ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO {anon}, {authenticated}, {reports};
        CREATE TABLE orders (id serial);
        RESET ROLE""")
    application = {"orders", "orders_id_seq"}
    open_database(rented.url("owner"))

    with transaction():
        migrate()
        assert capsys.readouterr().err == "", "nothing is claimed before the commit"

    assert rented.reachable("anon") == rented.reachable("authenticated") == application
    assert rented.reachable("reports") == rented.reachable("owner") > {"token", "budget", "job_subject"}
    assert rented.names["anon"] in capsys.readouterr().err
    assert rented.failures() == []
    # A migration used this name for a moment.
    rented.run("SET ROLE {owner}; CREATE TABLE delivery_new (id int); RESET ROLE")
    rented.migrate()
    assert "delivery_new" in rented.reachable("anon")


def test_a_later_grant_fails_doctor_until_the_next_migration_run(rented, capsys):
    rented.migrate()
    Databases(rented.url("owner")).open_trial()
    assert capsys.readouterr().err == ""
    for grant in (
        "GRANT SELECT (name) ON token TO {anon}",
        "GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO {anon}",
        "GRANT USAGE ON SCHEMA public_trial TO {anon}; GRANT UPDATE ON public_trial.budget TO {anon}",
    ):
        rented.run(grant)
        [failure] = rented.failures()
        assert rented.names["anon"] in failure
        assert "parsegate db migrate" in failure

        assert rented.migrate() == []
        assert rented.names["anon"] in capsys.readouterr().err
        assert rented.reachable("anon") == rented.reachable("anon", "public_trial") == set()
        assert rented.failures() == []


def test_the_live_tables_are_checked_while_the_trial_is_open(rented):
    rented.migrate()
    Databases(rented.url("owner")).open_trial()
    rented.run("GRANT SELECT ON token TO {anon}")

    [finding] = [finding for finding in check_postgresql() if not finding.ok]
    assert "public.token" in finding.message


def test_an_inherited_right_is_left_and_reported_with_a_remedy_that_works(rented):
    rented.migrate()
    for grant, remedy in {
        "GRANT SELECT ON token TO {reports}; GRANT {reports} TO {anon}": "REVOKE {reports} FROM {anon}",
        "GRANT pg_read_all_data TO {anon}": "REVOKE pg_read_all_data FROM {anon}",
        "GRANT {owner} TO {anon}": "REVOKE {owner} FROM {anon}",
        "GRANT SELECT ON budget TO PUBLIC": "REVOKE ALL ON budget FROM PUBLIC",
    }.items():
        rented.run(grant)
        rented.migrate()

        assert remedy.format_map(rented.names) in rented.failures()[0]
        rented.run(remedy)
        assert rented.failures() == []
    assert rented.reachable("reports") == {"token"}


def test_a_refused_revocation_stops_neither_the_migration_nor_the_other_revocations(rented, capsys):
    rented.migrate()
    rented.run("""
        GRANT ALL ON ALL TABLES IN SCHEMA public TO {anon};
        GRANT SELECT ON budget TO {anon} WITH GRANT OPTION;
        SET ROLE {anon}; GRANT SELECT ON budget TO {reports}; RESET ROLE;
        ALTER TABLE batch OWNER TO {reports}""")

    assert rented.migrate() == []

    assert rented.reachable("anon") == {"batch", "budget"}
    assert "budget" in rented.reachable("reports")
    assert "warning" in capsys.readouterr().err


def test_parsegates_own_role_keeps_its_rights_whatever_its_name(rented, capsys):
    rented.migrate()
    rented.run("GRANT ALL ON ALL TABLES IN SCHEMA public TO {authenticated}; GRANT {owner} TO {authenticated}")

    rented.migrate("authenticated")

    assert capsys.readouterr().err == ""
    assert rented.failures("authenticated") == []
    rented.run("REVOKE {owner} FROM {authenticated}")
    assert "token" in rented.reachable("authenticated")
