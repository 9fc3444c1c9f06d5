"""Tells the warnings that fetching a paid result again may end from those that it cannot."""

from collections.abc import Iterable
from typing import Final

from domain.result.damage_warnings import DAMAGE_WARNINGS
from domain.result.long_pages import LONG_PAGE_WARNING

LASTING_WARNINGS: Final = DAMAGE_WARNINGS | {LONG_PAGE_WARNING}
"""They are about the text that the provider made of the file, which is the same at every fetch."""


def lasting(warnings: Iterable[str] | None) -> list[str]:
    """The warnings that another fetch cannot end."""
    return [warning for warning in warnings or () if warning in LASTING_WARNINGS]


def gaps(warnings: Iterable[str] | None) -> list[str]:
    """The warnings that another fetch may end."""
    return [warning for warning in warnings or () if warning not in LASTING_WARNINGS]
