"""Generates `docs/settings.md` from each setting's names, default and docstring."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from typing import Final

from domain.settings import Rate, Settings, setting_names
from tests.support.docs.reference_tables import NOTE, table

BEFORE: Final = """\
# Settings

Parsegate reads settings from the environment and from a `.env` file in the working directory. For the same name, the
environment wins. Of a setting's two names, the first wins wherever it is set: `PARSEGATE_MODE` in `.env` overrides
`SERVICE_MODE` in the environment.

An empty value counts as unset. To read a value from a file, add `_FILE` to the setting's name.

`parsegate doctor` prints the effective settings, with secrets masked, and reports misspelled names. An invalid setting
or an unreadable `.env` stops every command with an error.

"""
UNSET: Final = " Unset: "
"""What begins the last sentence about a setting whose default is no value."""


def settings_page() -> str:
    """The page."""
    rows = [("Setting", "Default", "Description")]
    for field, words in _documented():
        description, _, unset = words.removesuffix(".").partition(UNSET)
        names = ", ".join(f"`{name}`" for name in setting_names(field))
        rows.append(
            (names, unset or f"`{_written(Settings.model_fields[field].default)}`", description.removesuffix("."))
        )
    return NOTE + BEFORE + table(*rows)


def _documented() -> Iterator[tuple[str, str]]:
    """Each field with the text that follows it."""
    [found] = ast.parse(inspect.getsource(Settings)).body
    assert isinstance(found, ast.ClassDef)
    for one, following in zip(found.body, found.body[1:], strict=False):
        match one, following:
            case (
                ast.AnnAssign(target=ast.Name(id=name)),
                ast.Expr(value=ast.Constant(value=str() as words)),
            ) if name in Settings.model_fields:
                yield name, " ".join(words.split())


def _written(value: object) -> str:
    """A default as it would be set."""
    if isinstance(value, tuple):
        return ",".join(map(_written, value))
    return str(value).lower() if isinstance(value, bool | Rate) else str(value)
