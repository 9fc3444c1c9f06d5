"""Names the budgets that were set in a trial and do not apply to live work, for the servers' start and `doctor`."""

from __future__ import annotations

import shlex
from typing import Final

import peewee

from domain.errors import ParsegateError
from domain.settings import Settings
from models.trial.budgets import find_budgets_left_in_trial

LEFT_IN_TRIAL: Final = "budgets that were set with the simulator do not apply to live work"


def commands_for_trial_budgets(settings: Settings) -> list[str]:
    """Return the commands that set the trial's budgets for live work. For the open data, see `models.trial.budgets`."""
    try:
        budgets = find_budgets_left_in_trial(settings)
    except (ParsegateError, peewee.DatabaseError):
        return []  # A trial that cannot be read must not stop live work.
    return [f"parsegate budget set {budget.limit} --budget {shlex.quote(str(budget.key))}" for budget in budgets]
