"""Find the depth of a page's list items."""

from typing import Final

from parsegate_local.pdf.layout.blocks import Block, Kind

_MAX_LIST_DEPTH: Final = 3
"""Deeper indents are more often a table's columns than levels of a list."""
_MIN_LIST_INDENT_EM: Final = 0.8
"""Numbers that are aligned on the right shift an item by less."""


def mark_list_depths(blocks: list[Block]) -> None:
    """Give each list item its depth, from the indents of the items before it."""
    indents: list[float] = []
    top = 0.0
    for block in blocks:
        if block.kind is not Kind.LIST_ITEM:
            indents.clear()
            continue
        line = block.lines[0]
        if line.top < top:
            indents.clear()  # a new column
        top = block.lines[-1].top
        while indents and line.left < indents[-1] + _MIN_LIST_INDENT_EM * line.size:
            indents.pop()
        block.level = min(len(indents), _MAX_LIST_DEPTH)
        indents.append(line.left)
