"""Where the shapes of a slide are, and what they inherit from its layout and its master."""

from dataclasses import dataclass
from itertools import combinations
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.package import Package, child, descendants

OVERLAP_EMU: Final = 182_880
"""A fifth of an inch. Text boxes may overlap by their inner margins while their texts stay apart."""
TITLES: Final = frozenset({"title", "ctrTitle"})
FOOTERS: Final = frozenset({"ftr", "dt", "sldNum"})


@dataclass(frozen=True)
class Box:
    """Where a shape is on its slide, in EMU."""

    left: float
    top: float
    right: float
    bottom: float
    is_placeholder: bool = False

    def overlap(self, other: Box) -> float:
        """Return the shorter side of the area that two boxes share. It is negative if they are apart."""
        width = min(self.right, other.right) - max(self.left, other.left)
        return min(width, min(self.bottom, other.bottom) - max(self.top, other.top))

    def contains(self, other: Box) -> bool:
        """Whether the other box is wholly within this one."""
        is_within_sides = self.left <= other.left and other.right <= self.right
        return is_within_sides and self.top <= other.top and other.bottom <= self.bottom


class Slide:
    """A slide, with the layout and master that it is drawn on.

    Args:
        templates: the parsed layouts and masters of the presentation, which its slides share.

    Attributes:
        layers: the slide, its layout and its master, by the names of their parts.
    """

    def __init__(self, package: Package, part: str, templates: dict[str, Element | None]) -> None:
        self.root = package.read(part)
        self.layers = {part: self.root}
        layouts = package.related(part, "slideLayout")
        for name in (*layouts, *(master for layout in layouts for master in package.related(layout, "slideMaster"))):
            if name not in templates:
                templates[name] = package.read_optional(name)
            if (template := templates[name]) is not None:
                self.layers[name] = template
        self._patterns = [shape for root in list(self.layers.values())[1:] for shape in descendants(root, "sp")]
        self._groups = {shape: group for group in descendants(self.root, "grpSp") for shape in group}

    def shown_shapes(self) -> list[tuple[str, Element]]:
        """Return each shape or group with its part. The placeholders of a layout or master are only patterns."""
        shapes = []
        for part, root in self.layers.items():
            tree = child(root, "cSld", "spTree")
            for shape in () if tree is None else tree:
                if root is self.root or placeholder_of(shape) is None:
                    shapes.append((part, shape))
            if root.get("showMasterSp") in {"0", "false"}:
                break
        return shapes

    def background(self) -> Element | None:
        """Return the background that the slide shows."""
        backgrounds = (child(root, "cSld", "bg") for root in self.layers.values())
        return next((found for found in backgrounds if found is not None), None)

    def with_patterns(self, shape: Element) -> list[Element]:
        """Return a shape, followed by the placeholders of the layout and the master that it inherits from."""
        if placeholder_of(shape) is None:
            return [shape]
        kinds = TITLES if kind_of(shape) in TITLES else {kind_of(shape)} & FOOTERS or {"body"}
        same_index = [found for found in self._patterns if _index(found) == _index(shape)]
        return [shape, *same_index, *[found for found in self._patterns if kind_of(found) in kinds][-1:]]

    def box(self, shape: Element) -> Box | None:
        """Return a shape's place. A placeholder without one has that of its pattern."""
        frames = (frame for candidate in self.with_patterns(shape) for frame in descendants(candidate, "xfrm"))
        box = next(filter(None, (_corners(frame, "off", "ext") for frame in frames)), None)
        group = self._groups.get(shape)
        while box and group is not None:
            box = _placed(box, child(group, "grpSpPr", "xfrm"))
            group = self._groups.get(group)
        return box and Box(box.left, box.top, box.right, box.bottom, placeholder_of(shape) is not None)

    def sort_shapes(self, *, warn: bool = True) -> None:
        """Put texts that stand below each other in that order. Any other uncertain order gets a caveat, if `warn`."""
        for group in descendants(self.root, "spTree", "grpSp"):
            texts = (shape for shape in group if has_text(shape) and kind_of(shape) not in TITLES | FOOTERS)
            boxes = {shape: box for shape in texts if (box := self.box(shape)) and _is_placed(box)}
            if is_in_order(list(boxes.values())):
                continue
            ordered = sorted(boxes, key=lambda shape: (boxes[shape].top, boxes[shape].left))
            if is_in_order([boxes[shape] for shape in ordered]):
                group[:] = [ordered.pop(0) if shape in boxes else shape for shape in group]
            elif warn:
                note_caveat(
                    Caveat.UNCERTAIN_LAYOUT,
                    "Some slides have text boxes side by side, which may not be in their reading order.",
                )


def is_on_slide(box: Box, size: Element | None) -> bool:
    """Whether any part of a box is on its slide. True if the presentation states no size."""
    if size is None or not size.get("cx", "").isdecimal() or not size.get("cy", "").isdecimal():
        return True
    width, height = int(size.attrib["cx"]), int(size.attrib["cy"])
    return box.right >= 0 and box.bottom >= 0 and box.left < width and box.top < height


def is_in_order(boxes: list[Box]) -> bool:
    """Whether shapes are certain to be read in this order."""
    return all(_reads_before(*pair, is_only_pair=len(boxes) == 2) for pair in combinations(boxes, 2))


def _reads_before(first: Box, second: Box, *, is_only_pair: bool) -> bool:
    """The placeholders of a layout are read column by column. Several free boxes side by side may be a table."""
    are_placeholders = first.is_placeholder and second.is_placeholder
    is_right = second.left >= first.right - OVERLAP_EMU
    is_left = second.right <= first.left + OVERLAP_EMU
    if not is_right and not is_left:
        return second.top > first.top
    if are_placeholders:
        return is_right
    is_below = second.top >= first.bottom - OVERLAP_EMU
    is_above = second.bottom <= first.top + OVERLAP_EMU
    return is_below or (is_right and is_only_pair and not is_above)


def has_text(shape: Element) -> bool:
    """Whether a shape, group or table has any text."""
    return any((text.text or "").strip() for text in descendants(shape, "t"))


def placeholder_of(shape: Element) -> Element | None:
    """Return what makes a shape a placeholder."""
    return child(shape[0], "nvPr", "ph") if len(shape) else None


def kind_of(shape: Element) -> str:
    """Return a placeholder's type, or an empty string for any other shape."""
    placeholder = placeholder_of(shape)
    return "" if placeholder is None else placeholder.get("type", "obj")


def _is_placed(box: Box) -> bool:
    """False for a box that a program left in the slide's corner, without a size."""
    return max(box.right, box.bottom) > OVERLAP_EMU


def _index(shape: Element) -> str | None:
    placeholder = placeholder_of(shape)
    return None if placeholder is None else placeholder.get("idx", "0")


def _corners(frame: Element | None, offset_name: str, extent_name: str) -> Box | None:
    offset = child(frame, offset_name)
    extent = child(frame, extent_name)
    if offset is None or extent is None:
        return None
    try:
        left, top = float(offset.get("x", "")), float(offset.get("y", ""))
        return Box(left, top, left + float(extent.get("cx", "")), top + float(extent.get("cy", "")))
    except ValueError:  # a length with a unit, which PowerPoint never writes
        return None


def _placed(box: Box, frame: Element | None) -> Box:
    """Convert a box from a group's own coordinates to those around the group."""
    outer = _corners(frame, "off", "ext")
    inner = _corners(frame, "chOff", "chExt")
    if outer is None or inner is None:
        return box
    scale_x = (outer.right - outer.left) / (inner.right - inner.left or 1)
    scale_y = (outer.bottom - outer.top) / (inner.bottom - inner.top or 1)
    left, right = (outer.left + (x - inner.left) * scale_x for x in (box.left, box.right))
    top, bottom = (outer.top + (y - inner.top) * scale_y for y in (box.top, box.bottom))
    return Box(left, top, right, bottom)
