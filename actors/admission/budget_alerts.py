"""Events and log warnings for budgets that reach a threshold or run out."""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Final

from actors.context import Context, log
from domain.money.alert_texts import exhausted_text, threshold_text
from domain.money.amounts import allowance_usd, format_credits, to_credits, to_usd
from domain.money.budgets import BudgetKey, Period, window_at
from domain.settings import OnExhausted
from domain.wire.events import EventType
from models.db.database import after_commit, transaction
from models.money.ledger import Refusal
from models.money.thresholds import Crossed, claim_crossed, claim_exhausted, is_any_crossed, is_unreported

LOOKBACK: Final = timedelta(minutes=10)
_CONSEQUENCES: Final = {
    OnExhausted.DEFER: "deferring jobs",
    OnExhausted.REJECT: "rejecting jobs",
    OnExhausted.LOCAL: "parsing locally",
}


def report_thresholds(context: Context) -> None:
    """Report every budget threshold reached since the last call. The scheduler calls this."""
    now = context.clock()
    zone = context.settings.budget_timezone
    # A threshold reached just before midnight is reported just after it.
    moments = (now, now - LOOKBACK)
    names = sorted({window_at(period, moment, zone).name for period in Period for moment in moments})
    thresholds = context.settings.thresholds
    if not is_any_crossed(thresholds, names, now):
        return
    with transaction():
        for crossed in claim_crossed(thresholds, names, now):
            _report(context, crossed, now)


def report_exhausted(context: Context, refusal: Refusal) -> None:
    """Report that a budget refused a job: once per window, and again after its limit has changed."""
    now = context.clock()
    if not is_unreported(refusal):
        return
    with transaction():
        if not claim_exhausted(refusal, now):
            return
        amounts = {"limit": refusal.limit, "free": refusal.free}
        data = _event_data(context, refusal.key, refusal.window.name, amounts, now)
        policy = context.settings.on_budget_exhausted
        price = context.settings.prices_at(now).usd_per_credit
        text = exhausted_text(
            refusal.key, refusal.window.name, policy, free=refusal.free, limit=refusal.limit, price=price
        )
        publish_alert(context, EventType.EXHAUSTED, data, text, now)
        fields = {"budget": str(refusal.key), "window": refusal.window.name}
        message = f"budget exhausted, {_CONSEQUENCES[policy]}"
        after_commit(lambda: log.warning(message, **fields))


def publish_alert(context: Context, event_type: EventType, data: Mapping[str, Any], text: str, now: datetime) -> None:
    """Add a budget's event to the outbox, for the events exchange and the alert URL. Call it in a transaction."""
    setting = context.settings.budget_alert_url
    url = None if setting is None else setting.get_secret_value()
    context.events.publish(event_type, data["budget"], data, now, url=url, text=text)


def _report(context: Context, crossed: Crossed, now: datetime) -> None:
    amounts = {"limit": crossed.limit, "spent": crossed.spent, "reserved": crossed.reserved}
    price = context.settings.prices_at(now).usd_per_credit
    used = crossed.spent + crossed.reserved
    for percent in crossed.percents:
        data = {"percent": percent, **_event_data(context, crossed.key, crossed.window_name, amounts, now)}
        text = threshold_text(crossed.key, crossed.window_name, percent, used=used, limit=crossed.limit, price=price)
        publish_alert(context, EventType.THRESHOLD, data, text, now)
    fields = {
        "budget": str(crossed.key),
        "window": crossed.window_name,
        "percent": crossed.percents[-1],
        **{f"{name}_credits": format_credits(amount) for name, amount in amounts.items()},
    }
    after_commit(lambda: log.warning("budget threshold reached", **fields))


def _event_data(
    context: Context, key: BudgetKey, window_name: str, amounts: Mapping[str, int], now: datetime
) -> dict[str, Any]:
    price = context.settings.prices_at(now).usd_per_credit
    data: dict[str, Any] = {"budget": str(key), "window": window_name}
    for name, amount in amounts.items():
        usd = allowance_usd(amount, price) if name in {"limit", "free"} else to_usd(amount, price)
        data |= {f"{name}_credits": float(to_credits(amount)), f"{name}_usd": float(usd)}
    return data
