"""What a chart or diagram becomes, and how much of that one document may have."""

from dataclasses import dataclass
from typing import Final

LIST_LEVELS: Final = 9
"""The lists of Word and PowerPoint have no more."""
MAX_LINES: Final = 200_000
"""Per document. Each cell has at least one, and takes five XML elements: half of what anydoc allows in a part."""
MAX_CHARACTERS: Final = 8_000_000
"""Per document. Any number of rows can repeat one long label."""


@dataclass(frozen=True)
class Paragraph:
    """Text with its inline marks. `level` counts from 0 in a list, and is None outside one."""

    text: str
    level: int | None = None
    is_bold: bool = False


@dataclass(frozen=True)
class Table:
    """Rows of equal length. The first is the header."""

    rows: list[list[str]]


Content = list[Paragraph | Table]


class TooLarge(Exception):
    """A document's charts and diagrams exceed `MAX_LINES` or `MAX_CHARACTERS`."""


class Allowance:
    """Counts a document's text while it is built, because a few sparse series can stand for millions of cells."""

    def __init__(self) -> None:
        self._lines = 0
        self._characters = 0

    def spend(self, *texts: str) -> None:
        """Count cells or paragraphs. Raises `TooLarge` once they exceed a limit."""
        for text in texts:
            self._lines += 1 + text.count("\n")
            self._characters += len(text)
        if self._lines > MAX_LINES or self._characters > MAX_CHARACTERS:
            raise TooLarge
