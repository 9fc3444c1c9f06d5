"""Today's saving in each hour, remembered so that a polling page builds the report only once a minute."""

from collections.abc import Sequence
from datetime import datetime

from domain.money.budgets import Period, window_at
from domain.reach import Reach
from gateway.dashboard.money import Formatter, hours_of
from gateway.dashboard.spending import SpendingView
from models.money.usage import Calendar, UsageFilter, spending_breakdown


class HourlySavings:
    """Reads the savings from the usage report. Unlike spending, they have no running totals."""

    def __init__(self) -> None:
        self._reports: dict[tuple[Reach, datetime], Sequence[SpendingView]] = {}

    def get(self, reach: Reach, formatter: Formatter, *, is_poll: bool) -> Sequence[SpendingView]:
        """Return a row for each hour of today. A poll may get the rows from earlier in this minute. Blocks."""
        minute = formatter.now.replace(second=0, microsecond=0)
        if is_poll and (remembered := self._reports.get((reach, minute))):
            return remembered
        day = window_at(Period.DAY, formatter.now, formatter.zone)
        filters = UsageFilter(day.starts_at, day.ends_at, reach)
        report = spending_breakdown(hours_of(day), filters, Calendar.from_settings(formatter.settings))
        hours = [SpendingView.from_row(hour, report.total) for hour in report.days]
        # Replaced and never changed, because other threads read it.
        current = {key: rows for key, rows in self._reports.items() if key[1] == minute}
        self._reports = current | {(reach, minute): hours}
        return hours
