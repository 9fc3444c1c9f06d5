"""Reads the series of a chart, from the classic format and from that of the types that Office 2016 added."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from parsegate_local.office.graphics.chart_formats import own_code, with_axis_unit, with_code
from parsegate_local.office.graphics.chart_labels import Labels, LabelStyle
from parsegate_local.office.graphics.chart_points import Points, read_levels, read_points, read_text
from parsegate_local.office.graphics.elements import children, setting, whole_number
from parsegate_local.office.graphics.warnings import note_incomplete_chart
from parsegate_local.office.package import child, descendants, local_name

_PIES: Final = frozenset({"pieChart", "pie3DChart", "ofPieChart", "doughnutChart"})
_XY_PLOTS: Final = frozenset({"scatterChart", "bubbleChart"})
_LAYOUTS_OF_VALUES: Final = frozenset({"waterfall", "funnel", "treemap", "sunburst", "regionMap"})
"""The other new types, such as histograms and box plots, draw statistics of their values."""
_NOT_IN_TABLE: Final = {"trendline": "a trend line", "errBars": "error bars"}


class Axis(NamedTuple):
    """An axis. On a scale, a point is placed by its date or number, and otherwise by its index."""

    id: str = ""
    title: str = ""
    code: str = ""
    is_scale: bool = False


@dataclass(frozen=True)
class Series:
    """One set of bars, slices or points.

    Attributes:
        categories: its categories or X values, followed by each level of their groups.
        details: further columns by their names, such as the sizes of bubbles.
    """

    name: str
    values: Points
    categories: list[Points]
    category_axis: Axis
    value_axis: Axis
    details: dict[str, Points] = field(default_factory=dict)


def read_series(root: Element) -> list[Series]:
    """Return the series that a chart draws, and note what it draws besides."""
    area = child(root, "chart", "plotArea")
    if area is None:
        return []
    if child(root, "chartData") is not None:
        return list(_extended_series(root, area))
    axes = {axis.id: axis for axis in map(_read_axis, children(area, "catAx", "dateAx", "valAx"))}
    return [series for plot in area for series in _plot_series(plot, axes)]


def _read_axis(axis: Element) -> Axis:
    if children(axis, "dispUnits", "units"):
        note_incomplete_chart("its numbers in thousands or another unit")
    title = read_text(child(axis, "title"))
    kind = local_name(axis)
    return Axis(setting(axis, "axId") or kind, title, own_code(axis), is_scale=kind in {"valAx", "dateAx"})


def _plot_series(plot: Element, axes: dict[str, Axis]) -> Iterator[Series]:
    """Yield the series of one type, such as the lines of a chart that has bars too."""
    used_axes = (axes.get(reference.get("val", ""), Axis()) for reference in children(plot, "axId"))
    category_axis = next(used_axes, axes.get("catAx", Axis()))
    value_axis = next(used_axes, axes.get("valAx", Axis()))
    if local_name(plot) in _XY_PLOTS:
        category_axis = category_axis._replace(title=category_axis.title or "X", is_scale=True)
    if setting(plot, "grouping") == "percentStacked":  # the axis shows shares, which the values need not be
        value_axis = value_axis._replace(code="")
    plot_style = LabelStyle().overridden_by(child(plot, "dLbls"))

    for series in sorted(children(plot, "ser"), key=lambda found: whole_number(setting(found, "order"))):
        _note_omissions(series)
        labels = Labels(series, plot_style, is_pie=local_name(plot) in _PIES)
        stored = read_points(child(series, "val")) or read_points(child(series, "yVal"))
        values = {index: with_axis_unit(point, value_axis.code) for index, point in stored.items()}
        categories = read_levels(child(series, "cat")) or read_levels(child(series, "xVal"))
        details = {
            "size": read_points(child(series, "bubbleSize")),
            "share": labels.shares(values),
            "label": labels.texts(values),
        }
        yield Series(read_text(series), labels.formatted(values), categories, category_axis, value_axis, details)


def _note_omissions(series: Element) -> None:
    for addition in children(series, *_NOT_IN_TABLE):
        note_incomplete_chart(_NOT_IN_TABLE[local_name(addition)])
    _note_missing_cells(children(series, "tx", "cat", "val", "xVal", "yVal", "bubbleSize"))


def _note_missing_cells(sources: list[Element]) -> None:
    for source in sources:
        is_reference = any(formula.text for formula in descendants(source, "f"))
        if is_reference and not descendants(source, "v", "ptCount", "lvl"):
            note_incomplete_chart("names or numbers that are stored only in its workbook")


def _extended_series(root: Element, area: Element) -> Iterator[Series]:
    unused_data = {data.get("id"): data for data in children(child(root, "chartData"), "data")}
    category_axis = _extended_axis(area, "catScaling")
    value_axis = _extended_axis(area, "valScaling")
    for series in children(child(area, "plotAreaRegion"), "series"):
        if series.get("hidden") in {"1", "true"}:
            continue
        data = unused_data.pop(setting(series, "dataId"), None)
        if data is None or series.get("layoutId") not in _LAYOUTS_OF_VALUES:
            note_incomplete_chart("statistics that it computes from its numbers")
        dimensions = children(data, "strDim", "numDim")
        _note_missing_cells(dimensions)
        by_type = {dimension.get("type"): dimension for dimension in dimensions}
        source = next((by_type[kind] for kind in ("val", "size", "colorVal", "colorStr") if kind in by_type), None)
        if source is None:
            continue
        label_code = own_code(child(series, "dataLabels"))
        values = {
            index: with_code(with_axis_unit(point, value_axis.code), label_code)
            for index, point in read_points(source).items()
        }
        yield Series(read_text(series), values, read_levels(by_type.get("cat")), category_axis, value_axis)


def _extended_axis(area: Element, scaling: str) -> Axis:
    for axis in children(area, "axis"):
        if child(axis, scaling) is not None:
            return _read_axis(axis)
    return Axis()
