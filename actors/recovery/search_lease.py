"""Serialize searches of a long job list, which could otherwise occupy every worker.

Waiting jobs become due together, so that they can share a listing (docs/decisions/0044). No guarantee depends on this
lease: it only decides when a search starts.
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
"""Rows from which a list counts as long."""
RETRY_INTERVAL_S: Final = 2
JOBS_PER_INTERVAL: Final = 50
UNSHARED_RETRY_S: Final = 60.0


@dataclass(frozen=True)
class SearchLease:
    """The outcome of asking for the lease. `taken` is None if none was needed or available."""

    must_wait: bool = False
    taken: Searcher | None = None

    def extend(self, until: datetime) -> None:
        if self.taken is not None:
            renew_list(self.taken, until - LEASE)


@contextmanager
def search_lease(services: Context, searcher: Searcher, since: datetime | None) -> Iterator[SearchLease]:
    """Take the lease if the list since `since` is long. It ends with the block, or after `LEASE` unless extended."""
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
    """Return a multiple of the retry interval, so that waiting jobs are due together. The more wait, the later."""
    steps = 1 + waiting // JOBS_PER_INTERVAL
    return datetime.fromtimestamp((now.timestamp() // RETRY_INTERVAL_S + steps) * RETRY_INTERVAL_S, UTC)


def next_single_retry(services: Context, searcher: Searcher) -> datetime:
    """Return when one attempt asks again. Those that cannot share a listing cost a message each, so they ask rarely."""
    if searcher is Searcher.AWAITED:
        return next_shared_retry(services.clock())
    return services.retry_at(0, first_s=UNSHARED_RETRY_S)
