"""The input and output of a transition: a job's snapshot, and the change to make to it."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal, NamedTuple, Protocol, Unpack
from uuid import UUID

from domain.job.columns import AttemptColumns, DocumentColumns, JobColumns, ResultColumns
from domain.job.follow_ups import FollowUpKind
from domain.job.rows import AttemptRow, JobRow
from domain.job.states import (
    ATTEMPT_FINAL,
    ATTEMPT_TRANSITIONS,
    FINAL,
    WAITING,
    AttemptState,
    JobState,
    can_transition,
)
from domain.money.amounts import ZERO, Millicredits
from domain.money.settlement import DriftKind
from domain.wire.events import EventType

PostingKind = Literal["reserve", "renew", "settle", "release", "adjust"]


class Snapshot(Protocol):
    """A job with its document, and its attempts, oldest first."""

    @property
    def job(self) -> JobRow: ...

    @property
    def attempts(self) -> Sequence[AttemptRow]: ...

    @property
    def recent(self) -> Sequence[AttemptRow]:
        """`attempts` without earlier ranges that are stored and settled, and much cheaper. It has the last attempt."""


def find_attempt(snapshot: Snapshot, matches: Callable[[AttemptRow], bool]) -> AttemptRow | None:
    """An attempt that matches. Earlier ranges are read only if no recent attempt does."""
    return next(filter(matches, snapshot.recent), None) or next(filter(matches, snapshot.attempts), None)


class Stale(Exception):
    """The event does not apply to the job as it is now: it is a duplicate, or another event came first."""


class HistoryEntry(NamedTuple):
    """A transition of an attempt, or of the job if `attempt_id` is None."""

    attempt_id: UUID | None
    before: JobState | AttemptState | None
    after: JobState | AttemptState
    initiator: str
    why: str
    code: str | None = None


class Posting(NamedTuple):
    """A ledger operation on all budgets of an attempt. `why` cannot be erased, so it must never quote an error."""

    kind: PostingKind
    attempt_id: UUID
    why: str = ""
    amount: Millicredits = ZERO


class Drift(NamedTuple):
    """A billing discrepancy to report."""

    attempt_id: UUID
    kind: DriftKind
    billed: Millicredits | None
    explanation: str | None = None


class NextCheck(NamedTuple):
    """When the follow-up that began at `started_at` runs again. It ends if `due_at` is None."""

    kind: FollowUpKind
    started_at: datetime
    due_at: datetime | None


@dataclass
class Change:
    """Everything that one event changes, to be written in one transaction.

    `job`, `document`, `attempts` and `result` hold columns to write; attempts that the snapshot lacks are new.
    `queue` puts the job at an end of the admission queue, and `wakes_queue` starts an admission pass.
    `sent_at` records an upload of the job's file to the provider.
    """

    snapshot: Snapshot
    now: datetime
    job: JobColumns = field(default_factory=JobColumns)
    document: DocumentColumns = field(default_factory=DocumentColumns)
    attempts: dict[UUID, AttemptColumns] = field(default_factory=dict)
    result: ResultColumns = field(default_factory=ResultColumns)
    sent_at: datetime | None = None
    history: list[HistoryEntry] = field(default_factory=list)
    postings: list[Posting] = field(default_factory=list)
    drifts: list[Drift] = field(default_factory=list)
    follow_ups: list[FollowUpKind] = field(default_factory=list)
    next_check: NextCheck | None = None
    publishes: EventType | None = None
    queue: Literal["front", "back"] | None = None
    wakes_queue: bool = False

    @property
    def state(self) -> JobState:
        """The job's state, including this change so far."""
        return self.job.get("state", self.snapshot.job.state)

    @property
    def active(self) -> AttemptRow | None:
        """The snapshot's attempt that has not ended."""
        return next((attempt for attempt in self.snapshot.recent if attempt.state not in ATTEMPT_FINAL), None)

    @property
    def ends_job(self) -> bool:
        """True if this change takes the job to a final state."""
        return self.job.get("state") in FINAL

    @property
    def wakes_duplicates(self) -> bool:
        """True if the job stops doing its work, so that duplicates can copy its result or take over."""
        job = self.snapshot.job
        return job.state not in WAITING and self.job.get("state") in FINAL | WAITING

    def attempt(self, attempt_id: UUID, *states: AttemptState) -> AttemptRow:
        """The snapshot's attempt. Raises `Stale` unless it exists and is in one of `states`, if any are given."""
        attempt = find_attempt(self.snapshot, lambda attempt: attempt.attempt_id == attempt_id)
        if attempt is None or (states and attempt.state not in states):
            raise Stale
        return attempt

    def move_job(
        self, after: JobState, initiator: str, why: str, due_at: datetime | None, code: str | None = None
    ) -> None:
        """Move the job to another state. It has a `due_at` exactly if that state is not final."""
        before = self.state
        is_final = after in FINAL
        if not can_transition(before, after) or (due_at is None) != is_final:
            raise ValueError(f"A job cannot go from {before} to {after} with due_at={due_at}.")
        self.history.append(HistoryEntry(None, before, after, initiator, why, code))
        self.job |= {"state": after, "due_at": due_at, "updated_at": self.now, "tries": 0}
        if is_final:
            self.job["finished_at"] = self.now
        if after not in WAITING:
            self.job |= {"queue_rank": None, "waits_for": None, "leader_job_id": None}

    def add_attempt(self, attempt_id: UUID, state: AttemptState, why: str, columns: AttemptColumns) -> None:
        """Add the job's next attempt."""
        number = self.snapshot.recent[-1].number + 1 if self.snapshot.recent else 1
        self.attempts[attempt_id] = {"number": number, "state": state, "created_at": self.now, **columns}
        self.history.append(HistoryEntry(attempt_id, None, state, "parsegate", why))

    def move_attempt(self, attempt_id: UUID, after: AttemptState, why: str, code: str | None = None) -> None:
        """Move an attempt to another state. `code` is the reason code of the error that caused it."""
        before = self.attempts.get(attempt_id, {}).get("state") or self.attempt(attempt_id).state
        if after not in ATTEMPT_TRANSITIONS[before]:
            raise ValueError(f"An attempt cannot go from {before} to {after}.")
        if before is AttemptState.SENT and after is not AttemptState.CANCELLED:
            self.set_attempt(attempt_id, ended_at=self.now)
        self.history.append(HistoryEntry(attempt_id, before, after, "parsegate", why, code))
        self.set_attempt(attempt_id, state=after)

    def set_attempt(self, attempt_id: UUID, **columns: Unpack[AttemptColumns]) -> None:
        """Set columns of an attempt."""
        self.attempts.setdefault(attempt_id, {}).update(columns)
