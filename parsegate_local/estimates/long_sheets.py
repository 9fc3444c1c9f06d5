"""Detects the files to which the rule in `domain.job.long_sheets` applies."""

from typing import BinaryIO, Final

from domain.result.long_pages import MIN_CUT_BYTES, would_be_cut
from parsegate_local.file_types.file_kind import file_kind, file_size
from parsegate_local.file_types.text_kind import text_kind
lazy from parsegate_local.parser import parse_locally

MAX_GROWTH: Final = 5
"""How much longer a CSV file gets as a table. The usual worst is an empty cell, whose comma becomes three bytes."""
_READ_AS_SOURCE: Final = frozenset({"text", "markdown"})
"""The local parser finds no cells in formats such as SYLK and DIF, which the provider reads as sheets."""


def detect_long_sheet(content: BinaryIO, filename: str) -> bool:
    """Whether the provider would cut a sheet of a spreadsheet. Call this only in the sandboxed child process.

    Raises:
        DocumentRefused: the local parser cannot read the file.
    """
    kind = text_kind(content, filename, file_kind(content, filename))
    is_short_csv = kind == "csv" and file_size(content) * MAX_GROWTH < MIN_CUT_BYTES
    if is_short_csv or kind in _READ_AS_SOURCE:
        return False
    return any(map(would_be_cut, parse_locally(content, filename).pages))
