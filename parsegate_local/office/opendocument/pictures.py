"""Measures the pictures and slides of an OpenDocument file, in square points."""

from collections.abc import Iterator
from xml.etree.ElementTree import Element

from parsegate_local.office.package import attribute, child, descendants
from parsegate_local.office.pictures import area_of_lengths


def picture_areas(root: Element) -> Iterator[float]:
    """Yield the area of each picture. A table has a picture of itself after it, for other programs."""
    for frame in descendants(root, "frame"):
        if child(frame, "image") is not None and child(frame, "table") is None:
            yield area_of_lengths(attribute(frame, "width"), attribute(frame, "height"))


def slide_area(styles: Element) -> float:
    """Return the area of a presentation's slides, or 0 if it is not stated."""
    names = {attribute(master, "page-layout-name") for master in descendants(styles, "master-page")}
    for layout in descendants(styles, "page-layout"):
        if attribute(layout, "name") in names:
            properties = child(layout, "page-layout-properties")
            return area_of_lengths(attribute(properties, "page-width"), attribute(properties, "page-height"))
    return 0
