"""A job's whole story: each message, step, call to the provider, entry in the books, event and webhook, in order."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final
from uuid import UUID

from domain.config.servers import without_query
from domain.money.budgets import parse_budget_key
from domain.ratelimit.policy import Route
from domain.wire.messages import ACTORS
from gateway.dashboard.money import Writer
from models.admin.rejected_webhooks import rejected_for
from models.jobs.attempts import attempts_of
from models.jobs.message_log import Fate, messages_of
from models.jobs.records import history
from models.money.ledger import entries
from models.outbox.deliveries import EVENTS, events_of_job
from models.outbox.job_webhooks import urls_of
from models.ratelimit.call_log import LATE, calls_for
from models.tables import Attempt, Delivery, LedgerEntry


@dataclass(frozen=True)
class Moment:
    """Something that happened to a job.

    Args:
        kind: ``message``, ``step``, ``call``, ``money``, ``event`` or ``webhook``.
        who: whose doing it was; None where that is plain.
    """

    at: datetime
    kind: str
    words: str
    who: str | None = None


CALLS: Final = {
    Route.UPLOAD: "File upload",
    Route.CREATE: "Parse request (billable)",
    Route.READ: "Status or result request",
}
FATES: Final[dict[str, str]] = {
    Fate.DONE: "processed",
    Fate.PUT_OFF: "delayed by the rate limit",
    Fate.INTERRUPTED: "interrupted because the database or file store was unavailable",
    Fate.FAILED: "failed",
}
KINDS: Final = {
    "reserve": "reserved in",
    "settle": "settled in",
    "release": "released to",
    "adjust": "adjusted in",
}


def story_of(job_id: UUID, writer: Writer, *, is_admin: bool) -> list[Moment]:
    """All that is known of a job, oldest first.

    Args:
        is_admin: others are not told why a webhook was refused: they may have sent it.

    Raises:
        StoreUnavailable: the database is away.
    """
    attempts = attempts_of(job_id)
    found = [*_messages(job_id, writer), *_steps(job_id, attempts), *_calls(job_id)]
    for attempt in attempts:
        found += [_money(entry, writer) for entry in entries(attempt.attempt_id)]
    events = events_of_job(job_id)
    urls = urls_of([event.target for event in events])
    for event in events:
        found += _event(event, "RabbitMQ" if event.target == EVENTS else without_query(urls[event.target]))
    if is_admin:
        found += [Moment(row.at, "webhook", f"Webhook rejected: {row.reason}") for row in rejected_for(job_id)]
    return sorted(found, key=lambda moment: moment.at)


def _messages(job_id: UUID, writer: Writer) -> Iterator[Moment]:
    for row in messages_of(job_id):
        again = f" ({row.times:,} times, last at {writer.second(row.last_at)})" if row.times > 1 else ""
        # A row may be another version's.
        queue = f" (queue {ACTORS[row.actor].queue})" if row.actor in ACTORS else ""
        yield Moment(row.first_at, "message", f"{row.actor}{queue} {FATES.get(row.fate, row.fate)}{again}")


def _steps(job_id: UUID, attempts: Sequence[Attempt]) -> Iterator[Moment]:
    numbers = {attempt.attempt_id: attempt.number for attempt in attempts}
    for step in history(job_id):
        whose = "" if step.attempt_id is None else f"attempt {numbers.get(step.attempt_id, '?')} "
        change = f"{whose}{step.after}" if step.before is None else f"{whose}{step.before} → {step.after}"
        yield Moment(step.at, "step", f"{change[:1].upper()}{change[1:]}: {step.why}", step.who)


def _calls(job_id: UUID) -> Iterator[Moment]:
    for call in calls_for(job_id):
        assert call.used_at is not None
        if call.route == LATE:
            yield Moment(call.used_at, "event", f"Webhook received: {call.outcome} (already known)")
            continue
        ended = "no response yet"
        if call.done_at is not None:
            ended = f"{call.outcome or 'ok'} after {(call.done_at - call.used_at).total_seconds():.2f} s"
        yield Moment(call.used_at, "call", f"{CALLS[Route(call.route)]}: {ended}")


def _money(entry: LedgerEntry, writer: Writer) -> Moment:
    amount, budget = writer.amount(abs(entry.amount)), parse_budget_key(entry.budget).words
    words = f"{amount.credits} ({amount.usd}) {KINDS[entry.kind]} {budget}, {entry.window_name}"
    return Moment(entry.at, "money", f"{words}: {entry.why}")


def _event(event: Delivery, where: str) -> Iterator[Moment]:
    yield Moment(event.created_at, "event", f"{event.event_type} queued for {where}")
    if event.delivered_at is not None:
        yield Moment(event.delivered_at, "event", f"{event.event_type} delivered to {where}")
    elif event.given_up_at is not None:
        yield Moment(event.given_up_at, "event", f"{event.event_type} not delivered to {where}: {event.last_error}")
