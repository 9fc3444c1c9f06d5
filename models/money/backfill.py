"""Starts new budgets with what their jobs have already reserved and spent. The ledger must be locked exclusively."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any
from uuid import UUID

from peewee import SQL, Case, Select, Value, fn

from domain.ids import CallerId
from domain.money.budgets import BudgetKey, BudgetScope, Window
from models.service_tables import TenantDeletion
from models.tables import Attempt, BudgetWindow, Document, Job, LedgerEntry


def backfill_windows(keys: Sequence[BudgetKey], window: Window, now: datetime) -> None:
    """Post the window's existing reservations and spending to new budgets, even if they exceed the limits.

    Several keys must be of different users or tenants, because an attempt is posted only to the first that applies.
    """
    budget = Case(None, [(_applies(key), str(key)) for key in keys]).cast("TEXT")
    in_scope = budget.is_null(False)
    if keys[0].scope is BudgetScope.USER:
        in_scope &= Document.user_id.in_([UUID(key.internal_subject) for key in keys])  # This has an index.
    if keys[0].scope is BudgetScope.TENANT or keys[0].tenant:
        in_scope &= _is_of_current_tenant()
    reservations = _reservations().where(in_scope).select_extend(fn.MAX(budget).alias("budget"))
    _post_amounts(reservations.alias("taken"), window, "reserve", now)
    _store_totals(keys, window)
    bills = _bills(window).where(in_scope).select_extend(budget.alias("budget"))
    _post_amounts(bills.alias("taken"), window, "adjust", now)
    _store_totals(keys, window)


def _applies(key: BudgetKey) -> Any:
    """An SQL condition for the jobs that a budget limits."""
    if key.scope is BudgetScope.TENANT:
        return Job.tenant == key.subject
    if key.scope is BudgetScope.TOKEN:
        return Job.token == key.subject
    if key.scope is BudgetScope.USER:
        is_user = Document.user_id == UUID(key.internal_subject)
        return is_user & (Job.tenant == key.tenant) if key.tenant else is_user
    return SQL("TRUE")


def users_with_spending(window: Window) -> set[tuple[str, CallerId]]:
    """The tenants and users, by their ids as given, that have an open reservation or were billed in a window."""
    columns = (Job.tenant, Document.user_id, Document.external_user_id)
    return {
        (tenant, external_id or user_id)
        for attempts in (_reservations(), _bills(window))
        for tenant, user_id, external_id in attempts.select(*columns)
        .where(_is_of_current_tenant())
        .group_by(*columns)
        .tuples()
    }


def _is_of_current_tenant() -> Any:
    """An SQL condition that leaves out deleted tenants: their budgets stay away, and a reused name starts from zero."""
    is_after_job = TenantDeletion.finished_at.is_null() | (TenantDeletion.finished_at >= Job.created_at)
    return ~fn.EXISTS(TenantDeletion.select(Value(1)).where(TenantDeletion.tenant == Job.tenant, is_after_job))


def _reservations() -> Any:
    """A query for each attempt's open reservation, which is the same in each of its budgets."""
    closing = LedgerEntry.alias("closing")
    is_closed = fn.EXISTS(closing.select(Value(1)).where(closing.closes == LedgerEntry.entry_id))
    query = LedgerEntry.select(LedgerEntry.attempt, fn.MAX(LedgerEntry.amount).alias("amount"))
    query = query.join(Attempt).join(Job).join(Document)
    query = query.where(LedgerEntry.kind == "reserve", Attempt.settled_at.is_null(), ~is_closed)
    return query.group_by(LedgerEntry.attempt)


def _bills(window: Window) -> Any:
    """A query for each attempt that was billed in a window."""
    query = Attempt.select(Attempt.attempt_id, Attempt.billed.alias("amount")).join(Job).join(Document)
    return query.where(Attempt.settled_at >= window.starts_at, Attempt.billed > 0)


def _post_amounts(amounts: Any, window: Window, kind: str, now: datetime) -> None:
    """Post each attempt's amount to its budget's new window: first as ``reserve``, then as spent (``adjust``)."""
    is_reservation, amount, budget = kind == "reserve", amounts.c.amount, amounts.c.budget
    running_total = fn.SUM(amount).over(partition_by=[budget], order_by=[amounts.c.attempt_id])
    is_window = (BudgetWindow.budget == budget) & (BudgetWindow.window_name == window.name)
    reserved = BudgetWindow.select(BudgetWindow.reserved).where(is_window)
    columns: dict[Any, Any] = {
        LedgerEntry.attempt: amounts.c.attempt_id,
        LedgerEntry.budget: budget,
        LedgerEntry.window_name: Value(window.name),
        LedgerEntry.kind: Value(kind),
        LedgerEntry.amount: amount,
        LedgerEntry.reserved_change: amount if is_reservation else Value(0),
        LedgerEntry.spent_change: Value(0) if is_reservation else amount,
        LedgerEntry.reserved_after: running_total if is_reservation else reserved,
        LedgerEntry.spent_after: Value(0) if is_reservation else running_total,
        LedgerEntry.carried: Value(is_reservation),
        LedgerEntry.drift: Value(False),
        LedgerEntry.at: Value(LedgerEntry.at.db_value(now)),
        LedgerEntry.why: Value(f"{'reserved' if is_reservation else 'settled'} before this budget was set"),
    }
    rows = Select([amounts], list(columns.values())).order_by(amounts.c.attempt_id)
    LedgerEntry.insert_from(rows, list(columns)).execute()


def _store_totals(keys: Sequence[BudgetKey], window: Window) -> None:
    """Set the windows' balances to the sums of their entries."""

    def total(change: Any) -> Any:
        is_window = (LedgerEntry.budget == BudgetWindow.budget) & (LedgerEntry.window_name == window.name)
        return LedgerEntry.select(fn.COALESCE(fn.SUM(change), 0)).where(is_window)

    BudgetWindow.update(reserved=total(LedgerEntry.reserved_change), spent=total(LedgerEntry.spent_change)).where(
        BudgetWindow.budget.in_([str(key) for key in keys]), BudgetWindow.window_name == window.name
    ).execute()
