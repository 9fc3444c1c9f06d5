"""A process that waited for its store applies its daily budget late, after other processes may have started."""

from datetime import UTC, datetime, timedelta

import pytest

from domain.money.budgets import GLOBAL_DAY
from domain.settings import read_settings
from models.db.startup import configure_budget
from models.money.budgets import get_balance
from tests.support.database import KINDS, state_of
from tests.support.money import ZONE

STARTED = datetime(2030, 4, 10, 12, tzinfo=UTC)
MEANWHILE = STARTED + timedelta(seconds=5)
ACCEPTED = STARTED + timedelta(seconds=10)


@pytest.fixture(params=KINDS, autouse=True)
def state(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield


def with_budget(usd):
    return read_settings({"PARSEGATE_DAILY_BUDGET_USD": usd, "PARSEGATE_USD_PER_CREDIT": "1"}, None)


def test_its_budget_applies_after_the_start_of_a_process_without_the_setting():
    configure_budget(read_settings({}, None), MEANWHILE)
    configure_budget(with_budget("10"), ACCEPTED, STARTED)
    assert get_balance(GLOBAL_DAY, ACCEPTED, ZONE).amount == 10_000


@pytest.mark.parametrize(("usd", "amount"), [("2", 2000), ("0", 0)])
def test_the_setting_of_a_later_start_stays(usd, amount):
    configure_budget(with_budget(usd), MEANWHILE)
    configure_budget(with_budget("10"), ACCEPTED, STARTED)
    assert get_balance(GLOBAL_DAY, ACCEPTED, ZONE).amount == amount
