"""A command's result as text or, with ``--json``, as JSON.

Tables are in `parsegate.cli.tables`, which commands import lazily because `rich` is slow to load.
"""

import json
from collections.abc import Callable
from typing import Final

import click

lazy from domain.settings import Settings
lazy from models.db.default_database import describe_earlier_database

json_option: Final = click.option("--json", "as_json", is_flag=True, help="Print JSON.")


def print_result[Result](result: Result, print_text: Callable[[Result], None], *, as_json: bool) -> None:
    """Print `result` as JSON, or have `print_text` print it for a person."""
    if as_json:
        print_json(result)
    else:
        print_text(result)


def print_location_warnings(settings: Settings) -> None:
    """Say on standard error if data is in use that an earlier release stored in the wrong place."""
    warnings = list(settings.location_warnings)
    if settings.database_url is None and (advice := describe_earlier_database(settings.data_dir)):
        warnings.append(advice)
    for warning in warnings:
        click.echo(f"warning: {warning}", err=True)


def print_json(result: object, *, indent: int | None = 2) -> None:
    """Print JSON on standard output. Control characters are escaped, so untrusted text is safe in a terminal."""
    click.echo(json.dumps(result, indent=indent))
