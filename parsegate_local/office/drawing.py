"""The colours and fills of DrawingML, which sheets and slides share."""

from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import Package, child, descendants, local_name

_FILLS: Final = frozenset({"noFill", "solidFill", "gradFill", "pattFill", "blipFill", "grpFill"})
_MIN_OPAQUE_ALPHA: Final = 90_000
"""In thousandths of a percent."""


def theme_colours(package: Package, part: str) -> dict[str, str]:
    """Return the colours of a workbook's or slide master's theme, such as ``{"lt1": "FFFFFF"}``."""
    colours = {"lt1": "FFFFFF", "dk1": "000000"}
    for theme in map(package.read_optional, package.related(part, "theme")):
        for scheme in [] if theme is None else descendants(theme, "clrScheme")[:1]:
            for entry in scheme:
                for colour in entry[:1]:
                    colours[local_name(entry)] = colour.get("lastClr", colour.get("val", "")).upper()
    return colours


def own_fill(properties: Element | None) -> Element | None:
    """Return the fill among the properties of a shape, a cell, a background or a run of text."""
    return next((found for found in (() if properties is None else properties) if local_name(found) in _FILLS), None)


def shape_fill(shape: Element) -> Element | None:
    """Return a shape's fill, or the reference to its style's fill. None if it is not filled."""
    fill = own_fill(child(shape, "spPr"))
    if fill is None:
        fill = child(shape, "style", "fillRef")
    return None if fill is None or local_name(fill) == "noFill" or fill.get("idx") == "0" else fill


def is_opaque(shape: Element) -> bool:
    """Whether a shape hides what is behind it."""
    fill = shape_fill(shape)
    alphas = [] if fill is None else [alpha.get("val", "") for alpha in descendants(fill, "alpha")]
    return fill is not None and all(alpha.isdecimal() and int(alpha) >= _MIN_OPAQUE_ALPHA for alpha in alphas)
