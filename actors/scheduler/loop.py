"""The one clock: sweeps what is due, and nudges whoever must look at it. Any number of them may run."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from threading import Event
from typing import Final

from actors.admission.budget_alerts import tell_thresholds
from actors.context import LEASE, Services, log
from actors.scheduler.retention import apply_retention, tidy_store
from actors.steps.batches import finish_batches
from domain.errors import StoreUnavailable
from domain.job.states import JobState
from llamaparse.router import Way
from models.jobs.idempotency import forget_keys
from models.jobs.queue import wake_deferred, wake_next
from models.jobs.repeated_calls import forget_calls
from models.jobs.schedule import are_asking, claim_asking_nudge, claim_due, claim_waiting_nudge, next_due, wake_all
from models.money.budgets import reprice
from models.recovery.checkpoint import next_round

BATCH: Final = 200
IDLE_S: Final = 0.5
"""The most seconds between sweeps that found nothing; less if something is due before."""
AHEAD: Final = timedelta(milliseconds=150)
"""Whose slot comes so soon is nudged already: a nudge takes a moment, and the slot is waited for in the worker."""
LEAST_PAUSE_S: Final = 0.01
TOGETHER: Final = 4
"""About so many jobs or more the provider is asked together (`actors.recovery.reconcile`)."""
AGE_S: Final = 60.0
"""Seconds between two looks for what is kept no longer, or was cut off."""
SET_BACK: Final = timedelta(seconds=5)
"""By less than that a clock is corrected all the time."""
_EVER: Final = datetime(1970, 1, 1, tzinfo=UTC)

_NUDGES: Final[Mapping[str, str]] = {
    JobState.DEFERRED: "check_budget",
    JobState.SUBMITTING: "search_in_doubt",
    JobState.IN_DOUBT: "search_in_doubt",
    JobState.PARSING: "ingest_result",
    JobState.INGESTING: "ingest_result",
}


def sweep(services: Services, limit: int = BATCH, *, ahead: timedelta = timedelta(), waiting: bool = True) -> int:
    """Claim what is due, who is about to be sent `ahead` of its time, and nudge it; answers how much that was.

    Args:
        waiting: whether those that wait to be admitted are looked at too, all with one message.

    Raises:
        StoreUnavailable: the database is away.
    """
    now = services.clock()
    together = are_asking(now, TOGETHER)
    if together and claim_asking_nudge(now, LEASE):
        services.nudge("reconcile")
    due = claim_due(now, now + LEASE, limit, ahead=ahead, asking=not together)
    for job_id, state, has_file in due.jobs:
        if state == JobState.RECEIVED:
            services.nudge("check_budget" if has_file else "fetch_source", job_id=job_id)
        elif state == JobState.RESERVED:
            services.nudge("start_parse" if has_file else "upload_file", job_id=job_id)
        else:
            services.nudge(_NUDGES[state], job_id=job_id)
    for job_id in due.settlements:
        services.nudge("ingest_result", job_id=job_id)
    for delivery_id in due.deliveries:
        services.nudge("notify", delivery_id=delivery_id)
    for document_id in due.erasures:
        services.nudge("erase_document", document_id=document_id)
    if waiting and claim_waiting_nudge(now, LEASE):
        services.nudge("check_waiting")
    return len(due)


def reprice_budgets(services: Services) -> None:
    """Give limits that were written in dollars the price of today; what waits is looked at if they buy more now.

    Raises:
        StoreUnavailable: the database is away.
    """
    now, settings = services.clock(), services.settings
    if reprice(settings.prices_at(now).usd_per_credit, now=now, zone=settings.budget_timezone):
        wake_deferred(now)


def look_round(services: Services) -> datetime | None:
    """Have the provider's list compared with what is on record, if it is time for that.

    Returns:
        When to look again; None if any time will do.

    Raises:
        StoreUnavailable: the database is away.
    """
    now = services.clock()
    coming = next_round(now, timedelta(seconds=services.settings.doubt_seconds))
    if coming is not None and now < coming.at:
        return coming.at
    if coming is not None and claim_asking_nudge(now, LEASE):
        services.nudge("reconcile")
    return None


def run_clock(services: Services, stop: Event) -> None:
    """Sweep until `stop` is set; a database that is away is waited for."""
    trouble, tidy_at, age_at, keep_at, seen = 0, _EVER, _EVER, _EVER, _EVER
    while not stop.is_set():
        try:
            if services.clock() < seen - SET_BACK:
                # Whatever was to be done soon would be done that much later.
                woken = wake_all(services.clock())
                log.warning("system time moved backwards, rescheduling all pending work", woken=woken)
                tidy_at = age_at = keep_at = _EVER
            seen = services.clock()
            is_time = services.clock() >= tidy_at
            found = sweep(services, ahead=AHEAD, waiting=is_time)
            if is_time:
                services.pacer.tidy(local=services.route() is Way.LOCAL)
                reprice_budgets(services)
                tell_thresholds(services)
                finish_batches(services)
                forget_calls(services.clock())
                forget_keys(services.clock())
                tidy_at = services.after(IDLE_S)
            if services.clock() >= keep_at:
                keep_at = services.after(IDLE_S if apply_retention(services) else AGE_S)
            if services.clock() >= age_at:
                age_at = services.after(AGE_S)
                tidy_store(services)
                # After a restore everybody waits for it.
                age_at = min(age_at, look_round(services) or age_at)
                # Whoever made money free, or raised a limit, may have died before it woke those who wait for it.
                wake_next(services.clock())
            pause_s = 0.0 if found else _idle_s(services)
        except StoreUnavailable as error:
            trouble += 1
            log.warning("scheduler waiting for the database", error=str(error))
            stop.wait(min(0.5 * 2.0 ** min(trouble, 5), 10.0))
            continue
        trouble = 0
        stop.wait(pause_s)


def _idle_s(services: Services) -> float:
    """How long nothing is due, in seconds."""
    due_at = next_due()
    left_s = IDLE_S if due_at is None else (due_at - AHEAD - services.clock()).total_seconds()
    if left_s < -IDLE_S:
        return IDLE_S  # somebody was nudged about it, and has not come yet
    return min(max(left_s, LEAST_PAUSE_S), IDLE_S)
