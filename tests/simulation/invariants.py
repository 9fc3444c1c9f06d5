"""Invariants checked after every step and at the end, against the ledger, the provider and the stored results."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import date, datetime
from hashlib import sha256
from pathlib import Path
from typing import Any, Final
from uuid import UUID
from zipfile import ZipFile, is_zipfile

from domain.errors import ResultLost
from domain.job.states import ATTEMPT_FINAL, FINAL, AttemptState, JobState, can_transition
from domain.settings import OnExhausted
from domain.wire.events import EventType
from models.db.compiled_queries import Prepared
from models.db.database import database
from models.jobs.redo import job_with_result
from models.money.ledger_check import find_ledger_inconsistencies
from models.storage.results import read_markdown, read_pages
from models.storage.store import Store
from models.tables import Attempt, BudgetWindow, Delivery, Erasure, History, Job, LedgerEntry, Result
from tests.simulation.direct_run import misreported_savings
from tests.simulation.documents import is_counted, is_easy, length_of, page_text
from tests.simulation.people import People
from tests.simulation.profile import Profile
from tests.simulation.provider import Provider, ProviderJob
from tests.simulation.reuse_rules import ReuseRules
from tests.simulation.sent_rules import misreported_deletions, unlisted_uploads

MAX_DROPPED: Final = 6
"""A job may fail after the provider drops this many create calls (docs/contributors/failure-modes.md)."""


class InvariantViolation(AssertionError):
    """An invariant does not hold."""


@dataclass
class Invariants:
    """Checks one simulation run."""

    provider: Provider
    people: People
    profile: Profile
    seen_history: int = 0
    state_of: dict[UUID, str] = field(default_factory=dict)
    document_of: dict[str, UUID] = field(default_factory=dict)
    entered: set[str] = field(default_factory=set)
    """The states that jobs have entered since it was cleared."""

    def after_made(self, made: ProviderJob, now: datetime) -> None:
        """Check a new provider job: it must be its document's only billable one, and within the budget."""
        mine = [job for job in self.provider.jobs.values() if job.parsegate_job == made.parsegate_job]
        paying = [job for job in mine if job.outcome == "COMPLETED" and job.cancelled_at is None]
        if length_of(made.text) > 1:
            self._check_pages_paid_once(made)
        elif len(paying) > 1:
            raise InvariantViolation(
                f"paid twice: {' and '.join(job.job_id for job in paying)} for job {made.parsegate_job}"
            )
        running = [job for job in mine if job.status(now) == "RUNNING"]
        if len(running) > 1:
            raise InvariantViolation(
                f"made twice: {' and '.join(job.job_id for job in running)} for job {made.parsegate_job}"
            )
        attempts = Counter(job.user_metadata["parsegate_attempt"] for job in mine)
        if max(attempts.values()) > 1:
            raise InvariantViolation(f"an attempt was sent twice: {attempts.most_common(1)}")
        self._check_reserved_on_its_day(made)
        if self.profile.daily_credits is not None:
            # A call belongs to the day in which it began, also if it lands after midnight.
            days = Counter[date]()
            for job in self.provider.billed():
                [attempt] = _SUBMITTED.rows(UUID(job.user_metadata["parsegate_attempt"]))
                days[attempt.submitted_at.date()] += job.credits
            if max(days.values(), default=0) > self.profile.daily_credits:
                raise InvariantViolation(f"{max(days.values())} credits on a day of {self.profile.daily_credits}")

    def after_upload(self, file_id: str) -> None:
        """Check that a file is listed as sent by the time that it arrives, because the process may die at once."""
        for broken in unlisted_uploads(self.provider, [file_id]):
            raise InvariantViolation(broken)

    def _check_reserved_on_its_day(self, made: ProviderJob) -> None:
        attempt_id = UUID(made.user_metadata["parsegate_attempt"])
        [attempt] = _SUBMITTED.rows(attempt_id)
        if attempt.submitted_at is None:
            raise InvariantViolation(f"{made.job_id} was sent before its attempt was claimed")
        day = attempt.submitted_at.date().isoformat()
        if day not in {entry.window_name for entry in _ENTRIES.rows(attempt_id)}:
            raise InvariantViolation(f"{made.job_id} was sent on {day} without a reservation for that day")

    def _check_pages_paid_once(self, made: ProviderJob) -> None:
        """No job of a document pays for a page that it asked for before, or that an earlier job got."""
        document = made.user_metadata["parsegate_document"]
        for other in self.provider.billed():
            if other is not made and other.user_metadata["parsegate_document"] == document:
                paid = set(other.pages) if other.parsegate_job == made.parsegate_job else other.read_pages
                if twice := sorted(paid & set(made.pages)):
                    raise InvariantViolation(f"pages {twice} paid twice: {other.job_id} and {made.job_id}")

    def after_commit(self) -> None:
        """Check state transitions, budget windows and the ledger."""
        for broken in (*self._steps(), *self._windows(), *find_ledger_inconsistencies()):
            raise InvariantViolation(broken)

    def _steps(self) -> Iterator[str]:
        for row in _NEW_STEPS.rows(self.seen_history):
            self.seen_history = row.history_id
            about = row.attempt_id or row.job_id
            known = self.state_of.get(about)
            self.state_of[about] = row.after
            if row.attempt_id is None:
                self.entered.add(row.after)
            if row.before != known:
                yield f"{about} went from {row.before} to {row.after}, but it was {known}"
            if row.before is None:
                continue
            if row.attempt_id is None and not can_transition(JobState(row.before), JobState(row.after)):
                yield f"job {about} went from {row.before} to {row.after}"
            if row.attempt_id is not None and AttemptState(row.before) in ATTEMPT_FINAL:
                yield f"attempt {about} reopened from {row.before}"

    def _windows(self) -> Iterator[str]:
        for window in _WINDOWS.rows():
            if min(window.reserved, window.spent) < 0:
                yield f"{window.budget} {window.window_name} is negative"
            if window.amount is not None and window.reserved + window.spent > window.amount + window.extra:
                yield f"{window.budget} {window.window_name} holds more than its limit"

    def is_over(self) -> bool:
        """Whether every job, settlement, delivery and erasure has finished."""
        return not any(unfinished.rows() for unfinished in _UNFINISHED)

    def describe_unfinished(self) -> str:
        """List the unfinished work, for the error about a run that does not end."""
        jobs = [f"{job.job_id} {job.state} due {job.due_at} {job.message}" for job in Job.select() if job.due_at]
        money = [f"{a.attempt_id} {a.state} due {a.due_at}" for a in Attempt.select() if a.settled_at is None]
        return "; ".join(
            [*jobs, *money, *(f"event {d.event_type} due {d.due_at}" for d in Delivery.select() if d.due_at)]
        )

    def at_the_end(self, store: Path, events: list[tuple[str, str]] | None) -> None:
        """Check that every job ended with its own text and published an event, and that no provider job still runs.

        `events` is what the events exchange received, or None without an exchange.
        """
        for broken in self._ends(store, events):
            raise InvariantViolation(broken)

    def _ends(self, store: Path, events: list[tuple[str, str]] | None) -> Iterator[str]:
        jobs: dict[UUID, list[Any]] = defaultdict(list)
        for job in Job.select():
            jobs[job.document_id].append(job)
        for document_id in self.people.texts:
            if not jobs[document_id]:
                yield f"document {document_id} was lost"
            if document_id in self.people.deleted:
                yield from self._remains_of_deleted(document_id, store)
            self.people.look_at_result(document_id)
            for job in jobs[document_id]:
                yield from self._end_of(job, store, events)
        yield from self._uploads_of_local_only_documents()
        yield from unlisted_uploads(self.provider, self.provider.hashes)
        yield from misreported_deletions(self.provider, self.people)
        rules = ReuseRules(self.provider, self.people, self.profile)
        if self.profile.reuses:
            yield from rules.pages_billed_twice()
        if self.profile.is_calm:
            yield from rules.wrong_copies()
        known = {str(row.provider_job_id) for row in Attempt.select() if row.provider_job_id}
        for made in self.provider.jobs.values():
            if made.job_id not in known:
                yield f"nobody knows {made.job_id}, which was made for job {made.parsegate_job}"
            elif made.status(self.provider.fibers.now) == "RUNNING":
                yield f"{made.job_id} still runs"
        for other in self.provider.neighbours.values():
            if other.cancelled_at is not None or other.is_deleted or other.job_id in known:
                yield f"{other.job_id} is another installation's, and was touched"
        billed = sum(job.credits for job in self.provider.billed()) * 1000
        settled = sum(row.billed or 0 for row in Attempt.select())
        if billed != settled:
            yield f"the provider billed {billed} millicredits, and {settled} are settled"
        if database.execute_sql("SELECT sum(reserved) FROM budget_window").fetchone()[0]:
            yield "money is still held"
        yield from misreported_savings(self.provider, self.people, is_calm=self.profile.is_calm)

    def _uploads_of_local_only_documents(self) -> Iterator[str]:
        """A `local-only` document is never uploaded. The provider remembers every upload, also of deleted files."""
        for file_id, external_id in self.provider.external.items():
            attempt = Attempt.get(Attempt.attempt_id == UUID(external_id))
            begun_before = self.people.local_only.get(attempt.job.document_id)
            if begun_before is not None and external_id not in begun_before:
                yield f"document {attempt.job.document_id} is local-only, and was uploaded as {file_id}"

    def _remains_of_deleted(self, document_id: UUID, store: Path) -> Iterator[str]:
        for job in self.provider.jobs.values():
            if job.user_metadata["parsegate_document"] == str(document_id) and not job.is_deleted:
                yield f"document {document_id} was deleted, and {job.job_id} is still at the provider"
        text = self.people.texts[document_id]
        if any(
            other_text == text for other, other_text in self.people.texts.items() if other not in self.people.deleted
        ):
            return  # another document says the same, and is still there
        for path in store.rglob("*"):
            if path.is_file() and text.encode() in _unpacked(path):
                yield f"document {document_id} was deleted, and is still in {path.relative_to(store)}"
        if text in self.provider.files.values():
            yield f"document {document_id} was deleted, and its file is still at the provider"

    def _end_of(self, job: Any, store: Path, events: list[tuple[str, str]] | None) -> Iterator[str]:
        if events is not None and not any(kind in _FINAL_EVENTS and str(job.job_id) in body for kind, body in events):
            yield f"job {job.job_id} is {job.state}, and nobody was told"
        if job.document_id in self.people.deleted:
            return
        text = self.people.texts[job.document_id]
        if length_of(text) > 1 and job_with_result(job).job_id == job.job_id:
            yield from self._pages_of(job, text, store)
        if job.state != JobState.COMPLETED:
            if not self._has_cause(job):
                yield f"job {job.job_id} is {job.state}, for which there was no cause: {job.reason}, {job.message}"
            return
        row = Result.get_or_none(Result.job == job.job_id)
        if row is None:
            yield f"job {job.job_id} is completed without a result"
            return
        if length_of(text) > 1:
            return
        path = store / job.parsed_path
        if not path.exists():
            yield f"the result of job {job.job_id} is not in the store"
        elif sha256(path.read_bytes()).hexdigest() != job.parsed_sha256:
            yield f"the result of job {job.job_id} is not the one that it tells of"
        elif path.read_text().strip() != self.people.texts[job.document_id]:
            yield f"job {job.job_id} has another document's result: {path.read_text()[:50]!r}"

    def _pages_of(self, job: Any, text: str, store: Path) -> Iterator[str]:
        """Every page is in the result exactly once and in order, unless the job says that it lacks pages."""
        if job.parsed_path is None:
            return
        try:
            markdown = read_markdown(Store(str(store)), job).decode()
            pages = read_pages(Store(str(store)), job)["pages"]
        except ResultLost as error:
            yield f"the result of job {job.job_id} cannot be read: {error}"
            return
        numbers = [page["page_number"] for page in pages]
        wanted = self.people.wanted_pages(job.document_id)
        expected = [number for number in wanted if number in numbers or not job.truncated]
        if numbers != expected:
            yield f"job {job.job_id} has the pages {numbers} instead of {expected}"
        if job.truncated and job.state == JobState.COMPLETED and is_counted(text):
            yield f"job {job.job_id} has counted pages, and completed with only {numbers}"
        if markdown != "\n\n".join(page_text(text, page["page_number"]) for page in pages if page["success"]):
            yield f"the Markdown of job {job.job_id} is not that of its pages"
        yield from self._mislabelled_pages(job, text, pages)
        stored = {row.provider_job_id for row in Attempt.select().where(Attempt.job == job.job_id) if row.parsed_pages}
        for made in self.provider.jobs.values():
            if made.job_id in stored and not set(made.pages) <= set(numbers):
                yield f"job {job.job_id} has dropped pages of {made.job_id}"

    def _mislabelled_pages(self, job: Any, text: str, pages: list[dict[str, Any]]) -> Iterator[str]:
        """Only a routed job has local pages, and a provider's page was parsed for the job's tenant and tier."""
        submission = self.people.submissions[job.document_id]
        parsed: set[int] = set()
        for made in self.provider.billed():
            tenant = self.people.submissions[made.document_id]["tenant"]
            if (made.text, made.tier) == (text, submission["tier"]) and (
                tenant == submission["tenant"] or self.profile.returns_earlier_jobs
            ):
                parsed |= made.read_pages
        for page in pages:
            number = page["page_number"]
            provenance = page.get("provenance") or job.provenance
            may_be_local = submission.get("routing") == "auto" and is_easy(text, number)
            if provenance == "local" and not may_be_local:
                yield f"job {job.job_id} has a local page {number}, which routing may not keep"
            if provenance in {"real", "cached"} and page["success"] and number not in parsed:
                yield f"page {number} of job {job.job_id} is {provenance}, but the provider never parsed it"

    def _has_cause(self, job: Any) -> bool:
        """Whether a user or the provider caused the job to end without a result."""
        profile, text = self.profile, self.people.texts[job.document_id]
        failed = any(made.text == text and made.outcome == "FAILED" for made in self.provider.jobs.values())
        return {
            "cancelled": job.job_id in self.people.cancelled,
            "budget_exhausted": profile.on_exhausted is OnExhausted.REJECT,
            "credits_exhausted": profile.on_exhausted is OnExhausted.REJECT and profile.create_unpaid > 0,
            "http_422": profile.create_rejected > 0,
            "never_taken": self.provider.dropped.count(str(job.job_id)) >= MAX_DROPPED,
            "stuck": profile.never_ends > 0,
            profile.failure: failed,
        }.get(job.reason, False)


def _unpacked(path: Path) -> bytes:
    """A stored file's bytes, or those of every member if it is an archive."""
    if not is_zipfile(path):
        return path.read_bytes()
    with ZipFile(path) as archive:
        return b"".join(map(archive.read, archive.namelist()))


_NEW_STEPS: Final[Prepared[History]] = Prepared(
    lambda seen: History.select().where(History.history_id > seen).order_by(History.history_id), History.history_id
)
_SUBMITTED: Final[Prepared[Any]] = Prepared(
    lambda attempt_id: Attempt.select(Attempt.submitted_at).where(Attempt.attempt_id == attempt_id), Attempt.attempt_id
)
_ENTRIES: Final[Prepared[LedgerEntry]] = Prepared(
    lambda attempt_id: LedgerEntry.select().where(LedgerEntry.attempt == attempt_id), Attempt.attempt_id
)
_WINDOWS: Final[Prepared[BudgetWindow]] = Prepared(BudgetWindow.select)
_UNFINISHED: Final[tuple[Prepared[Any], ...]] = (
    Prepared(lambda: Job.select(Job.job_id).where(Job.state.not_in(list(FINAL))).limit(1)),
    Prepared(lambda: Attempt.select(Attempt.attempt_id).where(Attempt.settled_at.is_null()).limit(1)),
    Prepared(lambda: Delivery.select(Delivery.delivery_id).where(Delivery.due_at.is_null(False)).limit(1)),
    Prepared(lambda: Erasure.select(Erasure.document).where(Erasure.due_at.is_null(False)).limit(1)),
)
_FINAL_EVENTS: Final = frozenset({EventType.PARSED, EventType.FAILED})
