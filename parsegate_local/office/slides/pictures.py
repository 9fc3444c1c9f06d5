"""Finds the slides with large pictures."""

from xml.etree.ElementTree import Element
from xml.parsers.expat import ExpatError

from parsegate_local.office.drawing_text import is_hidden
from parsegate_local.office.package import Package, child, descendants
from parsegate_local.office.pictures import extent_emu, is_large_on_slide
from parsegate_local.office.slides.layout import Box, Slide


def slides_with_large_pictures(package: Package, main: str, slides: list[str]) -> set[str]:
    """Return those of the relationship ids whose slides have some."""
    size = child(package.read(main), "sldSz")
    if size is None:
        return set()
    width, height = extent_emu(size)
    templates: dict[str, Element | None] = {}
    found = set()
    for link in package.relationships(main):
        if link.id not in slides or b"blip" not in package.parts[link.part]:
            continue
        try:
            slide = Slide(package, link.part, templates)
        except ExpatError:  # anydoc repairs the slide, or reports the damage
            continue
        boxes = filter(None, map(slide.box, _pictures(slide.root)))
        if is_large_on_slide((_visible_area(box, width, height) for box in boxes), width * height):
            found.add(link.id)
    return found


def _pictures(root: Element) -> list[Element]:
    """Return the pictures that are shown, and the shapes that are filled with one."""
    hidden = {inner for shape in descendants(root, "grpSp", "pic", "sp") if is_hidden(shape) for inner in shape.iter()}
    filled = [shape for shape in descendants(root, "sp") if child(shape, "spPr", "blipFill") is not None]
    # The copy of a shape for older programs is filled with a picture of its text, which was read.
    copies = {shape for fallback in descendants(root, "Fallback") for shape in descendants(fallback, "sp")}
    return [shape for shape in (*descendants(root, "pic"), *filled) if shape not in hidden and shape not in copies]


def _visible_area(box: Box, width: float, height: float) -> float:
    visible_width = min(box.right, width) - max(box.left, 0)
    visible_height = min(box.bottom, height) - max(box.top, 0)
    return max(visible_width, 0) * max(visible_height, 0)
