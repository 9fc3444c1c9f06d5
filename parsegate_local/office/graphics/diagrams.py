"""Reads SmartArt as a nested list. Its points are stored in any order, and only their connections give the outline."""

from collections import defaultdict
from collections.abc import Iterator
from xml.etree.ElementTree import Element

from parsegate_local.office.drawing_text import body_text
from parsegate_local.office.graphics.content import LIST_LEVELS, Paragraph
from parsegate_local.office.graphics.elements import whole_number
from parsegate_local.office.graphics.warnings import note_uncertain_diagram
from parsegate_local.office.package import descendants


def read_diagram(root: Element) -> list[Paragraph]:
    """Return an item for each shape with text. Shapes that are not connected to the outline follow it."""
    # A point with an equation is stored twice. The second copy has the equation as plain text.
    points = {point.get("modelId", f"#{place}"): point for place, point in enumerate(descendants(root, "pt"))}
    outline = _Outline(points, descendants(root, "cxn"))
    items: list[Paragraph] = []
    for point_id, point in points.items():
        if point.get("type") == "doc":
            items += outline.walk(point_id)
    unconnected = [item for point_id in points for item in outline.walk(point_id)]
    if unconnected:
        note_uncertain_diagram()
    return items + unconnected


class _Outline:
    """Gives out the text of each point once."""

    def __init__(self, points: dict[str, Element], connections: list[Element]) -> None:
        self._unread = {point_id: body_text(point) for point_id, point in points.items()}
        self._to_children: defaultdict[str, list[Element]] = defaultdict(list)
        for connection in sorted(connections, key=lambda found: whole_number(found.get("srcOrd"))):
            if connection.get("type", "parOf") == "parOf":  # the other types link a point to its drawing
                self._to_children[connection.get("srcId", "")].append(connection)

    def walk(self, start_id: str) -> Iterator[Paragraph]:
        """Yield a point and all below it, unless it was read already."""
        if start_id not in self._unread:
            return
        stack = [(Element("cxn", destId=start_id), 0)]
        while stack:
            connection, level = stack.pop()
            point_id = connection.get("destId", "")
            if point_id not in self._unread:  # a circle, a second parent or a missing point
                note_uncertain_diagram()
                continue
            if text := self._take_text(connection):
                if level >= LIST_LEVELS:
                    note_uncertain_diagram()
                yield Paragraph(text, min(level, LIST_LEVELS - 1))
                level += 1
            stack += [(below, level) for below in reversed(self._to_children[point_id])]

    def _take_text(self, connection: Element) -> str:
        """Return a shape's text, between the labels of the line from its parent and of the arrow to its neighbour."""
        lines = [self._unread.pop(connection.get(name, ""), "") for name in ("parTransId", "destId", "sibTransId")]
        return "\n".join(filter(None, lines))
