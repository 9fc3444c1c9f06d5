"""The review that comes before a retry, of one job or of many: what is uploaded, and at what price."""

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Final

from domain.errors import RequestConflict
from domain.money.amounts import to_credits
from domain.money.shared_purchases import mark_duplicates
from domain.money.upper_bounds import STOPS_AT_GUESS
from domain.settings import Mode
from gateway.dashboard.job_view import describe_message
from gateway.dashboard.money import Amount, Formatter
from gateway.v1.documents.retry_quote import RetryQuote
from models.tables import Job

ALREADY_RETRIED: Final = "The job was already retried, so nothing was submitted."
REUSED: Final = "reused"
"""In a review's form, it marks a retry that was shown as free because its pages are already paid for."""
LOCAL: Final = "local"
"""It marks a retry that was shown in local mode."""
GUESS: Final = "guess:"
"""It precedes the credits of a retry whose price was a guess."""


@dataclass(frozen=True)
class Candidate:
    """A job that an action applies to. The attributes after `tier` describe a retry.

    Attributes:
        cost: None if it is not known.
        only_if_local: the review promises local mode, so the retry must be refused if the mode changes meanwhile.
        is_duplicate: an earlier candidate buys the same pages, so this one is free.
        is_reused: another job has paid for all its pages.
        guessed_credits: its price, if that is a guess. The confirmed retry costs no more.
    """

    job: Job
    tier: str
    cost: Amount | None = None
    is_uploaded: bool = False
    only_if_local: bool = False
    is_duplicate: bool = False
    is_reused: bool = False
    guessed_credits: Decimal | None = None

    @property
    def message(self) -> str | None:
        return describe_message(self.job)

    @property
    def promise(self) -> str:
        """The value of its field in a bulk action's form: what the review promises of its price."""
        if self.only_if_local:
            return LOCAL
        if self.is_reused:
            return REUSED
        return "on" if self.guessed_credits is None else f"{GUESS}{self.guessed_credits}"


def review_context(quotes: Sequence[RetryQuote], formatter: Formatter) -> dict[str, Any]:
    """Build the variables of ``joblist/retry_cost.html``."""
    marked = list(mark_duplicates(quotes, lambda quote: quote.purchase_key))
    price_notes = list(dict.fromkeys(note for quote in quotes for note in quote.price_notes))
    if any(quote.is_guess for quote in quotes):
        price_notes.append(STOPS_AT_GUESS)
    return {
        "candidates": [_candidate(quote, formatter, is_duplicate=is_duplicate) for quote, is_duplicate in marked],
        "total": formatter.amount(sum(quote.amount or 0 for quote, is_duplicate in marked if not is_duplicate)),
        "price_notes": price_notes,
        "fallback_notes": list(dict.fromkeys(quote.fallback_note for quote in quotes if quote.fallback_note)),
        "rate": formatter.settings.prices_at(formatter.now).rate,
    }


def check_still_free(quote: RetryQuote) -> None:
    """Raise `RequestConflict` if a `REUSED` retry would now pay. Its pages may have been deleted, or have expired."""
    if quote.is_uploaded:
        raise RequestConflict(
            "The retry is no longer free, because the paid pages cannot be reused now. Nothing was submitted. "
            "Start the retry again to see its price."
        )


def _candidate(quote: RetryQuote, formatter: Formatter, *, is_duplicate: bool) -> Candidate:
    return Candidate(
        job=quote.plan.last,
        tier=quote.plan.tier,
        cost=None if quote.amount is None else formatter.amount(quote.amount),
        is_uploaded=quote.is_uploaded,
        only_if_local=quote.mode is Mode.LOCAL,
        is_duplicate=is_duplicate,
        is_reused=quote.is_reused,
        guessed_credits=to_credits(quote.amount or 0) if quote.is_guess else None,
    )
