"""The sums that charts and forecasts read are exactly what was settled, on both databases."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from domain.money.amounts import Millicredits
from domain.money.budgets import BudgetScope
from domain.reach import Reach
from models.db.database import close_connection, open_database
from models.jobs import attempts
from models.migrations import migrate, steps
from models.money.ledger_check import find_ledger_inconsistencies
from models.money.settled_sums import spent_by_day, spent_by_hour
from models.money.usage import recent_days
from models.service_tables import SettledSum
from models.tables import Attempt
from tests.support import arrange
from tests.support.database import KINDS, database_of, state_of
from tests.support.money import add_attempt, create_job

NOW = datetime(2026, 11, 24, 11, 0, tzinfo=UTC)
DAYS = recent_days(NOW, 2, ZoneInfo("Asia/Kathmandu"))
"""These days start at 18:15 UTC."""
MIDNIGHT = DAYS[1].starts_at
USER = UUID(int=10)


@pytest.fixture(params=KINDS)
def state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    with state_of(request.param, tmp_path) as url:
        yield url


def settle(amount: int, at: datetime, token: str | None = None, **fields: object) -> Attempt:
    attempt = add_attempt(create_job(at, token=token, **fields), amount, at)
    assert arrange.settle(attempt, Millicredits(amount), now=at, why="test", assumed=True)
    return attempts.get_attempt(attempt.attempt_id)


def settle_around_midnight() -> None:
    settle(1, MIDNIGHT - timedelta(microseconds=1), tenant="acme", user_id=USER)
    settle(20, MIDNIGHT, "scans", tenant="acme", user_id=USER)
    settle(300, MIDNIGHT, tenant="acme")
    settle(4000, MIDNIGHT + timedelta(hours=1), tenant="other", user_id=USER)
    settle(50_000, DAYS[1].ends_at)


def check_sums_around_midnight() -> None:
    assert spent_by_day(DAYS, BudgetScope.GLOBAL, [""]) == {"": [1, 4320]}
    assert spent_by_day(DAYS, BudgetScope.TENANT, ["acme", "idle"]) == {"acme": [1, 320], "idle": [0, 0]}
    assert spent_by_day(DAYS, BudgetScope.USER, [str(USER)]) == {str(USER): [1, 4020]}
    assert spent_by_day(DAYS, BudgetScope.TOKEN, ["scans"]) == {"scans": [0, 20]}
    assert spent_by_hour(DAYS[1]) == {"acme": [320] + [0] * 23, "other": [0, 4000] + [0] * 22}
    assert spent_by_hour(DAYS[1], Reach("acme", USER)) == {"acme": [20] + [0] * 23}
    assert find_ledger_inconsistencies() == []


@pytest.mark.usefixtures("state")
def test_each_settlement_counts_in_its_hour_for_all_whose_it_is() -> None:
    settle_around_midnight()
    check_sums_around_midnight()


@pytest.mark.parametrize("kind", KINDS)
def test_an_upgrade_sums_up_what_was_settled_before(kind: str, tmp_path: Path) -> None:
    with database_of(kind, tmp_path) as url:
        open_database(url)
        try:
            # Run this migration last, because settling needs columns from later ones.
            in_order = sorted(steps(), key=lambda step: step[1] == "settled_sums")
            known = [(number, name, sql) for number, (_, name, sql) in enumerate(in_order, start=1)]
            migrate(known[:-1])
            settle_around_midnight()
            assert migrate(known) == [f"{len(known):04d}_settled_sums"]
            check_sums_around_midnight()
        finally:
            close_connection()


@pytest.mark.usefixtures("state")
@pytest.mark.parametrize("told", [0, 1000, 9000])
def test_a_correction_counts_on_the_day_of_its_settlement(told: int) -> None:
    assert arrange.correct(settle(3000, DAYS[0].starts_at), Millicredits(told), now=NOW, why="told late")
    assert spent_by_day(DAYS, BudgetScope.GLOBAL, [""]) == {"": [told, 0]}
    assert find_ledger_inconsistencies() == []


@pytest.mark.usefixtures("state")
def test_a_sum_that_is_wrong_is_found() -> None:
    settle(3000, NOW)
    SettledSum.delete().where(SettledSum.scope == BudgetScope.TENANT).execute()
    [fault] = find_ledger_inconsistencies()
    assert "tenant" in fault
