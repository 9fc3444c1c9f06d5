"""Compares a command's settings with those of the server that it finds running on its data folder.

That server keeps its own settings, so the command could spend more than it would alone.
"""

from __future__ import annotations

from collections.abc import Mapping
from decimal import Decimal
from typing import Any, Final

from domain.money.amounts import format_usd
from domain.money.budgets import CHANGED_BY_SETTING, GLOBAL_DAY
from domain.settings import Routing, Settings
from parsegate_client import Client

LACKS_ROUTING: Final = (
    "The running server was started without PARSEGATE_ROUTING=auto, so this run pays for easy pages too. "
    "To parse those locally, add --routing auto."
)


def describe_higher_budget(client: Client, settings: Settings) -> str | None:
    """Say so if the server's budget setting is higher than the command's. One from ``budget set`` is on purpose."""
    own_usd = settings.daily_budget_usd
    if own_usd is None:
        return None
    budgets = client.request("GET", "/v1/budget").json()["budgets"]
    daily = next((budget for budget in budgets if budget["budget"] == str(GLOBAL_DAY)), None)
    if daily is None or daily["changed_by"] != CHANGED_BY_SETTING:
        return None
    if daily["limit_usd"] == "unlimited":
        limit = "no limit"
    elif (server_usd := Decimal(str(daily["limit_usd"]))) > own_usd:
        limit = format_usd(server_usd)
    else:
        return None
    return (
        f"PARSEGATE_DAILY_BUDGET_USD is {format_usd(own_usd)} here, but the running server was started with {limit}. "
        "The server's budget applies to this run."
    )


def describe_missing_routing(settings: Settings, fields: Mapping[str, Any], *, is_routed: bool) -> str | None:
    """Say so if the run would be routed alone, and is not on this server."""
    would_route_alone = settings.routing is Routing.AUTO and "routing" not in fields
    return LACKS_ROUTING if would_route_alone and not is_routed else None
