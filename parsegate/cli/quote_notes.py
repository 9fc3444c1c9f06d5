"""What commands say about a quote's price: the rate that it assumes, and why it may be exceeded."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from datetime import date
from decimal import Decimal
from typing import Any

from domain.errors import ADD_CREDITS, NO_CREDITS
from domain.job.waiting import WaitCause
from domain.money.prices import CreditRate, Plan
from domain.money.upper_bounds import MayCostMore
from parsegate.cli.formatting import pluralize


def read_rate(response: Mapping[str, Any]) -> CreditRate:
    """Read the rate that an API response states."""
    plan = None if response["rate_source"] == "setting" else Plan(response["rate_source"])
    dated = None if response["rate_date"] is None else date.fromisoformat(response["rate_date"])
    return CreditRate(Decimal(str(response["usd_per_credit"])), plan, dated)


def rate_note(response: Mapping[str, Any]) -> str:
    return f"Dollars assume {read_rate(response)}."


def price_notes(files: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    """Yield each reason why some of the quoted files can cost more, once."""
    for note, count in Counter(file["price_note"] for file in files if "price_note" in file).items():
        advice = " --max-pages prevents that." if note == MayCostMore.CONTINUES else ""
        yield f"{pluralize(count, 'document')} may cost more: {note}{advice}"


def files_over_budget(quote: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the quoted files that do not fit, apart from those that lack only the provider's credits."""
    return [file for file in quote["files"] if not file["fits"] and file.get("waits_for") != WaitCause.CREDITS]


def credit_notes(quote: Mapping[str, Any]) -> Iterator[str]:
    """Say what happens to the quoted files that lack only the provider's credits, if there are any."""
    if number := sum(file.get("waits_for") == WaitCause.CREDITS for file in quote["files"]):
        outcome = {"mock": "be parsed locally", "reject": "be rejected"}.get(quote["on_budget_exhausted"], "wait")
        yield f"{NO_CREDITS}, so {number:,} of them may {outcome}. To resume, {ADD_CREDITS}."
