"""Workbooks and CSV files with a sheet near or beyond the provider's limit of 64 KB for a page."""

import io

from tests.support.samples.routed_files import workbook

LAST_ROW = "TheLastRow"


def sheet_of(kilobytes, word="Order"):
    """A workbook whose one sheet has about that much text, in rows of 1,000 bytes, and ends with `LAST_ROW`."""
    return sheets_of(kilobytes, word=word)


def sheets_of(first, *others, word="Order"):
    """A workbook with such a sheet for each number of kilobytes."""
    book = workbook(*_rows(first, word))
    for kilobytes in others:
        sheet = book.create_sheet()
        for row in _rows(kilobytes, word):
            sheet.append(row)
    buffer = io.BytesIO()
    book.save(buffer)
    return buffer.getvalue()


def csv_of(kilobytes):
    return "".join(f"{number},{text}\n" for number, (text,) in enumerate(_rows(kilobytes, "Order"))).encode()


def _rows(kilobytes, word):
    return [*((f"{word} {number} ".ljust(999, "x"),) for number in range(kilobytes)), (LAST_ROW,)]
