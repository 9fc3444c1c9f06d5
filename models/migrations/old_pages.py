"""Sets of pages and offers as the migration `old_rows` writes them.

This is a frozen copy of the little that it needs from `domain.job`. Do not update it when those rules change: later
migrations expect exactly this outcome.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from hashlib import sha256
from typing import Any, Final

LAST_PAGE: Final = 9_999_999
"""Stands for the end of a document whose length is unknown."""


class Pages:
    """Page numbers as ascending (first, last) ranges that do not touch."""

    def __init__(self, spans: Iterable[tuple[int, int]] = ()) -> None:
        self.spans: list[tuple[int, int]] = []
        for first, last in sorted(spans):
            if first > last:
                continue
            if self.spans and first <= self.spans[-1][1] + 1:
                self.spans[-1] = (self.spans[-1][0], max(last, self.spans[-1][1]))
            else:
                self.spans.append((first, last))

    @classmethod
    def parse(cls, text: str | None) -> Pages:
        """The pages of ``1,3,5-8``. No text means no pages."""
        if not text:
            return cls()
        ranges = [part.split("-") for part in text.split(",")]
        return cls((int(ends[0]), int(ends[-1])) for ends in ranges)

    @classmethod
    def selected_by(cls, options: Mapping[str, Any]) -> Pages:
        """The pages that a job's options select, however long the document is."""
        ranges = options.get("page_ranges") or {}
        last = min(ranges.get("max_pages") or LAST_PAGE, LAST_PAGE)
        return cls.parse(ranges.get("target_pages")) or cls([(1, last)])

    @property
    def last(self) -> int:
        """The highest page; 0 if there is none."""
        return self.spans[-1][1] if self.spans else 0

    def first(self, count: int) -> Pages:
        """The lowest `count` pages."""
        kept = []
        for first, last in self.spans:
            kept.append((first, min(last, first + count - 1)))
            count -= last - first + 1
        return Pages(kept)

    def before(self, page: int) -> Pages:
        """The pages that are lower than `page`."""
        return Pages((first, min(last, page - 1)) for first, last in self.spans)

    def __or__(self, other: Pages) -> Pages:
        return Pages(self.spans + other.spans)

    def __sub__(self, other: Pages) -> Pages:
        return (self._complement() | other)._complement()

    def __and__(self, other: Pages) -> Pages:
        return self - other._complement()

    def _complement(self) -> Pages:
        starts = [1, *(last + 1 for _, last in self.spans)]
        ends = [*(first - 1 for first, _ in self.spans), LAST_PAGE]
        return Pages(zip(starts, ends, strict=True))

    def __len__(self) -> int:
        return sum(last - first + 1 for first, last in self.spans)

    def __str__(self) -> str:
        return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in self.spans)


@dataclass
class OldOffer:
    """Which of the provider's pages a result has for other jobs, by the time when they were parsed."""

    parses: dict[datetime, Pages] = field(default_factory=dict)
    absent_from: int | None = None
    sharing: str = "any_selection"

    def joined(self, pages: Pages, at: datetime, absent_from: int | None) -> OldOffer:
        """The offer with further pages, which replace those that it has."""
        parses = {earlier: own - pages for earlier, own in self.parses.items()}
        parses[at] = parses.get(at, Pages()) | pages
        return OldOffer(parses, absent_from or self.absent_from)

    def columns(self, selected: Pages, failed: Pages, *, lacks_files: bool) -> dict[str, Any]:
        """The columns of a job with this offer."""
        times = sorted(at for at, pages in self.parses.items() if pages)
        if not times:
            return {"offer": None, "offer_key": "", "newest_parse_at": None}
        offered = Pages(span for pages in self.parses.values() for span in pages.spans)
        facts = {
            "failed": str(failed & offered),
            "absent_from": self.absent_from,
            "sharing": self.sharing,
            "lacks_files": lacks_files,
        }
        shape = json.dumps([str(offered), str(selected), facts])
        parses = [[str(self.parses[at]), _format_time(at)] for at in times]
        return {
            "offer": {**facts, "parses": parses, "is_lost": False},
            "offer_key": sha256(shape.encode()).hexdigest()[:32],
            "newest_parse_at": times[-1],
        }


def _format_time(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
