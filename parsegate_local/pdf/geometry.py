"""Rectangles on a page."""

from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(slots=True, eq=False)
class Box:
    """A rectangle in points, from the top left corner of the page."""

    left: float
    top: float
    right: float
    bottom: float

    @property
    def width(self) -> float:
        return self.right - self.left

    @property
    def height(self) -> float:
        return self.bottom - self.top

    @property
    def area(self) -> float:
        return self.width * self.height

    @property
    def middle(self) -> float:
        """Halfway between top and bottom."""
        return (self.top + self.bottom) / 2

    @property
    def centre(self) -> float:
        """Halfway between left and right."""
        return (self.left + self.right) / 2

    def grown(self, margin: float) -> Box:
        """Return a box that is larger by `margin` on every side."""
        return Box(self.left - margin, self.top - margin, self.right + margin, self.bottom + margin)

    def gap_down(self, other: Box) -> float:
        """Return the height of the space between the two, which is negative if they share a row."""
        return max(other.top - self.bottom, self.top - other.bottom)

    def shares_column(self, other: Box) -> bool:
        """Whether some part of one is above or below the other."""
        return self.left < other.right and other.left < self.right

    def shares_row(self, other: Box) -> bool:
        """Whether some part of one is beside the other."""
        return self.top < other.bottom and other.top < self.bottom

    def overlaps(self, other: Box) -> bool:
        """Whether they share some area."""
        return self.shares_row(other) and self.shares_column(other)

    def contains(self, other: Box) -> bool:
        """Whether all of `other` is inside."""
        is_within_sides = self.left <= other.left and other.right <= self.right
        return is_within_sides and self.top <= other.top and other.bottom <= self.bottom

    def holds(self, other: Box) -> bool:
        """Whether the midpoint of `other` is inside."""
        return self.top <= other.middle <= self.bottom and self.left <= other.centre <= self.right


def around(boxes: Iterable[Box]) -> Box:
    """Return the smallest box that contains one or more boxes."""
    first, *others = boxes
    left = first.left
    top = first.top
    right = first.right
    bottom = first.bottom
    # This runs for every line and every glyph, and takes half as long as `min` and `max`.
    for box in others:
        if box.left < left:
            left = box.left
        if box.top < top:
            top = box.top
        if box.right > right:
            right = box.right
        if box.bottom > bottom:
            bottom = box.bottom
    return Box(left, top, right, bottom)
