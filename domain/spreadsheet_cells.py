"""Keeps a spreadsheet from running text in a CSV file as a formula, and from converting it."""

import re
from typing import Final

FORMULA_PREFIXES: Final = ("=", "+", "-", "@", "\t", "\r", "\n", "＝", "＋", "－", "＠")
"""Characters that can start a spreadsheet formula (OWASP, CSV injection)."""
_MONTHS: Final = (
    "jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?|oct(ober)?|nov(ember)?|"
    "dec(ember)?"
)
_CONVERTED_BY_EXCEL: Final = re.compile(
    rf"true|false|(?=.*\d)([\d .,:/%$€£()+-]|(?<=\d)e|(?<=[\d ])[ap]m?$|{_MONTHS})+", re.IGNORECASE
)
"""Text that Excel may take for a number, a date, a time or a truth value. It has no quote or semicolon."""


def text_cell(text: str) -> str:
    """Put an apostrophe before text that would start a formula."""
    return f"'{text}" if text.lstrip(" ").startswith(FORMULA_PREFIXES) else text


def name_cell(name: str) -> str:
    """Guard a name that any user can choose, and its parts too: in some locales a semicolon starts a new cell."""
    return ";".join(text_cell(part) for part in name.replace('"', "'").split(";"))


def keep_as_text(cell: str) -> str:
    """Write a cell that Excel would convert as a formula of one string. The quotes of CSV do not keep it text."""
    return f'="{cell}"' if _CONVERTED_BY_EXCEL.fullmatch(cell) else cell
