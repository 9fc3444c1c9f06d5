"""Settling: what an attempt cost, by the provider's word, or, where that is missing, by what was reserved."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from datetime import timedelta
from typing import Final
from uuid import UUID

from actors.context import Services, log
from domain.errors import FAILURES_BEFORE_PARSING, CallRefused, Misconfigured, ProviderBusy, Transient
from domain.job.states import AttemptState
from domain.money.amounts import ZERO, Millicredits, name_credits
from domain.money.pricing import has_mixed_prices
from domain.money.settlement import Bill, DriftKind, judge_bill
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import ParseResult, failure
from models.jobs import attempts, records
from models.money import drifts
from models.tables import Attempt, Job

MONEY: Final = ("usage", "job_metadata")
"""Expansions that say what was billed, and whether the provider took it from its cache."""
CACHE_HOURS: Final = 48
"""How long the provider serves the same file with the same options without billing, as it documents."""
STOP_ASKING_AFTER: Final = timedelta(days=30)
"""After this, requests that fail count towards a drift's limit too: its job may be gone for good."""


def bill_of(answer: ParseResult, *, parsed_pages: int | None, price_varies: bool) -> Bill:
    """What the provider's answer says of the cost."""
    metadata = answer.raw.get("job_metadata")
    cached = isinstance(metadata, dict) and metadata.get("job_is_cache_hit") is True
    error = failure(answer.job)
    return Bill(
        answer.job.millicredits,
        cached=cached,
        parsed_pages=parsed_pages,
        price_varies=price_varies,
        failed_before_parsing=error is not None and error.reason in FAILURES_BEFORE_PARSING,
    )


def with_cache_hit(attempt: Attempt, bill: Bill) -> Bill:
    """The bill, corrected for the cache hits that the provider does not label.

    A borrowed job's usage is what its creator paid. A new job's zero is believed if we sent the same bytes recently.
    """
    if attempt.borrowed:
        return Bill(ZERO, cached=True)
    if bill.told == ZERO and bill.parsed_pages and not bill.cached and _may_be_cached(attempt):
        return replace(bill, cached=True)
    return bill


def _may_be_cached(attempt: Attempt) -> bool:
    return attempts.was_sent_before(attempt, timedelta(hours=CACHE_HOURS))


def settle_or_wait(services: Services, attempt: Attempt, bill: Bill) -> None:
    """Settle an attempt that has ended, or ask again later if the provider has not told what it cost.

    Call it in a transaction that owns the job.
    """
    now, bill = services.clock(), with_cache_hit(attempt, bill)
    since = attempt.submitted_at or attempt.created_at
    prices = services.settings.prices_at(since)
    settled = judge_bill(
        bill,
        reserved=Millicredits(attempt.estimate),
        page_price=None if attempt.page_price is None else Millicredits(attempt.page_price),
        overdue=now >= since + timedelta(seconds=services.settings.usage_wait_seconds),
        tier_prices=[amount + more for amount in prices.tiers.values() for more in (0, prices.high_confidence)],
    )
    if settled is None:
        due_at = services.retry_at(attempt.tries, first_s=1.0)
        attempts.set_attempt(attempt, due_at=due_at, tries=attempt.tries + 1)
        return
    why = f"assumed: {settled.drift}" if settled.assumed and settled.drift else "billed by the provider"
    if bill.cached and bill.told == ZERO:
        why = "cached result"
    if (
        attempts.settle(attempt, settled.amount, now=now, why=why, assumed=settled.assumed)
        and settled.drift is not None
    ):
        services.events.report_drift(attempt, settled.drift, bill.told, now=now)


def settle_late(services: Services, job: Job, attempt_ids: Collection[UUID]) -> None:
    """Ask what these closed attempts of a job cost, where the provider had not told when they ended."""
    for attempt in attempts.ended_unsettled(job.job_id):
        if attempt.attempt_id not in attempt_ids:
            continue
        try:
            answer = _ask(services, attempt)
        except ProviderBusy:
            # It was not asked, so nothing is assumed of its silence.
            attempts.set_attempt(attempt, due_at=services.retry_at(attempt.tries), tries=attempt.tries + 1)
            continue
        bill = (
            Bill(None, failed_before_parsing=job.reason in FAILURES_BEFORE_PARSING)
            if answer is None
            else bill_of(answer, parsed_pages=_pages(job, attempt), price_varies=price_varies(job))
        )
        with records.owning(job.job_id):
            settle_or_wait(services, attempts.get_attempt(attempt.attempt_id), bill)


def ask_about_drifts(services: Services, job: Job) -> None:
    """Ask again what an attempt cost that was settled at its estimate, and correct it if the provider tells now."""
    now = services.clock()
    for drift in drifts.to_be_asked(job.job_id):
        attempt = attempts.get_attempt(drift.attempt_id)
        try:
            answer = _ask(services, attempt)
        except ProviderBusy:
            answer = None
        told = None if answer is None else answer.job.millicredits
        if told == ZERO and attempt.state == AttemptState.COMPLETED and not _may_be_cached(attempt):
            told = None  # parsed pages are not free
        with records.owning(job.job_id):
            if told is not None and attempts.correct(attempt, told, now=now, why="cost reported by the provider"):
                drifts.explain(drift, f"the provider later reported {name_credits(told)}", now=now)
                if told > attempt.estimate:
                    services.events.report_drift(attempt, DriftKind.OVER_RESERVATION, told, now=now)
            else:
                drifts.ask_later(drift, now=now, answered=answer is not None or now >= drift.at + STOP_ASKING_AFTER)


def price_varies(job: Job) -> bool:
    """True if single pages of a job may be billed at another tier than the rest."""
    return has_mixed_prices(job.options)


def _pages(job: Job, attempt: Attempt) -> int | None:
    return job.parsed_pages if attempt.state == AttemptState.COMPLETED else None


def _ask(services: Services, attempt: Attempt) -> ParseResult | None:
    """What the provider says of the cost; None if that can't be had.

    Raises:
        ProviderBusy: its pace, or our own, lets nobody ask now.
    """
    provider = provider_for(services, attempt)
    if provider is None or attempt.provider_job_id is None:
        return None
    try:
        return provider.get_job(attempt.provider_job_id, expand=MONEY)
    except ProviderBusy:
        raise
    except (Transient, Misconfigured, CallRefused) as error:
        log.warning("could not fetch cost", job_id=str(attempt.job_id), error=str(error))
        return None


def provider_for(services: Services, attempt: Attempt) -> LlamaParseClient | None:
    """The provider's client, if it is the one that an attempt went to."""
    provider = services.provider
    return provider if provider is not None and provider.base_url == attempt.base_url else None
