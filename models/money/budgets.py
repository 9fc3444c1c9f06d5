"""Set, change, remove and read budgets. A change takes effect in every process as soon as it commits."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import Any, Final
from zoneinfo import ZoneInfo

import structlog

from domain.clock import format_local, format_utc
from domain.errors import NotFound, RequestRejected
from domain.money.amounts import ZERO, Millicredits, to_credits
from domain.money.budgets import (
    CHANGED_BY_SETTING,
    GLOBAL_DAY,
    BudgetKey,
    BudgetScope,
    Period,
    Window,
    applicable_budgets,
    count_windows,
    parse_budget_key,
    window_at,
)
from models.admin.audit_log import ChangeKind, find_last_change, record_change
from models.db.compiled_queries import Prepared
from models.db.database import reading, transaction
from models.money import inheritance
from models.money.backfill import backfill_windows
from models.money.budget_rows import find_budgets, store_inherited
from models.money.ledger import lock_exclusively, open_window
from models.service_tables import Token
from models.tables import Budget, BudgetWindow, Job

log: structlog.typing.FilteringBoundLogger = structlog.get_logger(__name__)


@dataclass(frozen=True)
class Balance:
    """A budget's current window. Amounts are in millicredits.

    Args:
        amount: the limit per window; None means unlimited.
        usd, extra_usd: the limit and the increase as entered, if they were given in dollars.
        extra: the temporary increase; 0 once it has expired.
        is_inherited: it has no limit of its own, so this one is that of ``each-user`` or ``each-tenant``.
        is_placeholder: no daily budget was ever set, so its limit is zero.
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
    is_inherited: bool = False
    is_placeholder: bool = False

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

    @property
    def used(self) -> Millicredits:
        return Millicredits(self.reserved + self.spent)

    @property
    def largest_job(self) -> Millicredits | None:
        """The most that a job can reserve now or after a reset. A larger one starts only if the limit is raised."""
        if self.amount is None or self.remaining is None:
            return None
        keeps_extra = self.extra_until is not None and self.window.ends_at < self.extra_until
        next_limit = self.amount + (self.extra if keeps_extra else 0)
        return Millicredits(max(self.remaining, next_limit))

    def count_extra_windows(self, now: datetime, zone: ZoneInfo) -> int:
        """Return how many days or months, from the current one on, each get the whole increase."""
        if not self.extra or self.extra_until is None:
            return 0
        return count_windows(self.key.period, now, self.extra_until, zone)


def configure_daily_budget(
    amount: Millicredits | None,
    configured: str | None,
    *,
    now: datetime,
    zone: ZoneInfo,
    usd: Decimal | None = None,
    started_at: datetime | None = None,
) -> bool:
    """Apply the global daily limit from the settings, and return True if that changed it.

    A runtime change is kept until the setting itself changes.

    Args:
        configured: the raw setting. If it is None, `amount` applies only when no limit exists yet.
        usd: see `set_budget`.
        started_at: when the process started, if it had to wait for its store. A limit that was set since is kept.
    """
    with transaction():
        row = Budget.get_or_none(Budget.budget == str(GLOBAL_DAY))
        if row is not None and configured in {None, row.configured}:
            return False
        later = None
        if row is not None and not is_placeholder(row):
            later = find_last_change(ChangeKind.BUDGET_LIMIT, str(GLOBAL_DAY), after=started_at or now, until=now)
        if later is not None and later.initiator == CHANGED_BY_SETTING:
            return False
        if later is None:
            if row is not None and row.changed_by != CHANGED_BY_SETTING:
                message = "changed setting replaces the daily budget set at runtime"
                log.warning(message, set_by=row.changed_by, at=str(row.changed_at), setting=configured)
            set_budget(GLOBAL_DAY, amount, initiator=CHANGED_BY_SETTING, now=now, zone=zone, usd=usd)
        Budget.update(configured=configured).where(Budget.budget == str(GLOBAL_DAY)).execute()
    return later is None


def set_budget(
    key: BudgetKey,
    amount: Millicredits | None,
    *,
    initiator: str,
    now: datetime,
    zone: ZoneInfo,
    usd: Decimal | None = None,
) -> None:
    """Set a budget's limit for the current and all later windows.

    A new budget starts with what its jobs have already spent and reserved in the current window. A limit below that
    amount is allowed. It blocks new jobs, and unsent ones that no longer fit wait again.

    Args:
        usd: the dollar amount that `amount` was converted from, kept for when the price of a credit changes.
    """
    usd_text = None if usd is None else f"{usd:f}"
    window = window_at(key.period, now, zone)
    with transaction():
        if key != GLOBAL_DAY or not _is_set(key):
            # Block a concurrent removal, and ledger postings while the existing reservations are counted.
            lock_exclusively()
        existing = Budget.get_or_none(Budget.budget == str(key))
        before = None if existing is None or existing.inherited else _audit_value(existing.amount, existing.usd)
        record_change(
            ChangeKind.BUDGET_LIMIT,
            str(key),
            initiator=initiator,
            now=now,
            before=before,
            after=_audit_value(amount, usd_text),
        )
        if existing is None:
            Budget.insert(budget=str(key), amount=amount, usd=usd_text, changed_at=now, changed_by=initiator).execute()
            open_window(str(key), window.name)
            if not key.scope.is_default:
                backfill_windows([key], window, now)
        else:
            Budget.update(usd=usd_text).where(Budget.budget == str(key)).execute()
            _update_budget(key, window, now, initiator, amount=amount)
            if existing.inherited:
                _set_inherited(existing, window, now, initiator, inherited=False)
        _update_inherited(key, window, now, initiator)


def remove_budget(key: BudgetKey, *, initiator: str, now: datetime, zone: ZoneInfo) -> bool:
    """Remove a budget's own limit and its increase. Return False if it has no limit of its own.

    The limit of ``each-user`` or ``each-tenant`` then applies, now or once it is set. The ledger keeps the budget's
    amounts and goes on counting, so a limit that is set again starts from what was spent. Waiting jobs are not woken.

    Raises:
        RequestRejected: it is the global daily budget.
    """
    if key == GLOBAL_DAY:
        raise RequestRejected(
            "The global daily budget cannot be removed, because paid work needs it. Set it to unlimited instead."
        )
    window = window_at(key.period, now, zone)
    with transaction():
        lock_exclusively()
        existing = Budget.get_or_none(Budget.budget == str(key))
        if existing is None or existing.inherited:
            return False
        _set_increase(key, window, now, initiator, inheritance.NO_INCREASE)
        if key.scope.is_default:
            inheritance.apply_increase(existing, window, now)
        remove_own_limit(key, initiator=initiator, now=now, zone=zone)
    return True


def remove_own_limit(key: BudgetKey, *, initiator: str, now: datetime, zone: ZoneInfo) -> None:
    """Like `remove_budget`, but an increase of the budget's own stays, on top of the inherited limit."""
    assert key != GLOBAL_DAY
    window = window_at(key.period, now, zone)
    with transaction():
        lock_exclusively()
        existing = Budget.get_or_none(Budget.budget == str(key))
        if existing is None or existing.inherited:
            return
        before = _audit_value(existing.amount, existing.usd)
        after = {"removed": True} if _find_default(key) is None else {"follows": str(key.default)}
        record_change(ChangeKind.BUDGET_LIMIT, str(key), initiator=initiator, now=now, before=before, after=after)
        Budget.update(usd=None).where(Budget.budget == str(key)).execute()
        _update_budget(key, window, now, initiator, amount=None)
        _set_inherited(existing, window, now, initiator, inherited=True)
        _update_inherited(key, window, now, initiator)


def _find_default(key: BudgetKey) -> Budget | None:
    """Return the row of a budget's default, if that is set."""
    if key.default is None:
        return None
    default: Budget | None = Budget.get_or_none(Budget.budget == str(key.default), ~Budget.inherited)
    return default


def _update_inherited(key: BudgetKey, window: Window, now: datetime, initiator: str) -> None:
    """Update the inherited limits that depend on a budget whose limit has changed."""
    default_key = key if key.scope.is_default else key.default
    if default_key is not None:
        inheritance.apply_default(default_key, window, initiator=initiator, now=now)


def _set_inherited(row: Budget, window: Window, now: datetime, initiator: str, *, inherited: bool) -> None:
    """Start or stop inheriting. The default's increase comes and goes with its limit, and an own one stays."""
    key = parse_budget_key(row.budget)
    default = _find_default(key)
    increase = inheritance.increase_of(default if inherited else None)
    if inheritance.has_own_increase(row, default, now):
        increase = inheritance.increase_of(row)
    Budget.update(inherited=inherited).where(Budget.budget == row.budget).execute()
    _set_increase(key, window, now, initiator, increase)


def _set_increase(key: BudgetKey, window: Window, now: datetime, initiator: str, increase: Mapping[str, Any]) -> None:
    Budget.update(extra_usd=increase["extra_usd"]).where(Budget.budget == str(key)).execute()
    _update_budget(key, window, now, initiator, extra=increase["extra"], extra_until=increase["extra_until"])


def _audit_value(amount: int | None, usd: str | None) -> dict[str, Any]:
    return {"credits": None if amount is None else float(to_credits(amount)), "usd": usd}


def grant_extra(
    key: BudgetKey,
    extra: Millicredits,
    until: datetime,
    *,
    initiator: str,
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
            f"The increase would end at {format_local(until, zone)}, which has passed. Use a later time."
        )
    window = window_at(key.period, now, zone)
    with transaction():
        if key != GLOBAL_DAY:
            lock_exclusively()
        before = _get_row(key)
        store_inherited(str(key))
        after = {"credits": float(to_credits(extra)), "until": format_utc(until)}
        record_change(ChangeKind.BUDGET_INCREASE, str(key), initiator=initiator, now=now, after=after)
        Budget.update(extra_usd=None if usd is None else f"{usd:f}").where(Budget.budget == str(key)).execute()
        _update_budget(key, window, now, initiator, extra=extra, extra_until=until)
        if key.scope.is_default:
            inheritance.apply_increase(before, window, now)


def list_balances(now: datetime, zone: ZoneInfo) -> Sequence[Balance]:
    """Return the current balance of every budget with a limit of its own, global budgets first."""
    with reading():
        found = _load_balances(list(Budget.select().where(~Budget.inherited)), now, zone)
    return sorted(found, key=lambda balance: (balance.key.scope is not BudgetScope.GLOBAL, str(balance.key)))


def list_inherited_balances(default_key: BudgetKey, now: datetime, zone: ZoneInfo) -> Sequence[Balance]:
    """Return the balances of those who have reserved or spent under a default in its window, highest first."""
    window = window_at(default_key.period, now, zone)
    query: Any = Budget.select(Budget, BudgetWindow)
    query = query.join(BudgetWindow, on=BudgetWindow.budget == Budget.budget, attr="state")
    is_used = BudgetWindow.reserved + BudgetWindow.spent > 0
    query = query.where(
        Budget.inherited, Budget.amount.is_null(False), BudgetWindow.window_name == window.name, is_used
    )
    with reading():
        rows = [row for row in query if inheritance.inherits_from(row, default_key)]
    found = [_build_balance(row, window, row.state, now) for row in rows]
    return sorted(found, key=lambda balance: (-balance.used, str(balance.key)))


def find_balances(keys: Sequence[BudgetKey], now: datetime, zone: ZoneInfo) -> Sequence[Balance]:
    """Return the current balances of those `keys` that have a budget, which may be inherited."""
    with reading():
        return _load_balances([row for row in find_budgets(keys) if _applies(row)], now, zone)


def get_balance(key: BudgetKey, now: datetime, zone: ZoneInfo) -> Balance:
    """Return a budget's current balance, or raise `NotFound` if the budget is not set."""
    with reading():
        return _load_balances([_get_row(key)], now, zone)[0]


def _get_row(key: BudgetKey) -> Budget:
    """Return a budget's row, or raise `NotFound` if the budget is neither set nor inherited."""
    for row in find_budgets([key]):
        if _applies(row):
            return row
    hint = ""
    if key.spans_tenants:
        hint = f" What the user inherits from each-user is named user@TENANT:{key.subject}/{key.period}."
    raise NotFound(f"No limit is set for {key.description}.{hint}")


def _applies(row: Budget) -> bool:
    """False for a budget that was removed and inherits no limit. Its row only keeps counting."""
    return not row.inherited or row.amount is not None


def find_ended_tokens(keys: Sequence[BudgetKey], now: datetime) -> set[BudgetKey]:
    """Return those budgets whose token is revoked or expired."""
    of_tokens = [key for key in keys if key.scope is BudgetScope.TOKEN]
    if not of_tokens:
        return set()
    query = Token.select(Token.name).where(Token.revoked_at.is_null(False) | (Token.expires_at <= now))
    with reading():
        names = {token.name for token in query}
    return {key for key in of_tokens if key.subject in names}


def _update_budget(key: BudgetKey, window: Window, now: datetime, initiator: str, **changes: Any) -> None:
    with transaction():
        # Lock the budget before its window, in the same order as `open_window`.
        Budget.update(**changes, changed_at=now, changed_by=initiator).where(Budget.budget == str(key)).execute()
        open_window(str(key), window.name)
        # Later windows exist if the clock has jumped back. Past windows keep their limit.
        BudgetWindow.update(**changes, exhausted_at=None).where(
            BudgetWindow.budget == str(key), BudgetWindow.window_name >= window.name
        ).execute()


def _is_set(key: BudgetKey) -> bool:
    return bool(Budget.select().where(Budget.budget == str(key)).exists())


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
        is_inherited=row.inherited,
        is_placeholder=is_placeholder(row),
    )


def is_placeholder(row: Budget) -> bool:
    """True for the limit of zero that the daily budget has until it is set."""
    return row.changed_by == CHANGED_BY_SETTING and row.configured is None and row.amount == 0


def budget_keys(job: Job) -> tuple[BudgetKey, ...]:
    """The budgets that may apply to a job."""
    return tuple(applicable_budgets(job.tenant, job.document.given_user_id, job.token))


def find_too_small_budget(job: Job, amount: int, now: datetime, zone: ZoneInfo) -> Balance | None:
    """Return one of a job's budgets in which `amount` does not fit, and will not after a reset either."""
    for balance in find_balances(budget_keys(job), now, zone):
        if balance.largest_job is not None and amount > balance.largest_job:
            return balance
    return None
