"""Settles attempts at the cost that the provider reports, or at their reservation if it reports none."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from datetime import timedelta
from typing import Final
from uuid import UUID

from actors.context import Context, log
from domain.errors import FAILURES_BEFORE_PARSING, CallRefused, Misconfigured, ProviderBusy, Transient
from domain.job.events import Cost, CostPending
from domain.job.states import AttemptState
from domain.money.amounts import ZERO, Millicredits, format_credits_with_unit
from domain.money.pricing import has_mixed_prices
from domain.money.settlement import Bill, DriftKind, decide_settlement
from llamaparse.provider import Provider, ProviderJob
from models.jobs import attempts, records
from models.money import drifts
from models.tables import Attempt, Job

CACHE_HOURS: Final = 48
"""How long the provider serves the same file with the same options for free, according to its docs."""
STOP_POLLING_AFTER: Final = timedelta(days=30)
"""After this, failed requests count towards a drift's limit too: the provider job may be gone for good."""


def read_bill(provider_job: ProviderJob, *, parsed_pages: int | None = None, price_varies: bool = False) -> Bill:
    """Extract the billing facts from a provider job."""
    provider_job = getattr(provider_job, "job", provider_job)  # BRIDGE
    error = provider_job.error
    return Bill(
        provider_job.cost,
        cached=provider_job.cached,
        parsed_pages=parsed_pages,
        price_varies=price_varies,
        failed_before_parsing=error is not None and error.reason in FAILURES_BEFORE_PARSING,
    )


def with_cache_hit(attempt: Attempt, bill: Bill) -> Bill:
    """Correct a bill for cache hits that the provider does not label.

    A borrowed job's usage is what its creator paid. A new job's zero is accepted if we sent the same bytes recently.
    """
    if attempt.borrowed:
        return Bill(ZERO, cached=True)
    if bill.reported == ZERO and bill.parsed_pages and not bill.cached and _may_be_cached(attempt):
        return replace(bill, cached=True)
    return bill


def _may_be_cached(attempt: Attempt) -> bool:
    return attempts.was_sent_before(attempt, timedelta(hours=CACHE_HOURS))


def settle_or_wait(context: Context, attempt: Attempt, bill: Bill) -> None:
    """Settle an ended attempt, or schedule another check if its cost is not known yet.

    Call it in a transaction that has locked the job.
    """
    now, bill = context.clock(), with_cache_hit(attempt, bill)
    since = attempt.submitted_at or attempt.created_at
    prices = context.settings.prices_at(since)
    settled = decide_settlement(
        bill,
        reserved=Millicredits(attempt.estimate),
        page_price=None if attempt.page_price is None else Millicredits(attempt.page_price),
        overdue=now >= since + timedelta(seconds=context.settings.usage_wait_seconds),
        tier_prices=[
            amount + surcharge for amount in prices.tiers.values() for surcharge in (0, prices.high_confidence)
        ],
    )
    if settled is None:
        due_at = context.retry_at(attempt.tries, first_s=1.0)
        attempts.set_attempt(attempt, due_at=due_at, tries=attempt.tries + 1)
        return
    why = f"assumed: {settled.drift}" if settled.assumed and settled.drift else "billed by the provider"
    if bill.cached and bill.reported == ZERO:
        why = "cached result"
    if (
        attempts.settle(attempt, settled.amount, now=now, why=why, assumed=settled.assumed)
        and settled.drift is not None
    ):
        context.events.report_drift(attempt, settled.drift, bill.reported, now=now)


def settle_late(context: Context, job: Job, attempt_ids: Collection[UUID]) -> None:
    """Fetch and settle the cost of attempts that ended before the provider reported it."""
    for attempt in attempts.ended_unsettled(job.job_id):
        if attempt.attempt_id not in attempt_ids:
            continue
        try:
            result = _fetch_cost(context, attempt)
        except ProviderBusy:
            # No request was answered, so do not assume a cost.
            attempts.set_attempt(attempt, due_at=context.retry_at(attempt.tries), tries=attempt.tries + 1)
            continue
        bill = (
            Bill(None, failed_before_parsing=job.reason in FAILURES_BEFORE_PARSING)
            if result is None
            else read_bill(result, parsed_pages=_parsed_pages(job, attempt), price_varies=price_varies(job))
        )
        with records.lock_job(job.job_id):
            settle_or_wait(context, attempts.get_attempt(attempt.attempt_id), bill)


def recheck_drifts(context: Context, job: Job) -> None:
    """Fetch the cost of attempts that were settled at their estimate, and correct those that now have one."""
    now = context.clock()
    for drift in drifts.find_pending_rechecks(job.job_id):
        attempt = attempts.get_attempt(drift.attempt_id)
        try:
            result = _fetch_cost(context, attempt)
        except ProviderBusy:
            result = None
        reported = None if result is None else result.cost
        if reported == ZERO and attempt.state == AttemptState.COMPLETED and not _may_be_cached(attempt):
            reported = None  # parsed pages are not free
        with records.lock_job(job.job_id):
            if reported is not None and attempts.correct(
                attempt, reported, now=now, why="cost reported by the provider"
            ):
                drifts.explain(drift, f"the provider later reported {format_credits_with_unit(reported)}", now=now)
                if reported > attempt.estimate:
                    context.events.report_drift(attempt, DriftKind.OVER_RESERVATION, reported, now=now)
            else:
                drifts.schedule_recheck(
                    drift, now=now, answered=result is not None or now >= drift.at + STOP_POLLING_AFTER
                )


def price_varies(job: Job) -> bool:
    """True if single pages of a job may be billed at another tier than the rest."""
    return has_mixed_prices(job.options)


def _parsed_pages(job: Job, attempt: Attempt) -> int | None:
    return job.parsed_pages if attempt.state == AttemptState.COMPLETED else None


def _fetch_cost(context: Context, attempt: Attempt) -> ProviderJob | None:
    """Fetch an attempt's cost; None if the request fails.

    Raises:
        ProviderBusy: the provider's rate limit, or ours, prevents the request now.
    """
    provider = provider_for(context, attempt)
    if provider is None or attempt.provider_job_id is None:
        return None
    try:
        return provider.get(attempt.provider_job_id, with_cost=True)
    except ProviderBusy:
        raise
    except (Transient, Misconfigured, CallRefused) as error:
        log.warning("could not fetch cost", job_id=str(attempt.job_id), error=str(error))
        return None


def provider_for(context: Context, attempt: Attempt) -> Provider | None:
    """The configured provider, if the attempt was sent to it."""
    provider = context.provider
    if provider is not None:  # BRIDGE
        vars(provider)["private_hosts"] = context.settings.private_hosts
    return provider if provider is not None and provider.base_url == attempt.base_url else None


def cost_of(context: Context, attempt: Attempt, bill: Bill) -> Cost | CostPending:
    """What to settle an ended attempt at, or when to ask again if its cost is not known yet."""
    now, bill = context.clock(), with_cache_hit(attempt, bill)
    since = attempt.submitted_at or attempt.created_at
    prices = context.settings.prices_at(since)
    settled = decide_settlement(
        bill,
        reserved=Millicredits(attempt.estimate),
        page_price=None if attempt.page_price is None else Millicredits(attempt.page_price),
        overdue=now >= since + timedelta(seconds=context.settings.usage_wait_seconds),
        tier_prices=[
            amount + surcharge for amount in prices.tiers.values() for surcharge in (0, prices.high_confidence)
        ],
    )
    if settled is None:
        return CostPending(context.retry_at(attempt.tries, first_s=1.0))
    why = f"assumed: {settled.drift}" if settled.assumed and settled.drift else "billed by the provider"
    if bill.cached and bill.reported == ZERO:
        why = "cached result"
    return Cost(settled.amount, why, settled.assumed, settled.drift, bill.reported)
