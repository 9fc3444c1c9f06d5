"""Carries the API tokens from one data set to the other, so that a token works in both."""

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, cast
from zoneinfo import ZoneInfo

from domain.money.amounts import Millicredits
from domain.money.budgets import BudgetKey, BudgetScope, Period
from models.db.database import reading, server_now, transaction
from models.money.budgets import set_budget
from models.service_tables import Token
from models.tables import Budget


@dataclass(frozen=True)
class Tokens:
    """A database's token rows, and the budgets that name one of the tokens."""

    rows: Sequence[dict[str, Any]]
    budgets: Sequence[tuple[BudgetKey, Budget]]


def read_tokens() -> Tokens:
    """Read the tokens of the open database, including revoked ones."""
    with reading():
        rows = cast("list[dict[str, Any]]", list(Token.select().dicts()))
        budgets = {budget.budget: budget for budget in Budget.select().where(~Budget.inherited)}
    keys = [BudgetKey(BudgetScope.TOKEN, period, row["name"]) for row in rows for period in Period]
    return Tokens(rows, [(key, budgets[str(key)]) for key in keys if str(key) in budgets])


def replace_tokens(tokens: Tokens, zone: ZoneInfo) -> None:
    """Make these the tokens of the open database.

    A token that is new here brings its own limits, or it could spend more than its creator allowed. What it has spent
    stays behind, and so does any later change of the limits.
    """
    with transaction():
        known = {token.name for token in Token.select(Token.name)}
        for key, budget in tokens.budgets:
            if key.subject not in known:
                amount = None if budget.amount is None else Millicredits(budget.amount)
                usd = None if budget.usd is None else Decimal(budget.usd)
                set_budget(key, amount, initiator=budget.changed_by, now=server_now(), zone=zone, usd=usd)
        Token.delete().execute()
        for row in tokens.rows:
            Token.insert(row).execute()
