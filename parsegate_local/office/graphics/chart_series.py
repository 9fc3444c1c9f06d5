"""Reads the series of a chart, from the classic format and from that of the types that Office 2016 added."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from parsegate_local.office.graphics.chart_formats import own_code
from parsegate_local.office.graphics.chart_labels import Labels, LabelStyle, ValueLabel
from parsegate_local.office.graphics.chart_points import Points, read_levels, read_points, read_text
from parsegate_local.office.graphics.elements import children, is_on, setting, shown_descendants, whole_number
from parsegate_local.office.graphics.warnings import note_incomplete_chart
from parsegate_local.office.package import child, local_name

_PIES: Final = frozenset({"pieChart", "pie3DChart", "ofPieChart", "doughnutChart"})
_XY_PLOTS: Final = frozenset({"scatterChart", "bubbleChart"})
_LAYOUTS_OF_VALUES: Final = frozenset({"waterfall", "funnel", "treemap", "sunburst", "regionMap"})
"""The other new types, such as histograms and box plots, draw statistics of their values."""
_NOT_IN_TABLE: Final = {"trendline": "a trend line", "errBars": "error bars"}
_TRUE: Final = frozenset({"1", "true"})


class Axis(NamedTuple):
    """An axis.

    Attributes:
        is_scale: a point is placed by its date or number, and not by its index.
        is_hidden: the chart prints no numbers along it.
        has_units: it and the labels of its points show their numbers in thousands or another display unit.
    """

    id: str = ""
    title: str = ""
    code: str = ""
    is_scale: bool = False
    is_hidden: bool = False
    has_units: bool = False


@dataclass(frozen=True)
class Series:
    """One set of bars, slices or points.

    Attributes:
        values: in the format of their cells.
        categories: its categories or X values, followed by each level of their groups.
        details: further columns by their names, such as the sizes of bubbles.
        labels: those of its values, by index.
        has_dots: it belongs to a scatter or bubble chart.
    """

    name: str
    values: Points
    categories: list[Points]
    category_axis: Axis
    value_axis: Axis
    details: dict[str, Points] = field(default_factory=dict)
    labels: dict[int, ValueLabel] = field(default_factory=dict)
    has_dots: bool = False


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
    has_units = bool(children(axis, "dispUnits", "units"))
    if has_units:
        note_incomplete_chart("its numbers in thousands or another unit")
    kind = local_name(axis)
    return Axis(
        id=setting(axis, "axId") or axis.get("id", kind),
        title=read_text(child(axis, "title")),
        code=own_code(axis),
        is_scale=kind in {"valAx", "dateAx"},
        is_hidden=_is_hidden(axis),
        has_units=has_units,
    )


def _is_hidden(axis: Element) -> bool:
    if local_name(axis) == "axis":  # of the newer types
        return axis.get("hidden") in _TRUE or child(axis, "tickLabels") is None
    return is_on(axis, "delete") or setting(axis, "tickLblPos") == "none"


def _plot_series(plot: Element, axes: dict[str, Axis]) -> Iterator[Series]:
    """Yield the series of one type, such as the lines of a chart that has bars too."""
    used_axes = (axes.get(reference.get("val", ""), Axis()) for reference in children(plot, "axId"))
    category_axis = next(used_axes, axes.get("catAx", Axis()))
    value_axis = next(used_axes, axes.get("valAx", Axis()))
    has_dots = local_name(plot) in _XY_PLOTS
    if has_dots:
        category_axis = category_axis._replace(title=category_axis.title or "X", is_scale=True)
    if setting(plot, "grouping") == "percentStacked":  # the axis shows shares, which the values need not be
        value_axis = value_axis._replace(code="")
    plot_style = LabelStyle().overridden_by(child(plot, "dLbls"))

    for series in sorted(children(plot, "ser"), key=lambda found: whole_number(setting(found, "order"))):
        _note_omissions(series)
        labels = Labels(series, plot_style, is_pie=local_name(plot) in _PIES)
        values = read_points(child(series, "val")) or read_points(child(series, "yVal"))
        categories = read_levels(child(series, "cat")) or read_levels(child(series, "xVal"))
        details = {
            "size": read_points(child(series, "bubbleSize")),
            "share": labels.shares(values),
            "label": labels.texts(values),
        }
        yield Series(
            read_text(series),
            values,
            categories,
            category_axis,
            value_axis,
            details,
            labels=labels.of_values(values),
            has_dots=has_dots,
        )


def _note_omissions(series: Element) -> None:
    for addition in children(series, *_NOT_IN_TABLE):
        note_incomplete_chart(_NOT_IN_TABLE[local_name(addition)])
    _note_missing_cells(children(series, "tx", "cat", "val", "xVal", "yVal", "bubbleSize"))


def _note_missing_cells(sources: list[Element]) -> None:
    for source in sources:
        is_reference = any(formula.text for formula in shown_descendants(source, "f"))
        if is_reference and not shown_descendants(source, "v", "ptCount", "lvl"):
            note_incomplete_chart("names or numbers that are stored only in its workbook")


def _extended_series(root: Element, area: Element) -> Iterator[Series]:
    unused_data = {data.get("id"): data for data in children(child(root, "chartData"), "data")}
    category_axis = _extended_axis(area, "catScaling")
    value_axis = _extended_axis(area, "valScaling")
    for series in children(child(area, "plotAreaRegion"), "series"):
        if series.get("hidden") in _TRUE:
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
        values = read_points(source)
        categories = read_levels(by_type.get("cat"))
        labels = _extended_labels(child(series, "dataLabels"), values)
        yield Series(read_text(series), values, categories, category_axis, value_axis, labels=labels)


def _extended_labels(settings: Element | None, values: Points) -> dict[int, ValueLabel]:
    if settings is None:
        return {}
    visibility = child(settings, "visibility")
    shows_values = visibility is None or visibility.get("value", "1") in _TRUE
    hidden = {whole_number(label.get("idx")) for label in children(settings, "dataLabelHidden")}
    code = own_code(settings)
    return {index: ValueLabel(code, is_printed=shows_values and index not in hidden) for index in values}


def _extended_axis(area: Element, scaling: str) -> Axis:
    for axis in children(area, "axis"):
        if child(axis, scaling) is not None:
            return _read_axis(axis)
    return Axis()
