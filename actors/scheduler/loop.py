"""The scheduler: enqueues work that is due and runs periodic upkeep. Any number of schedulers may run at once."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from threading import Event
from typing import Final

from actors.admission.budget_alerts import report_thresholds
from actors.context import Context, log
from actors.steps.batches import finish_batches
from domain.errors import StoreUnavailable
from domain.job.engines import Engine
from domain.job.follow_ups import FollowUpKind
from domain.job.states import JobState
from domain.wire.messages import ActorName, Message
from models.jobs.idempotency import delete_expired_keys
from models.jobs.queue import wake_deferred, wake_next
from models.jobs.schedule import Due, claim_due, has_due_polls, next_due, next_waiting_due, wake_all
from models.jobs.unsent import resend_soon
from models.leases import ADMISSION_ENQUEUED, LEASE, RECONCILE_ENQUEUED, SCAN_REQUESTED
from models.money.dollar_limits import apply_current_rate
from models.recovery.checkpoint import next_scan
from models.storage.usage import merge_changes

BATCH: Final = 200
IDLE_S: Final = 0.5
"""Maximum pause between sweeps, in seconds."""
LOOKAHEAD: Final = timedelta(milliseconds=150)
"""Reserved jobs are enqueued this early: delivery takes a moment, and the worker waits for the permit."""
MIN_PAUSE_S: Final = 0.01
BATCH_POLL_THRESHOLD: Final = 4
"""From this many due polls on, one list call replaces them (`reconcile`)."""
BATCH_POLL_THRESHOLD_WITHOUT_WEBHOOKS: Final = 2
"""Most of these polls find no result, so a list call rarely has to be followed by a fetch."""
CLEANUP_INTERVAL_S: Final = 60.0
"""Seconds between passes of the less frequent upkeep."""
CLOCK_JUMP: Final = timedelta(seconds=5)
"""Smaller backward steps are routine clock corrections."""
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)

_ACTOR_BY_STATE: Final[Mapping[JobState, ActorName]] = {
    JobState.DEFERRED: "check_budget",
    JobState.SUBMITTING: "search_in_doubt",
    JobState.IN_DOUBT: "search_in_doubt",
    JobState.PARSING: "ingest_result",
    JobState.INGESTING: "ingest_result",
}
_ACTOR_BY_FOLLOW_UP: Final[Mapping[str, ActorName]] = {
    FollowUpKind.MISSING_FILES: "fetch_missing_files",
    FollowUpKind.ZERO_COST: "recheck_zero_costs",
    FollowUpKind.VERSIONS: "review_versions",
}


def sweep(context: Context, limit: int = BATCH, *, ahead: timedelta = timedelta(), waiting: bool = True) -> int:
    """Claim and enqueue due work, and return how many items were claimed, or 0 if the broker took no message.

    Args:
        ahead: how early reserved jobs are claimed.
        waiting: whether to enqueue the single message that covers all jobs waiting for admission.
    """
    now = context.clock()
    context.backlog.sample(now)
    has_webhooks = context.settings.public_url is not None
    poll_in_batch = has_due_polls(now, BATCH_POLL_THRESHOLD if has_webhooks else BATCH_POLL_THRESHOLD_WITHOUT_WEBHOOKS)
    if poll_in_batch:
        _enqueue_reconcile(context, now)
    due = claim_due(now, now + LEASE, limit, ahead=ahead, include_polls=not poll_in_batch)
    is_stuck = _send(context, list(_messages_for(due, now))) == len(due)
    first_waiting = next_waiting_due() if waiting else None
    if first_waiting is not None and first_waiting <= now and ADMISSION_ENQUEUED.acquire(now):
        _send(context, [Message.for_actor("check_waiting", now)])
    return 0 if is_stuck else len(due)


def _messages_for(due: Due, now: datetime) -> Iterator[Message]:
    for job_id, state, has_file in due.jobs:
        if state == JobState.RECEIVED:
            yield Message.for_actor("check_budget" if has_file else "fetch_source", now, job_id=job_id)
        elif state == JobState.RESERVED:
            yield Message.for_actor("start_parse" if has_file else "upload_file", now, job_id=job_id)
        else:
            yield Message.for_actor(_ACTOR_BY_STATE[state], now, job_id=job_id)
    for job_id in due.settlements:
        yield Message.for_actor("ingest_result", now, job_id=job_id)
    for delivery_id in due.deliveries:
        yield Message.for_actor("notify", now, delivery_id=delivery_id)
    for document_id in due.erasures:
        yield Message.for_actor("erase_document", now, document_id=document_id)
    for job_id, kind in due.follow_ups:
        yield Message.for_actor(_ACTOR_BY_FOLLOW_UP[kind], now, job_id=job_id)


def _enqueue_reconcile(context: Context, now: datetime) -> None:
    if RECONCILE_ENQUEUED.acquire(now):
        _send(context, [Message.for_actor("reconcile", now)])


def _send(context: Context, messages: Sequence[Message]) -> int:
    """Send messages, and return how many the broker did not take. Their work is due again soon.

    After a failure, the queue's other messages are not tried, because each could take a whole timeout.
    """
    errors: dict[str, str] = {}
    unsent = []
    for message in messages:
        if message.queue_name in errors:
            unsent.append(message)
        elif context.backlog.should_send(message, context.clock()):
            try:
                context.send(message)
            except StoreUnavailable as error:
                context.backlog.forget(message)
                errors[message.queue_name] = str(error)
                unsent.append(message)
    if unsent:
        log.warning("could not enqueue messages, the scheduler will retry", messages=len(unsent), errors=errors)
        resend_soon(unsent, context.clock())
    return len(unsent)


def reprice_budgets(context: Context) -> None:
    """Apply today's price to budgets set in dollars, and wake deferred jobs if a limit grew."""
    now = context.clock()
    if apply_current_rate(context.settings, now):
        wake_deferred(now)


def schedule_reconciliation(context: Context) -> datetime | None:
    """Enqueue a reconciliation if one is due. Return when the next one is due, if that is known."""
    now = context.clock()
    upcoming = next_scan(now, timedelta(seconds=context.settings.doubt_seconds))
    if upcoming is None:
        return None
    if now < upcoming.at:
        return upcoming.at
    if not SCAN_REQUESTED.acquire(now):
        SCAN_REQUESTED.renew(now)
    _enqueue_reconcile(context, now)
    return None


def run_scheduler(context: Context, stop: Event) -> None:
    """Sweep until `stop` is set, waiting out database outages."""
    failures = 0
    upkeep_at = _EPOCH
    cleanup_at = _EPOCH
    last_time = _EPOCH
    while not stop.is_set():
        try:
            if context.clock() < last_time - CLOCK_JUMP:
                # Otherwise all pending work would be delayed by the size of the jump.
                woken = wake_all(context.clock())
                log.warning("system time moved backwards, rescheduling all pending work", woken=woken)
                upkeep_at = cleanup_at = _EPOCH
            last_time = context.clock()
            is_upkeep_due = context.clock() >= upkeep_at
            found = sweep(context, ahead=LOOKAHEAD, waiting=is_upkeep_due)
            if is_upkeep_due:
                context.limiter.maintain(local=context.engine_in_mode() is Engine.LOCAL)
                reprice_budgets(context)
                report_thresholds(context)
                finish_batches(context)
                delete_expired_keys(context.clock())
                upkeep_at = context.after(IDLE_S)
            if context.clock() >= cleanup_at:
                cleanup_at = context.after(CLEANUP_INTERVAL_S)
                merge_changes()
                # After a database restore, all jobs wait for the reconciliation.
                cleanup_at = min(cleanup_at, schedule_reconciliation(context) or cleanup_at)
                # A process may have died between releasing budget and waking the jobs that wait for it.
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
    """Return the seconds to sleep before the next sweep."""
    due_at = next_due()
    remaining_s = IDLE_S if due_at is None else (due_at - LOOKAHEAD - context.clock()).total_seconds()
    if remaining_s < -IDLE_S:
        return IDLE_S  # already enqueued, but no worker has taken it yet
    return min(max(remaining_s, MIN_PAUSE_S), IDLE_S)
