"""An SQLite installation and its PostgreSQL target, with ways to run and to compare them."""

import json
import sqlite3
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from uuid import UUID

import psycopg
from click.testing import CliRunner

from domain.errors import Misconfigured
from domain.settings import read_settings
from models.db.database import close_connection, open_database
from models.importing.startup import check_import_finished
from models.migrations import check_schema
from parsegate.cli import cli
from tests.support.world import SECRET_KEY

AS_POSTGRESQL = {"uuid": UUID, "timestamptz": datetime.fromisoformat, "jsonb": json.loads, "bool": bool}
COLUMNS = """SELECT column_name, udt_name FROM information_schema.columns
    WHERE table_schema = current_schema() AND table_name = %s"""


@contextmanager
def bound_to(url):
    open_database(url)
    try:
        yield
    finally:
        close_connection()


def may_start(url):
    with bound_to(url):
        try:
            check_schema()
            check_import_finished()
        except Misconfigured:
            return False
    return True


def submit_letter(world, name):
    path = world.folder / f"{name}.txt"
    path.write_text(f"The {name} letter.")
    return world.submit_file(path, tier="cost_effective", user_id=UUID(int=7), tags=["post", "zürich"])


def files_in(store):
    """The documents and results in a store, without its marks."""
    paths = [path for path in store.glob("files/**/*") if path.is_file() and path.suffix != ".mark"]
    return {str(path.relative_to(store)): path.read_bytes() for path in paths}


@dataclass
class Move:
    """The two data folders, and the target's URL."""

    old: Path
    new: Path
    url: str

    @property
    def old_url(self):
        return f"sqlite:///{self.old}/parsegate.db"

    @property
    def old_settings(self):
        return read_settings({"PARSEGATE_DATA_DIR": str(self.old)}, None)

    @property
    def environment(self):
        return {
            "PARSEGATE_DATA_DIR": str(self.new),
            "PARSEGATE_DATABASE_URL": self.url,
            "PARSEGATE_SECRET_KEY": SECRET_KEY,
        }

    def command(self, *arguments, **environment):
        return CliRunner().invoke(cli, arguments, env=self.environment | environment, catch_exceptions=False)

    def run(self, **environment):
        result = self.command("db", "import", str(self.old), "--yes", **environment)
        assert result.exit_code == 0, result.output
        return result.output

    def in_source(self, statement, *values):
        with closing(sqlite3.connect(self.old / "parsegate.db")) as connection, connection:
            return connection.execute(statement, values).fetchall()

    def in_target(self, statement, *values):
        with psycopg.connect(self.url) as connection:
            cursor = connection.execute(statement, values or None)
            return cursor.fetchall() if cursor.description else None

    def source_tables(self):
        query = "SELECT name FROM sqlite_master WHERE type = 'table' AND name <> 'sqlite_sequence'"
        return {name for (name,) in self.in_source(query)}

    def target_tables(self):
        return {name for (name,) in self.in_target("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")}

    def state(self):
        """Everything that a refused import must leave as it is."""
        source = {table: self.in_source(f"SELECT * FROM {table}") for table in self.source_tables()}
        target = {table: self.in_target(f"SELECT * FROM {table}") for table in self.target_tables()}
        return source, target, files_in(self.old / "store"), sorted(self.new.rglob("*"))

    def assert_equal_rows(self):
        """Compare every value of every table, without the import's own reading of the catalogues."""
        assert self.source_tables() == self.target_tables()
        for table in self.source_tables() - {"schema_migration"}:
            types = dict(self.in_target(COLUMNS, table))
            assert set(types) == {name for (name,) in self.in_source("SELECT name FROM pragma_table_info(?)", table)}
            if table == "usage_entry":
                del types["user_key"], types["tags"]  # They are respelled, which has its own test.
            query = f"SELECT {', '.join(types)} FROM {table}"
            if table == "setting":
                query += " WHERE name NOT IN ('import', 'store_mark')"
            expected = [list(map(_as_postgresql, row, types.values(), strict=True)) for row in self.in_source(query)]
            assert _comparable(self.in_target(query)) == _comparable(expected), table


def _as_postgresql(value, kind):
    if value is None or kind not in AS_POSTGRESQL:
        return value
    return AS_POSTGRESQL[kind](value)


def _comparable(rows):
    return sorted(json.dumps(row, sort_keys=True, default=str) for row in rows)
