"""Judges a DrawingML shape, which Word and PowerPoint share."""

from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.classifier.files.checks import names
from parsegate_local.office.package import child, descendants

_PLAIN_OUTLINES: Final = names("rect roundRect line straightConnector1")


def is_plain_shape(properties: Element | None) -> bool:
    """Whether a shape is a box or a rule: it has no other outline, no arrowhead and no picture in it."""
    if properties is None:
        return True
    if descendants(properties, "custGeom", "blip"):
        return False
    if any(end.get("type", "none") != "none" for end in descendants(properties, "headEnd", "tailEnd")):
        return False
    outline = child(properties, "prstGeom")
    return outline is None or outline.get("prst") in _PLAIN_OUTLINES


def area_of(extent: Element | None) -> int:
    """Return the area of an extent, in square EMU. Raises `ValueError` if it has no size."""
    if extent is None:
        raise ValueError("the drawing has no size")
    return int(extent.get("cx", "")) * int(extent.get("cy", ""))
