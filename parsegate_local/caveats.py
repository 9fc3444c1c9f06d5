"""Collects what the readers of text and Office files had to assume, so that the result can say so.

A reader calls `note_caveat` at any depth, such as in one part of an e-mail. Its caller gets the caveats from
`collect_caveats`, without each function between them passing them on.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from enum import Enum, auto


class Caveat(Enum):
    """A reason why a result may be wrong."""

    GUESSED_ENCODING = auto()
    LIKELY_ENCODING = auto()
    UNKNOWN_NUMBER_FORMAT = auto()
    UNSIGNED_NUMBER = auto()
    UNAPPLIED_FORMAT = auto()
    IGNORED_STYLES = auto()
    SYMBOL_FONT = auto()
    OUTDATED_TEXT = auto()
    HIDDEN_TEXT = auto()
    UNREAD_PART = auto()
    CUT_OFF = auto()
    UNCLOSED_CODE = auto()
    UNREAD_CHAPTER = auto()
    UNREAD_MESSAGE = auto()
    UNREAD_ITEM = auto()
    LARGE_MESSAGE = auto()
    UNREAD_ATTACHMENT = auto()
    UNREAD_PICTURE = auto()
    UNDECODED_SOURCE = auto()
    DAMAGED_BASE64 = auto()
    DAMAGED_ITEM = auto()
    UNREAD_ADDRESS = auto()
    UNREAD_CELL = auto()
    UNREAD_CONTROL = auto()
    UNREAD_FIELD = auto()
    UNREAD_EQUATION = auto()
    UNREAD_OBJECT = auto()
    UNREAD_TEXT_BOX = auto()
    FILTERED_ROWS = auto()
    COVERED_TEXT = auto()
    UNCERTAIN_ORDER = auto()
    UNCERTAIN_LAYOUT = auto()
    UNCERTAIN_DIAGRAM = auto()
    UNREAD_GRAPHIC = auto()
    INCOMPLETE_CHART = auto()
    UNCERTAIN_COLUMNS = auto()


_collections: ContextVar[tuple[dict[Caveat, str], ...]] = ContextVar("caveats", default=())


@contextmanager
def collect_caveats() -> Iterator[dict[Caveat, str]]:
    """Yield a dictionary that gets each caveat noted inside the block, with its first warning. Blocks may be nested."""
    caveats: dict[Caveat, str] = {}
    token = _collections.set((*_collections.get(), caveats))
    try:
        yield caveats
    finally:
        _collections.reset(token)


def note_caveat(caveat: Caveat, warning: str) -> None:
    """Add a caveat to every open `collect_caveats` block. The warning is for the user."""
    for caveats in _collections.get():
        caveats.setdefault(caveat, warning)
