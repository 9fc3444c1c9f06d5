"""The parts that a page is divided into."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import Enum, auto

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.lines import Line


class Kind(Enum):
    """What a block of text is."""

    PARAGRAPH = auto()
    HEADING = auto()
    LIST_ITEM = auto()
    CODE = auto()


@dataclass(slots=True, eq=False)
class Block:
    """Lines that belong together.

    Args:
        level: of a heading, from 1; or the depth of a list item, from 0.
        breaks: the lines that were ended on purpose, as in an address, and not because they were full.
    """

    kind: Kind
    lines: list[Line]
    level: int = 0
    breaks: set[Line] = field(default_factory=set)


@dataclass(slots=True, eq=False)
class Table(Box):
    """Rows of cells, each cell with its lines. A merged cell's text is in its first place.

    Args:
        rules: the places of its upright rules, if it has any.
    """

    rows: list[list[list[Line]]]
    rules: list[float] = field(default_factory=list)

    @property
    def lines(self) -> list[Line]:
        return [line for row in self.rows for cell in row for line in cell]


def blocks_of(parts: Iterable[Block | Table]) -> list[Block]:
    """Return the parts that are not tables."""
    return [part for part in parts if isinstance(part, Block)]
