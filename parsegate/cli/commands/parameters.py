"""Click parameter types and the confirmation prompt."""

import re
import stat
import sys
from decimal import Decimal
from pathlib import Path
from typing import Any, Final
from uuid import UUID

import click

from domain.clock import parse_duration
from domain.ids import ID_RULE, loose_uuid, parse_caller_id
from domain.money.amounts import Unit, parse_amount
from domain.settings import parse_rate
from domain.spelling import canonical_name


class Choice(click.Choice[str]):
    """One of several names, in any case and with spaces, hyphens or underscores between its words."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        return super().convert(canonical_name(value, self.choices), param, ctx)


class DocumentFile(click.Path):
    """A non-empty regular file. All files are validated before any is submitted."""

    def __init__(self) -> None:
        super().__init__(exists=True, dir_okay=False, path_type=Path)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        path = Path(str(super().convert(value, param, ctx)))
        file_stat = path.stat()
        if not stat.S_ISREG(file_stat.st_mode):
            self.fail(f"{str(path)!r} is not a regular file.", param, ctx)
        if not file_stat.st_size:
            self.fail(f"{str(path)!r} is empty.", param, ctx)
        return path


class Port(click.ParamType[int]):
    """A TCP port, or 0 for any free port."""

    name = "port"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        text = str(value)
        if not (text.isascii() and text.isdigit() and int(text) <= 65535):
            self.fail(f"{text!r} is not a port. Use 1 to 65535, or 0 for any free port.", param, ctx)
        return int(text)


class Name(click.ParamType[str]):
    """A name of 1 to 200 printable characters, stripped of surrounding spaces."""

    name = "text"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        text = str(value).strip()
        if not text or not text.isprintable() or len(text) > 200:
            self.fail("Use a name of 1 to 200 printable characters.", param, ctx)
        return text


class CallerIdType(click.ParamType[UUID | str]):
    """The caller's id for a user."""

    name = "id"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> UUID | str:
        try:
            return loose_uuid(str(value).strip()) or parse_caller_id(value)
        except ValueError:
            self.fail(f"Use {ID_RULE}.", param, ctx)


class Money(click.ParamType[Decimal]):
    """An exact, non-negative amount in one unit."""

    def __init__(self, unit: Unit) -> None:
        self.name, self._unit = "dollars" if unit is Unit.USD else "credits", unit

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Decimal:
        try:
            return parse_amount(str(value), self._unit).value
        except ValueError as error:
            self.fail(f"{str(value)[:40]!r} {error}.", param, ctx)


class Seconds(click.ParamType[float]):
    """A number of seconds, or a duration with a unit."""

    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        text = str(value).strip()
        if (duration := parse_duration(text)) is not None:
            return duration.total_seconds()
        if not re.fullmatch(r"[0-9]{1,9}(\.[0-9]+)?", text):
            self.fail(f"{text[:40]!r}. Use seconds, or a duration such as 10m or 2h.", param, ctx)
        return float(text)


class RateType(click.ParamType[str]):
    """A rate limit, converted to COUNT/SECONDS."""

    name = "rate"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        try:
            return str(parse_rate(str(value).strip()))
        except ValueError as error:
            self.fail(f"{str(value)[:40]!r} {error}.", param, ctx)


RATE: Final = RateType()
SECONDS: Final = Seconds()
DOCUMENT: Final = DocumentFile()
PORT: Final = Port()
CALLER_ID: Final = CallerIdType()
NAME: Final = Name()
USD: Final = Money(Unit.USD)
CREDITS: Final = Money(Unit.CREDITS)


def confirm(question: str) -> bool:
    """Ask for confirmation on the terminal.

    Raises:
        click.UsageError: standard input is not a terminal.
    """
    if not sys.stdin.isatty():
        raise click.UsageError("Cannot ask for confirmation without a terminal. Add --yes.")
    return click.confirm(question, err=True)
