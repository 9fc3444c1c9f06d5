"""Reads the copy of its cells that a chart stores. Empty cells are not stored, so each point has an index."""

import math
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from parsegate_local.office.drawing_text import body_text
from parsegate_local.office.escapes import unescape
from parsegate_local.office.graphics.elements import children, shown_descendants, whole_number
from parsegate_local.office.package import child, local_name

GENERAL: Final = "General"
_TRANSLATED_GENERAL: Final = frozenset(
    {"Standard", "Standaard", "Estándar", "Geral", "Generale", "Genel", "Yleinen", "Standardowy", "Основной"}
)
"""Some versions of Office store the name of that format in the author's language."""
_NUMBER_LISTS: Final = ("numCache", "numLit", "numDim")
_TEXT_LISTS: Final = ("strCache", "strLit", "strDim", "multiLvlStrCache", "dlblRangeCache")
_LISTS: Final = _NUMBER_LISTS + _TEXT_LISTS


class Number(NamedTuple):
    """A number and the code of its format."""

    value: float
    code: str

    @property
    def stored(self) -> str:
        """The number without a format, in the 15 digits that Excel keeps."""
        return f"{self.value:.15g}"


Points = dict[int, str | Number]
"""By index. The count of points that a chart claims is never used."""


def read_levels(source: Element | None) -> list[Points]:
    """Return the points of each level: the categories first, then their groups. Values have only one level."""
    if source is None:
        return []
    lists = [source] if local_name(source) in _LISTS else shown_descendants(source, *_LISTS)
    levels = []
    for stored in lists:
        for level in children(stored, "lvl") or [stored]:
            levels.append(_read_level(level, is_numeric=local_name(stored) in _NUMBER_LISTS))
    return list(filter(None, levels))


def read_points(source: Element | None) -> Points:
    """Return the points of the first level."""
    return next(iter(read_levels(source)), {})


def read_text(owner: Element | None) -> str:
    """Return the text of a title or the name of a series, whether it was typed or comes from cells."""
    source = child(owner, "tx")
    if source is None:
        return ""
    text = body_text(source) or " ".join(map(_text, shown_descendants(source, "v")))
    return unescape(text).strip()


def _read_level(level: Element, *, is_numeric: bool) -> Points:
    level_code = level.get("formatCode") or _text(child(level, "formatCode")) or GENERAL
    if level_code in _TRANSLATED_GENERAL:
        level_code = GENERAL
    points: Points = {}
    for place, point in enumerate(children(level, "pt")):
        index = whole_number(point.get("idx"), default=place)
        if is_numeric:
            points[index] = _as_number(_text(point), point.get("formatCode") or level_code)
        else:
            points[index] = unescape(_text(point)).strip()
    return points


def _as_number(text: str, code: str) -> str | Number:
    try:
        value = float(text)
    except ValueError:
        return "" if text == "#N/A" else unescape(text).strip()  # authors write #N/A to leave a gap
    return Number(value, code) if math.isfinite(value) else ""


def _text(element: Element | None) -> str:
    return "" if element is None else "".join(element.itertext()).strip()
