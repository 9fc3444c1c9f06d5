"""Taking turns at a long list: searches side by side would fill the workers, and nothing else would be done.

Whoever has to wait is due again at the same moment as all others, so that one listing serves them
(docs/decisions/0044). No promise rests on it: it only says when a search begins.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from enum import Enum, auto
from typing import Final

from actors.services import LEASE, Services
from models.due import claim_list, release_list, renew_list
from models.sent import were_sent_since

LONG_LIST: Final = 200
"""Rows from which on a list is long: some pages."""
AGAIN_S: Final = 2


class Turn(Enum):
    """What comes of asking for a turn."""

    NOT_NEEDED = auto()
    TAKEN = auto()
    WAIT = auto()

    def extend(self, until: datetime) -> None:
        """Let one that was taken last until then."""
        if self is Turn.TAKEN:
            renew_list(until - LEASE)


@contextmanager
def turn_at_list(services: Services, since: datetime | None) -> Iterator[Turn]:
    """Ask for a turn at the provider's list. It ends with the block, or after `LEASE` unless it is extended.

    Args:
        since: from when on the list is needed for those in doubt; None if nobody is.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    if since is None or were_sent_since(since) < LONG_LIST:
        yield Turn.NOT_NEEDED
    elif not claim_list(services.clock(), LEASE):
        yield Turn.WAIT
    else:
        try:
            yield Turn.TAKEN
        finally:
            release_list(services.clock())


def next_try(now: datetime) -> datetime:
    """When to ask for a turn again: the next multiple of `AGAIN_S`, the same moment for all who wait."""
    return datetime.fromtimestamp((now.timestamp() // AGAIN_S + 1) * AGAIN_S, UTC)
