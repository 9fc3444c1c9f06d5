"""Outage detection, lock timeouts and file permissions on SQLite and PostgreSQL."""

import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
import pytest
from peewee import DataError, IntegrityError, ProgrammingError

from domain.errors import StoreRefused, StoreUnavailable
from domain.settings import Mode
from models.admin import runtime_settings
from models.db.database import close_connection, database, open_database, reading, transaction
from models.db.session_settings import DEFAULTS
from models.migrations import _LOCK, migrate
from parsegate.runtime.data_folder import lock_data_dir, write_private
from tests.support.database import make_read_only, state_of

pytestmark = pytest.mark.both_databases


@pytest.fixture
def postgres(tmp_path: Path) -> Iterator[str]:
    with state_of("postgresql", tmp_path) as url:
        yield url


@pytest.fixture
def sqlite(tmp_path: Path) -> Iterator[Path]:
    with state_of("sqlite", tmp_path):
        yield tmp_path / "state.db"


def write() -> None:
    with transaction():
        database.execute_sql("DELETE FROM setting")


def test_read_only_postgresql_is_unavailable_until_writable_again(postgres: str) -> None:
    write()
    make_read_only(postgres, True)
    for _ in range(2):
        with pytest.raises(StoreUnavailable, match="read-only"):
            write()
        with pytest.raises(StoreUnavailable, match="read-only"):
            runtime_settings.check_writable(datetime.now(UTC))
    make_read_only(postgres, False)
    write()


@pytest.mark.parametrize("goes_on", [write, lambda: None], ids=["with a statement", "with the commit"])
def test_idle_transaction_is_terminated_and_rolled_back(postgres: str, goes_on: Callable[[], None]) -> None:
    """A frozen process or a vanished host loses its locks, and its changes are not committed if it resumes."""
    (timeout,) = database.execute_sql("SHOW idle_in_transaction_session_timeout").fetchone()
    assert timeout == "11s"
    with pytest.raises(StoreUnavailable), transaction():
        runtime_settings.set_mode(Mode.LOCAL, Mode.REAL, initiator="a person", now=datetime.now(UTC))
        (session,) = database.execute_sql("SELECT pg_backend_pid()").fetchone()
        database.execute_sql("SET LOCAL idle_in_transaction_session_timeout = '50ms'")
        with psycopg.connect(postgres, autocommit=True) as others:
            while others.execute("SELECT 1 FROM pg_stat_activity WHERE pid = %s", (session,)).fetchone():
                pass
        goes_on()
    assert runtime_settings.effective_mode(Mode.REAL).mode is Mode.REAL
    write()


def test_lock_wait_times_out_before_the_holder_is_terminated(postgres: str) -> None:
    """Otherwise the lock would pass to each thread of a frozen process in turn, for a full timeout each."""
    timeouts = dict(database.execute_sql("SELECT name, setting::int FROM pg_settings WHERE name LIKE '%%_timeout'"))
    assert 0 < 2 * timeouts["lock_timeout"] < timeouts["idle_in_transaction_session_timeout"]
    with psycopg.connect(postgres) as holder:
        holder.execute("LOCK TABLE setting")
        with pytest.raises(StoreUnavailable, match="lock timeout"), transaction():
            database.execute_sql("SET LOCAL lock_timeout = '50ms'")
            database.execute_sql("DELETE FROM setting")
    write()


@pytest.mark.tier("full")  # runs in real time
def test_threads_of_a_frozen_process_block_others_for_one_timeout_only(postgres: str) -> None:
    """One session locks a budget row and two wait for it. A waiter that times out in a savepoint keeps its other lock.

    Its idle timeout starts only then, so the two timeouts add up. The sum must leave 5 of 30 seconds.
    """
    options = " ".join(f"-c {name}={value}" for name, value in DEFAULTS.items() if value)
    row, waiters = b"SELECT FROM shared FOR UPDATE", "SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = %s"
    database.execute_sql("CREATE TABLE shared AS SELECT 1")
    with ExitStack() as stack, psycopg.connect(postgres, options="-c lock_timeout=25s") as other:
        first, *waiting = (stack.enter_context(closing(psycopg.connect(postgres, options=options))) for _ in range(3))
        first.execute(row)
        for number, session in enumerate(waiting):
            session.execute(f"SELECT pg_advisory_xact_lock({number}); SAVEPOINT reserving")
            session.pgconn.send_query(row)
            while other.execute(waiters, (session.info.backend_pid,)).fetchone() == (0,):
                pass
        other.execute("SELECT pg_advisory_xact_lock(1)")
        for session in waiting:
            answer = session.pgconn.get_result()
            assert answer is not None
            assert b"lock timeout" in answer.error_message, "the row went to one that stands still"


def test_migration_waits_for_another_migration_without_a_timeout(
    postgres: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(DEFAULTS, "lock_timeout", "50ms")
    close_connection()
    open_database(postgres)

    def migrate_and_leave() -> list[str]:
        try:
            return migrate()
        finally:
            close_connection()

    waits = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'advisory' AND now() - query_start > '200ms'"
    with psycopg.connect(postgres) as first, psycopg.connect(postgres, autocommit=True) as watching:
        first.execute("SELECT pg_advisory_xact_lock(%s)", (_LOCK,))
        with ThreadPoolExecutor(1) as pool:
            second = pool.submit(migrate_and_leave)
            while not second.done() and not watching.execute(waits).fetchone():
                pass
            first.rollback()
            assert second.result() == []


def test_statement_errors_are_not_treated_as_an_outage(postgres: str) -> None:
    wrong = {
        "SELECT * FROM nowhere": ProgrammingError,
        "SELECT 1/0": DataError,
        "INSERT INTO setting SELECT NULL, NULL, NULL, NULL": IntegrityError,
    }
    for statement, kind in wrong.items():
        with pytest.raises(kind), transaction():
            database.execute_sql(statement)


@pytest.mark.parametrize(("user", "password", "name"), [("", "wrong", ""), ("nobody", "", ""), ("", "", "nowhere")])
def test_rejected_postgresql_login_names_the_setting_but_not_the_password(
    postgres: str, user: str, password: str, name: str
) -> None:
    parts = urlsplit(postgres)
    netloc = f"{user or parts.username}:{password or parts.password}@{parts.hostname}:{parts.port}"
    close_connection()
    open_database(parts._replace(netloc=netloc, path=f"/{name}" if name else parts.path).geturl())
    with pytest.raises(StoreRefused, match="PARSEGATE_DATABASE_URL") as caught:
        write()
    assert (password or parts.password or "") not in str(caught.value)
    open_database(postgres)


def test_read_only_sqlite_is_unavailable(sqlite: Path) -> None:
    database.execute_sql("PRAGMA query_only = 1")
    with pytest.raises(StoreUnavailable, match="readonly"):
        write()


def test_sqlite_on_a_full_disk_is_unavailable(sqlite: Path) -> None:
    pages = database.execute_sql("PRAGMA page_count").fetchone()[0]
    database.execute_sql(f"PRAGMA max_page_count = {pages}")
    with pytest.raises(StoreUnavailable, match="full"), transaction():
        database.execute_sql("CREATE TABLE more (x TEXT)")
        database.execute_sql("INSERT INTO more VALUES (?)", ("x" * 1_000_000,))


def test_non_database_file_is_reported_by_name(tmp_path: Path) -> None:
    path = tmp_path / "state.db"
    path.write_text("Dear Sir or Madam," * 1000)
    open_database(f"sqlite:///{path}")
    for use in (migrate, reading_once):
        with pytest.raises(StoreRefused, match=r"state\.db"):
            use()


def reading_once() -> None:
    with reading():
        database.execute_sql("SELECT 1 FROM setting")


def test_slow_mode_read_does_not_block_other_readers() -> None:
    """The cache holds no lock while it waits for the database."""
    both = threading.Barrier(2, timeout=10)

    def read() -> Mode:
        both.wait()
        return Mode.LOCAL

    mode = runtime_settings.Cached(read, lambda: 0.0)
    found: list[Mode] = []
    threads = [threading.Thread(target=lambda: found.append(mode())) for _ in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert found == [Mode.LOCAL] * 2
    assert mode() is Mode.LOCAL


def test_slow_mode_read_does_not_overwrite_a_newer_value() -> None:
    seconds = [0.0]

    def read() -> Mode:
        if seconds[0]:
            return Mode.LOCAL
        seconds[0] = runtime_settings.CACHE_S / 2
        assert mode() is Mode.LOCAL, "somebody else asks meanwhile"
        return Mode.REAL

    mode = runtime_settings.Cached(read, lambda: seconds[0])
    assert mode() is Mode.REAL
    assert mode() is Mode.LOCAL


def mode_of(path: Path) -> int:
    return path.stat().st_mode & 0o777


@pytest.fixture
def usual_umask() -> Iterator[None]:
    before = os.umask(0o022)
    yield
    os.umask(before)


@pytest.mark.usefixtures("usual_umask")
def test_nobody_else_may_read_a_database_file(tmp_path: Path) -> None:
    path = tmp_path / "new" / "state.db"
    open_database(f"sqlite:///{path}")
    migrate()
    files = {file.name: mode_of(file) for file in path.parent.iterdir()}
    close_connection()
    assert files == {"state.db": 0o600, "state.db-wal": 0o600, "state.db-shm": 0o600}
    assert mode_of(path.parent) == 0o700


@pytest.mark.usefixtures("usual_umask")
def test_nobody_else_may_look_into_a_data_folder_of_ours(tmp_path: Path) -> None:
    with lock_data_dir(tmp_path / "one"):
        assert mode_of(tmp_path / "one") == 0o700
    write_private(tmp_path / "two" / "secret-key", "hush")
    assert mode_of(tmp_path / "two") == 0o700
    assert mode_of(tmp_path / "two" / "secret-key") == 0o600


@pytest.mark.usefixtures("usual_umask")
def test_the_rights_of_a_folder_that_was_there_are_its_owner_s_choice(tmp_path: Path) -> None:
    (tmp_path / "shared").mkdir(mode=0o755)
    with lock_data_dir(tmp_path / "shared"):
        assert mode_of(tmp_path / "shared") == 0o755


def test_another_process_closing_sqlite_does_not_remove_the_wal(tmp_path: Path) -> None:
    """POSIX drops a process's locks on a file when it closes any descriptor of it (sqlite.org/howtocorrupt, 2.2).

    Without them the other process thinks that it is the last one, and removes the log that we write to.
    """
    with state_of("sqlite", tmp_path):
        later = threading.Thread(target=_connect_and_leave)
        runtime_settings.set_mode(Mode.HYBRID, Mode.LOCAL, initiator="first", now=datetime.now(UTC))
        later.start()
        later.join()
        file = Path(str(database.obj.database))
        assert _read_elsewhere(file) == "first"
        assert file.with_name(f"{file.name}-wal").exists()
        runtime_settings.set_mode(Mode.HYBRID, Mode.LOCAL, initiator="second", now=datetime.now(UTC))
        assert _read_elsewhere(file) == "second"


def _connect_and_leave() -> None:
    runtime_settings.effective_mode(Mode.LOCAL)
    close_connection()


def _read_elsewhere(file: Path) -> str:
    """Read the mode's `changed_by` from another process."""
    program = f"import sqlite3; c = sqlite3.connect({str(file)!r}); "
    program += "print(c.execute(\"SELECT changed_by FROM setting WHERE name = 'mode'\").fetchone()[0]); c.close()"
    answer = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    return answer.stdout.strip()
