"""The installation's saving, for `/metrics`. It takes a usage report, which is too slow to build for every scrape."""

import asyncio
import math
from typing import Final

from domain.errors import StoreUnavailable
from gateway.dependencies import Dependencies
from gateway.http.threads import run_in
from models.money.usage import Calendar, GroupBy, UsageFilter, UsageRow, usage_report

PAUSE_PER_DOCUMENT_S: Final = 300 / 1_000_000
"""Five minutes per million documents, whose report takes one or two seconds."""
MAX_WAIT_S: Final = 2.0
"""Well below Prometheus's default timeout of ten seconds, after which the gateway would count as down."""


class LatestSaving:
    """Keeps the total of the usage report over all time, and builds one report at a time."""

    def __init__(self, dependencies: Dependencies) -> None:
        self._dependencies = dependencies
        self._total: UsageRow | None = None
        self._due_at_s = -math.inf
        self._refreshing: asyncio.Future[None] | None = None

    async def get(self) -> UsageRow | None:
        """Return the total, or None if it is unknown. While a slow report runs, this is the previous total."""
        is_idle = self._refreshing is None or self._refreshing.done()
        if is_idle and self._dependencies.monotonic() >= self._due_at_s:
            self._refreshing = asyncio.ensure_future(run_in(self._dependencies.pool, self._refresh))
            await asyncio.wait([self._refreshing], timeout=MAX_WAIT_S)
        return self._total

    def _refresh(self) -> None:
        try:
            calendar = Calendar.from_settings(self._dependencies.settings)
            # Every grouping has the same total, and this one is among the fastest.
            self._total = usage_report(GroupBy.TIER, UsageFilter(), calendar).total
        except StoreUnavailable:
            self._total = None
        else:
            self._due_at_s = self._dependencies.monotonic() + self._total.documents * PAUSE_PER_DOCUMENT_S
