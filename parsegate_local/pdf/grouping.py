"""Divide a sequence by comparing neighbours."""

from collections.abc import Callable, Iterable


def group_neighbours[Item](items: Iterable[Item], belong_together: Callable[[Item, Item], bool]) -> list[list[Item]]:
    """Group items in their order. An item begins a new group unless it belongs with the one before it."""
    groups: list[list[Item]] = []
    for item in items:
        if groups and belong_together(groups[-1][-1], item):
            groups[-1].append(item)
        else:
            groups.append([item])
    return groups
