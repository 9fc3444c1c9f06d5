"""The `page_ranges` option: which pages of a document a request selects."""

import re
from bisect import bisect_right
from collections.abc import Mapping, Sequence
from functools import lru_cache
from itertools import accumulate, pairwise
from operator import itemgetter
from typing import Any, Final

from domain.errors import RequestRejected

PROVIDER_MAX_PAGES: Final = 10_000
"""The most pages that the provider parses in one job; headroom beyond it is useless."""
MAX_TARGET_CHARS: Final = 4096
"""The length limit of `target_pages`. A batch repeats it up to a thousand times."""

_PAGES: Final = "[1-9][0-9]{0,6}( *- *[1-9][0-9]{0,6})?"
TARGET_PATTERN: Final = f"^ *{_PAGES} *(, *{_PAGES} *)*$"
_PAGE_RANGE = re.compile(r"\s*(\d{1,7})\s*(?:-\s*(\d{1,7})\s*)?")


def requested_pages(ranges: Mapping[str, Any]) -> int | None:
    """How many pages valid `page_ranges` ask for at most; None if they set no limit."""
    target = ranges.get("target_pages")
    return ranges.get("max_pages") if target is None else _spans_and_totals(target)[1][-1]


def billable_pages(pages: int, ranges: Mapping[str, Any]) -> int:
    """How many of `pages` pages the ranges leave. `target_pages` wins over `max_pages`, as at the provider.

    Raises:
        RequestRejected: malformed ranges, or a page named twice.
    """
    unknown = sorted(set(ranges) - {"target_pages", "max_pages"})
    if unknown:
        raise RequestRejected(f"Unknown field {unknown[0]!r} in page_ranges. Use max_pages or target_pages.")
    target = ranges.get("target_pages")
    limit = ranges.get("max_pages")
    if limit is not None and (not isinstance(limit, int) or isinstance(limit, bool) or limit < 1):
        raise RequestRejected("max_pages must be a whole number of 1 or more.")
    if target is None:
        return pages if limit is None else min(pages, limit)
    if not isinstance(target, str) or len(target) > MAX_TARGET_CHARS:
        raise RequestRejected(
            f"target_pages must be a string such as '1,3,5-8', of at most {MAX_TARGET_CHARS:,} characters."
        )
    return count_target_pages(target, pages)


def count_target_pages(target: str, pages: int) -> int:
    """How many of the pages 1 to `pages` are named by `target`, such as ``1,3,5-8``."""
    spans, sums = _spans_and_totals(target)
    started = bisect_right(spans, pages, key=itemgetter(0))
    # The last range that begins within the document may end beyond it.
    return sums[started] - max(0, spans[started - 1][1] - pages) if started else 0


@lru_cache(maxsize=16)
def _spans_and_totals(target: str) -> tuple[Sequence[tuple[int, int]], Sequence[int]]:
    """The ranges of `target` and the running totals of their pages, starting with 0.

    Cached, because all documents of a batch or quote may use the same ranges.
    """
    spans = parse_target_pages(target)
    return spans, [0, *accumulate(last - first + 1 for first, last in spans)]


def take_target_pages(target: str, count: int) -> str:
    """Limit `target` to its first `count` pages, so that no more pages are requested than were reserved."""
    kept = []
    for first, last in parse_target_pages(target):
        if count <= 0:
            break
        last = min(last, first + count - 1)
        kept.append(str(first) if first == last else f"{first}-{last}")
        count -= last - first + 1
    return ",".join(kept)


def parse_target_pages(target: str) -> list[tuple[int, int]]:
    """The ranges of ``1,3,5-8`` as (first, last), sorted.

    Raises:
        RequestRejected: malformed, or a page named twice (the provider refuses that too).
    """
    spans: list[tuple[int, int]] = []
    for part in target.split(","):
        match = _PAGE_RANGE.fullmatch(part)
        if match is None:
            raise RequestRejected(f"Invalid target_pages {target[:80]!r}. Use pages and ranges, such as '1,3,5-8'.")
        first, last = int(match[1]), int(match[2] or match[1])
        if first < 1 or last < first:
            raise RequestRejected(f"Invalid target_pages {target[:80]!r}. Pages start at 1, and ranges must ascend.")
        spans.append((first, last))
    spans.sort()
    for (_, last), (first, _) in pairwise(spans):
        if first <= last:
            raise RequestRejected(f"Invalid target_pages {target[:80]!r}. Page {first} is listed twice.")
    return spans
