"""Taking turns at a long list: searches side by side would fill the workers, and nothing else would be done.

Whoever has to wait, and could share a listing, is due again at the same moment as all others who could
(docs/decisions/0044). No promise rests on it: it only says when a search begins.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from actors.context import LEASE, Context
from models.jobs.schedule import Searcher, claim_list, release_list, renew_list
from models.recovery.sent_attempts import count_sent_since

LONG_LIST: Final = 200
"""Rows from which on a list is long: some pages."""
RETRY_INTERVAL_S: Final = 2
JOBS_PER_INTERVAL: Final = 50
"""So many may ask for a turn every `AGAIN_S`."""
UNSHARED_RETRY_S: Final = 60.0
"""Who shares no listing asks for its turn again after so many seconds at most, and half of them at least."""


@dataclass(frozen=True)
class SearchLease:
    """What comes of asking for a turn.

    Args:
        taken: whose turn it is now; None if none was needed, or none was to be had.
    """

    must_wait: bool = False
    taken: Searcher | None = None

    def extend(self, until: datetime) -> None:
        """Let one that was taken last until then."""
        if self.taken is not None:
            renew_list(self.taken, until - LEASE)


@contextmanager
def search_lease(services: Context, searcher: Searcher, since: datetime | None) -> Iterator[SearchLease]:
    """Ask for a turn at the provider's list. It ends with the block, or after `LEASE` unless it is extended.

    Args:
        since: from when on the list is needed for those in doubt; None if nobody is.

    Raises:
        StoreUnavailable: our own database can't be used now.
    """
    if since is None or count_sent_since(since) < LONG_LIST:
        yield SearchLease()
    elif not claim_list(searcher, services.clock(), LEASE):
        yield SearchLease(must_wait=True)
    else:
        try:
            yield SearchLease(taken=searcher)
        finally:
            release_list(searcher, services.clock())


def next_shared_retry(now: datetime, waiting: int = 1) -> datetime:
    """When to ask for a turn again: at a multiple of `AGAIN_S`, so that those who wait are due together.

    Args:
        waiting: for how many is asked at once. Each is read and written each time, so many ask seldom.
    """
    steps = 1 + waiting // JOBS_PER_INTERVAL
    return datetime.fromtimestamp((now.timestamp() // RETRY_INTERVAL_S + steps) * RETRY_INTERVAL_S, UTC)


def next_single_retry(services: Context, searcher: Searcher) -> datetime:
    """When one attempt asks for a turn again. Those that share no listing are a message each: seldom, and scattered."""
    if searcher is Searcher.AWAITED:
        return next_shared_retry(services.clock())
    return services.retry_at(0, first_s=UNSHARED_RETRY_S)
