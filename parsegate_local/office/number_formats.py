"""Show a workbook's numbers as Excel does: percentages, leading zeros, currencies, fractions and dates."""

from __future__ import annotations

import calendar
import re
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Final
from xml.etree.ElementTree import Element
from xml.sax.saxutils import escape, quoteattr

from anydoc import to_document

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.format_codes import (
    REGIONAL_DATES,
    first_section,
    is_plain_date,
    shows_bare_number,
    simplify_code,
)
from parsegate_local.office.markdown import table_rows
from parsegate_local.office.package import Package, child, descendants, relationships_xml

_NAMESPACE: Final = 'xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"'
_BATCH: Final = 50_000
_BUILT_IN_DATES: Final = {
    **{"15": "d-mmm-yy", "16": "d-mmm", "17": "mmm-yy"},
    **{"18": "h:mm AM/PM", "19": "h:mm:ss AM/PM", "20": "h:mm", "21": "h:mm:ss"},
}
"""Formats 14 and 22 follow the reader's locale, so they stay in ISO 8601."""
_BUILT_IN_BARE: Final = {"0": "General", "49": "@"}
_PROBES: Final = ("45366.0123456789", "0.000000000000123")
"""No format shows both as they are stored, so one that does was not understood."""
_ISO_DATE: Final = re.compile(r"\d{4}-\d\d-\d\d(?: \d\d:\d\d:\d\d)?|\d\d:\d\d:\d\d")
_DATE_TOKEN: Final = re.compile(r'"[^"]*"|\[[^]]*\]|[\\_*].|AM/PM|y+|m+|d+|h+|s+|.', re.I)


class NumberFormats:
    """The number formats of one workbook, by the index of the cell style."""

    def __init__(self, ids: Sequence[str], custom: Mapping[str, str], *, date1904: bool = False) -> None:
        """Take the id of each style's format, and the codes that the workbook defines for ids."""
        codes = _BUILT_IN_DATES | _BUILT_IN_BARE | dict(custom)
        self._names = [codes.get(id_, f"built-in format {id_}") for id_ in ids]
        sections = (first_section(codes.get(id_, "")) for id_ in ids)
        self._dates = {style: section for style, section in enumerate(sections) if is_plain_date(section)}
        self._general = {style for style, id_ in enumerate(ids) if id_ == "0" and id_ not in custom}
        self._unchecked = {style for style, name in enumerate(self._names) if not shows_bare_number(name)}
        known = {str(id_): code for id_, code in REGIONAL_DATES.items()}
        known |= {id_: simplify_code(code) for id_, code in custom.items() if code}
        formats = "".join(f"<numFmt numFmtId={quoteattr(i)} formatCode={quoteattr(c)}/>" for i, c in known.items())
        cells = "".join(f"<xf numFmtId={quoteattr(id_)}/>" for id_ in ids)
        self._parts = {
            "_rels/.rels": relationships_xml(officeDocument="workbook.xml"),
            "_rels/workbook.xml.rels": relationships_xml(worksheet="sheet.xml", styles="styles.xml"),
            "styles.xml": (
                f"<styleSheet {_NAMESPACE}><numFmts>{formats}</numFmts><cellXfs>{cells}</cellXfs></styleSheet>"
            ).encode(),
            "workbook.xml": (
                f'<workbook {_NAMESPACE} xmlns:r="http://schemas.openxmlformats.org/officeDocument/2006/relationships">'
                f'<workbookPr date1904="{date1904:d}"/><sheets><sheet name="a" r:id="worksheet"/></sheets></workbook>'
            ).encode(),
        }

    @classmethod
    def of_styles(cls, styles: Element, *, date1904: bool) -> NumberFormats:
        """Return the formats in the styles part of an XLSX file."""
        custom_formats, cell_styles = child(styles, "numFmts"), child(styles, "cellXfs")
        entries = [] if custom_formats is None else descendants(custom_formats, "numFmt")
        custom = {entry.get("numFmtId", ""): entry.get("formatCode", "") for entry in entries}
        ids = [] if cell_styles is None else [style.get("numFmtId", "0") for style in descendants(cell_styles, "xf")]
        return cls(ids, custom, date1904=date1904)

    def apply(self, numbers: set[tuple[int, str]]) -> dict[tuple[int, str], str]:
        """Return the text for each pair of a style and a stored value."""
        self.check_understood({style for style, _ in numbers})
        shown = {number: number[1] for number in numbers if number[0] in self._general and number[1].isdigit()}
        remaining = list(numbers - shown.keys())
        for start in range(0, len(remaining), _BATCH):
            batch = remaining[start : start + _BATCH]
            for (style, value), text in zip(batch, self._convert(batch), strict=True):
                # A format such as ";;;" hides the value, which is still content.
                shown[style, value] = _as_date(text, self._dates.get(style, "")) or value
        return shown

    def check_understood(self, styles: set[int]) -> None:
        """Note `Caveat.UNKNOWN_NUMBER_FORMAT` if one of these styles shows a bare number in place of its format."""
        unchecked = sorted(styles & self._unchecked)
        self._unchecked -= styles
        if not unchecked:
            return
        missing_style = len(self._names)
        columns = [self._convert([(style, probe) for style in (missing_style, *unchecked)]) for probe in _PROBES]
        bare, *results = zip(*columns, strict=True)
        for style, result in zip(unchecked, results, strict=True):
            if result == bare:
                note_caveat(
                    Caveat.UNKNOWN_NUMBER_FORMAT,
                    f"The local parser does not know a number format of the workbook ({self._names[style][:60]}). "
                    "Its cells show the stored number, which may stand for a date or lack its unit.",
                )

    def _convert(self, numbers: list[tuple[int, str]]) -> list[str]:
        """Have anydoc read the numbers as one column, between two cells that keep it from trimming empty ones."""
        rows = "".join(
            f'<row><c s="{style}"><v>{escape(value)}</v></c></row>' for style, value in [(-1, "0"), *numbers, (-1, "0")]
        )
        sheet = f"<worksheet {_NAMESPACE}><sheetData>{rows}</sheetData></worksheet>".encode()
        blocks = to_document(Package(self._parts | {"sheet.xml": sheet}).pack(), "xlsx").blocks
        return [row[0] for block in blocks if (table := block.table) for row in table_rows(table)][1:-1]


def _as_date(text: str, code: str) -> str:
    """Apply a date format to anydoc's output, which is ISO 8601 for every one. Other text is returned unchanged."""
    if not code or not _ISO_DATE.fullmatch(text):
        return text
    tokens = _DATE_TOKEN.findall(code)
    units = [(index, token[0].lower()) for index, token in enumerate(tokens) if token[0].lower() in "ymdhs"]
    try:
        moment = datetime.fromisoformat(text if "-" in text else f"1900-01-01 {text}")
    except ValueError:  # a number that only looks like a date, or Excel's 29 February 1900
        return text
    hour = (moment.hour % 12 or 12) if "AM/PM" in code.upper() else moment.hour
    shown = [_literal(token, moment) for token in tokens]
    letters = "".join(unit for _, unit in units)
    for place, (index, unit) in enumerate(units):
        is_minute = unit == "m" and (letters[:place].endswith("h") or letters[place + 1 :].startswith("s"))
        shown[index] = _date_part("minute" if is_minute else unit, len(tokens[index]), moment.replace(hour=hour))
    return "".join(shown).strip() if units else text


def _literal(token: str, moment: datetime) -> str:
    if token.upper() == "AM/PM":
        return "AM" if moment.hour < 12 else "PM"
    return {'"': token[1:-1], "\\": token[1:], "_": " ", "[": "", "*": ""}.get(token[0], token)


def _date_part(unit: str, width: int, moment: datetime) -> str:
    if unit == "y":
        return f"{moment.year}" if width > 2 else f"{moment.year % 100:02}"
    if unit in {"m", "d"} and width > 2:
        name = calendar.month_name[moment.month] if unit == "m" else calendar.day_name[moment.weekday()]
        return name[:3] if width == 3 else name
    values = {"m": moment.month, "d": moment.day, "h": moment.hour, "minute": moment.minute, "s": moment.second}
    return f"{values[unit]:0{min(width, 2)}}"
