"""The prices of past work. A new price list starts in an installation with the migration that records it."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import lru_cache
from itertools import pairwise
from typing import Final

from domain.money.budgets import start_of_day
from domain.money.prices import PROVIDER_LISTS, PriceList, Prices, RateHistory
from domain.settings import Settings
from models.admin.runtime_settings import find_setting
from models.db.database import database, reading

_LONG_AGO: Final = datetime(2000, 1, 1, tzinfo=UTC)


def past_prices(settings: Settings, moment: datetime) -> Prices:
    """Return the prices that applied in this installation at `moment`."""
    price_list = PROVIDER_LISTS[-1]
    for started_at, replaced in _upgrades(database.obj):
        if moment < started_at:
            price_list = replaced
    return settings.prices_at(moment, price_list)


def rate_history(settings: Settings) -> RateHistory:
    """Return every price that a credit has had in this installation, or is set to have."""
    upgrades = {started_at for started_at, _ in _upgrades(database.obj)}
    configured = {start_of_day(day, settings.budget_timezone) for day in settings.price_change_days}
    changes = sorted(moment for moment in upgrades | configured if moment > _LONG_AGO)
    return RateHistory(changes, [past_prices(settings, moment).usd_per_credit for moment in (_LONG_AGO, *changes)])


@lru_cache(maxsize=1)
def _upgrades(_opened_database: object) -> list[tuple[datetime, PriceList]]:
    """Return when each list was replaced, newest first. Only migrations change this, so it is read once."""
    upgrades = []
    with reading():
        for replaced, successor in pairwise(PROVIDER_LISTS):
            row = find_setting(f"price_list:{successor.dated}")
            if row is not None:
                upgrades.append((row.changed_at, replaced))
    return upgrades[::-1]
