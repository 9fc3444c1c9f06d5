"""The append-only ledger of reservations and charges per budget, in integer millicredits.

A reservation is settled or released exactly once. A balance changes in one transaction with the entry that explains it,
and the limit is part of the UPDATE that reserves, so two processes cannot both take the last credit.

The lock order is job, attempt, then budget windows by name. Every posting also takes an advisory lock in shared mode.
Creating a budget takes it exclusively, before any other lock, because it counts existing reservations and must not miss
a concurrent one. So does a change of any but the global daily budget, since it may change what is inherited.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from functools import cache
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

from peewee import Case, IntegrityError, Select, Value

from domain.errors import Misconfigured, ParsegateError
from domain.money.amounts import Millicredits, from_usd
from domain.money.budgets import BudgetKey, Window, parse_budget_key, window_at
from models.db.compiled_queries import Prepared, create
from models.db.database import advisory_lock, is_postgres, reading, transaction
from models.money.budget_rows import find_budgets, store_inherited
from models.tables import Budget, BudgetWindow, LedgerEntry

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


@dataclass(frozen=True)
class ReservationCheck:
    """An attempt's open reservations, in lock order. `refusal` is from a budget that no longer has room for its own."""

    reservations: Sequence[LedgerEntry]
    refusal: Refusal | None = None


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
    advisory_lock(_POSTING)


def _lock_shared() -> None:
    advisory_lock(_POSTING, shared=True)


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
    """Reserve `amount` in the current window of every budget in `keys` that is set. An attempt reserves once.

    If a budget refuses, the caller must roll back its transaction, which undoes the other reservations. Raises
    `ClosedAttempt` if the attempt has reserved before, and `Misconfigured` if no budget is set at all. For
    `usd_per_credit`, see `open_window`.
    """
    _lock_shared()
    budgets = active_budgets(keys)
    if not budgets:
        raise Misconfigured("No budget is set. Set PARSEGATE_DAILY_BUDGET_USD to dollars per day, or to 'unlimited'.")
    for key in budgets:
        try:
            refusal = _reserve_in(attempt_id, amount, key, now=now, zone=zone, why=why, usd_per_credit=usd_per_credit)
        except IntegrityError as error:
            if "unique" not in str(error).lower():
                raise
            raise ClosedAttempt(f"Attempt {attempt_id} has already had its reservation.") from error
        if refusal is not None:
            return refusal
    return None


def settle(attempt_id: UUID, billed: Millicredits, *, now: datetime, why: str) -> bool:
    """Close an attempt's reservations at the billed amount, marking an excess as a drift. False if it has none."""
    _lock_shared()
    reservations = open_reservations(attempt_id)
    for reservation in reservations:
        posting = _closing(reservation, "settle", billed, spent_change=billed, drift=billed > reservation.amount)
        _post(posting, now=now, why=why)
    return bool(reservations)


def release(attempt_id: UUID, *, now: datetime, why: str) -> bool:
    """Release an attempt's reservations, on proof that nothing was billed. False if it has none."""
    _lock_shared()
    reservations = open_reservations(attempt_id)
    for reservation in reservations:
        _post(_closing(reservation, "release", reservation.amount), now=now, why=why)
    return bool(reservations)


def adjust(attempt_id: UUID, change: int, *, now: datetime, why: str) -> None:
    """Correct a settled attempt's cost, up or down, in every window where it was booked."""
    _lock_shared()
    windows = {(entry.budget, entry.window_name) for entry in entries(attempt_id) if entry.kind in {"settle", "adjust"}}
    for budget, window_name in sorted(windows):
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
    """Replace an attempt's reservations that are in a past window, or for another amount. Refuses like `reserve`."""
    _lock_shared()
    why = "moved to the budget window in which the job is sent"
    for reservation in open_reservations(attempt_id):
        if is_current(reservation, amount, now, zone):
            continue
        key = parse_budget_key(reservation.budget)
        freed = _post(_closing(reservation, "release", reservation.amount), now=now, why=why)
        refusal = _reserve_in(
            attempt_id, amount, key, now=now, zone=zone, why=why, usd_per_credit=usd_per_credit, follows=freed
        )
        if refusal is not None:
            return refusal
    return None


def open_reservations(attempt_id: UUID) -> list[LedgerEntry]:
    """An attempt's reservations that are neither settled nor released, in lock order."""
    return _still_open(entries(attempt_id))


def check_reservations(attempt_id: UUID, amount: Millicredits, *, now: datetime, zone: ZoneInfo) -> ReservationCheck:
    """Read an attempt's open reservations, and compare them with today's limits, in one statement that locks nothing.

    A limit may have fallen since they were made. Those that are not current for `amount` are left to `move`.
    """
    with reading():
        reservations = _still_open(_WITH_BALANCES.rows(attempt_id, now))
    checked: Sequence[Any] = reservations
    for entry in checked:
        is_over_limit = entry.window_limit is not None and entry.window_used > entry.window_limit
        if amount and is_over_limit and is_current(entry, amount, now, zone):
            key = parse_budget_key(entry.budget)
            free = Millicredits(max(0, entry.window_limit - entry.window_used + amount))
            refusal = Refusal(key, Millicredits(entry.window_limit), free, window_at(key.period, now, zone))
            return ReservationCheck(reservations, refusal)
    return ReservationCheck(reservations)


def _still_open(known: Sequence[LedgerEntry]) -> list[LedgerEntry]:
    closed = {entry.closes for entry in known}
    still_open = [entry for entry in known if entry.kind == "reserve" and entry.entry_id not in closed]
    return sorted(still_open, key=lambda entry: str(entry.budget))


def is_current(reservation: LedgerEntry, amount: Millicredits, now: datetime, zone: ZoneInfo) -> bool:
    """True if a reservation is for this amount and in its budget's current window."""
    window = window_at(parse_budget_key(reservation.budget).period, now, zone)
    return bool(reservation.window_name == window.name and reservation.amount == amount)


_OF_ATTEMPT: Final[Prepared[LedgerEntry]] = Prepared(
    lambda attempt_id: LedgerEntry.select().where(LedgerEntry.attempt == attempt_id).order_by(LedgerEntry.entry_id),
    LedgerEntry.attempt,
)


def _with_balances(attempt_id: Any, now: Any) -> Any:
    used = BudgetWindow.reserved + BudgetWindow.spent
    query: Any = LedgerEntry.select(LedgerEntry, used.alias("window_used"), limit_at(now).alias("window_limit"))
    query = query.join(BudgetWindow, on=_is_window(LedgerEntry.budget, LedgerEntry.window_name))
    return query.where(LedgerEntry.attempt == attempt_id).objects()


_WITH_BALANCES: Final[Prepared[LedgerEntry]] = Prepared(_with_balances, LedgerEntry.attempt, BudgetWindow.extra_until)


def entries(attempt_id: UUID) -> Sequence[LedgerEntry]:
    """An attempt's entries, oldest first."""
    with reading():
        return _OF_ATTEMPT.rows(attempt_id)


def active_budgets(keys: Sequence[BudgetKey]) -> Sequence[BudgetKey]:
    """The budgets in `keys` that are set or inherited, in lock order."""
    return [parse_budget_key(row.budget) for row in find_budgets(keys)]


def limit_at(now: datetime) -> Any:
    """An SQL expression for a `BudgetWindow` row's limit at a time. NULL is unlimited."""
    return BudgetWindow.amount + Case(None, [(BudgetWindow.extra_until > now, BudgetWindow.extra)], Value(0))


def open_window(budget: str, window_name: str, usd_per_credit: Decimal | None = None) -> None:
    """Create a budget's window with the budget's limit, unless it exists.

    The budget's row is locked, or a concurrent change of the limit would miss the new window. If `usd_per_credit` is
    given, a limit that was entered in dollars is converted at that price.
    """
    if _WINDOW_EXISTS.first(budget, window_name) is not None:
        return
    with transaction():
        query = Budget.select().where(Budget.budget == budget)
        if not query.exists():
            store_inherited(budget)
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
        # An empty reservation is for a provider job that exists already, so it cannot be refused.
        carried=not amount,
    )
    if _post(posting, now=now, why=why) is not None:
        return None
    # This may be the first reservation of a new day or month.
    open_window(str(key), window.name, usd_per_credit)
    while _post(posting, now=now, why=why) is None:
        [(reserved, spent, limit)] = _WINDOW_AMOUNTS.rows(str(key), window.name, now)
        if limit is not None:  # Otherwise the limit was removed a moment ago.
            return Refusal(key, Millicredits(limit), Millicredits(max(0, limit - reserved - spent)), window)
    return None


def _window_amounts(budget: Any, window_name: Any, now: Any) -> Any:
    query = BudgetWindow.select(BudgetWindow.reserved, BudgetWindow.spent, limit_at(now))
    return query.where(_is_window(budget, window_name)).tuples()


_WINDOW_KEY: Final = (BudgetWindow.budget, BudgetWindow.window_name)
_WINDOW_EXISTS: Final[Prepared[Any]] = Prepared(
    lambda budget, window_name: BudgetWindow.select(BudgetWindow.spent).where(_is_window(budget, window_name)).tuples(),
    *_WINDOW_KEY,
)
_WINDOW_AMOUNTS: Final[Prepared[tuple[int, int, int | None]]] = Prepared(
    _window_amounts, *_WINDOW_KEY, BudgetWindow.extra_until
)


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


def _is_window(budget: Any, window_name: Any) -> Any:
    return (BudgetWindow.budget == budget) & (BudgetWindow.window_name == window_name)


def _post(posting: _Posting, *, now: datetime, why: str) -> int | None:
    """Change a window's balances and add the entry. Returns its id, or None if the window is missing or too full."""
    entry = {**vars(posting), "at": now, "why": why[:500]}
    if is_postgres():
        # One statement, because the window's row stays locked until the commit and every job needs it.
        added = _post_at_once(posting.kind).first(*(entry[name] for name in _ENTRY))
        return None if added is None else int(added[0])
    balances = _change_window(posting.kind).first(*(entry[name] for name in _inputs(posting.kind)))
    return None if balances is None else int(create(LedgerEntry, **entry, **balances).entry_id)


def _balances_after(kind: str, entry: Mapping[str, Any]) -> Any:
    """The UPDATE of a posting's window. The limit is part of it; an empty reservation always fits."""
    window, limit = BudgetWindow, Value(None, converter=False).cast("BIGINT")
    query = window.update(
        reserved=window.reserved + entry["reserved_change"], spent=window.spent + entry["spent_change"]
    ).where(_is_window(entry["budget"], entry["window_name"]))
    if kind == "reserve":
        amount, limit = entry["amount"], limit_at(entry["at"])
        query = query.where((amount == 0) | limit.is_null() | (window.spent + window.reserved + amount <= limit))
    return query.returning(
        *(value.alias(name) for name, value in zip(_AFTER, (window.reserved, window.spent, limit), strict=True))
    )


def _inputs(kind: str) -> tuple[str, ...]:
    return (
        "reserved_change",
        "spent_change",
        "budget",
        "window_name",
        *(("amount", "at") if kind == "reserve" else ()),
    )


@cache
def _change_window(kind: str) -> Prepared[Mapping[str, Any]]:
    names = _inputs(kind)
    return Prepared(
        lambda *values: _balances_after(kind, dict(zip(names, values, strict=True))).dicts(), *_fields(names)
    )


@cache
def _post_at_once(kind: str) -> Prepared[tuple[int]]:
    def build(*values: Any) -> Any:
        after = _balances_after(kind, dict(zip(_ENTRY, values, strict=True))).cte("balances")
        row = Select([after], [*values, *(after.c[name] for name in _AFTER)])
        return (
            LedgerEntry.insert_from(row, _fields((*_ENTRY, *_AFTER)))
            .with_cte(after)
            .returning(LedgerEntry.entry_id)
            .tuples()
        )

    return Prepared(build, *_fields(_ENTRY))


def _fields(names: Sequence[str]) -> list[Any]:
    return [getattr(LedgerEntry, name) for name in names]


_ENTRY: Final = (*_Posting.__annotations__, "at", "why")
_AFTER: Final = ("reserved_after", "spent_after", "limit_then")
