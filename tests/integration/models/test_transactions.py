"""Transactions are all or nothing, whoever hides an error; and the database's time goes on while that is away."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from datetime import timedelta
from pathlib import Path

import pytest

from domain.errors import StoreUnavailable
from models.admin.runtime_settings import find_setting, put_setting
from models.db.database import CLOCK_REFRESH_S, DatabaseClock, close_connection, open_database, server_now, transaction
from tests.support.database import KINDS, state_of

AWAY = "postgresql://nobody:nothing@127.0.0.1:1/none"


@pytest.fixture(params=KINDS)
def state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    with state_of(request.param, tmp_path) as url:
        yield url


@pytest.mark.usefixtures("state")
def test_a_part_that_failed_takes_the_whole_with_it() -> None:
    """Also where its error was caught: half of a change to money would be worse than none."""
    with pytest.raises(RuntimeError, match="transaction"), transaction():
        put_setting("first", 1, "test", server_now())
        with suppress(LookupError), transaction():
            put_setting("second", 2, "test", server_now())
            raise LookupError
    assert (find_setting("first"), find_setting("second")) == (None, None)


def go_to(url: str) -> None:
    """Another database from now on."""
    close_connection()
    open_database(url)


def test_the_databases_time_goes_on_while_it_is_away(state: str) -> None:
    seconds = [100.0]
    clock = DatabaseClock(lambda: seconds[0])
    with pytest.raises(StoreUnavailable, match="time"):
        clock.cached()
    go_to(AWAY)
    with pytest.raises(StoreUnavailable):
        clock()
    go_to(state)
    first = clock()
    go_to(AWAY)
    seconds[0] += CLOCK_REFRESH_S
    assert clock() - first == timedelta(seconds=CLOCK_REFRESH_S)
