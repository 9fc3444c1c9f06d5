"""Accepts the tracked deletions whose text stays in its place, between two marks. Flat files store them that way."""

from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import attribute, child, descendants, local_name

_MARKS: Final = ("change-start", "change-end")
_STORIES: Final = frozenset({"table-cell", "note-body", "text-box"})
"""A paragraph cannot run on into or out of these."""
_CELLS: Final = frozenset({"table-cell", "covered-table-cell"})
"""They stay in a row that stays, so that the others keep their columns."""


def remove_deletions(root: Element) -> None:
    """Remove deleted text from a part, in place, and join the paragraphs whose ends were deleted."""
    regions = descendants(root, "changed-region")
    deletions = {attribute(region, "id") for region in regions if child(region, "deletion") is not None}
    if not deletions:
        return
    for region in regions:  # anydoc skips the text that is stored here, so its lists must not be counted
        region.clear()
    starts = {attribute(mark, "change-id") for mark in descendants(root, "change-start")}
    ends = {attribute(mark, "change-id") for mark in descendants(root, "change-end")}
    if marked := deletions & starts & ends:
        _Remover(marked).visit(root)


class _Remover:
    def __init__(self, deletions: set[str]) -> None:
        self._deletions = deletions
        self._open: set[str] = set()
        self._unended: Element | None = None
        """The paragraph that goes on with the next one."""

    def visit(self, parent: Element) -> None:
        """Remove what is deleted within an element."""
        if self._open:
            parent.text = None
        is_story = local_name(parent) in _STORIES
        outer_unended = self._unended
        if is_story:
            self._unended = None
        kept = []
        for element in parent:
            if self._keeps(element):
                kept.append(element)
            if self._open:
                element.tail = None
        parent[:] = kept
        if is_story:
            self._unended = None if local_name(parent) == "table-cell" else outer_unended

    def _keeps(self, element: Element) -> bool:
        """Visit an element, and return whether anything is left of it."""
        name = local_name(element)
        if name in _MARKS:
            self._pass_mark(name, attribute(element, "change-id"))
            return True
        if self._open and name not in _CELLS and not descendants(element, *_MARKS):
            return False
        had_content = len(element) > 0
        self.visit(element)
        if name in {"p", "h"}:
            return self._end_paragraph(element)
        is_emptied_item = name == "list-item" and had_content and len(element) == 0
        return not is_emptied_item

    def _pass_mark(self, name: str, change: str) -> None:
        if name == "change-end":
            self._open.discard(change)
        elif change in self._deletions:
            self._open.add(change)

    def _end_paragraph(self, paragraph: Element) -> bool:
        """Return whether a paragraph remains one of its own."""
        earlier = self._unended
        if earlier is not None:
            paragraph.tag = paragraph.tag.removesuffix(local_name(paragraph)) + "span"
            paragraph.tail = None
            earlier.append(paragraph)
            self._unended = earlier if self._open else None
            return False
        if not self._open:
            return True
        if not "".join(paragraph.itertext()) and not descendants(paragraph, "frame", "control", "fieldmark"):
            return False
        self._unended = paragraph
        return True
