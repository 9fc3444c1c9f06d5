"""The ``--simulator`` flag of the commands that only read, and so also work without a server."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

import click

TRIAL_NOTE: Final = "This is the trial's data. Its results and spending are simulated."
ONLY_TRIAL_NOTE: Final = f"There is no live data yet. {TRIAL_NOTE}"
LIVE_NOTE: Final = "This is the live data. The last run used the simulator: add --simulator to see its data."
_KEY: Final = f"{__name__}.choice"


@dataclass(frozen=True)
class DataChoice:
    """What a reading command was asked to show. `shows_money` is true if its output could be mistaken for a bill."""

    wants_trial: bool
    shows_money: bool


def _simulator_option(*, shows_money: bool) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    def remember(context: click.Context, _parameter: click.Parameter, value: bool) -> None:
        context.meta[_KEY] = DataChoice(wants_trial=value, shows_money=shows_money)

    return click.option(
        "--simulator", is_flag=True, expose_value=False, callback=remember, help="Read the trial's data."
    )


reads_data: Final = _simulator_option(shows_money=False)
reads_money: Final = _simulator_option(shows_money=True)


def data_choice() -> DataChoice | None:
    """Return the running command's choice, or None unless it has `reads_data`."""
    context = click.get_current_context(silent=True)
    choice: DataChoice | None = None if context is None else context.meta.get(_KEY)
    return choice
