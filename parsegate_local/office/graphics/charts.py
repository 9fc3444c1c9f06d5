"""Reads a chart as its title, the titles of its value axes, its tables, and the text boxes that are drawn on it."""

from collections import defaultdict
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.drawing_text import body_text, is_hidden
from parsegate_local.office.graphics.chart_points import Number, read_text
from parsegate_local.office.graphics.chart_series import Series, read_series
from parsegate_local.office.graphics.chart_tables import chart_tables
from parsegate_local.office.graphics.chart_values import with_formats
from parsegate_local.office.graphics.content import Allowance, Content, Paragraph
from parsegate_local.office.graphics.elements import is_on
from parsegate_local.office.graphics.warnings import note_unread_graphic, note_unread_series
from parsegate_local.office.package import child, descendants

MAX_DOTS: Final = 1000
"""Per series. More make a cloud, whose rows would bury the document's text."""


def read_chart(root: Element, drawings: list[Element], allowance: Allowance) -> Content:
    """Return the content of a chart's part and of the drawings on it. Raises `TooLarge`."""
    all_series = [series for series in read_series(root) if series.name or series.values]
    title = read_text(child(root, "chart", "title"))
    axis_titles = _axis_titles(all_series)
    boxes = [body_text(shape) for drawing in drawings for shape in descendants(drawing, "sp") if not is_hidden(shape)]
    allowance.spend(title, *axis_titles, *boxes)

    content: Content = [Paragraph(title.replace("\n", " "), is_bold=True)] if title else []
    content += map(Paragraph, axis_titles)
    if any(series.values or series.categories for series in all_series):
        listed = _without_clouds(with_formats(all_series))
        content += chart_tables(listed, allowance, date1904=is_on(root, "date1904"))
    else:
        note_unread_graphic("its numbers are not stored with it")
    content += map(Paragraph, filter(None, boxes))
    return content


def _without_clouds(all_series: list[Series]) -> list[Series]:
    """Leave out each series that has too many dots, with a warning."""
    kept = []
    for series in all_series:
        count = sum(isinstance(point, Number) for point in series.values.values())
        if series.has_dots and count > MAX_DOTS:
            note_unread_series(MAX_DOTS)
        else:
            kept.append(series)
    return kept


def _axis_titles(all_series: list[Series]) -> list[str]:
    """Return the titles of the value axes, which often give the unit. Of two axes, each names its series."""
    names: defaultdict[str, list[str]] = defaultdict(list)
    for series in all_series:
        names[series.value_axis.title].append(series.name)
    if len(names) == 1:
        return list(filter(None, names))
    return [f"{', '.join(on_axis)}: {title}" for title, on_axis in names.items() if title]
