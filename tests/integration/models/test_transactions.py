"""Transactions stay atomic when an error is suppressed, and the database clock keeps running during an outage."""

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path

import psycopg
import pytest

from domain.errors import StoreUnavailable
from models.admin.runtime_settings import find_setting, put_setting
from models.db.database import (
    CLOCK_REFRESH_S,
    DatabaseClock,
    close_connection,
    database,
    open_database,
    retry_on_reconnect,
    server_now,
    transaction,
)
from tests.support.database import KINDS, state_of

UNREACHABLE_URL = "postgresql://nobody:nothing@127.0.0.1:1/none"


@pytest.fixture(params=KINDS)
def state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    with state_of(request.param, tmp_path) as url:
        yield url


@pytest.mark.usefixtures("state")
def test_a_part_that_failed_takes_the_whole_with_it() -> None:
    """Even if the error is caught, because a partial ledger change is worse than none."""
    with pytest.raises(RuntimeError, match="transaction"), transaction():
        put_setting("first", 1, "test", server_now())
        with suppress(LookupError), transaction():
            put_setting("second", 2, "test", server_now())
            raise LookupError
    assert (find_setting("first"), find_setting("second")) == (None, None)


def switch_database(url: str) -> None:
    close_connection()
    open_database(url)


def test_database_clock_keeps_running_during_an_outage(state: str) -> None:
    seconds = [100.0]
    clock = DatabaseClock(lambda: seconds[0])
    with pytest.raises(StoreUnavailable, match="time"):
        clock.cached()
    switch_database(UNREACHABLE_URL)
    with pytest.raises(StoreUnavailable):
        clock()
    switch_database(state)
    first = clock()
    switch_database(UNREACHABLE_URL)
    seconds[0] += CLOCK_REFRESH_S
    assert clock() - first == timedelta(seconds=CLOCK_REFRESH_S)


@pytest.mark.usefixtures("state")
@pytest.mark.parametrize(("request_s", "response_s"), [(20, 0), (0, 20)], ids=["slow request", "slow response"])
def test_a_slow_query_neither_advances_the_clock_nor_sets_it_back(
    monkeypatch: pytest.MonkeyPatch, request_s: int, response_s: int
) -> None:
    start, seconds, delays = server_now(), [0.0], [(0, 0), (request_s, response_s), (0, 0)]

    def slow_server_now() -> datetime:
        before_s, after_s = delays.pop(0)
        answer = start + timedelta(seconds=seconds[0] + before_s)
        seconds[0] += before_s + after_s
        return answer

    monkeypatch.setattr("models.db.database.server_now", slow_server_now)
    clock = DatabaseClock(lambda: seconds[0])
    while delays:
        assert clock() == start + timedelta(seconds=seconds[0])
        seconds[0] += CLOCK_REFRESH_S


@pytest.mark.usefixtures("state")
@pytest.mark.parametrize("step", [timedelta(hours=1), timedelta(hours=-1)], ids=["forward", "back"])
def test_the_clock_follows_a_step_of_the_database_time(monkeypatch: pytest.MonkeyPatch, step: timedelta) -> None:
    clock = DatabaseClock(lambda: 0.0)
    stepped = clock() + step
    monkeypatch.setattr("models.db.database.server_now", lambda: stepped)
    clock.refresh()
    assert clock() == stepped


def test_an_idempotent_write_survives_a_dropped_connection(tmp_path: Path) -> None:
    with state_of("postgresql", tmp_path) as url:
        (pid,) = database.execute_sql("SELECT pg_backend_pid()").fetchone()
        with psycopg.connect(url) as other:
            other.execute("SELECT pg_terminate_backend(%s, 5000)", [pid])
        assert retry_on_reconnect(lambda: database.run_sql("SELECT pg_backend_pid()").fetchone()[0]) != pid
