"""The only writer of job state, attempt state and history.

`apply` asks `domain.job.transitions` what an event changes, and writes that together with its ledger entries and
outbox events. The write is a compare-and-set on the job's version, which covers its attempts too. If another process
came first, the job is read again and the event is decided again, so callers need no lock and may pass an old snapshot.
"""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from uuid import UUID, uuid4

from peewee import IntegrityError

from domain.errors import ParsegateError
from domain.job import events
from domain.job.change import Change, HistoryEntry, Posting
from domain.job.states import JobState
from domain.job.transitions import REFUSED_PROBE, decide
from domain.money.budgets import applicable_budgets
from domain.settings import Mode, Settings
from models.db.database import Base, database, savepoint, transaction
from models.db.rows import build_row, columns_of, fields_of
from models.db.write_batch import Write, insert, insert_once, update, upsert, write_batch
from models.jobs import follow_ups, queue
from models.jobs.queue_ranks import first_rank, take_rank
from models.jobs.snapshot import Snapshot, get_snapshot
from models.money import direct_bills, ledger
from models.outbox import job_events, job_webhooks
from models.outbox.service_events import ServiceEvents
from models.tables import Attempt, Delivery, Document, History, Job, Result, SentFile

MAX_WHY_LENGTH: Final = 1000


@dataclass(frozen=True)
class Environment:
    """What a transition needs besides the job.

    Events that publish need the installation's id, `instance`; `exchange` says whether there is an events exchange.
    Events that reserve need `settings`. `deliver` gets each new outbox delivery, which then is due only at
    `deliveries_due_at`; without it, the scheduler sends them. A job reports a saving only if the event that completes
    it has `settings` and `mode_of`.
    """

    now: datetime
    instance: str | None = None
    exchange: bool = False
    settings: Settings | None = None
    deliver: Callable[[Delivery], None] | None = None
    deliveries_due_at: datetime | None = None
    mode_of: Callable[[Job], Mode] | None = None


@dataclass(frozen=True)
class Outcome:
    """The job after an event. True if the event was applied; if not, it was stale or a budget refused it."""

    snapshot: Snapshot
    change: Change | None = None
    refusal: ledger.Refusal | None = None

    def __bool__(self) -> bool:
        return self.change is not None

    @property
    def applied(self) -> Snapshot | None:
        """The job, or None if the event was not applied."""
        return self.snapshot if self else None


class NoBudget(ParsegateError):
    """A budget refused a reservation, and the transaction must be rolled back."""

    def __init__(self, refusal: ledger.Refusal) -> None:
        super().__init__(f"No room in {refusal.key}.")
        self.refusal = refusal


def create_job(
    document: Document, columns: Mapping[str, Any], *, initiator: str, why: str, now: datetime, due_at: datetime
) -> Job:
    """Add a job in the state `received`. `columns` are those that its submission determines."""
    job, writes = _new_job(document, columns, initiator=initiator, why=why, now=now, due_at=due_at)
    write_batch(writes)
    return job


def create_first_job(
    document_columns: Mapping[str, Any], columns: Mapping[str, Any], *, initiator: str, now: datetime, due_at: datetime
) -> Job | None:
    """Add a document together with its job, atomically. Returns None if a document with this id exists."""
    document = build_row(Document, _with_defaults(Document, document_columns))
    job, writes = _new_job(document, columns, initiator=initiator, why="submitted", now=now, due_at=due_at)
    return job if write_batch([insert_once(Document, columns_of(document)), *writes]) else None


def _new_job(
    document: Document, columns: Mapping[str, Any], *, initiator: str, why: str, now: datetime, due_at: datetime
) -> tuple[Job, list[Write]]:
    row = {"job_id": uuid4(), "document": document.document_id, "created_at": now, "updated_at": now, **columns}
    row = _with_defaults(Job, row | {"state": JobState.RECEIVED, "due_at": due_at})
    entry = HistoryEntry(None, None, JobState.RECEIVED, initiator, why)
    return build_row(Job, row, document=document), [insert(Job, row), _insert_history(row["job_id"], [entry], now)]


def apply(target: Snapshot | UUID, event: events.Event, environment: Environment, *, abort: bool = False) -> Outcome:
    """Apply an event to a job, atomically, and return its current snapshot. It may be part of a larger transaction.

    With `abort`, a refused reservation raises `NoBudget` and fails the caller's transaction, which saves a savepoint.
    Raises `NotFound` if there is no such job.
    """
    snapshot = get_snapshot(target) if isinstance(target, UUID) else target
    while True:
        change = decide(snapshot, event, environment.now)
        if change is None and snapshot is not target:
            return Outcome(snapshot)
        if change is not None:
            try:
                with _scope(snapshot, change, abort=abort):
                    written = _write(snapshot, change, environment)
            except NoBudget as error:
                if abort:
                    raise
                return Outcome(snapshot, refusal=error.refusal)
            except IntegrityError:
                if not isinstance(event, events.Adopted) or event.reservation is None:
                    raise
                return Outcome(snapshot)  # Another job has just adopted the same attempt.
            if written is not None:
                return Outcome(written, change)
        snapshot = get_snapshot(snapshot.job.job_id)


def _scope(snapshot: Snapshot, change: Change, *, abort: bool) -> AbstractContextManager[None]:
    """The cheapest way to make a change atomic. One that touches only the job's own rows is a single statement."""
    may_be_refused = any(posting.kind in {"reserve", "renew"} for posting in change.postings)
    if may_be_refused and not abort and database.transaction_depth():
        return savepoint()
    effects = (change.postings, change.drifts, change.publishes, change.wakes_queue, change.wakes_duplicates)
    if any(effects) or "cost" in change.job or change.follow_ups or change.next_check or snapshot.job.has_webhooks:
        return transaction()
    return nullcontext()


def _write(before: Snapshot, change: Change, environment: Environment) -> Snapshot | None:
    """Write a change, or return None if the job has changed since `before`."""
    job = before.job
    now = environment.now
    change.job["version"] = job.version + 1
    if change.queue is not None:
        change.job["queue_rank"] = first_rank(job) if change.queue == "front" else take_rank(job)
    after = _changed(before, change)
    if not write_batch(_row_writes(before, change, after)):
        return None
    if any(entry.code == REFUSED_PROBE for entry in change.history):
        _delete_previous_probe(job.job_id)
    if change.wakes_duplicates:
        # A statement of its own, which sees a duplicate that began to wait while the one above waited for its lock.
        write_batch([update(Job, {"due_at": now, "leader_job_id": None}, leader_job_id=job.job_id)])
    for kind in change.follow_ups:
        follow_ups.start(job.job_id, kind, now)
    if change.next_check is not None:
        follow_ups.schedule_next(job.job_id, change.next_check)
    _record_direct_bill(job, after.job, environment)
    _publish(after, change, environment)
    if change.wakes_queue:
        queue.wake_next(now)
    # Last, because every job needs the same budget rows, and they stay locked until the commit.
    for posting in change.postings:
        _post(after.job, posting, environment)
    return after


def _changed(before: Snapshot, change: Change) -> Snapshot:
    document = build_row(Document, columns_of(before.job.document) | change.document)
    job = build_row(Job, columns_of(before.job) | change.job, document=document)
    attempts = {attempt.attempt_id: columns_of(attempt) for attempt in before.recent}
    for attempt_id, columns in change.attempts.items():
        if _is_new(columns):
            row = _with_defaults(Attempt, {"attempt_id": attempt_id, "job": job.job_id})
        else:
            row = columns_of(before.get(attempt_id))
        attempts[attempt_id] = row | columns
    rows = sorted(attempts.values(), key=lambda row: row["number"])
    return Snapshot(job, tuple(build_row(Attempt, row, job=job) for row in rows))


def _is_new(attempt_columns: Mapping[str, Any]) -> bool:
    """Whether the columns are those of a new attempt. Only a new attempt is given a number."""
    return "number" in attempt_columns


def _row_writes(before: Snapshot, change: Change, after: Snapshot) -> list[Write]:
    """One write per row. The job comes first: it is the compare-and-set, and its lock guards the other rows."""
    job = before.job
    # The state is compared too, in case it was changed by hand without a new version.
    writes = [update(Job, change.job, job_id=job.job_id, version=job.version, state=job.state)]
    if change.document:
        writes.append(update(Document, change.document, document_id=job.document_id))
    for attempt in after.recent:
        if (columns := change.attempts.get(attempt.attempt_id)) is None:
            continue
        if _is_new(columns):
            writes.append(insert(Attempt, columns_of(attempt)))
        else:
            writes.append(update(Attempt, columns, attempt_id=attempt.attempt_id))
    if change.sent_at is not None:
        writes.append(_record_upload(after.job, change.sent_at))
    if change.result:
        writes.append(insert(Result, {"job": job.job_id, **change.result}))
    if change.history:
        writes.append(_insert_history(job.job_id, change.history, change.now))
    return writes


def _record_upload(job: Job, at: datetime) -> Write:
    row = {"job": job.job_id, "sha256": job.document.raw_sha256, "sent_at": at, "last_sent_at": at}
    return upsert(SentFile, row, updates="last_sent_at")


def _insert_history(job_id: UUID, entries: list[HistoryEntry], now: datetime) -> Write:
    rows = (entry._asdict() | {"why": entry.why[:MAX_WHY_LENGTH], "job_id": job_id, "at": now} for entry in entries)
    return insert(History, *rows)


def _delete_previous_probe(job_id: UUID) -> None:
    """Keep only the latest refused probe in a job's history, so that it does not grow while there are no credits.

    A probe leads from `deferred` back to `deferred`, so this leaves no gap. Its attempt and ledger entries stay.
    """
    is_transition = (History.job_id == job_id) & (History.before.is_null() | (History.before != History.after))
    query = History.select().where(is_transition, History.after == JobState.DEFERRED)
    match list(query.order_by(History.history_id.desc()).limit(3)):
        case [_latest, end, start] if end.code == REFUSED_PROBE:
            is_of_probe = (History.history_id > start.history_id) & (History.history_id <= end.history_id)
            History.delete().where(is_transition, is_of_probe).execute()


def _with_defaults(model: type[Base], columns: Mapping[str, Any]) -> dict[str, Any]:
    return {name: field.default for name, field in fields_of(model).items()} | dict(columns)


def _record_direct_bill(before: Job, after: Job, environment: Environment) -> None:
    settings = environment.settings
    mode_of = environment.mode_of
    has_completed = after.state == JobState.COMPLETED and before.state != JobState.COMPLETED
    prices = None
    # In local mode, the caller did not want the provider's result.
    if has_completed and settings is not None and mode_of is not None and mode_of(after) is not Mode.LOCAL:
        prices = settings.prices_at(after.created_at)
    if prices is not None or after.cost != before.cost:
        direct_bills.record_job(after, cost_change=after.cost - before.cost, prices=prices, now=environment.now)


def _publish(after: Snapshot, change: Change, environment: Environment) -> None:
    instance = environment.instance
    exchange = environment.exchange
    now = environment.now
    due_at = environment.deliveries_due_at
    deliveries: list[Delivery] = []
    for drift in change.drifts:
        assert instance is not None
        attempt = after.get(drift.attempt_id)
        reporter = ServiceEvents(instance, exchange=exchange)
        reporter.report_drift(attempt, drift.kind, drift.billed, now=now, explanation=drift.explanation)
    if change.publishes is not None:
        assert instance is not None
        deliveries += job_events.add_event(
            after, change.publishes, instance=instance, exchange=exchange, now=now, due_at=due_at
        )
    if "state" in change.job:
        deliveries += job_webhooks.add_state_event(after.job, now, due_at=due_at)
    if environment.deliver is not None:
        for delivery in deliveries:
            environment.deliver(delivery)


def _post(job: Job, posting: Posting, environment: Environment) -> None:
    kind, attempt_id, why, amount = posting
    now = environment.now
    if kind == "settle":
        ledger.settle(attempt_id, amount, now=now, why=why)
    elif kind == "release":
        ledger.release(attempt_id, now=now, why=why)
    elif kind == "adjust":
        ledger.adjust(attempt_id, amount, now=now, why=why)
    else:
        assert environment.settings is not None
        zone = environment.settings.budget_timezone
        price = environment.settings.prices_at(now).usd_per_credit
        if kind == "renew":
            refusal = ledger.move(attempt_id, amount, now=now, zone=zone, usd_per_credit=price)
        else:
            keys = applicable_budgets(job.tenant, job.document.given_user_id, job.token)
            refusal = ledger.reserve(attempt_id, amount, keys, now=now, zone=zone, why=why, usd_per_credit=price)
        if refusal is not None:
            raise NoBudget(refusal)
