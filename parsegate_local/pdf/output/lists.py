"""Begin the entries of Markdown lists so that each is rendered with its printed number.

A renderer reads only the first number of a list, and counts on from there.
"""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Entry:
    """The beginning of one entry.

    Args:
        level: its depth on the page, from 0.
        marker: "-", or a number with its full stop or bracket.
        begins_list: no entry of the same depth and kind comes before it.
    """

    level: int
    marker: str
    indent: int
    begins_list: bool

    @property
    def prefix(self) -> str:
        """What comes before its text."""
        return f"{' ' * self.indent}{self.marker} "

    @property
    def is_ordered(self) -> bool:
        return self.marker != "-"

    @property
    def number(self) -> int:
        return int(self.marker[:-1])


class Lists:
    """Follows the lists that are open, as a renderer does."""

    def __init__(self) -> None:
        self._open: list[Entry] = []

    def close(self) -> None:
        """Note that something other than an entry was written."""
        self._open.clear()

    def add(self, marker: str, level: int) -> Entry | None:
        """Return the next entry, or None if it would be rendered with another number, and must be a paragraph."""
        previous = None
        while self._open and self._open[-1].level >= level:
            previous = self._open.pop()
        if previous is not None and previous.marker[-1] != marker[-1]:
            previous = None
        indent = len(self._open[-1].prefix) if self._open else 0
        entry = Entry(level, marker, indent, begins_list=previous is None)
        if previous is not None and entry.is_ordered and entry.number != previous.number + 1:
            self.close()
            return None
        self._open.append(entry)
        return entry
