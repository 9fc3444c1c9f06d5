"""Start-up checks: validates the settings and opens the database."""

import sys
import time
from collections.abc import Callable
from datetime import datetime
from random import Random
from typing import Final

from domain.backoff import backoff_s
from domain.config.servers import display_address
from domain.config.trial_locations import trial_store_url
from domain.errors import BadSetting, Misconfigured, StoreRefused, StoreUnavailable
from domain.money.amounts import ZERO, from_usd
from domain.settings import Mode, Settings, setting_names
from models.db.database import open_database
from models.db.locations import configured_store_url, database_url
from models.jobs.queue import wake_deferred
from models.migrations import check_schema
from models.money.budgets import configure_daily_budget
from models.money.dollar_limits import apply_current_rate
from models.money.price_history import record_plan
from models.trial.open_data import is_aside


def store_url(settings: Settings) -> str:
    """Return the location of the files that belong to the open database."""
    url = configured_store_url(settings)
    return trial_store_url(url) if is_aside() else url


_HINTS: Final = {
    "LLAMA_CLOUD_API_KEY": "Set it, or set PARSEGATE_MODE=mock.",
    "PARSEGATE_DAILY_BUDGET_USD": "Set it to dollars per day, or to 'unlimited'.",
}


def find_missing_setting(mode: Mode, settings: Settings) -> str | None:
    """Return the name of an unset setting that this mode requires, or None."""
    if mode is Mode.LOCAL:
        return None
    needed = {"api_key": settings.api_key is not None, "daily_budget_usd": settings.budget_is_set}
    return next((setting_names(field)[0] for field, is_set in needed.items() if not is_set), None)


def check_startup_settings(settings: Settings) -> None:
    """Raise `BadSetting` for settings that would fail or overspend later."""
    if settings.amqp_url is not None and settings.database_url is None:
        raise BadSetting(
            "PARSEGATE_DATABASE_URL is not set, and RabbitMQ needs a shared database. "
            "Set it, or unset PARSEGATE_AMQP_URL to use in-process queues and SQLite."
        )
    mode = settings.effective_mode
    if mode is Mode.LOCAL:
        return
    missing = find_missing_setting(mode, settings)
    if missing is not None:
        raise BadSetting(f"{missing} is not set, and {mode} mode needs it. {_HINTS[missing]}")
    if settings.public_url is not None and not settings.secret_key:
        raise BadSetting("PARSEGATE_SECRET_KEY is not set. PARSEGATE_PUBLIC_URL requires it to sign webhooks.")


def wait_for[T](description: str, attempt: Callable[[], T], seconds: float) -> T:
    """Retry `attempt` with backoff for up to `seconds`, printing each failure to standard error.

    Raises:
        Misconfigured: the server denies access, which waiting cannot fix.
        StoreUnavailable: the time ran out.
    """
    deadline, tries = time.monotonic() + seconds, 0
    while True:
        try:
            return attempt()
        except StoreRefused as error:
            raise Misconfigured(f"Cannot use {description}: {error}") from error
        except StoreUnavailable as error:
            pause_s = backoff_s(tries, first_s=1.0, max_s=5.0, random=Random())  # noqa: S311 - scatters waits
            if time.monotonic() + pause_s > deadline:
                raise StoreUnavailable(f"No response from {description} within {seconds:.0f} s: {error}") from error
            print(f"waiting for {description}: {error}", file=sys.stderr, flush=True)
            time.sleep(pause_s)
            tries += 1


def open_checked_database(settings: Settings) -> None:
    """Open the database, wait until it answers, and check its schema.

    Raises:
        StoreUnavailable: it did not answer in time.
        Misconfigured: it denies access or has another schema version.
    """
    url = database_url(settings)
    open_database(url)
    wait_for(f"the database at {display_address(url)}", check_schema, settings.start_wait_seconds)


def open_shared_database(settings: Settings) -> None:
    """Check the settings that a distributed process needs, then call `open_checked_database`."""
    if settings.amqp_url is None:
        raise BadSetting("PARSEGATE_AMQP_URL is not set. Set it, or use 'parsegate up', which does not need it.")
    if settings.database_url is None:
        raise BadSetting(
            "PARSEGATE_DATABASE_URL is not set. Set it, or unset PARSEGATE_AMQP_URL and use 'parsegate up'."
        )
    check_startup_settings(settings)
    open_checked_database(settings)


def configure_budget(settings: Settings, now: datetime, started_at: datetime | None = None) -> None:
    """Apply the daily budget setting, unless the budget was changed at run time and the setting was not.

    A budget that was never set is zero, so nothing is spent. A process without the setting, such as a scheduler without
    an API key, leaves the budget unchanged. Budgets in dollars are converted at today's price.
    For `started_at`, see `configure_daily_budget`.
    """
    record_plan(settings, now)
    usd, price, zone = settings.daily_budget_usd, settings.prices_at(now).usd_per_credit, settings.budget_timezone
    if not settings.budget_is_set:
        has_changed = configure_daily_budget(ZERO, None, now=now, zone=zone)
    elif usd is None:
        has_changed = configure_daily_budget(None, "unlimited", now=now, zone=zone, started_at=started_at)
    else:
        amount = from_usd(usd, price)
        has_changed = configure_daily_budget(amount, f"{usd:f}", now=now, zone=zone, usd=usd, started_at=started_at)
    has_grown = apply_current_rate(settings, now)
    if has_changed or has_grown:
        wake_deferred(now)
