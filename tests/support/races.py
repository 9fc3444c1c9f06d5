"""Runs two concurrent transactions on the same rows in a fixed order."""

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from models.db.database import close_connection, database, is_postgres, transaction


def overtaken[T](late: Callable[[], T], change: Callable[[], object], then: Callable[[], object] = lambda: None) -> T:
    """Start `late` before `change` commits, and return its result.

    On PostgreSQL it reads the old rows. SQLite has one writer, so there it may not have started yet. `then` runs in the
    same transaction as `change`, while `late` waits.
    """
    with ThreadPoolExecutor(1) as pool:
        with transaction():
            change()
            other = pool.submit(run_and_disconnect, late)
            wait_until_blocked(other)
            then()
        return other.result()


def run_and_disconnect[T](work: Callable[[], T]) -> T:
    """Run `work`, then close this thread's database connection."""
    try:
        return work()
    finally:
        close_connection()


def wait_until_blocked(other: Future[Any]) -> None:
    """Wait until another session blocks on one of our locks, or the other thread is done."""
    waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))"
    while is_postgres() and not other.done() and database.execute_sql(waiting).fetchone()[0] == 0:
        pass
