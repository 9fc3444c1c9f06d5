"""Set, change and read budgets. A change takes effect in every process as soon as it commits."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

import structlog
from peewee import Select, Value, fn

from domain.clock import format_utc
from domain.errors import NotFound, RequestRejected
from domain.money.amounts import ZERO, Millicredits, to_credits
from domain.money.budgets import (
    GLOBAL_DAY,
    BudgetKey,
    BudgetScope,
    Period,
    Window,
    applicable_budgets,
    parse_budget_key,
    window_at,
)
from models.admin.audit_log import ChangeKind, record_change
from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.money.ledger import find_budgets, lock_exclusively, open_window
from models.service_tables import Token
from models.tables import Attempt, Budget, BudgetWindow, Document, Job, LedgerEntry

CHANGED_BY_SETTING: Final = "setting"
"""The `changed_by` value of a limit that comes from the settings."""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


@dataclass(frozen=True)
class Balance:
    """A budget's current window. Amounts are in millicredits.

    Args:
        amount: the limit per window; None means unlimited.
        usd, extra_usd: the limit and the increase as entered, if they were given in dollars.
        extra: the temporary increase; 0 once it has expired.
    """

    key: BudgetKey
    window: Window
    amount: Millicredits | None
    usd: Decimal | None
    extra: Millicredits
    extra_until: datetime | None
    reserved: Millicredits
    spent: Millicredits
    changed_by: str
    changed_at: datetime
    extra_usd: Decimal | None = None

    @property
    def in_credits(self) -> bool:
        return self.amount is not None and self.usd is None

    @property
    def limit(self) -> Millicredits | None:
        """The effective limit, including any temporary increase. None means unlimited."""
        return None if self.amount is None else Millicredits(self.amount + self.extra)

    @property
    def remaining(self) -> Millicredits | None:
        """The amount that can still be reserved, never negative. None means unlimited."""
        return None if self.limit is None else Millicredits(max(0, self.limit - self.reserved - self.spent))


def configure_daily_budget(
    amount: Millicredits | None, configured: str | None, *, now: datetime, zone: ZoneInfo, usd: Decimal | None = None
) -> None:
    """Apply the global daily limit from the settings. A runtime change is kept until the setting itself changes.

    Args:
        configured: the raw setting. If it is None, `amount` applies only when no limit exists yet.
        usd: see `set_budget`.
    """
    with transaction():
        row = Budget.get_or_none(Budget.budget == str(GLOBAL_DAY))
        if row is None or configured not in {None, row.configured}:
            if row is not None and row.changed_by != CHANGED_BY_SETTING:
                message = "changed setting replaces the daily budget set at runtime"
                log.warning(message, set_by=row.changed_by, at=str(row.changed_at), setting=configured)
            set_budget(GLOBAL_DAY, amount, who=CHANGED_BY_SETTING, now=now, zone=zone, usd=usd)
            Budget.update(configured=configured).where(Budget.budget == str(GLOBAL_DAY)).execute()


def set_budget(
    key: BudgetKey,
    amount: Millicredits | None,
    *,
    who: str,
    now: datetime,
    zone: ZoneInfo,
    usd: Decimal | None = None,
) -> None:
    """Set a budget's limit for the current and all later windows.

    A new budget starts with what its jobs have already spent and reserved in the current window. A limit below that
    amount is allowed and blocks new jobs.

    Args:
        usd: the dollar amount that `amount` was converted from, kept for when the price of a credit changes.
    """
    usd_text = None if usd is None else f"{usd:f}"
    window = window_at(key.period, now, zone)
    with transaction():
        if not _is_set(key):
            # Block concurrent ledger postings while the existing reservations are counted.
            lock_exclusively()
        existing = Budget.get_or_none(Budget.budget == str(key))
        before = None if existing is None else _audit_value(existing.amount, existing.usd)
        record_change(
            ChangeKind.BUDGET_LIMIT, str(key), who=who, now=now, before=before, after=_audit_value(amount, usd_text)
        )
        if existing is not None:
            Budget.update(usd=usd_text).where(Budget.budget == str(key)).execute()
            _update_budget(key, window, now, who, amount=amount)
            return
        Budget.insert(budget=str(key), amount=amount, usd=usd_text, changed_at=now, changed_by=who).execute()
        open_window(str(key), window.name)
        _backfill_window(key, window, now)


def _audit_value(amount: int | None, usd: str | None) -> dict[str, Any]:
    return {"credits": None if amount is None else float(to_credits(amount)), "usd": usd}


def grant_extra(
    key: BudgetKey,
    extra: Millicredits,
    until: datetime,
    *,
    who: str,
    now: datetime,
    zone: ZoneInfo,
    usd: Decimal | None = None,
) -> None:
    """Raise a budget's limit by `extra` until the given time. This replaces an earlier increase, and 0 removes it.

    Args:
        usd: see `set_budget`.

    Raises:
        NotFound: the budget is not set.
        RequestRejected: `until` is in the past.
    """
    if until <= now:
        raise RequestRejected(
            f"The increase would end at {until:%Y-%m-%d %H:%M} UTC, which has passed. Use a later time."
        )
    with transaction():
        if Budget.get_or_none(Budget.budget == str(key)) is None:
            raise NotFound(f"No limit is set for {key.description}.")
        after = {"credits": float(to_credits(extra)), "until": format_utc(until)}
        record_change(ChangeKind.BUDGET_INCREASE, str(key), who=who, now=now, after=after)
        Budget.update(extra_usd=None if usd is None else f"{usd:f}").where(Budget.budget == str(key)).execute()
        _update_budget(key, window_at(key.period, now, zone), now, who, extra=extra, extra_until=until)


def list_balances(now: datetime, zone: ZoneInfo) -> Sequence[Balance]:
    """Return every budget's current balance, global budgets first."""
    with reading():
        found = _load_balances(list(Budget.select().order_by(Budget.budget)), now, zone)
    return sorted(found, key=lambda balance: (balance.key.scope is not BudgetScope.GLOBAL, str(balance.key)))


def find_balances(keys: Sequence[BudgetKey], now: datetime, zone: ZoneInfo) -> Sequence[Balance]:
    """Return the current balances of those `keys` that have a budget."""
    with reading():
        return _load_balances(find_budgets(keys), now, zone)


def get_balance(key: BudgetKey, now: datetime, zone: ZoneInfo) -> Balance:
    """Return a budget's current balance, or raise `NotFound` if the budget is not set."""
    with reading():
        row = Budget.get_or_none(Budget.budget == str(key))
        if row is None:
            raise NotFound(f"No limit is set for {key.description}.")
        return _load_balances([row], now, zone)[0]


def is_known_subject(key: BudgetKey) -> bool:
    """Return whether any token or job belongs to the budget's subject. False suggests a mistyped name."""
    subject = key.internal_subject
    queries: Sequence[Any]
    match key.scope:
        case BudgetScope.GLOBAL:
            return True
        case BudgetScope.TENANT:
            queries = Token.select().where(Token.tenant == subject), Job.select().where(Job.tenant == subject)
        case BudgetScope.USER:
            tokens = Token.select().where(Token.user_id == subject)
            documents = Document.select().where(Document.user_id == subject)
            if key.tenant:
                tokens = tokens.where(Token.tenant == key.tenant)
                documents = documents.where(Document.tenant == key.tenant)
            queries = tokens, documents
        case BudgetScope.TOKEN:
            queries = (Token.select().where(Token.name == subject),)
    with reading():
        return any(query.exists() for query in queries)


def _update_budget(key: BudgetKey, window: Window, now: datetime, who: str, **changes: Any) -> None:
    with transaction():
        # Lock the budget before its window, in the same order as `open_window`.
        Budget.update(**changes, changed_at=now, changed_by=who).where(Budget.budget == str(key)).execute()
        open_window(str(key), window.name)
        # Later windows exist if the clock has jumped back. Past windows keep their limit.
        BudgetWindow.update(**changes, exhausted_at=None).where(
            BudgetWindow.budget == str(key), BudgetWindow.window_name >= window.name
        ).execute()


def _is_set(key: BudgetKey) -> bool:
    return bool(Budget.select().where(Budget.budget == str(key)).exists())


def _backfill_window(key: BudgetKey, window: Window, now: datetime) -> None:
    """Post the window's existing reservations and spending to a new budget, even if they exceed its limit."""
    in_scope: Any = True
    if key.scope is BudgetScope.TENANT:
        in_scope = Job.tenant == key.subject
    elif key.scope is BudgetScope.USER:
        in_scope = Document.user_id == UUID(key.internal_subject)
        if key.tenant:
            in_scope &= Job.tenant == key.tenant
    elif key.scope is BudgetScope.TOKEN:
        in_scope = Job.token == key.subject
    # An attempt reserves the same amount in each of its budgets.
    closing = LedgerEntry.alias("closing")
    is_closed = fn.EXISTS(closing.select(Value(1)).where(closing.closes == LedgerEntry.entry_id))
    reservations = LedgerEntry.select(LedgerEntry.attempt, fn.MAX(LedgerEntry.amount).alias("amount")).join(Attempt)
    reservations = reservations.where(LedgerEntry.kind == "reserve", Attempt.settled_at.is_null(), ~is_closed)
    reservations = reservations.group_by(LedgerEntry.attempt)
    bills = Attempt.select(Attempt.attempt_id, Attempt.billed.alias("amount"))
    bills = bills.where(Attempt.settled_at >= window.starts_at, Attempt.billed > 0)
    reserved, settled = (
        query.switch(Attempt).join(Job).join(Document).where(in_scope) for query in (reservations, bills)
    )
    for kind, amounts in (("reserve", reserved), ("adjust", settled)):
        _post_amounts(key, window, amounts.alias("taken"), kind, now)


def _post_amounts(key: BudgetKey, window: Window, amounts: Any, kind: str, now: datetime) -> None:
    """Post each attempt's amount to a window, as reserved (``reserve``) or spent (``adjust``)."""
    is_window = (BudgetWindow.budget == str(key)) & (BudgetWindow.window_name == window.name)
    before: BudgetWindow = BudgetWindow.get(is_window)
    is_reservation, amount = kind == "reserve", amounts.c.amount
    running_total = fn.SUM(amount).over(order_by=[amounts.c.attempt_id])
    columns: dict[Any, Any] = {
        LedgerEntry.attempt: amounts.c.attempt_id,
        LedgerEntry.budget: Value(str(key)),
        LedgerEntry.window_name: Value(window.name),
        LedgerEntry.kind: Value(kind),
        LedgerEntry.amount: amount,
        LedgerEntry.reserved_change: amount if is_reservation else Value(0),
        LedgerEntry.spent_change: Value(0) if is_reservation else amount,
        LedgerEntry.reserved_after: running_total if is_reservation else Value(before.reserved),
        LedgerEntry.spent_after: Value(before.spent) if is_reservation else running_total,
        LedgerEntry.carried: Value(is_reservation),
        LedgerEntry.drift: Value(False),
        LedgerEntry.at: Value(LedgerEntry.at.db_value(now)),
        LedgerEntry.why: Value(f"{'reserved' if is_reservation else 'settled'} before this budget was set"),
    }
    rows = Select([amounts], list(columns.values())).order_by(amounts.c.attempt_id)
    LedgerEntry.insert_from(rows, list(columns)).execute()
    change = LedgerEntry.reserved_change if is_reservation else LedgerEntry.spent_change
    total = LedgerEntry.select(fn.COALESCE(fn.SUM(change), 0)).where(
        LedgerEntry.budget == str(key), LedgerEntry.window_name == window.name
    )
    BudgetWindow.update({BudgetWindow.reserved if is_reservation else BudgetWindow.spent: total}).where(
        is_window
    ).execute()


_WINDOW: Final[Prepared[BudgetWindow]] = Prepared(
    lambda budget, name: BudgetWindow.select().where(BudgetWindow.budget == budget, BudgetWindow.window_name == name),
    *(BudgetWindow.budget, BudgetWindow.window_name),
)


MAX_SINGLE_LOOKUPS: Final = 2
"""Up to this many budgets, windows are fetched one by one with a precompiled query."""


def _load_balances(rows: Sequence[Budget], now: datetime, zone: ZoneInfo) -> list[Balance]:
    windows = {period: window_at(period, now, zone) for period in Period}
    periods = {row.budget: parse_budget_key(row.budget).period for row in rows}
    if len(rows) <= MAX_SINGLE_LOOKUPS:
        found = [_WINDOW.first(budget, windows[period].name) for budget, period in periods.items()]
    else:
        names = [window.name for window in windows.values()]
        current = BudgetWindow.budget.in_(list(periods)), BudgetWindow.window_name.in_(names)
        found = list(BudgetWindow.select().where(*current))
    states = {state.budget: state for state in found if state is not None}
    return [_build_balance(row, windows[periods[row.budget]], states.get(row.budget), now) for row in rows]


def _build_balance(row: Budget, window: Window, state: BudgetWindow | None, now: datetime) -> Balance:
    has_extra = row.extra_until is not None and row.extra_until > now
    amount = row.amount if state is None else state.amount
    return Balance(
        key=parse_budget_key(row.budget),
        window=window,
        amount=None if amount is None else Millicredits(amount),
        usd=None if row.usd is None else Decimal(row.usd),
        extra=Millicredits(row.extra) if has_extra else ZERO,
        extra_until=row.extra_until if has_extra else None,
        reserved=Millicredits(state.reserved) if state is not None else ZERO,
        spent=Millicredits(state.spent) if state is not None else ZERO,
        changed_by=row.changed_by,
        changed_at=row.changed_at,
        extra_usd=Decimal(row.extra_usd) if has_extra and row.extra_usd is not None else None,
    )


def budget_keys(job: Job) -> tuple[BudgetKey, ...]:
    """The budgets that may apply to a job."""
    return tuple(applicable_budgets(job.tenant, job.document.given_user_id, job.token))
