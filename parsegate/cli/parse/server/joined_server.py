"""Keeps a command to its own daily budget on a server that it finds running on its data folder.

That server enforces only its own limit, so the command could spend more than it would alone.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from domain.errors import BadSetting, RequestRejected
from domain.money.amounts import format_usd
from domain.money.budgets import CHANGED_BY_SETTING, GLOBAL_DAY
from domain.settings import Settings
from parsegate.cli.connection import connect
from parsegate_client import AuthenticationError, Client


@dataclass(frozen=True)
class PlanPrice:
    """What a run's new work is expected to cost. With `has_unpriced`, it also has work without a quote, as for URLs."""

    usd: Decimal
    has_unpriced: bool = False

    @property
    def is_free(self) -> bool:
        return not self.usd and not self.has_unpriced


@dataclass(frozen=True)
class OwnBudget:
    """The command's daily budget, which is lower than the server's. `used_usd` is spent or reserved today."""

    limit_usd: Decimal
    used_usd: Decimal

    def covers(self, price: PlanPrice) -> bool:
        """Whether a run with this price may start. A free one always may, and one without a price needs some room."""
        left_usd = max(self.limit_usd - self.used_usd, Decimal(0))
        return price.usd < left_usd if price.has_unpriced else price.usd <= left_usd

    def describe_excess(self, price: PlanPrice) -> str:
        unpriced = ", apart from the documents without a quote" if price.has_unpriced else ""
        return (
            f"This run would cost {format_usd(price.usd)}{unpriced}, and {format_usd(self.used_usd)} is spent or "
            f"reserved today. PARSEGATE_DAILY_BUDGET_USD is {format_usd(self.limit_usd)} here, which does not cover "
            "that, and the running server would not stop there. Raise the setting, or parse fewer files."
        )


def keep_to_own_budget(
    client: Client,
    settings: Settings,
    price: Callable[[bool], PlanPrice],
    note: Callable[[str], None],
    *,
    dry_run: bool,
) -> None:
    """Stop a run that the data folder's server would let exceed the command's daily budget. A dry run only says so.

    Args:
        price: prices the run, with or without routing. Routing takes time, so it comes second.

    Raises:
        RequestRejected: with the reason `budget_exhausted`.
    """
    budget = _find_own_budget(client, settings)
    if budget is None or budget.covers(price(False)):
        return
    routed = price(True)
    if budget.covers(routed):
        return
    if dry_run:
        note(f"Without --dry-run, this command stops. {budget.describe_excess(routed)}")
        return
    raise RequestRejected(f"Nothing was submitted. {budget.describe_excess(routed)}", reason="budget_exhausted")


def _find_own_budget(client: Client, settings: Settings) -> OwnBudget | None:
    """The command's budget, if the server's setting is higher. A limit from ``budget set`` is on purpose."""
    own_usd = settings.daily_budget_usd
    if own_usd is None:
        return None
    daily = _read_daily_budget(client)
    if daily is None and settings.client_token is not None:
        # A user's token is not shown the global budget, but the data folder's admin token is.
        folder_settings = settings.model_copy(update={"client_url": None, "client_token": None})
        with suppress(BadSetting, AuthenticationError), connect(folder_settings) as admin:
            daily = _read_daily_budget(admin)
    if daily is None or daily["changed_by"] != CHANGED_BY_SETTING:
        return None
    if daily["limit_usd"] != "unlimited" and Decimal(str(daily["limit_usd"])) <= own_usd:
        return None
    return OwnBudget(own_usd, Decimal(str(daily["spent_usd"])) + Decimal(str(daily["reserved_usd"])))


def _read_daily_budget(client: Client) -> Mapping[str, Any] | None:
    budgets = client.request("GET", "/v1/budget").json()["budgets"]
    return next((budget for budget in budgets if budget["budget"] == str(GLOBAL_DAY)), None)
