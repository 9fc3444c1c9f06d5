"""Finds the jobs of a selection that are free, because another one buys the same pages."""

from collections.abc import Callable, Iterable, Iterator


def mark_duplicates[T](items: Iterable[T], key_of: Callable[[T], str | None]) -> Iterator[tuple[T, bool]]:
    """Yield each item, and whether an earlier one has its purchase key. An item without a key is no duplicate."""
    seen: set[str | None] = set()
    for item in items:
        key = key_of(item)
        yield item, key is not None and key in seen
        seen.add(key)
