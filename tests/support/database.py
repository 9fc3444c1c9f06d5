"""Migrated SQLite and PostgreSQL databases, and sample submissions."""

import atexit
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import cache
from pathlib import Path
from shutil import copyfile
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit
from uuid import uuid4

import psycopg

from domain.job.submission import Submission
from models.db.database import close_connection, open_database
from models.migrations import migrate
from tests.conftest import fresh_database

KINDS = ("sqlite", "postgresql")
_KEPT = ExitStack()
atexit.register(_KEPT.close)


@contextmanager
def database_of(kind: str, folder: Path) -> Iterator[str]:
    """Yield the URL of an empty SQLite or PostgreSQL database."""
    if kind == "sqlite":
        yield f"sqlite:///{folder / 'state.db'}"
    else:
        with fresh_database() as url:
            yield url


@contextmanager
def state_of(kind: str, folder: Path) -> Iterator[str]:
    """Bind the models to a migrated SQLite or PostgreSQL database."""
    with _copy_of(_migrated(kind), kind, folder) as url:
        open_database(url)
        try:
            yield url
        finally:
            close_connection()


@cache
def _migrated(kind: str) -> str:
    """The name or path of a template database. Migrating takes longer than most tests, so they copy it."""
    folder = Path(_KEPT.enter_context(TemporaryDirectory()))
    url = _KEPT.enter_context(database_of(kind, folder))
    open_database(url)
    migrate()
    close_connection()
    return urlsplit(url).path.removeprefix("/")


@contextmanager
def _copy_of(migrated: str, kind: str, folder: Path) -> Iterator[str]:
    if kind == "sqlite":
        copyfile(migrated, folder / "state.db")
        yield f"sqlite:///{folder / 'state.db'}"
    else:
        with fresh_database(template=migrated) as url:
            yield url


def make_read_only(url: str, read_only: bool, *, disconnect: bool = True) -> None:
    """Simulate a failover: set whether new connections are read-only, and terminate the existing ones."""
    name = urlsplit(url).path[1:]
    others = "pg_stat_activity WHERE pid <> pg_backend_pid() AND datname = current_database()"
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("SET default_transaction_read_only = off")
        connection.execute(f"ALTER DATABASE {name} SET default_transaction_read_only = {read_only}")
        if disconnect:
            connection.execute(f"SELECT pg_terminate_backend(pid, 10000) FROM {others}")


def make_submission(**fields: object) -> Submission:
    """Build a submission for a new document."""
    return Submission.model_validate({"document_id": uuid4(), "source": "file:///srv/a.pdf", **fields})
