"""Settles attempts at the cost that the provider reports, or at their reservation if it reports none."""

from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from typing import Final

from actors.context import Context, log
from actors.results.provider_cache import is_expected_hit, is_possible_hit
from actors.transitions import apply
from domain.errors import FAILURES_BEFORE_PARSING, Misconfigured, ProviderBusy, ProviderRejected, Transient
from domain.job.events import Cost, CostCorrected, CostPending, CostReported
from domain.job.states import ATTEMPT_FINAL, AttemptState
from domain.money.amounts import ZERO, Millicredits, format_credits_with_unit
from domain.money.budgets import parse_budget_key
from domain.money.pricing import has_mixed_prices
from domain.money.settlement import Bill, decide_settlement, reserved_for_own_pages
from llamaparse.provider import JobStatus, Provider, ProviderJob
from models.jobs import attempts
from models.jobs.snapshot import Snapshot, locked
from models.money import budgets, drifts, ledger
from models.money.price_history import past_prices
from models.tables import Attempt

STOP_POLLING_AFTER: Final = timedelta(days=30)
"""After this, failed requests count towards a drift's limit too: the provider job may be gone for good."""
CONFIRM_ZERO_AFTER: Final = timedelta(seconds=5)
"""A failed or cancelled job's 0 is read again this much later, before it frees a budget: billing may lag."""


def read_bill(provider_job: ProviderJob, *, parsed_pages: int | None = None, price_varies: bool = False) -> Bill:
    """Extract the billing facts from a provider job."""
    error = provider_job.error
    return Bill(
        provider_job.cost,
        cached=provider_job.cached,
        parsed_pages=parsed_pages,
        completed=provider_job.status is JobStatus.COMPLETED,
        price_varies=price_varies,
        failed_before_parsing=error is not None and error.reason in FAILURES_BEFORE_PARSING,
        found_no_content=error is not None and error.reason == "NO_DATA_FOUND_IN_FILE",
    )


def with_cache_hit(attempt: Attempt, bill: Bill) -> Bill:
    """Correct a bill for cache hits that the provider does not label.

    A borrowed job's usage is what its creator paid. A new job's zero is accepted if we made the same request
    recently.
    """
    if attempt.borrowed:
        return Bill(ZERO, cached=True)
    if bill.reported == ZERO and bill.has_pages and not bill.cached and is_expected_hit(attempt):
        return replace(bill, cached=True, cache_inferred=True)
    return bill


def cost_of(context: Context, attempt: Attempt, bill: Bill) -> Cost | CostPending:
    """What to settle an ended attempt at, or when to ask again if its cost is not known yet."""
    now = context.clock()
    bill = with_cache_hit(attempt, bill)
    since = attempt.submitted_at or attempt.created_at
    prices = past_prices(context.settings, since)
    settled = decide_settlement(
        bill,
        reserved=reserved_for_own_pages(attempt.estimate, attempt.page_limit, attempt.page_price),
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
    is_reported_zero = attempt.provider_job_id is not None and settled.amount == ZERO and not settled.assumed
    may_be_corrected = is_reported_zero and not bill.is_certainly_free
    has_just_ended = attempt.state not in ATTEMPT_FINAL
    if may_be_corrected and has_just_ended and not bill.explains_zero and _is_under_a_limit(context, attempt):
        return CostPending(now + CONFIRM_ZERO_AFTER)
    return Cost(settled.amount, why, settled.assumed, settled.drift, bill.reported, may_be_corrected)


def _is_under_a_limit(context: Context, attempt: Attempt) -> bool:
    """True if the attempt has an amount reserved in a budget that has a limit."""
    reservations = ledger.open_reservations(attempt.attempt_id) if attempt.estimate else []
    keys = [parse_budget_key(reservation.budget) for reservation in reservations]
    balances = budgets.find_balances(keys, context.clock(), context.settings.budget_timezone)
    return any(balance.amount is not None for balance in balances)


def settle_late(context: Context, snapshot: Snapshot) -> None:
    """Fetch and settle the cost of attempts that ended before the provider reported it."""
    job = snapshot.job
    for attempt in snapshot.unsettled:
        try:
            provider_job = fetch_cost(context, attempt)
        except ProviderBusy:
            # No request was answered, so do not assume a cost.
            attempts.set_attempt(attempt, due_at=context.retry_at(attempt.tries), tries=attempt.tries + 1)
            continue
        if provider_job is None:
            bill = Bill(None, failed_before_parsing=job.reason in FAILURES_BEFORE_PARSING)
        else:
            # A result that came as one text does not say how many pages were billed.
            pages = None if job.parsed_pages is None else attempt.parsed_pages
            bill = read_bill(provider_job, parsed_pages=pages, price_varies=has_mixed_prices(job.options))
        snapshot = apply(
            context, snapshot, CostReported(attempt_id=attempt.attempt_id, cost=cost_of(context, attempt, bill))
        ).snapshot


def recheck_drifts(context: Context, snapshot: Snapshot) -> None:
    """Fetch the cost of attempts that were settled at their estimate, and correct those that now have one."""
    if snapshot.attempt_count < 2 and all(attempt.state not in ATTEMPT_FINAL for attempt in snapshot.recent):
        return
    for drift in drifts.find_pending_rechecks(snapshot.job.job_id):
        attempt = attempts.get_attempt(drift.attempt_id)
        now = context.clock()
        provider_job = None
        with suppress(ProviderBusy):
            provider_job = fetch_cost(context, attempt)
        cost = None if provider_job is None else provider_job.cost
        if cost == ZERO and attempt.state == AttemptState.COMPLETED and not _is_lasting_hit(context, attempt):
            cost = None  # parsed pages are not free
        with locked(snapshot) as current:
            why = "cost reported by the provider"
            if cost is not None and apply(
                context, current, CostCorrected(attempt_id=attempt.attempt_id, billed=cost, why=why)
            ):
                drifts.explain(drift, f"the provider later reported {format_credits_with_unit(cost)}", now=now)
            else:
                answered = provider_job is not None or now >= drift.at + STOP_POLLING_AFTER
                drifts.schedule_recheck(drift, now=now, answered=answered)


def _is_lasting_hit(context: Context, attempt: Attempt) -> bool:
    """True if a zero for parsed pages can be accepted as a cache hit by now."""
    wait = timedelta(seconds=context.settings.usage_wait_seconds)
    has_lasted = context.clock() >= (attempt.submitted_at or attempt.created_at) + wait
    return is_possible_hit(attempt) if has_lasted else is_expected_hit(attempt)


def fetch_cost(context: Context, attempt: Attempt) -> ProviderJob | None:
    """Fetch an attempt's cost; None if the request fails. Raises `ProviderBusy` if a rate limit prevents it."""
    provider = provider_for(context, attempt)
    if provider is None or attempt.provider_job_id is None:
        return None
    try:
        return provider.get(attempt.provider_job_id, with_cost=True)
    except ProviderBusy:
        raise
    except (Transient, Misconfigured, ProviderRejected) as error:
        log.warning("could not fetch cost", job_id=str(attempt.job_id), error=str(error))
        return None


def provider_for(context: Context, attempt: Attempt) -> Provider | None:
    """The configured provider, if the attempt was sent to it."""
    provider = context.provider
    return provider if provider is not None and provider.base_url == attempt.base_url else None
