"""Keeps a spreadsheet from running text in a CSV file as a formula."""

from __future__ import annotations

from typing import Final

FORMULA_PREFIXES: Final = ("=", "+", "-", "@", "\t", "\r", "\n", "＝", "＋", "－", "＠")
"""Characters that can start a spreadsheet formula (OWASP, CSV injection)."""


def text_cell(text: str) -> str:
    """Put an apostrophe before text that would start a formula."""
    return f"'{text}" if text.lstrip(" ").startswith(FORMULA_PREFIXES) else text


def name_cell(name: str) -> str:
    """Guard a name that any user can choose, and its parts too: in some locales a semicolon starts a new cell."""
    return ";".join(text_cell(part) for part in name.replace('"', "'").split(";"))
