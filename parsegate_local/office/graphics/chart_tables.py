"""Arranges a chart's series in tables, with a row for each category and a column for each series."""

from collections.abc import Iterator

from parsegate_local.office.graphics.chart_formats import PointTexts, category_formats
from parsegate_local.office.graphics.chart_points import Number, Points
from parsegate_local.office.graphics.chart_series import Series
from parsegate_local.office.graphics.content import Allowance, Table
from parsegate_local.office.graphics.warnings import note_incomplete_chart


def chart_tables(all_series: list[Series], allowance: Allowance, *, date1904: bool) -> list[Table]:
    """Return a table for each run of series that have the same categories."""
    groups: list[_Group] = []
    for series in all_series:
        if groups and groups[-1].fits(series):
            groups[-1].add(series)
            continue
        if groups and groups[-1].axis == series.category_axis and not series.category_axis.is_scale:
            note_incomplete_chart("series with different categories under the same labels")
        groups.append(_Group(series))

    texts = PointTexts((points for group in groups for points in group.all_points()), date1904=date1904)
    tables = []
    for group in groups:
        rows = []
        for row in group.rows(texts):
            allowance.spend(*row)
            rows.append(row)
        tables.append(Table(rows))
    return tables


def _stored(point: str | Number) -> str:
    return point if isinstance(point, str) else point.stored


class _Group:
    """Series that share their categories."""

    def __init__(self, first: Series) -> None:
        self.axis = first.category_axis
        self._series: list[Series] = []
        self._levels: list[Points] = []
        self.add(first)

    def fits(self, series: Series) -> bool:
        """Whether a series has no categories of its own, or the same ones. It may have fewer or more."""
        if not series.categories:
            return True
        if not self._levels:
            return not series.category_axis.is_scale
        if len(series.categories) != len(self._levels):
            return False
        for known, level in zip(self._levels, series.categories, strict=True):
            if any(_stored(known.get(index, point)) != _stored(point) for index, point in level.items()):
                return False
        return True

    def add(self, series: Series) -> None:
        """Add a series that fits."""
        self._series.append(series)
        if not self._levels:
            self._levels = [{} for _ in series.categories]
        for known, level in zip(self._levels, series.categories, strict=False):
            for index, point in level.items():
                known.setdefault(index, point)

    def all_points(self) -> Iterator[Points]:
        """Yield all that `rows` needs the text of."""
        for level in self._levels:
            yield from category_formats(level, self.axis.code)
        for series in self._series:
            yield series.values
            yield from series.details.values()

    def rows(self, texts: PointTexts) -> Iterator[list[str]]:
        """Yield the header, and each row. A group is stored only once, but named in all of its rows."""
        names, columns = zip(*self._columns(texts), strict=True)
        levels = [self._category_texts(level, texts) for level in self._levels]
        indexes = sorted({index for column in (*levels, *columns) for index in column})
        if not levels:  # the chart numbers its points
            levels = [{index: str(index + 1) for index in indexes}]
        categories, *groups = levels
        yield [*[""] * len(groups), self.axis.title, *names]

        current = [""] * len(groups)
        for index in indexes:
            is_new_group = False
            for depth, level in enumerate(reversed(groups)):
                name = level.get(index, "" if is_new_group else current[depth])
                is_new_group |= name != current[depth]
                current[depth] = name
            yield [*current, categories.get(index, ""), *(column.get(index, "") for column in columns)]

    def _columns(self, texts: PointTexts) -> Iterator[tuple[str, dict[int, str]]]:
        for series in self._series:
            values = texts.of(series.values)
            yield series.name, values
            for kind, points in series.details.items():
                details = texts.of(points)
                is_repetition = kind != "size" and details == values
                if any(details.values()) and not is_repetition:
                    yield f"{series.name} ({kind})".strip(), details

    def _category_texts(self, level: Points, texts: PointTexts) -> dict[int, str]:
        """Prefer the format of the axis, unless it makes categories alike, as the year does to months."""
        choices = map(texts.of, category_formats(level, self.axis.code))
        return max(choices, key=lambda shown: len(set(shown.values())))
