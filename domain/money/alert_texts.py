"""The sentence that a chat shows for a budget alert, in Slack's format.

See https://docs.slack.dev/messaging/formatting-message-text. Slack reads ``<!channel>`` and ``<url|label>`` anywhere,
so ``&``, ``<`` and ``>`` are escaped. It has no escape for ``*`` and ``_``, but leaves them alone in inline code.
"""

from decimal import Decimal
from html import escape
from typing import Final

from domain.money.amounts import allowance_usd, format_usd, to_usd
from domain.money.budgets import BudgetKey
from domain.settings import OnExhausted

_CONSEQUENCES: Final = {
    OnExhausted.DEFER: "wait",
    OnExhausted.REJECT: "are rejected",
    OnExhausted.LOCAL: "are parsed locally",
}


def threshold_text(key: BudgetKey, window_name: str, percent: int, *, used: int, limit: int, price: Decimal) -> str:
    """Say that a budget has reached a threshold. Amounts are millicredits, and `price` is dollars per credit."""
    amounts = f"{format_usd(to_usd(used, price))} of {format_usd(allowance_usd(limit, price))}"
    return (
        f"Parsegate: {key.describe(_as_code)} has reached {percent}% for {window_name}. {amounts} is spent or reserved."
    )


def exhausted_text(
    key: BudgetKey, window_name: str, policy: OnExhausted, *, free: int, limit: int, price: Decimal
) -> str:
    """Say that a document did not fit in a budget, and what happens to such documents."""
    amounts = f"{format_usd(allowance_usd(free, price))} of {format_usd(allowance_usd(limit, price))}"
    return (
        f"Parsegate: {key.describe(_as_code)} has {amounts} left for {window_name}. "
        f"Documents that cost more {_CONSEQUENCES[policy]}."
    )


def no_credits_text(policy: OnExhausted) -> str:
    """Say that the provider account has no credits."""
    return f"Parsegate: the LlamaParse account has no credits left. Documents {_CONSEQUENCES[policy]}."


def _as_code(name: str) -> str:
    """Format a name as inline code, which neither a backtick nor a line break in it can end."""
    one_line = " ".join(name.replace("`", "'").split())
    return f"`{escape(one_line, quote=False)}`"
