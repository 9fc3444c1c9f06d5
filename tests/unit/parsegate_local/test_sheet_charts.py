"""A workbook's charts are left out, with a warning."""

import io
import struct

import pytest
import xlsxwriter

from parsegate_local.caveats import Caveat, collect_caveats
from tests.support.samples.local_parsing import parse
from tests.support.samples.office import ole
from tests.support.samples.office_xml import opendocument


def caveats_of(content, name):
    with collect_caveats() as caveats:
        parsed = parse(content, name)
    assert "7" in parsed.text
    assert parsed.warnings == tuple(caveats.values())
    return list(caveats)


def xlsx(*, has_own_sheet, is_hidden):
    output = io.BytesIO()
    with xlsxwriter.Workbook(output) as book:
        book.add_worksheet("S").write(0, 0, 7)
        chart = book.add_chart({"type": "bar"})
        chart.add_series({"values": "=S!$A$1:$A$1"})
        if has_own_sheet:
            sheet = book.add_chartsheet()
            sheet.set_chart(chart)
        else:
            sheet = book.add_worksheet()
            sheet.insert_chart(0, 0, chart)
        if is_hidden:
            sheet.hide()
    return output.getvalue()


def xls(*, has_own_sheet, is_hidden):
    def record(kind, layout="", *values):
        data = struct.pack(f"<{layout}", *values)
        return struct.pack("<HH", kind, len(data)) + data

    def substream(kind, records=b""):
        return record(0x0809, "HH12x", 0x0600, kind) + records + record(0x0A)

    def book(first, second):
        entries = record(0x85, "IBBH1s", first, 0, 0, 1, b"S")
        return substream(5, entries + record(0x85, "IBBH1s", second, is_hidden, 2 * has_own_sheet, 1, b"C"))

    cells = substream(0x10, record(0x0203, "HHHd", 0, 0, 0, 7))
    chart = substream(0x20) if has_own_sheet else substream(0x10, substream(0x20))
    start = len(book(0, 0))
    return ole({"Workbook": book(start, start + len(cells)) + cells + chart})


@pytest.mark.parametrize("is_hidden", [False, True], ids=["shown", "hidden"])
@pytest.mark.parametrize("has_own_sheet", [False, True], ids=["on a sheet", "as a sheet"])
@pytest.mark.parametrize("workbook", [xlsx, xls])
def test_a_chart_that_is_shown_gets_a_warning(workbook, has_own_sheet, is_hidden):
    content = workbook(has_own_sheet=has_own_sheet, is_hidden=is_hidden)
    assert caveats_of(content, f"a.{workbook.__name__}") == ([] if is_hidden else [Caveat.UNREAD_GRAPHIC])


def test_a_chart_in_opendocument_gets_a_warning():
    frame = '<draw:frame><draw:object xmlns:xlink="xlink" xlink:href="./Object 1"/></draw:frame>'
    cell = f"<table:table-cell><text:p>7</text:p>{frame}</table:table-cell>"
    body = f"<table:table><table:table-row>{cell}</table:table-row></table:table>"
    chart = '<office:chart xmlns:office="office"></office:chart>'
    content = opendocument("spreadsheet", body, **{"Object 1/content.xml": chart})
    assert caveats_of(content, "a.ods") == [Caveat.UNREAD_GRAPHIC]
