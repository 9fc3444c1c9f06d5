"""Divides the reading of a long document into steps, each with its own time limit."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from domain.job.documents import ParsedPage

BATCH_PAGES: Final = 25


@dataclass(frozen=True, slots=True)
class Steps:
    """What a reader and the pool tell each other about pages, so that one bad page does not lose the others.

    Args:
        begin: call it with the pages that are read next. It restarts the time limit.
        suspects: pages of a step during which an earlier child died. Each is read alone.
        skipped: pages that exceeded a limit even when read alone.
    """

    begin: Callable[[Sequence[int]], None] = lambda numbers: None
    suspects: Collection[int] = ()
    skipped: Collection[int] = ()

    def batches(self, numbers: Sequence[int]) -> Iterator[list[int]]:
        """Begin and yield one batch after another. Together they have every page that is not skipped."""
        wanted = [number for number in numbers if number not in self.skipped]
        trusted = [number for number in wanted if number not in self.suspects]
        batches = [[number] for number in wanted if number in self.suspects]
        batches += (trusted[start : start + BATCH_PAGES] for start in range(0, len(trusted), BATCH_PAGES))
        for batch in batches:
            self.begin(batch)
            yield batch

    def skipped_pages(self) -> list[ParsedPage]:
        """Return a failed page for each skipped one."""
        return [
            ParsedPage(number, success=False, error=f"Page {number} exceeded the memory or time limit.")
            for number in self.skipped
        ]
