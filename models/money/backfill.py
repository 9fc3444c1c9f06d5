"""Starts a new budget with what its jobs have already reserved and spent. The ledger must be locked exclusively."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from uuid import UUID

from peewee import Select, Value, fn

from domain.ids import CallerId
from domain.money.budgets import BudgetKey, BudgetScope, Window
from models.tables import Attempt, BudgetWindow, Document, Job, LedgerEntry


def backfill_window(key: BudgetKey, window: Window, now: datetime) -> None:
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
    for kind, amounts in (("reserve", _reservations()), ("adjust", _bills(window))):
        _post_amounts(key, window, amounts.where(in_scope).alias("taken"), kind, now)


def users_with_spending(window: Window) -> set[tuple[str, CallerId]]:
    """The tenants and users, by their ids as given, that have an open reservation or were billed in a window."""
    columns = (Job.tenant, Document.user_id, Document.external_user_id)
    return {
        (tenant, external_id or user_id)
        for attempts in (_reservations(), _bills(window))
        for tenant, user_id, external_id in attempts.select(*columns).group_by(*columns).tuples()
    }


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
