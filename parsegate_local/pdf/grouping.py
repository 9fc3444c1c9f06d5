"""Divide a sequence by comparing neighbours."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeVar

_Item = TypeVar("_Item")


def group_neighbours(items: Iterable[_Item], belong_together: Callable[[_Item, _Item], bool]) -> list[list[_Item]]:
    """Group items in their order. An item begins a new group unless it belongs with the one before it."""
    groups: list[list[_Item]] = []
    for item in items:
        if groups and belong_together(groups[-1][-1], item):
            groups[-1].append(item)
        else:
            groups.append([item])
    return groups
