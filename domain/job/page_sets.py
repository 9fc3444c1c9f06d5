"""Sets of page numbers, kept as ranges so that an open end costs nothing."""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from operator import itemgetter
from typing import Any, Final

from domain.job.page_ranges import parse_target_pages

LAST_PAGE: Final = 9_999_999
"""Stands for the end of a document whose length is unknown."""
MAX_CACHED_CHARS: Final = 64


@dataclass(frozen=True)
class PageSet:
    """Page numbers as ascending (first, last) ranges that do not touch. Its text has the form of `target_pages`."""

    spans: tuple[tuple[int, int], ...] = ()

    @classmethod
    def parse(cls, text: str | None) -> PageSet:
        """The pages of ``1,3,5-8``. No text means no pages."""
        if not text:
            return EMPTY
        return _parse_short(text) if len(text) <= MAX_CACHED_CHARS else cls.joining(parse_target_pages(text))

    @classmethod
    def of(cls, numbers: Iterable[int]) -> PageSet:
        """The given pages."""
        return cls.joining((number, number) for number in numbers if 1 <= number <= LAST_PAGE)

    @classmethod
    def selected_by(cls, options: Mapping[str, Any]) -> PageSet:
        """The pages that a request's options select, however long the document is."""
        ranges = options.get("page_ranges") or {}
        return cls.parse(ranges.get("target_pages")) or cls(
            ((1, min(ranges.get("max_pages") or LAST_PAGE, LAST_PAGE)),)
        )

    @classmethod
    def joining(cls, spans: Iterable[tuple[int, int]]) -> PageSet:
        """The pages of (first, last) ranges, which may overlap."""
        joined: list[tuple[int, int]] = []
        for first, last in sorted(spans):
            if joined and first <= joined[-1][1] + 1:
                joined[-1] = (joined[-1][0], max(last, joined[-1][1]))
            else:
                joined.append((first, last))
        return cls(tuple(joined))

    def first(self, count: int) -> PageSet:
        """The lowest `count` pages."""
        kept = []
        for first, last in self.spans:
            if count <= 0:
                break
            kept.append((first, min(last, first + count - 1)))
            count -= last - first + 1
        return PageSet(tuple(kept))

    @property
    def last(self) -> int:
        """The highest page; 0 if there is none."""
        return self.spans[-1][1] if self.spans else 0

    def up_to(self, last: int) -> PageSet:
        """The pages that are not after `last`."""
        return self - PageSet(((last + 1, LAST_PAGE),))

    def describe(self, max_spans: int = 10) -> str:
        """The pages for a message, such as ``3, 7-9, 12 to the end``."""
        names = [
            f"{span[0]} to the end" if span[1] == LAST_PAGE else str(PageSet((span,)))
            for span in self.spans[:max_spans]
        ]
        return ", ".join(names) + (" and more" if len(self.spans) > max_spans else "")

    def describe_with_noun(self) -> str:
        """Such as ``page 4`` or ``pages 3, 7-9``."""
        return f"{'page' if len(self) == 1 else 'pages'} {self.describe()}"

    def __or__(self, other: PageSet) -> PageSet:
        return self.joining(self.spans + other.spans)

    def __sub__(self, other: PageSet) -> PageSet:
        return self & other._complement() if other.spans else self

    def __and__(self, other: PageSet) -> PageSet:
        common = []
        mine = theirs = 0
        while mine < len(self.spans) and theirs < len(other.spans):
            my_first, my_last = self.spans[mine]
            their_first, their_last = other.spans[theirs]
            if my_first <= their_last and their_first <= my_last:
                common.append((max(my_first, their_first), min(my_last, their_last)))
            if my_last < their_last:
                mine += 1
            else:
                theirs += 1
        return PageSet(tuple(common))

    def _complement(self) -> PageSet:
        starts = [1, *(last + 1 for _, last in self.spans)]
        ends = [*(first - 1 for first, _ in self.spans), LAST_PAGE]
        return PageSet(tuple((start, end) for start, end in zip(starts, ends, strict=True) if start <= end))

    def __contains__(self, number: int) -> bool:
        started = bisect_right(self.spans, number, key=itemgetter(0))
        return started > 0 and number <= self.spans[started - 1][1]

    def __iter__(self) -> Iterator[int]:
        return (number for first, last in self.spans for number in range(first, last + 1))

    def __len__(self) -> int:
        return sum(last - first + 1 for first, last in self.spans)

    def __str__(self) -> str:
        return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in self.spans)


EMPTY: Final = PageSet()


@lru_cache(maxsize=1024)
def _parse_short(text: str) -> PageSet:
    """Parse a short set of pages, with a cache.

    Every step of a job parses its remaining pages, and each range those of the earlier ranges.
    """
    return PageSet.joining(parse_target_pages(text))
