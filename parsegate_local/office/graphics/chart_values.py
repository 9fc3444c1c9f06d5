"""Chooses the format of each value: that of its label, its cell or its axis, unless it would change the value."""

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from parsegate_local.office.format_codes import DATE, DATE_AND_TIME, TIME, first_section, iso_code
from parsegate_local.office.graphics.chart_digits import (
    at_full_size,
    has_words,
    is_percentage,
    only_names_scale,
    with_enough_digits,
)
from parsegate_local.office.graphics.chart_formats import with_axis_unit, with_code
from parsegate_local.office.graphics.chart_labels import ValueLabel
from parsegate_local.office.graphics.chart_points import GENERAL, Number, Points
from parsegate_local.office.graphics.chart_series import Axis, Series

_MIN_DATE_DAYS: Final = 3653
"""Ten years after the calendar's start. A smaller value on an axis of dates is a duration, as in a Gantt chart."""
_MAX_SCALED_VALUE: Final = 100_000
"""An author writes $25,000M, but gives a larger amount another unit."""
_RESIDUE_SHARE: Final = 1e-10
"""Of a series' largest value. A smaller one is what binary arithmetic left of a zero, and has no significant digits."""
_NO_LABEL: Final = ValueLabel("", is_printed=False)


def with_formats(all_series: list[Series]) -> list[Series]:
    """Return the series of one chart, with each number in the format that its table shows."""
    leftovers = _leftover_axes(all_series)

    def checked(axis: Axis) -> Axis:
        may_name_units = axis.has_units and has_words(axis.code)
        return axis._replace(code="") if axis.id in leftovers or may_name_units else axis

    return [_formatted(series, checked(series.category_axis), checked(series.value_axis)) for series in all_series]


def _leftover_axes(all_series: list[Series]) -> set[str]:
    """Return the ids of the hidden axes whose format does not suit their numbers.

    An author who reuses a chart for other numbers never sees that format. One such number decides for all series.
    """
    leftovers = set()
    for series in all_series:
        columns = [(series.value_axis, series.values), *((series.category_axis, level) for level in series.categories)]
        for axis, points in columns:
            if axis.is_hidden and _exceeds(points, _largest_suitable(axis.code)):
                leftovers.add(axis.id)
    return leftovers


def _largest_suitable(code: str) -> float:
    """Return the largest number that a format is likely to be meant for."""
    is_time_of_day = iso_code(first_section(code)) == TIME
    if is_percentage(code) or is_time_of_day:
        return 1
    if only_names_scale(code):
        return _MAX_SCALED_VALUE
    return math.inf


def _exceeds(points: Points, limit: float) -> bool:
    """Whether any number does, of either sign. Shares that add up to 1 may exceed it in their 16th digit."""
    return any(abs(float(point.stored)) > limit for point in points.values() if isinstance(point, Number))


def _formatted(series: Series, category_axis: Axis, value_axis: Axis) -> Series:
    largest = max((abs(point.value) for point in series.values.values() if isinstance(point, Number)), default=0.0)
    values = {
        index: _formatted_value(point, series.labels.get(index, _NO_LABEL), value_axis, largest)
        for index, point in series.values.items()
    }
    categories = series.categories
    if series.has_dots:  # X values, which no label prints either
        change = at_full_size if category_axis.has_units else with_enough_digits
        categories = [_each(change, level) for level in categories]
    details = series.details | {"size": _each(with_enough_digits, series.details.get("size", {}))}
    return replace(series, values=values, categories=categories, category_axis=category_axis, details=details)


def _formatted_value(point: str | Number, label: ValueLabel, axis: Axis, largest: float) -> str | Number:
    if isinstance(point, str):
        return point
    if axis.has_units:
        return at_full_size(_with_currency(point, label.code or axis.code))
    is_printed = False
    if label.code or point.code != GENERAL:
        shown = with_code(point, label.code)
        is_printed = label.is_printed
    elif _is_duration_among_dates(point, axis):
        return point
    else:
        shown = with_axis_unit(point, axis.code)
    is_residue = abs(point.value) < largest * _RESIDUE_SHARE
    return shown if is_printed or is_residue else with_enough_digits(shown)


def _with_currency(number: Number, code: str) -> str | Number:
    """Give a number without a format one that was meant for display units, unless its words may name those."""
    return with_axis_unit(number, "" if has_words(code) else code)


def _is_duration_among_dates(number: Number, axis: Axis) -> bool:
    return number.value < _MIN_DATE_DAYS and iso_code(first_section(axis.code)) in {DATE, DATE_AND_TIME}


def _each(change: Callable[[str | Number], str | Number], points: Points) -> Points:
    return {index: change(point) for index, point in points.items()}
