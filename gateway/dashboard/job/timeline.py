"""A job's timeline: messages, state changes, provider calls, ledger entries, events and webhooks."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import groupby
from typing import Final
from uuid import UUID

from domain.job.transitions import CANCELLED_BY
from domain.money.budgets import parse_budget_key
from domain.ratelimit.policy import CallOutcome, EndpointGroup
from domain.reach import Reach
from domain.wire.messages import ACTORS
from gateway.dashboard.money import Formatter
from gateway.dashboard.words.labels import words
from gateway.dashboard.words.reasons import describe_reason
from models.admin.rejected_webhooks import rejections_for_job
from models.jobs.attempts import for_job
from models.jobs.message_log import MessageOutcome, messages_of
from models.jobs.records import history
from models.jobs.visibility import without_hidden_jobs
from models.money.ledger import entries
from models.outbox.deliveries import EVENTS, events_of_job, is_failing
from models.outbox.job_webhooks import urls_of
from models.outbox.receivers import shown_url
from models.ratelimit.call_log import LATE_WEBHOOK, list_calls
from models.service_tables import Permit
from models.tables import Attempt, Delivery, LedgerEntry


@dataclass(frozen=True)
class TimelineEntry:
    """One entry in a job's timeline.

    Args:
        kind: ``message``, ``step``, ``call``, ``money``, ``event`` or ``webhook``.
        initiator: the actor or token that caused it, if recorded.
    """

    at: datetime
    kind: str
    description: str
    initiator: str | None = None


CALL_LABELS: Final = {
    EndpointGroup.UPLOAD: "File upload",
    EndpointGroup.CREATE: "Parse request (billable)",
    EndpointGroup.READ: "Status or result request",
}
MAX_READS_IN_A_ROW: Final = 10
"""More are summed up, except for the last: a job may be polled every two seconds."""
OUTCOME_LABELS: Final[dict[str, str]] = {
    MessageOutcome.DONE: "processed",
    MessageOutcome.POSTPONED: "delayed by the rate limit",
    MessageOutcome.INTERRUPTED: "interrupted because the database or file store was unavailable",
    MessageOutcome.FAILED: "failed",
}
LEDGER_LABELS: Final = {
    "reserve": "reserved in",
    "settle": "settled in",
    "release": "released to",
    "adjust": "adjusted in",
}


def load_timeline(job_id: UUID, formatter: Formatter, *, is_admin: bool, reach: Reach) -> list[TimelineEntry]:
    """Return a job's timeline, oldest first. Only admins see rejected webhooks, since others may have sent them."""
    attempts = for_job(job_id)
    timeline = [*_message_entries(job_id, formatter), *_history_entries(job_id, attempts), *_call_entries(job_id)]
    for attempt in attempts:
        timeline += [_ledger_entry(entry, formatter, reach) for entry in entries(attempt.attempt_id)]
    events = events_of_job(job_id)
    urls = urls_of([event.target for event in events])
    for event in events:
        receiver = "RabbitMQ" if event.target == EVENTS else shown_url(event.tenant, urls[event.target])
        timeline += _delivery_entries(event, receiver)
    if is_admin:
        for row in rejections_for_job(job_id):
            description = f"Webhook rejected: {describe_reason(row.reason)} ({row.reason})"
            timeline.append(TimelineEntry(row.at, "webhook", description))
    timeline = [replace(entry, description=without_hidden_jobs(entry.description, reach)) for entry in timeline]
    return sorted(timeline, key=lambda item: item.at)


def _message_entries(job_id: UUID, formatter: Formatter) -> Iterator[TimelineEntry]:
    queues: dict[str, str] = {name: spec.queue for name, spec in ACTORS.items()}
    for row in messages_of(job_id):
        repeats = f" ({row.times:,} times, last at {formatter.precise_time(row.last_at)})" if row.times > 1 else ""
        # The row may name an actor from another version.
        queue = f", queue {queues[row.actor]}" if row.actor in queues else ""
        outcome = OUTCOME_LABELS.get(row.fate, row.fate)
        description = f"{words(row.actor, 'actor')} ({row.actor}{queue}): {outcome}{repeats}"
        yield TimelineEntry(row.first_at, "message", description)


def _history_entries(job_id: UUID, attempts: Sequence[Attempt]) -> Iterator[TimelineEntry]:
    numbers = {attempt.attempt_id: attempt.number for attempt in attempts}
    for step in history(job_id):
        kind = "state" if step.attempt_id is None else "attempt"
        change = " → ".join(words(state, kind) for state in (step.before, step.after) if state is not None)
        if step.attempt_id is not None:
            change = f"Attempt {numbers.get(step.attempt_id, '?')}, {change}"
        if step.why != f"{CANCELLED_BY}{step.initiator}":  # The state and the initiator already say that.
            change = f"{change}: {step.why}"
        yield TimelineEntry(step.at, "step", change, step.initiator)


def _call_entries(job_id: UUID) -> Iterator[TimelineEntry]:
    for (group, outcome), alike in groupby(list_calls(job_id), key=lambda call: (call.group, call.outcome)):
        timeline = [_call_entry(call) for call in alike]
        if (group, outcome) == (EndpointGroup.READ, CallOutcome.OK) and len(timeline) > MAX_READS_IN_A_ROW:
            summary = f"{CALL_LABELS[EndpointGroup.READ]}: ok ({len(timeline) - 1:,} times)"
            timeline = [replace(timeline[0], description=summary), timeline[-1]]
        yield from timeline


def _call_entry(call: Permit) -> TimelineEntry:
    assert call.used_at is not None
    if call.group == LATE_WEBHOOK:
        return TimelineEntry(call.used_at, "event", f"Webhook received: {call.outcome} (already known)")
    outcome = "no response yet"
    if call.done_at is not None:
        duration_s = (call.done_at - call.used_at).total_seconds()
        outcome = f"{words(call.outcome or 'ok', 'call')} after {duration_s:.2f} s"
    return TimelineEntry(call.used_at, "call", f"{CALL_LABELS[EndpointGroup(call.group)]}: {outcome}")


def _ledger_entry(entry: LedgerEntry, formatter: Formatter, reach: Reach) -> TimelineEntry:
    amount = formatter.priced_at(entry.at).amount(abs(entry.amount))
    budget = parse_budget_key(entry.budget).description
    description = f"{amount.credits} ({amount.usd}) {LEDGER_LABELS[entry.kind]} {budget}, {entry.window_name}"
    may_quote_explanation = entry.kind == "adjust"  # See `DriftNotes`.
    if reach.sees_global_money or not may_quote_explanation:
        description = f"{description}: {entry.why}"
    return TimelineEntry(entry.at, "money", description)


def _delivery_entries(event: Delivery, destination: str) -> Iterator[TimelineEntry]:
    failure = f", and not delivered yet: {event.last_error}" if is_failing(event) else ""
    yield TimelineEntry(event.created_at, "event", f"{event.event_type} queued for {destination}{failure}")
    if event.delivered_at is not None:
        yield TimelineEntry(event.delivered_at, "event", f"{event.event_type} delivered to {destination}")
    elif event.given_up_at is not None:
        yield TimelineEntry(
            event.given_up_at, "event", f"{event.event_type} not delivered to {destination}: {event.last_error}"
        )
