"""The append-only ledger of reservations and charges per budget, in integer millicredits.

A reservation is settled or released exactly once. A balance changes in one transaction with the entry that explains it,
and the limit is part of the UPDATE that reserves, so two processes cannot both take the last credit.

The lock order is job, attempt, then budget windows by name. Every posting also takes an advisory lock in shared mode.
Creating a budget takes it exclusively, before any other lock, because it counts existing reservations and must not miss
a concurrent one.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from functools import cache
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

from peewee import Case, Value

from domain.errors import Misconfigured, ParsegateError
from domain.money.amounts import Millicredits, from_usd
from domain.money.budgets import BudgetKey, Window, parse_budget_key, window_at
from models.db.compiled_queries import Prepared, create
from models.db.database import database, is_postgres, reading, transaction
from models.tables import Budget, BudgetWindow, LedgerEntry

CLOSING: Final = ("settle", "release")
_POSTING: Final = 0x6C656467
"""The key of PostgreSQL's advisory lock for postings (an arbitrary constant)."""


class ClosedAttempt(ParsegateError):
    """The attempt's reservation was already settled or released. A retry needs a new attempt."""

    reason = "closed_attempt"


@dataclass(frozen=True)
class Refusal:
    """A budget window that has too little left. `limit` includes any temporary increase; `free` is never negative."""

    key: BudgetKey
    limit: Millicredits
    free: Millicredits
    window: Window


@dataclass(frozen=True, kw_only=True)
class _Posting:
    """A change to one window's balances, with the columns of its ledger entry."""

    attempt: UUID
    budget: str
    window_name: str
    kind: str
    amount: int
    reserved_change: int = 0
    spent_change: int = 0
    closes: int | None = None
    follows: int | None = None
    carried: bool = False
    drift: bool = False


def lock_exclusively() -> None:
    """Wait for open postings and block new ones until the transaction ends. Call it before taking any other lock.

    Postings lock no row in a mode that blocks foreign key checks, so the holder of this lock never waits for them.
    """
    if is_postgres():
        database.run_sql("SELECT pg_advisory_xact_lock(%s)", (_POSTING,))


def _lock_shared() -> None:
    if is_postgres():
        database.run_sql("SELECT pg_advisory_xact_lock_shared(%s)", (_POSTING,))


def reserve(
    attempt_id: UUID,
    amount: Millicredits,
    keys: Sequence[BudgetKey],
    *,
    now: datetime,
    zone: ZoneInfo,
    why: str,
    usd_per_credit: Decimal | None = None,
) -> Refusal | None:
    """Hold `amount` in the current window of every budget of `keys` that is set, or in none.

    Call it in a transaction that is rolled back if it answers a refusal: what was held before that was met goes too.
    Repeating it changes nothing.

    Args:
        usd_per_credit: see `open_window`.

    Raises:
        ClosedAttempt: the attempt was settled or released before.
        Misconfigured: no budget at all is set, so nothing may be spent.
    """
    _lock_shared()
    known = entries(attempt_id)
    if any(entry.kind in CLOSING for entry in known) and not _open_reservations(known):
        raise ClosedAttempt(f"Attempt {attempt_id} was already settled or released and has no reservation.")
    if known:
        return None
    in_force = active_budgets(keys)
    if not in_force:
        raise Misconfigured("No budget is set. Set PARSEGATE_DAILY_BUDGET_USD to dollars per day, or to 'unlimited'.")
    for key in in_force:
        refusal = _reserve_in(attempt_id, amount, key, now=now, zone=zone, why=why, usd_per_credit=usd_per_credit)
        if refusal is not None:
            return refusal
    return None


def settle(attempt_id: UUID, billed: Millicredits, *, now: datetime, why: str) -> bool:
    """Close every reservation of an attempt at what was billed; False if it holds nothing (any more).

    More than was reserved is marked as a drift. Call it in the transaction that settles the attempt.
    """
    _lock_shared()
    reservations = _open_reservations(entries(attempt_id))
    for reservation in reservations:
        posting = _closing(reservation, "settle", billed, spent_change=billed, drift=billed > reservation.amount)
        _post(posting, now=now, why=why)
    return bool(reservations)


def release(attempt_id: UUID, *, now: datetime, why: str) -> bool:
    """Give back every reservation of an attempt: it is proved that nothing was billed. False if it holds nothing.

    Call it in the transaction that closes the attempt.
    """
    _lock_shared()
    reservations = _open_reservations(entries(attempt_id))
    for reservation in reservations:
        _post(_closing(reservation, "release", reservation.amount), now=now, why=why)
    return bool(reservations)


def adjust(attempt_id: UUID, change: int, *, now: datetime, why: str) -> None:
    """Correct what a settled attempt has spent, up or down, in the windows where that stands.

    In a budget that was set later it stands as an adjustment (`models.money.budgets`).
    """
    _lock_shared()
    places = {(entry.budget, entry.window_name) for entry in entries(attempt_id) if entry.kind in {"settle", "adjust"}}
    for budget, window_name in sorted(places):
        posting = _Posting(
            attempt=attempt_id,
            budget=budget,
            window_name=window_name,
            kind="adjust",
            amount=change,
            spent_change=change,
        )
        _post(posting, now=now, why=why)


def move(
    attempt_id: UUID,
    amount: Millicredits,
    *,
    now: datetime,
    zone: ZoneInfo,
    usd_per_credit: Decimal | None = None,
) -> Refusal | None:
    """Move holds that were taken in a window that has ended to the current one, and let each be `amount`.

    Call it in a transaction that is rolled back if it answers a refusal.

    Args:
        amount: what is held from now on, in millicredits: the price may have changed with the window.
        usd_per_credit: see `open_window`.
    """
    _lock_shared()
    why = "moved to the budget window in which the job is sent"
    for reservation in _open_reservations(entries(attempt_id)):
        key = parse_budget_key(reservation.budget)
        if window_at(key.period, now, zone).name == reservation.window_name and reservation.amount == amount:
            continue
        freed = _post(_closing(reservation, "release", reservation.amount), now=now, why=why)
        refusal = _reserve_in(
            attempt_id, amount, key, now=now, zone=zone, why=why, usd_per_credit=usd_per_credit, follows=freed
        )
        if refusal is not None:
            return refusal
    return None


def open_reservations(attempt_id: UUID) -> list[LedgerEntry]:
    """An attempt's reservations that are neither settled nor released, in lock order."""
    return _open_reservations(entries(attempt_id))


def is_current(reservation: LedgerEntry, amount: Millicredits, now: datetime, zone: ZoneInfo) -> bool:
    """True if a reservation is for this amount and in its budget's current window."""
    window = window_at(parse_budget_key(reservation.budget).period, now, zone)
    return bool(reservation.window_name == window.name and reservation.amount == amount)


def is_reserved(attempt_id: UUID) -> bool:
    """True while an attempt has a reservation that is neither settled nor released."""
    return bool(_open_reservations(entries(attempt_id)))


_OF_ATTEMPT: Final[Prepared[LedgerEntry]] = Prepared(
    lambda attempt_id: LedgerEntry.select().where(LedgerEntry.attempt == attempt_id).order_by(LedgerEntry.entry_id),
    LedgerEntry.attempt,
)


def entries(attempt_id: UUID) -> Sequence[LedgerEntry]:
    """An attempt's entries, oldest first."""
    with reading():
        return _OF_ATTEMPT.rows(attempt_id)


def active_budgets(keys: Sequence[BudgetKey]) -> Sequence[BudgetKey]:
    """Those of `keys` that are set, in the order in which they are locked."""
    return [parse_budget_key(row.budget) for row in find_budgets(keys)]


def find_budgets(keys: Sequence[BudgetKey]) -> Sequence[Budget]:
    """The budgets of `keys` that are set, by name."""
    if not keys:
        return []
    with reading():
        found = _named(len(keys)).rows(*map(str, keys))
    return sorted(found, key=lambda row: row.budget)


@cache
def _named(count: int) -> Prepared[Budget]:
    """A query of so many budgets, by their names."""
    return Prepared(lambda *names: Budget.select().where(Budget.budget.in_(names)), *[Budget.budget] * count)


def limit_at(now: datetime) -> Any:
    """The limit of a `BudgetWindow` row at a moment, as SQL: NULL is unlimited."""
    return BudgetWindow.amount + Case(None, [(BudgetWindow.extra_until > now, BudgetWindow.extra)], Value(0))


def open_window(budget: str, window_name: str, usd_per_credit: Decimal | None = None) -> None:
    """Make a budget's window, with the budget's limit, unless it is there.

    The budget's row is locked against a change of the limit at the same moment, which would miss the new window.

    Args:
        usd_per_credit: the window's price, in dollars: a limit that was written in dollars is what they buy of it.
            None: the limit as it stands.
    """
    if BudgetWindow.select().where(_is_window(budget, window_name)).exists():
        return
    with transaction():
        query = Budget.select().where(Budget.budget == budget)
        row = (query.for_update() if is_postgres() else query).get()
        amount = row.amount
        if row.usd is not None and usd_per_credit is not None:
            amount = from_usd(Decimal(row.usd), usd_per_credit)
        BudgetWindow.insert(
            budget=budget, window_name=window_name, amount=amount, extra=row.extra, extra_until=row.extra_until
        ).on_conflict_ignore().execute()


def _reserve_in(
    attempt_id: UUID,
    amount: Millicredits,
    key: BudgetKey,
    *,
    now: datetime,
    zone: ZoneInfo,
    why: str,
    usd_per_credit: Decimal | None,
    follows: int | None = None,
) -> Refusal | None:
    window = window_at(key.period, now, zone)
    posting = _Posting(
        attempt=attempt_id,
        budget=str(key),
        window_name=window.name,
        kind="reserve",
        amount=amount,
        reserved_change=amount,
        follows=follows,
        # It takes nothing, and gives a bill its place: what the provider has made already is beyond refusal.
        carried=not amount,
    )
    if _post(posting, now=now, why=why) is not None:
        return None
    # It may be the first one of a new day or month.
    open_window(str(key), window.name, usd_per_credit)
    limit = limit_at(now)
    while _post(posting, now=now, why=why) is None:
        row: Any = (
            BudgetWindow.select(BudgetWindow.reserved, BudgetWindow.spent, limit.alias("limit_then"))
            .where(_is_window(str(key), window.name))
            .dicts()
            .get()
        )
        if row["limit_then"] is not None:  # else it was lifted a moment ago
            free = row["limit_then"] - row["reserved"] - row["spent"]
            return Refusal(key, Millicredits(row["limit_then"]), Millicredits(max(0, free)), window)
    return None


def _closing(
    reservation: LedgerEntry, kind: str, amount: int, *, spent_change: int = 0, drift: bool = False
) -> _Posting:
    return _Posting(
        attempt=reservation.attempt_id,
        budget=reservation.budget,
        window_name=reservation.window_name,
        kind=kind,
        amount=amount,
        reserved_change=-reservation.amount,
        spent_change=spent_change,
        closes=reservation.entry_id,
        drift=drift,
    )


def _open_reservations(known: Sequence[LedgerEntry]) -> list[LedgerEntry]:
    closed = {entry.closes for entry in known}
    still_open = [entry for entry in known if entry.kind == "reserve" and entry.entry_id not in closed]
    return sorted(still_open, key=lambda entry: str(entry.budget))


def _is_window(budget: str, window_name: str) -> Any:
    return (BudgetWindow.budget == budget) & (BudgetWindow.window_name == window_name)


def _post(posting: _Posting, *, now: datetime, why: str) -> int | None:
    """Change a window's balances and add the entry; answers its id. None if there is no window, or no room in it."""
    changes, place = (posting.reserved_change, posting.spent_change), (posting.budget, posting.window_name)
    if posting.kind == "reserve":
        balances = _RESERVE.first(*changes, *place, posting.amount, now)
    else:
        balances = _CLOSE.first(*changes, *place)
    if balances is None:
        return None
    return int(create(LedgerEntry, **vars(posting), **balances, at=now, why=why[:500]).entry_id)


def _close(reserved_change: Any, spent_change: Any, budget: Any, window_name: Any) -> Any:
    update = BudgetWindow.update(
        reserved=BudgetWindow.reserved + reserved_change, spent=BudgetWindow.spent + spent_change
    )
    return update.where(_is_window(budget, window_name)).returning(*_AFTER, Value(None).alias("limit_then")).dicts()


def _reserve_if_it_fits(
    reserved_change: Any, spent_change: Any, budget: Any, window_name: Any, amount: Any, now: Any
) -> Any:
    """The limit is part of the UPDATE that reserves. What takes nothing always fits."""
    limit = limit_at(now)
    fits = (amount == 0) | limit.is_null() | (BudgetWindow.spent + BudgetWindow.reserved + amount <= limit)
    query = _close(reserved_change, spent_change, budget, window_name).where(fits)
    return query.returning(*_AFTER, limit.alias("limit_then")).dicts()


_AFTER: Final = (BudgetWindow.reserved.alias("reserved_after"), BudgetWindow.spent.alias("spent_after"))
_POSTED: Final = (
    *(BudgetWindow.reserved, BudgetWindow.spent),
    *(BudgetWindow.budget, BudgetWindow.window_name),
)
_CLOSE: Final[Prepared[Mapping[str, Any]]] = Prepared(_close, *_POSTED)
_RESERVE: Final[Prepared[Mapping[str, Any]]] = Prepared(
    _reserve_if_it_fits, *_POSTED, BudgetWindow.reserved, BudgetWindow.extra_until
)
