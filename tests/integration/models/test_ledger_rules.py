"""Ledger constraints enforced by the database, and the inconsistencies that `doctor` detects."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest
from peewee import DatabaseError, IntegrityError

from domain.errors import Misconfigured
from domain.job.states import AttemptState, Provenance
from domain.money.amounts import Millicredits
from domain.money.budgets import GLOBAL_DAY, parse_budget_key
from models.db.database import close_connection, database, transaction
from models.jobs import attempts, records
from models.money import ledger, ledger_check
from models.money.budgets import get_balance, set_budget
from models.money.ledger import ClosedAttempt
from models.tables import Attempt, Budget, BudgetWindow, Job, LedgerEntry
from tests.support import arrange
from tests.support.database import KINDS, make_submission, state_of
from tests.support.races import overtaken

pytestmark = pytest.mark.both_databases

NOW = datetime(2026, 11, 24, 12, tzinfo=UTC)
ZONE = ZoneInfo("UTC")
BUDGET_KEYS = [parse_budget_key(name) for name in ("global/day", "global/month", "tenant:default/day")]


@pytest.fixture(params=KINDS)
def state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    with state_of(request.param, tmp_path):
        set_budget(GLOBAL_DAY, Millicredits(100_000), initiator="test", now=NOW, zone=ZONE)
        yield request.param


def is_one_fault(faults, *values):
    """True if there is exactly one finding, and it names all these values."""
    return len(faults) == 1 and all(str(value) in faults[0] for value in values)


def an_attempt(estimate: int = 3000) -> Attempt:
    job = records.accept_submission(make_submission(), initiator="test", now=NOW, due_at=NOW).job
    attempt = arrange.open_attempt(job, provenance=Provenance.REAL, estimate=Millicredits(estimate), now=NOW)
    assert attempt is not None
    return attempt


def reserve(attempt: Attempt, amount: int = 3000) -> LedgerEntry:
    with transaction():
        refused = ledger.reserve(attempt.attempt_id, Millicredits(amount), [GLOBAL_DAY], now=NOW, zone=ZONE, why="test")
    assert refused is None
    entry: LedgerEntry = LedgerEntry.get(LedgerEntry.attempt == attempt.attempt_id)
    return entry


def insert_entry(attempt: Attempt, **fields: Any) -> None:
    """Insert an entry directly, bypassing the ledger functions."""
    values: dict[str, Any] = {
        "attempt": attempt.attempt_id,
        "budget": "global/day",
        "window_name": "2026-11-24",
        "kind": "reserve",
        "amount": 1000,
        "reserved_change": 1000,
        "spent_change": 0,
        "reserved_after": 1000,
        "spent_after": 0,
        "limit_then": 100_000,
        "at": NOW,
        "why": "forged",
    }
    with transaction():
        LedgerEntry.create(**values | fields)


@pytest.mark.parametrize(
    "forged",
    [
        {"reserved_after": 100_001},
        {"amount": -1, "reserved_change": -1},
        {"reserved_after": -1},
        {"spent_after": -1},
        {"kind": "gift"},
        {"spent_change": 1},
        {"reserved_change": 999},
        {"carried": True, "kind": "adjust", "reserved_change": 0, "spent_change": 1000},
        {"kind": "settle", "reserved_change": -1000, "spent_change": 1000},
        {"kind": "release", "reserved_change": -1000},
        {"budget": "global/year"},
        {"window_name": "2026-11-25"},
    ],
    ids=str,
)
def test_database_rejects_invalid_entries(state: str, forged: dict[str, Any]) -> None:
    reserve(an_attempt())
    with pytest.raises(IntegrityError):
        insert_entry(an_attempt(), **forged)


def test_a_reservation_is_opened_once_and_closed_once(state: str) -> None:
    attempt = an_attempt()
    reservation = reserve(attempt)
    with pytest.raises(IntegrityError):
        insert_entry(attempt)
    assert ledger.settle(attempt.attempt_id, Millicredits(3000), now=NOW, why="test")
    assert not ledger.settle(attempt.attempt_id, Millicredits(3000), now=NOW, why="test")
    assert not ledger.release(attempt.attempt_id, now=NOW, why="test")
    with pytest.raises(IntegrityError):
        insert_entry(
            attempt, kind="settle", amount=3000, reserved_change=-3000, spent_change=3000, closes=reservation.entry_id
        )


def test_settling_above_the_reservation_requires_the_drift_flag(state: str) -> None:
    attempt = an_attempt()
    reservation = reserve(attempt)
    fields = {
        "kind": "settle",
        "amount": 4000,
        "reserved_change": -3000,
        "spent_change": 4000,
        "closes": reservation.entry_id,
    }
    with pytest.raises(IntegrityError):
        insert_entry(attempt, **fields)
    insert_entry(attempt, **fields, drift=True)


@pytest.mark.parametrize("change", ["UPDATE ledger_entry SET amount = amount", "DELETE FROM ledger_entry"])
def test_the_ledger_is_append_only(state: str, change: str) -> None:
    reserve(an_attempt())
    with pytest.raises(DatabaseError, match="append-only"), transaction():
        database.execute_sql(change)


def test_the_doctor_finds_each_fault(state: str) -> None:
    attempt, other = an_attempt(), an_attempt()
    reserve(attempt)
    reservation = reserve(other)
    assert ledger_check.find_ledger_inconsistencies() == []
    BudgetWindow.update(reserved=BudgetWindow.reserved + 1).execute()
    assert is_one_fault(inconsistencies(), "global/day", "2026-11-24")
    BudgetWindow.update(reserved=BudgetWindow.reserved - 1).execute()
    Attempt.update(settled_at=NOW, billed=0).where(Attempt.attempt_id == attempt.attempt_id).execute()
    assert is_one_fault(inconsistencies(), attempt.attempt_id, "global/day")
    Attempt.update(settled_at=None, billed=None).where(Attempt.attempt_id == attempt.attempt_id).execute()
    Job.update(cost=7).where(Job.job_id == attempt.job_id).execute()
    assert is_one_fault(inconsistencies(), attempt.job_id, "7 millicredits")
    Job.update(cost=0).execute()
    ledger.release(attempt.attempt_id, now=NOW, why="test")
    Attempt.update(submitted_at=NOW, state=AttemptState.SUBMITTING).where(
        Attempt.attempt_id == attempt.attempt_id
    ).execute()
    assert is_one_fault(inconsistencies(), attempt.attempt_id, "submitting")
    Attempt.update(submitted_at=None, state=AttemptState.OPEN).execute()
    third = an_attempt()
    insert_entry(third, kind="release", amount=3000, reserved_change=-3000, closes=reservation.entry_id)
    BudgetWindow.update(reserved=BudgetWindow.reserved - 3000).execute()
    closing = LedgerEntry.get(LedgerEntry.attempt == third.attempt_id)
    assert is_one_fault(inconsistencies(), f"entry {closing.entry_id} ")


def inconsistencies() -> list[str]:
    """Return the ledger inconsistencies with UUIDs normalized, because SQLite stores them without hyphens."""
    return [" ".join(_id(word) for word in fault.split()) for fault in ledger_check.find_ledger_inconsistencies()]


def _id(word: str) -> str:
    try:
        return str(UUID(word))
    except ValueError:
        return word


@pytest.mark.timeout(300)
def test_concurrent_reservations_never_exceed_the_budget(state: str) -> None:
    """16 threads reserve and settle 1,000 attempts against three budgets, one of which has room for 100."""
    for key in BUDGET_KEYS[1:]:
        set_budget(key, Millicredits(2_000), initiator="test", now=NOW, zone=ZONE)
    set_budget(GLOBAL_DAY, Millicredits(100), initiator="test", now=NOW, zone=ZONE)
    ids = [an_attempt(1).attempt_id for _ in range(1000)]

    def take(attempt_id: UUID) -> bool:
        try:
            with transaction():
                if ledger.reserve(attempt_id, Millicredits(1), BUDGET_KEYS[::-1], now=NOW, zone=ZONE, why="race"):
                    raise _BudgetExceeded
            if attempt_id.int % 2:
                with transaction():
                    ledger.settle(attempt_id, Millicredits(1), now=NOW, why="race")
        except _BudgetExceeded:
            return False
        return True

    def work(part: list[UUID]) -> int:
        try:
            return sum(take(attempt_id) for attempt_id in part)
        finally:
            close_connection()

    with ThreadPoolExecutor(16) as pool:
        accepted = sum(pool.map(work, [ids[number::16] for number in range(16)]))
    assert accepted == 100
    for key in BUDGET_KEYS:
        found = get_balance(key, NOW, ZONE)
        assert found.reserved + found.spent == 100
    assert not [fault for fault in ledger_check.find_ledger_inconsistencies() if "balances" in fault]


class _BudgetExceeded(Exception):
    """A budget rejected the reservation."""


def test_new_budget_counts_reservations_and_settlements_in_progress(state: str) -> None:
    """There is no row to lock yet on PostgreSQL, so creating a budget and posting entries must exclude each other."""
    settling, held_before = an_attempt(), an_attempt(2000)
    for attempt in (settling, held_before):
        reserve(attempt, attempt.estimate)
    holding = an_attempt(5000)

    def settle_and_reserve() -> None:
        arrange.settle(attempts.get_attempt(settling.attempt_id), Millicredits(1000), now=NOW, why="billed")
        ledger.reserve(holding.attempt_id, Millicredits(5000), BUDGET_KEYS, now=NOW, zone=ZONE, why="test")

    overtaken(set_tenants_budget, settle_and_reserve)
    assert_tenants_balance(reserved=7000, spent=1000)


def test_entries_posted_while_a_budget_is_created_count_against_it(state: str) -> None:
    """Also when the attempt row is already locked, as when a deferred job is resubmitted."""
    closing, holding = an_attempt(), an_attempt(5000)
    reserve(closing)

    def settle_and_reserve() -> None:
        with transaction():
            arrange.settle(attempts.get_attempt(closing.attempt_id), Millicredits(1000), now=NOW, why="billed")
            attempts.set_attempt(holding, due_at=NOW)
            ledger.reserve(holding.attempt_id, Millicredits(5000), BUDGET_KEYS, now=NOW, zone=ZONE, why="test")

    overtaken(settle_and_reserve, set_tenants_budget)
    assert_tenants_balance(reserved=5000, spent=1000)


def test_a_new_budget_does_not_take_over_what_was_released(state: str) -> None:
    """After a fallback to the local parser, the reservation is released but the attempt is not yet settled."""
    attempt = an_attempt()
    reserve(attempt)
    with transaction():
        ledger.release(attempt.attempt_id, now=NOW, why="parsed here")
    set_tenants_budget()
    assert_tenants_balance(reserved=0, spent=0)


def test_closed_attempt_cannot_reserve_again(state: str) -> None:
    """A retry needs a new attempt, or its charge would have no reservation."""
    attempt = an_attempt()
    reserve(attempt)
    with transaction():
        ledger.release(attempt.attempt_id, now=NOW, why="not sent")
    with pytest.raises(ClosedAttempt):
        reserve(attempt)
    assert get_balance(GLOBAL_DAY, NOW, ZONE).reserved == 0


def test_reserving_without_a_configured_budget_fails(state: str) -> None:
    BudgetWindow.delete().execute()
    Budget.delete().execute()
    with pytest.raises(Misconfigured, match="PARSEGATE_DAILY_BUDGET_USD"):
        reserve(an_attempt())


def set_tenants_budget() -> None:
    set_budget(BUDGET_KEYS[2], Millicredits(50_000), initiator="test", now=NOW, zone=ZONE)


def assert_tenants_balance(*, reserved: int, spent: int) -> None:
    now = get_balance(BUDGET_KEYS[2], NOW, ZONE)
    assert (now.reserved, now.spent) == (reserved, spent)
    assert ledger_check.find_ledger_inconsistencies() == []
