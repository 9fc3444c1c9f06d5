"""The one clock: sweeps what is due, and nudges whoever must look at it. Any number of them may run."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from threading import Event
from typing import Final

from actors.admission.budget_alerts import report_thresholds
from actors.context import LEASE, Context, log
from actors.scheduler.retention import apply_retention, remove_leftover_files
from actors.steps.batches import finish_batches
from domain.errors import StoreUnavailable
from domain.job.states import JobState
from llamaparse.router import Engine
from models.jobs.idempotency import delete_expired_keys
from models.jobs.queue import wake_deferred, wake_next
from models.jobs.repeated_calls import delete_expired_calls
from models.jobs.schedule import claim_due, claim_poll_message, claim_waiting_message, has_due_polls, next_due, wake_all
from models.money.budgets import reprice
from models.recovery.checkpoint import next_scan

BATCH: Final = 200
IDLE_S: Final = 0.5
"""The most seconds between sweeps that found nothing; less if something is due before."""
LOOKAHEAD: Final = timedelta(milliseconds=150)
"""Whose slot comes so soon is nudged already: a nudge takes a moment, and the slot is waited for in the worker."""
MIN_PAUSE_S: Final = 0.01
BATCH_POLL_THRESHOLD: Final = 4
"""About so many jobs or more the provider is asked together (`actors.recovery.reconcile`)."""
CLEANUP_INTERVAL_S: Final = 60.0
"""Seconds between two looks for what is kept no longer, or was cut off."""
CLOCK_JUMP: Final = timedelta(seconds=5)
"""By less than that a clock is corrected all the time."""
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)

_ACTOR_BY_STATE: Final[Mapping[str, str]] = {
    JobState.DEFERRED: "check_budget",
    JobState.SUBMITTING: "search_in_doubt",
    JobState.IN_DOUBT: "search_in_doubt",
    JobState.PARSING: "ingest_result",
    JobState.INGESTING: "ingest_result",
}


def sweep(context: Context, limit: int = BATCH, *, ahead: timedelta = timedelta(), waiting: bool = True) -> int:
    """Claim what is due, who is about to be sent `ahead` of its time, and nudge it; answers how much that was.

    Args:
        waiting: whether those that wait to be admitted are looked at too, all with one message.

    Raises:
        StoreUnavailable: the database is away.
    """
    now = context.clock()
    poll_in_batch = has_due_polls(now, BATCH_POLL_THRESHOLD)
    if poll_in_batch and claim_poll_message(now, LEASE):
        context.enqueue("reconcile")
    due = claim_due(now, now + LEASE, limit, ahead=ahead, include_polls=not poll_in_batch)
    for job_id, state, has_file in due.jobs:
        if state == JobState.RECEIVED:
            context.enqueue("check_budget" if has_file else "fetch_source", job_id=job_id)
        elif state == JobState.RESERVED:
            context.enqueue("start_parse" if has_file else "upload_file", job_id=job_id)
        else:
            context.enqueue(_ACTOR_BY_STATE[state], job_id=job_id)
    for job_id in due.settlements:
        context.enqueue("ingest_result", job_id=job_id)
    for delivery_id in due.deliveries:
        context.enqueue("notify", delivery_id=delivery_id)
    for document_id in due.erasures:
        context.enqueue("erase_document", document_id=document_id)
    if waiting and claim_waiting_message(now, LEASE):
        context.enqueue("check_waiting")
    return len(due)


def reprice_budgets(context: Context) -> None:
    """Give limits that were written in dollars the price of today; what waits is looked at if they buy more now.

    Raises:
        StoreUnavailable: the database is away.
    """
    now, settings = context.clock(), context.settings
    if reprice(settings.prices_at(now).usd_per_credit, now=now, zone=settings.budget_timezone):
        wake_deferred(now)


def schedule_reconciliation(context: Context) -> datetime | None:
    """Have the provider's list compared with what is on record, if it is time for that.

    Returns:
        When to look again; None if any time will do.

    Raises:
        StoreUnavailable: the database is away.
    """
    now = context.clock()
    upcoming = next_scan(now, timedelta(seconds=context.settings.doubt_seconds))
    if upcoming is not None and now < upcoming.at:
        return upcoming.at
    if upcoming is not None and claim_poll_message(now, LEASE):
        context.enqueue("reconcile")
    return None


def run_scheduler(context: Context, stop: Event) -> None:
    """Sweep until `stop` is set; a database that is away is waited for."""
    failures, upkeep_at, cleanup_at, retention_at, last_time = 0, _EPOCH, _EPOCH, _EPOCH, _EPOCH
    while not stop.is_set():
        try:
            if context.clock() < last_time - CLOCK_JUMP:
                # Whatever was to be done soon would be done that much later.
                woken = wake_all(context.clock())
                log.warning("system time moved backwards, rescheduling all pending work", woken=woken)
                upkeep_at = cleanup_at = retention_at = _EPOCH
            last_time = context.clock()
            is_upkeep_due = context.clock() >= upkeep_at
            found = sweep(context, ahead=LOOKAHEAD, waiting=is_upkeep_due)
            if is_upkeep_due:
                context.limiter.maintain(local=context.route() is Engine.LOCAL)
                reprice_budgets(context)
                report_thresholds(context)
                finish_batches(context)
                delete_expired_calls(context.clock())
                delete_expired_keys(context.clock())
                upkeep_at = context.after(IDLE_S)
            if context.clock() >= retention_at:
                retention_at = context.after(IDLE_S if apply_retention(context) else CLEANUP_INTERVAL_S)
            if context.clock() >= cleanup_at:
                cleanup_at = context.after(CLEANUP_INTERVAL_S)
                remove_leftover_files(context)
                # After a restore everybody waits for it.
                cleanup_at = min(cleanup_at, schedule_reconciliation(context) or cleanup_at)
                # Whoever made money free, or raised a limit, may have died before it woke those who wait for it.
                wake_next(context.clock())
            pause_s = 0.0 if found else _idle_s(context)
        except StoreUnavailable as error:
            failures += 1
            log.warning("scheduler waiting for the database", error=str(error))
            stop.wait(min(0.5 * 2.0 ** min(failures, 5), 10.0))
            continue
        failures = 0
        stop.wait(pause_s)


def _idle_s(context: Context) -> float:
    """How long nothing is due, in seconds."""
    due_at = next_due()
    remaining_s = IDLE_S if due_at is None else (due_at - LOOKAHEAD - context.clock()).total_seconds()
    if remaining_s < -IDLE_S:
        return IDLE_S  # somebody was nudged about it, and has not come yet
    return min(max(remaining_s, MIN_PAUSE_S), IDLE_S)
