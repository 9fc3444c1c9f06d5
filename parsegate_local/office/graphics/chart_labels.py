"""Reads what a chart prints beside its points: a value in another format, a slice's share, or the author's text."""

from typing import NamedTuple
from xml.etree.ElementTree import Element

from parsegate_local.office.graphics.chart_formats import own_code
from parsegate_local.office.graphics.chart_points import Number, Points, read_points, read_text
from parsegate_local.office.graphics.elements import children, is_on, setting, whole_number
from parsegate_local.office.graphics.warnings import note_incomplete_chart
from parsegate_local.office.package import child, descendants


class LabelStyle(NamedTuple):
    """What the labels of a plot, a series or a point show. A cell is one of a range that the author chose."""

    code: str = ""
    shows_value: bool = False
    shows_share: bool = False
    shows_cell: bool = False

    def overridden_by(self, settings: Element | None) -> LabelStyle:
        """Return the style of a series within this plot, or of a point within this series."""
        if is_on(settings, "delete"):
            return LabelStyle()
        code = self.code if child(settings, "numFmt") is None else own_code(settings)
        if not children(settings, "showVal", "showPercent"):
            return self._replace(code=code)
        extensions = children(child(settings, "extLst"), "ext")
        return LabelStyle(
            code,
            shows_value=is_on(settings, "showVal"),
            shows_share=is_on(settings, "showPercent"),
            shows_cell=any(is_on(extension, "showDataLabelsRange") for extension in extensions),
        )


class ValueLabel(NamedTuple):
    """The label of a value. Without a code it has the format of the cell. The author may have typed over the value."""

    code: str
    is_printed: bool = True


class Labels:
    """The labels of one series."""

    def __init__(self, series: Element, plot_style: LabelStyle, *, is_pie: bool) -> None:
        settings = child(series, "dLbls")
        self._is_pie = is_pie
        self._common_style = plot_style.overridden_by(settings)
        self._own = {whole_number(setting(label, "idx")): label for label in children(settings, "dLbl")}
        self._cells = read_points(next(iter(descendants(series, "datalabelsRange")), None))

    def of_values(self, values: Points) -> dict[int, ValueLabel]:
        """Return the labels that are set to show a value. If one shows a share too, its format is the share's."""
        labels = {}
        for index in values:
            style = self._style(index)
            if style.shows_value:
                code = "" if self._is_pie and style.shows_share else style.code
                labels[index] = ValueLabel(code, is_printed=not _is_typed_over(self._own.get(index)))
        return labels

    def shares(self, values: Points) -> Points:
        """Return the percentages that a pie prints. They are not stored."""
        sizes = {index: abs(point.value) for index, point in values.items() if isinstance(point, Number)}
        total = sum(sizes.values())
        if not self._is_pie or not total:
            return {}
        shares: Points = {}
        for index, size in sizes.items():
            style = self._style(index)
            if style.shows_share:
                shares[index] = Number(size / total, style.code if "%" in style.code else "0%")
        return shares

    def texts(self, values: Points) -> Points:
        """Return the labels that were typed, or taken from other cells."""
        texts: Points = {}
        for index in values:
            cell = self._cells.get(index, "") if self._style(index).shows_cell else ""
            texts[index] = _typed_text(self._own.get(index), str(cell)) or cell
        return texts

    def _style(self, index: int) -> LabelStyle:
        if index in self._own:
            return self._common_style.overridden_by(self._own[index])
        return self._common_style


def _is_typed_over(label: Element | None) -> bool:
    """Whether a label has a text of its own, in which no field stands for the value."""
    text = child(label, "tx")
    if text is None:
        return False
    return not any(field.get("type") in {"VALUE", "YVALUE"} for field in descendants(text, "fld"))


def _typed_text(label: Element | None, cell: str) -> str:
    """Return a label's text. A field stores only a name such as "[VALUE]", and stands for another column."""
    if label is None or is_on(label, "delete"):
        return ""
    unused = {"CELLRANGE": cell}
    for field in descendants(label, "fld"):
        for text in children(field, "t"):
            text.text = unused.pop(field.get("type", ""), "")
    if descendants(label, "dlblFTEntry"):
        note_incomplete_chart("labels that refer to single cells")
    return read_text(label).strip(",; \n")
