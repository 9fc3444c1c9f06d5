"""Workbooks with a sheet near or beyond the provider's limit of 64 KB for a page."""

import io

from tests.support.samples.routed_files import workbook

LAST_ROW = "TheLastRow"


def sheet_of(kilobytes, word="Order"):
    """A workbook whose one sheet has about that much text, in rows of 1,000 bytes, and ends with `LAST_ROW`."""
    rows = [(f"{word} {number} ".ljust(999, "x"),) for number in range(kilobytes)]
    buffer = io.BytesIO()
    workbook(*rows, (LAST_ROW,)).save(buffer)
    return buffer.getvalue()
