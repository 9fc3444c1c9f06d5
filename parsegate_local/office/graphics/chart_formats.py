"""Shows a chart's numbers in the format of their cells, their labels or their axis."""

from collections.abc import Iterable
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.format_codes import DATE, DATE_AND_TIME, first_section, iso_code
from parsegate_local.office.graphics.chart_digits import is_moment, with_all_decimals
from parsegate_local.office.graphics.chart_points import GENERAL, Number, Points
from parsegate_local.office.graphics.content import TooLarge
from parsegate_local.office.number_formats import NumberFormats
from parsegate_local.office.package import child

_FIRST_CUSTOM_ID: Final = 164
_MAX_CODE_LENGTH: Final = 255
"""Excel's limit. The text in a longer code would be repeated for every point."""
_LOCALIZED_CODES: Final = {"m/d/yyyy": DATE, "m/d/yyyy\\ h:mm": DATE_AND_TIME}
"""How a chart stores the formats that follow the reader's locale."""


def own_code(owner: Element | None) -> str:
    """Return the format of an axis or a label, or an empty string if it takes that of the cells."""
    number_format = child(owner, "numFmt")
    if number_format is None or number_format.get("sourceLinked") in {"1", "true"}:
        return ""
    return _checked(number_format.get("formatCode", ""))


def with_code(point: str | Number, code: str) -> str | Number:
    """Give a number another format, unless `code` is empty."""
    if code and isinstance(point, Number):
        return Number(point.value, code)
    return point


def with_axis_unit(point: str | Number, axis_code: str) -> str | Number:
    """Give a number without a format that of its axis, but keep its decimals: an axis shows only round numbers."""
    if not axis_code or isinstance(point, str) or point.code != GENERAL:
        return point
    if is_moment(axis_code):
        return Number(point.value, axis_code)
    return with_all_decimals(point.value, axis_code)


def category_formats(categories: Points, axis_code: str) -> list[Points]:
    """Return the categories in each format that suits them, that of their axis first."""
    full_date_code = iso_code(first_section(axis_code))
    in_cells = {index: with_axis_unit(point, full_date_code or axis_code) for index, point in categories.items()}
    if not full_date_code:
        return [in_cells]
    on_axis = {index: with_code(point, axis_code) for index, point in categories.items()}
    return [on_axis, in_cells]


class PointTexts:
    """The text of a chart's points. They are formatted together, because each call of anydoc has a fixed cost."""

    def __init__(self, columns: Iterable[Points], *, date1904: bool) -> None:
        numbers = {point for points in columns for point in points.values() if isinstance(point, Number)}
        codes = sorted({_checked(number.code) for number in numbers})
        styles = {code: style for style, code in enumerate(codes)}
        by_id = {str(_FIRST_CUSTOM_ID + style): _LOCALIZED_CODES.get(code, code) for code, style in styles.items()}
        cells = {number: (styles[number.code], number.stored) for number in numbers}
        shown = NumberFormats(list(by_id), by_id, date1904=date1904).apply(set(cells.values()))
        self._texts = {number: shown[cell] for number, cell in cells.items()}

    def of(self, points: Points) -> dict[int, str]:
        """Return the text of each point, by its index."""
        return {index: point if isinstance(point, str) else self._texts[point] for index, point in points.items()}


def _checked(code: str) -> str:
    if len(code) > _MAX_CODE_LENGTH:
        raise TooLarge
    return code
