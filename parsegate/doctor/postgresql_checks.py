"""The checks of `parsegate doctor` that concern only PostgreSQL."""

from collections.abc import Iterator

from models.db.database import (
    database,
    is_postgres,
    is_read_only,
    server_settings,
    wrong_encoding,
)
from models.db.web_roles import find_exposures
from models.migrations import own_relations
from models.trial.open_data import is_aside
from parsegate.doctor.findings import Finding


def check_postgresql() -> Iterator[Finding]:
    """Check the open database, unless it is SQLite."""
    if not is_postgres():
        return
    yield from _check_writes()
    yield from _check_web_roles()
    yield from _check_connection()


def _check_writes() -> Iterator[Finding]:
    if is_read_only():
        message = "The database is read-only, so submissions fail and no job moves."
        fix = (
            "wait for the switchover, or point PARSEGATE_DATABASE_URL at the primary; "
            "a rented database can also turn read-only when its disk is full"
        )
        yield Finding("writes", False, message, fix)


def _check_web_roles() -> Iterator[Finding]:
    for exposure in find_exposures(own_relations(), is_aside=is_aside()):
        yield Finding("table rights", False, exposure.problem, exposure.fix)


def _check_connection() -> Iterator[Finding]:
    """Report a wrong encoding, how PostgreSQL is reached, and the timeouts that it applies."""
    if (encoding := wrong_encoding()) is not None:
        yield Finding("encoding", True, encoding.problem, encoding.fix, is_warning=True)
    timeouts = server_settings("lock_timeout", "statement_timeout", "idle_in_transaction_session_timeout")
    route = "direct" if database.obj.pooler is None else "through a pooler or proxy; settings apply per transaction"
    yield Finding("connection", True, f"{route}; search_path {server_settings('search_path')['search_path']}")
    message = ", ".join(f"{name} {'off' if value == '0' else value}" for name, value in timeouts.items())
    ok = "0" not in (timeouts["lock_timeout"], timeouts["idle_in_transaction_session_timeout"])
    fix = "remove the 0 from the options in PARSEGATE_DATABASE_URL, or a frozen process can block all others"
    yield Finding("timeouts", ok, message, "" if ok else fix)
