"""Usage reports: settled spending by day, month, tenant, user, token, tag, tier or provenance.

The database computes the sums. Settlements are bucketed by the budget's own day boundaries, so a report's day matches
the budget's day even when the clocks change.
"""

from __future__ import annotations

import json
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import StrEnum
from functools import partial
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

from peewee import SQL, Case, Cast, Value, fn

from domain.clock import format_utc
from domain.money.amounts import to_usd
from domain.money.budgets import Period, Window, window_at
from domain.money.prices import RateHistory
from domain.settings import Settings
from models.db.database import database, is_postgres, reading, without_plan_cache
from models.money.price_history import rate_history
from models.money.usage_entries import Entries, all_entries, job_pages
from models.tables import Document, Job

MAX_ROWS: Final = 10_000
NO_TAG: Final = "(no tag)"
NO_TOKEN: Final = "(no token)"
"""The key for jobs submitted as a message, or before migration 0018."""
TOTAL: Final = "total"


class GroupBy(StrEnum):
    """How the rows of a usage report are grouped."""

    DAY = "day"
    MONTH = "month"
    TENANT = "tenant"
    USER = "user"
    TOKEN = "token"
    TAG = "tag"
    TIER = "tier"
    PROVENANCE = "provenance"

    @property
    def is_period(self) -> bool:
        return self in {GroupBy.DAY, GroupBy.MONTH}


@dataclass(frozen=True)
class UsageFilter:
    """Selects the settlements in a report. `since` is inclusive, `until` exclusive, and None means no filter."""

    since: datetime | None = None
    until: datetime | None = None
    tenant: str | None = None
    user_id: UUID | None = None


@dataclass(frozen=True)
class Calendar:
    """Maps times to days and credits to dollars."""

    zone: ZoneInfo
    rates: RateHistory

    @classmethod
    def from_settings(cls, settings: Settings) -> Calendar:
        """Return the calendar of the configured time zone and prices. This may read the database."""
        return cls(settings.budget_timezone, rate_history(settings))


@dataclass
class UsageRow:
    """The settled usage for one key.

    Args:
        documents: the number of distinct documents.
        billed: millicredits.
        usd: at the price at the time of each settlement.
        saved, saved_usd: what the results served from a cache and the pages that routing kept local would have cost, in
            millicredits and dollars.
        routing_saved: routing's part of `saved`.
    """

    key: str
    documents: int = 0
    pages: int = 0
    billed: int = 0
    usd: Decimal = Decimal(0)
    saved: int = 0
    saved_usd: Decimal = Decimal(0)
    routing_saved: int = 0

    def add_amounts(self, billed: int, cached: int, routed: int, usd_per_credit: Decimal) -> None:
        """Add millicredits that were billed, saved by a cache, and saved by routing."""
        saved = cached + routed
        self.routing_saved += routed
        self.billed += billed
        self.usd += to_usd(billed, usd_per_credit)
        self.saved += saved
        self.saved_usd += to_usd(saved, usd_per_credit)


@dataclass(frozen=True)
class Usage:
    """A usage report.

    Args:
        total: counts each document once, even if it appears in several rows.
        rows: in date order for days and months, otherwise most expensive first.
        omitted: the number of rows beyond `MAX_ROWS`.
    """

    total: UsageRow
    rows: Sequence[UsageRow]
    omitted: int


@dataclass(frozen=True)
class Breakdown:
    """A period's amounts, without document or page counts. Tenants and tiers are most expensive first."""

    total: UsageRow
    days: Sequence[UsageRow]
    tenants: Sequence[UsageRow]
    tiers: Sequence[UsageRow]


@dataclass(frozen=True)
class _Buckets:
    """Consecutive time ranges. Bucket 0 is everything before the first of `days`."""

    days: Sequence[date]
    bounds: Sequence[datetime]

    def day(self, bucket: int) -> date:
        return self.days[bucket - 1] if bucket else date.min

    def months(self) -> _Buckets:
        """Merge the days of each month into one bucket."""
        firsts = [index for index, day in enumerate(self.days) if index == 0 or day.day == 1]
        return _Buckets([self.days[index] for index in firsts], [self.bounds[index] for index in firsts])


# The SQL expression for each grouping. For tags, it is the job's whole tag list.
_KEYS: Final[Mapping[GroupBy, Any]] = {
    GroupBy.TENANT: Job.tenant,
    # An id that is not a UUID is unique only in its tenant. It cannot contain a newline.
    GroupBy.USER: fn.coalesce(
        Document.tenant.concat("\n").concat(Document.external_user_id), Document.user_id.cast("TEXT")
    ),
    GroupBy.TOKEN: fn.coalesce(Job.token, NO_TOKEN),
    GroupBy.TAG: Job.tags.cast("TEXT"),
    GroupBy.TIER: Job.tier,
}
_AMOUNTS: Final = tuple(fn.sum(SQL(name)) for name in ("billed_amount", "cached_amount", "routed_amount"))
_Key = Callable[[Entries], Any]
"""Gives the SQL expression that a kind of entry is grouped by."""


def usage_report(by: GroupBy, filters: UsageFilter, calendar: Calendar) -> Usage:
    """Build a usage report. A document with several tags counts in the row of each."""
    with reading():
        buckets = _days_with_usage(filters, calendar.zone) if by.is_period else _Buckets([], [])
        key = partial(_key_expression, by, buckets)
        amounts = _sum_amounts(filters, key, calendar.rates)
        counts = _count_documents(filters, key)
        total = UsageRow(TOTAL, *_count_documents(filters, lambda entries: SQL("1")).get(1, (0, 0)))
    rows: dict[str, UsageRow] = {}
    for (raw, rate_number), (billed, cached, routed) in amounts.items():
        usd_per_credit = calendar.rates.rates[rate_number]
        total.add_amounts(billed, cached, routed, usd_per_credit)
        for name in _row_keys(by, raw, buckets):
            rows.setdefault(name, UsageRow(name)).add_amounts(billed, cached, routed, usd_per_credit)
    for raw, (documents, pages) in counts.items():
        for name in _row_keys(by, raw, buckets):
            # A settlement that commits between the two queries appears only in the second.
            row = rows.setdefault(name, UsageRow(name))
            row.documents += documents
            row.pages += pages
    if by is GroupBy.USER:
        _name_users(rows.values())
    ordered = sorted(rows.values(), key=lambda row: row.key if by.is_period else _by_cost(row))
    return Usage(total, ordered[:MAX_ROWS], max(0, len(ordered) - MAX_ROWS))


def spending_breakdown(days: Sequence[Window], filters: UsageFilter, calendar: Calendar) -> Breakdown:
    """Sum the amounts of `usage_report` by day, tenant and tier in one query. `days` must cover the filter's period."""
    buckets = _Buckets([date.fromisoformat(day.name) for day in days], [day.starts_at for day in days])

    def columns(entries: Entries) -> list[Any]:
        bucket = _bucket_expression(entries.time, buckets.bounds).alias("bucket")
        return [bucket, Job.tenant.alias("tenant"), Job.tier.alias("tier"), *_amount_columns(entries, calendar.rates)]

    with reading(), without_plan_cache():
        groups = [SQL(name) for name in ("bucket", "rate_number", "tenant", "tier")]
        query: Any = Job.select(*groups, *_AMOUNTS).from_(_select_entries(filters, columns))
        sums = list(query.group_by(*groups).tuples())
    total, by_day = UsageRow(TOTAL), [UsageRow(day.name) for day in days]
    tenants: dict[str, UsageRow] = {}
    tiers: dict[str, UsageRow] = {}
    for bucket, rate_number, tenant, tier, billed, cached, routed in sums:
        tenant_row = tenants.setdefault(tenant, UsageRow(tenant))
        tier_row = tiers.setdefault(tier, UsageRow(tier))
        for row in (total, by_day[bucket - 1], tenant_row, tier_row):
            row.add_amounts(int(billed), int(cached), int(routed), calendar.rates.rates[int(rate_number)])
    return Breakdown(total, by_day, sorted(tenants.values(), key=_by_cost), sorted(tiers.values(), key=_by_cost))


def _by_cost(row: UsageRow) -> tuple[int, str]:
    return -row.billed, row.key


def recent_days(now: datetime, count: int, zone: ZoneInfo) -> list[Window]:
    """Return the last `count` days, including today, oldest first."""
    days = [window_at(Period.DAY, now, zone)]
    while len(days) < count:
        days.append(window_at(Period.DAY, days[-1].starts_at - timedelta(microseconds=1), zone))
    return days[::-1]


def _select(entries: Entries, filters: UsageFilter, *columns: Any) -> Any:
    query = entries.select(*columns)
    if filters.since is not None:
        query = query.where(entries.time >= filters.since)
    if filters.until is not None:
        query = query.where(entries.time < filters.until)
    if filters.tenant is not None:
        query = query.where(Job.tenant == filters.tenant)
    if filters.user_id is not None:
        query = query.where(Document.user_id == filters.user_id)
    return query


def _select_entries(filters: UsageFilter, columns: Callable[[Entries], Sequence[Any]]) -> Any:
    """The entries of every kind, as a subquery."""
    query, *others = (_select(entries, filters, *columns(entries)) for entries in all_entries())
    for other in others:
        query = query.union_all(other)
    return query.alias("entries")


def _amount_columns(entries: Entries, rates: RateHistory) -> list[Any]:
    return [
        _bucket_expression(entries.time, rates.changes, "rate_of").alias("rate_number"),
        Cast(entries.billed, "BIGINT").alias("billed_amount"),
        Cast(entries.cached, "BIGINT").alias("cached_amount"),
        Cast(entries.routed, "BIGINT").alias("routed_amount"),
    ]


def _sum_amounts(filters: UsageFilter, key: _Key, rates: RateHistory) -> dict[tuple[Any, int], tuple[int, ...]]:
    """Return the millicredits billed, saved by a cache and saved by routing, by key and the number of their rate."""
    found = _select_entries(
        filters, lambda entries: [key(entries).alias("report_key"), *_amount_columns(entries, rates)]
    )
    groups = SQL("report_key"), SQL("rate_number")
    rows: Any = Job.select(*groups, *_AMOUNTS).from_(found).group_by(*groups).tuples()
    return {(raw, int(number)): tuple(map(int, amounts)) for raw, number, *amounts in rows}


def _count_documents(filters: UsageFilter, key: _Key) -> dict[Any, tuple[int, int]]:
    """Return the number of distinct documents, and their pages, by key."""

    def columns(entries: Entries) -> list[Any]:
        pages = entries.pages.alias("pages"), job_pages().alias("job_pages")
        return [key(entries).alias("report_key"), Job.job_id.alias("job_id"), Job.document.alias("document_id"), *pages]

    # A provider that ignores a range delivers pages again, so a job counts no more than it has.
    delivered, maximum = fn.sum(SQL("pages")), fn.max(SQL("job_pages"))
    pages = Case(None, [(delivered > maximum, maximum), (delivered < 0, 0)], delivered)
    report_key, document = SQL("report_key"), SQL("document_id")
    jobs = Job.select(report_key, document, pages.alias("pages")).from_(_select_entries(filters, columns))
    jobs = jobs.group_by(report_key, document, SQL("job_id")).alias("jobs")
    query: Any = Job.select(report_key, SQL("count(DISTINCT document_id)"), delivered).from_(jobs).group_by(report_key)
    return {raw: (int(documents), int(pages)) for raw, documents, pages in query.tuples()}


def _days_with_usage(filters: UsageFilter, zone: ZoneInfo) -> _Buckets:
    times: list[datetime] = []
    for entries in all_entries():
        span = _select(entries, filters, fn.min(entries.time), fn.max(entries.time)).tuples().get()
        times += filter(None, span)
    first, last = min(times, default=None), max(times, default=None)
    days, bounds = [], []
    while first is not None and last is not None and first <= last:
        window = window_at(Period.DAY, first, zone)
        days.append(date.fromisoformat(window.name))
        bounds.append(window.starts_at)
        first = window.ends_at
    return _Buckets(days, bounds)


def _key_expression(by: GroupBy, days: _Buckets, entries: Entries) -> Any:
    match by:
        case GroupBy.DAY:
            return _bucket_expression(entries.time, days.bounds)
        case GroupBy.MONTH:
            return _bucket_expression(entries.time, days.months().bounds, "month_of")
        case GroupBy.PROVENANCE:
            return entries.provenance
        case _:
            return _KEYS[by]


def _bucket_expression(time: Any, starts: Sequence[datetime], function: str = "bucket_of") -> Any:
    """Return the SQL expression for the number of the bucket that a time is in.

    Args:
        function: names the SQLite function. Different buckets in one statement need different names.
    """
    bounds = [format_utc(bound) for bound in starts]
    if not bounds:
        return Value(0)
    if is_postgres():
        return fn.width_bucket(time, Value(bounds, unpack=False).cast("timestamptz[]"))
    # SQLite stores times as sortable text. Each thread has its own connection, and so its own function.
    connection: Any = database.connection()
    connection.create_function(function, 1, lambda text: bisect_right(bounds, text), deterministic=True)
    return getattr(fn, function)(time)


def _row_keys(by: GroupBy, raw: Any, buckets: _Buckets) -> Iterable[str]:
    match by:
        case GroupBy.DAY:
            return (buckets.day(int(raw)).isoformat(),)
        case GroupBy.MONTH:
            return (f"{buckets.months().day(int(raw)):%Y-%m}",)
        case GroupBy.TAG:
            tags = json.loads(raw) if isinstance(raw, str) else raw
            return set(tags) or {NO_TAG}
        case GroupBy.USER:
            return (raw if "\n" in raw else str(UUID(raw)),)
        case _:
            return (str(raw),)


def _name_users(rows: Collection[UsageRow]) -> None:
    """Show each user's id as given. If several tenants in the report use the same id, add the tenant."""
    uses = Counter(row.key.rpartition("\n")[2] for row in rows)
    for row in rows:
        tenant, _, user_id = row.key.rpartition("\n")
        row.key = user_id if uses[user_id] == 1 else f"{user_id} (tenant {tenant})"
