"""Two who change the same rows at once, the one always after the other."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeVar

from models.db.database import close_connection, database, is_postgres, transaction

_T = TypeVar("_T")


def overtaken(late: Callable[[], _T], change: Callable[[], object], then: Callable[[], object] = lambda: None) -> _T:
    """What `late` comes to if it began before `change` was committed, and has to wait for that.

    On PostgreSQL it has read what was before. SQLite has one writer: there it may not have begun yet.

    Args:
        then: more of the same transaction as `change`, done while `late` waits.
    """
    with ThreadPoolExecutor(1) as pool:
        with transaction():
            change()
            other = pool.submit(and_leave, late)
            until_it_waits(other)
            then()
        return other.result()


def and_leave(work: Callable[[], _T]) -> _T:
    """Do it in a thread that ends afterwards."""
    try:
        return work()
    finally:
        close_connection()


def until_it_waits(other: Future[Any]) -> None:
    """Until somebody waits for a lock of ours, or the other thread is done."""
    waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))"
    while is_postgres() and not other.done() and database.execute_sql(waiting).fetchone()[0] == 0:
        pass
