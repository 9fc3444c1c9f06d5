"""Show a workbook's numbers as Excel does: percentages, leading zeros, currencies, fractions and dates."""

import calendar
import math
import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from itertools import batched
from typing import Final
from xml.etree.ElementTree import Element
from xml.sax.saxutils import escape, quoteattr

from anydoc import to_document

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.format_codes import (
    REGIONAL_DATES,
    first_section,
    fraction_digits,
    is_clock,
    is_plain_date,
    literal,
    shows_bare_number,
    simplify_code,
    words_around_text,
)
from parsegate_local.office.markdown import table_rows
from parsegate_local.office.package import Package, child, descendants, relationships_xml

_NAMESPACE: Final = 'xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"'
_BATCH: Final = 50_000
_BUILT_IN_DATES: Final = {
    **{"15": "d-mmm-yy", "16": "d-mmm", "17": "mmm-yy"},
    **{"18": "h:mm AM/PM", "19": "h:mm:ss AM/PM", "20": "h:mm", "21": "h:mm:ss"},
    **{"45": "mm:ss", "46": "[h]:mm:ss", "47": "mm:ss.0"},
}
"""Formats 14 and 22 follow the reader's locale, so they stay in ISO 8601."""
_BUILT_IN_BARE: Final = {"0": "General", "49": "@"}
_PROBES: Final = ("45366.0123456789", "0.000000000000123")
"""No format shows both as they are stored, so one that does was not understood."""
_ISO_DATE: Final = re.compile(r"\d{4}-\d\d-\d\d(?: \d\d:\d\d:\d\d)?|\d\d:\d\d:\d\d")
_DATE_TOKEN: Final = re.compile(r'"[^"]*"|\[[^]]*\]|[\\_*].|AM/PM|y+|m+|d+|h+|s+|(?<=[s\]])[.,]0+|.', re.I)
_UNIT: Final = re.compile(r"y+|d+|\[?(?:h+|m+|s+)\]?", re.I)
_SECONDS: Final = {"h": 3600, "m": 60, "s": 1}
_MIDNIGHT: Final = datetime.fromisoformat("1900-01-01")
_DAY_S: Final = 86_400
_MAX_DAYS: Final = 2_958_465
"""Excel's calendar ends with the year 9999."""


class NumberFormats:
    """The number formats of one workbook, by the index of the cell style."""

    def __init__(self, ids: Sequence[str], custom: Mapping[str, str], *, date1904: bool = False) -> None:
        """Take the id of each style's format, and the codes that the workbook defines for ids."""
        codes = _BUILT_IN_DATES | _BUILT_IN_BARE | dict(custom)
        self._names = [codes.get(id_, f"built-in format {id_}") for id_ in ids]
        self._missing_style = len(ids)  # it shows a bare number, whereas any other style may hide one
        sections = [first_section(codes.get(id_, "")) for id_ in ids]
        self._dates = {style: section for style, section in enumerate(sections) if is_plain_date(section)}
        self._clocks = {style: section for style, section in enumerate(sections) if is_clock(section)}
        self._fractions = {style: digits for style, digits in enumerate(map(fraction_digits, sections)) if digits}
        words = {code: words_around_text(code) for code in set(custom.values())}
        self._words = {style: words[name] for style, name in enumerate(self._names) if words.get(name)}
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
        for style, value in numbers:
            if style in self._clocks and _is_moment(value):
                shown[style, value] = _as_clock(float(value), self._clocks[style], self._fractions.get(style, 0))
        remaining = list(numbers - shown.keys())
        for batch in batched(remaining, _BATCH, strict=False):
            for (style, value), text in zip(batch, self._convert(batch), strict=True):
                # A format such as ";;;" hides the value, which is still content.
                shown[style, value] = _as_date(text, self._dates.get(style, "")) or value
        self._add_words(shown)
        self._add_fractions(shown, [number for number in remaining if number[0] in self._fractions])
        return shown

    def with_words(self, style: int, text: str) -> str:
        """Return a cell's text with the words that its format adds."""
        if style not in self._words or not text:
            return text
        return text.join(self._words[style]).strip()

    def _add_fractions(self, shown: dict[tuple[int, str], str], numbers: list[tuple[int, str]]) -> None:
        """Give dates the fraction of their second. anydoc rounds to whole seconds, so it converts only the day."""
        moments = [(style, value) for style, value in numbers if _is_moment(value) and float(value) >= 1]
        for batch in batched(moments, _BATCH, strict=False):
            times = [_split_seconds(float(value), self._fractions[style]) for style, value in batch]
            days = [(style, str(seconds // _DAY_S)) for (style, _), (seconds, _) in zip(batch, times, strict=True)]
            for number, (seconds, fraction), day in zip(batch, times, self._convert(days), strict=True):
                shown[number] = f"{day} {_as_clock(seconds / _DAY_S, 'hh:mm:ss', 0)}.{fraction}"

    def _add_words(self, shown: dict[tuple[int, str], str]) -> None:
        """Give numbers the words of a format that has only a section for text."""
        text_styles = {style for style in self._words if "@" in first_section(self._names[style])}
        for style, value in shown if text_styles else ():
            if style in text_styles:
                shown[style, value] = self.with_words(style, shown[style, value])

    def check_understood(self, styles: set[int]) -> None:
        """Note `Caveat.UNKNOWN_NUMBER_FORMAT` if one of these styles shows a bare number in place of its format."""
        unchecked = sorted(styles & self._unchecked)
        self._unchecked -= styles
        if not unchecked:
            return
        probed = (self._missing_style, *unchecked)
        columns = [self._convert([(style, probe) for style in probed]) for probe in _PROBES]
        bare, *results = zip(*columns, strict=True)
        for style, result in zip(unchecked, results, strict=True):
            if result == bare:
                note_caveat(
                    Caveat.UNKNOWN_NUMBER_FORMAT,
                    f"The local parser does not know a number format of the workbook ({self._names[style][:60]}). "
                    "Its cells show the stored number, which may stand for a date or lack its unit.",
                )

    def _convert(self, numbers: Sequence[tuple[int, str]]) -> list[str]:
        """Have anydoc read the numbers as one column, between two cells that keep it from trimming empty ones."""
        edge = (self._missing_style, "0")
        cells = [edge, *numbers, edge]
        rows = "".join(f'<row><c s="{style}"><v>{escape(value)}</v></c></row>' for style, value in cells)
        sheet = f"<worksheet {_NAMESPACE}><sheetData>{rows}</sheetData></worksheet>".encode()
        blocks = to_document(Package(self._parts | {"sheet.xml": sheet}).pack(), "xlsx").blocks
        return [row[0] for block in blocks if (table := block.table) for row in table_rows(table)][1:-1]


def _as_date(text: str, code: str) -> str:
    """Apply a date format to anydoc's output, which is ISO 8601 for every one. Other text is returned unchanged."""
    if not code or not _ISO_DATE.fullmatch(text):
        return text
    try:
        moment = datetime.fromisoformat(text if "-" in text else f"1900-01-01 {text}")
    except ValueError:  # a number that only looks like a date, or Excel's 29 February 1900
        return text
    return _format_moment(moment, code) or text


def _is_moment(value: str) -> bool:
    try:
        return abs(float(value)) <= _MAX_DAYS
    except ValueError:
        return False


def _split_seconds(days: float, digits: int) -> tuple[int, str]:
    """Return the whole seconds, and so many digits of their fraction."""
    seconds, fraction = divmod(math.floor(days * _DAY_S * 10**digits + 0.5), 10**digits)
    return seconds, f"{fraction:0{digits}}"


def _as_clock(days: float, code: str, digits: int) -> str:
    """Format a time or a duration. anydoc would drop a time's sign, and the fraction of a second."""
    seconds, fraction = _split_seconds(abs(days), digits)
    text = _format_moment(_MIDNIGHT + timedelta(seconds=seconds % _DAY_S), code, seconds, fraction)
    if days < 0 and (seconds or int(fraction)):
        return "-" + text.removeprefix("+")
    return text


def _format_moment(moment: datetime, code: str, elapsed_s: int = 0, fraction: str = "") -> str:
    """Apply a format. Return an empty string if it has no unit of time."""
    tokens = _DATE_TOKEN.findall(code)
    units = [(index, token.strip("[")[0].lower()) for index, token in enumerate(tokens) if _UNIT.fullmatch(token)]
    hour = (moment.hour % 12 or 12) if "AM/PM" in code.upper() else moment.hour
    shown = [_literal(token, moment, fraction) for token in tokens]
    letters = "".join(unit for _, unit in units)
    for place, (index, unit) in enumerate(units):
        width = len(tokens[index].strip("[]"))
        if tokens[index].startswith("[") and unit in _SECONDS:
            shown[index] = f"{elapsed_s // _SECONDS[unit]:0{width}}"
            continue
        is_minute = unit == "m" and (letters[:place].endswith("h") or letters[place + 1 :].startswith("s"))
        shown[index] = _date_part("minute" if is_minute else unit, width, moment.replace(hour=hour))
    return "".join(shown).strip() if units else ""


def _literal(token: str, moment: datetime, fraction: str) -> str:
    if token.startswith((".0", ",0")):
        return token[0] + fraction
    if token.upper() == "AM/PM":
        return "AM" if moment.hour < 12 else "PM"
    return literal(token)


def _date_part(unit: str, width: int, moment: datetime) -> str:
    if unit == "y":
        return f"{moment.year}" if width > 2 else f"{moment.year % 100:02}"
    if unit in {"m", "d"} and width > 2:
        name = calendar.month_name[moment.month] if unit == "m" else calendar.day_name[moment.weekday()]
        return name[:3] if width == 3 else name
    values = {"m": moment.month, "d": moment.day, "h": moment.hour, "minute": moment.minute, "s": moment.second}
    return f"{values[unit]:0{min(width, 2)}}"
