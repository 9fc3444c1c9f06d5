"""Page estimates for Word, Excel and PowerPoint up to 2003 (OLE compound files).

The layouts follow Microsoft's [MS-DOC] and [MS-PPT].
"""

import io
import re
import struct
from typing import BinaryIO, Final

import olefile
import xlrd

from domain.job.documents import PageCount
from parsegate_local.estimates.layout import Layout, slide_count
from parsegate_local.estimates.upper_bounds import spreadsheet_count
from parsegate_local.office.binary.slide_records import read_record, record_starts
from parsegate_local.office.binary.word_text import count_page_starts, table_name, text_pieces

_PAGE_COUNT_PROPERTY: Final = 14
_SLIDE_RECORD: Final = 1006
_WORD_97: Final = 0xC0
_ENCRYPTED: Final = 0x0100
_FIELD_CODE: Final = re.compile("\x13[^\x13-\x15]*")
_CONTROL: Final = re.compile("(\x07\x07|[\x01\x07\x08\x0b\x0c\r])")


def estimate_old_office(content: BinaryIO) -> PageCount | None:
    """Return the estimate, or None if the file is encrypted or comes from another program."""
    content.seek(0)
    with olefile.OleFileIO(content) as ole:
        if ole.exists("WordDocument"):
            return _estimate_word(ole)
        if ole.exists("PowerPoint Document"):
            slides = _count_slides(ole.openstream("PowerPoint Document").read())
            return slide_count(slides) if slides else None
        for name in ("Workbook", "Book"):
            if ole.exists(name):
                return _estimate_excel(ole.openstream(name).read())
    return None


def _estimate_excel(stream: bytes) -> PageCount | None:
    cells = []
    try:
        with xlrd.open_workbook(file_contents=stream, on_demand=True, ragged_rows=True, logfile=io.StringIO()) as book:
            for index in range(book.nsheets):
                sheet = book.sheet_by_index(index)
                cells.append(sum(value != "" for row in range(sheet.nrows) for value in sheet.row_values(row)))
                book.unload_sheet(index)
    except xlrd.XLRDError, xlrd.compdoc.CompDocError, xlrd.formula.FormulaError:
        return None
    return spreadsheet_count(cells, "office")


def _count_slides(stream: bytes) -> int:
    return sum(read_record(stream, start)[0] == _SLIDE_RECORD for start in record_starts(stream))


def _estimate_word(ole: olefile.OleFileIO) -> PageCount | None:
    stream = ole.openstream("WordDocument").read()
    version, flags, text_start, text_end = struct.unpack_from("<2xH6xH12xII", stream)
    if flags & _ENCRYPTED:
        return None
    layout = Layout(font=12.0)
    if version < _WORD_97:
        text = stream[text_start:text_end].decode("latin-1")
    else:
        table = ole.openstream(table_name(stream)).read()
        text = "".join(piece.text(stream) for piece in text_pieces(stream, table))
        layout.declared_pages = count_page_starts(stream, table)
    for piece in _CONTROL.split(_FIELD_CODE.sub("", text)):
        match piece:
            case "\r" | "\x0b":
                layout.end_paragraph()
            case "\x07" | "\x07\x07":  # the end of a cell, and of a row's last cell
                layout.end_paragraph()
                layout.same_row = piece == "\x07"
            case "\x0c":
                layout.page_break()
            case "\x01" | "\x08":
                layout.unsized_pictures += 1
            case _:
                layout.text(piece)
    if ole.exists("\x05SummaryInformation"):
        declared = ole.getproperties("\x05SummaryInformation").get(_PAGE_COUNT_PROPERTY)
        layout.declared_pages = max(layout.declared_pages, declared if isinstance(declared, int) else 0)
    return layout.estimate("office")
