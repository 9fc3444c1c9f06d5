"""Usage reports: settled spending by day, month, tenant, user, token, tag, tier or provenance.

The database computes the sums. Settlements are bucketed by the budget's own day boundaries, so a report's day matches
the budget's day even when the clocks change.
"""

from __future__ import annotations

import json
from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import StrEnum
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

from peewee import JOIN, SQL, Case, Value, fn

from domain.clock import format_utc
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import to_usd
from domain.money.budgets import Period, Window, window_at
from domain.money.prices import RateHistory
from domain.settings import Settings
from models.db.database import database, is_postgres, reading, without_plan_cache
from models.money.price_history import rate_history
from models.tables import Attempt, Document, Job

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


# A hit in the provider's cache is a real attempt that cost nothing.
_WAS_CACHED: Final = (
    (Attempt.provenance == Provenance.REAL) & (Attempt.billed == 0) & (Job.provenance == Provenance.CACHED)
)
# The free attempt that completes a job with the pages that it already has.
_ONLY_ENDS: Final = (Attempt.provenance == Provenance.MOCK) & (Attempt.parsed_pages == 0)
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
    GroupBy.PROVENANCE: Case(
        None, [(_WAS_CACHED, Provenance.CACHED.value), (_ONLY_ENDS, Job.provenance)], Attempt.provenance
    ),
}
_PAGES: Final = Case(
    None,
    [(Job.parsed_pages.is_null(False), Job.parsed_pages), (Job.state == JobState.COMPLETED, fn.coalesce(Job.pages, 0))],
    0,
)
_ORIGINAL: Final[Any] = Job.alias()
# A cached result saved what its original cost. If that is not known, it saved the price of its pages.
_SAVED: Final = Case(
    None,
    [
        (
            ((Job.provenance == Provenance.CACHED) | Job.reused_from.is_null(False))
            & (Attempt.state == AttemptState.COMPLETED)
            & (Attempt.billed == 0),
            fn.coalesce(
                _ORIGINAL.select(fn.nullif(_ORIGINAL.cost, 0)).where(_ORIGINAL.job_id == Job.reused_from),
                fn.coalesce(Attempt.parsed_pages, _PAGES)
                * fn.coalesce(Attempt.page_price, Job.estimate / fn.nullif(Job.pages, 0)),
                0,
            ),
        )
    ],
    0,
)
_LATER: Final[Any] = Attempt.alias()
_HAS_LATER_PAGES: Final = fn.EXISTS(
    _LATER.select(_LATER.number).where(
        _LATER.job == Attempt.job, _LATER.number > Attempt.number, _LATER.parsed_pages.is_null(False)
    )
)
# Routing's saving counts once, with the attempt that completed the job.
_SAVED_BY_ROUTING: Final = Case(
    None,
    [((Job.routing_saved == 0) | (Job.state != JobState.COMPLETED) | Attempt.parsed_pages.is_null(), 0)],
    Case(None, [(_HAS_LATER_PAGES, 0)], Job.routing_saved),
)
_AMOUNTS: Final = (fn.sum(Attempt.billed), fn.sum(_SAVED), fn.sum(_SAVED_BY_ROUTING))


def usage_report(by: GroupBy, filters: UsageFilter, calendar: Calendar) -> Usage:
    """Build a usage report. A document with several tags counts in the row of each."""
    where = _conditions(filters)
    with reading():
        buckets = _days_with_usage(where, calendar.zone) if by.is_period else _Buckets([], [])
        key = _period_expression(by, buckets) if by.is_period else _KEYS[by]
        amounts = _sum_amounts(where, key, calendar.rates)
        counts = _count_documents(where, key)
        total = UsageRow(TOTAL, *_count_documents(where, Value(1)).get(1, (0, 0)))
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
    with reading(), without_plan_cache():
        columns = (
            _bucket_expression(buckets.bounds).alias("bucket"),
            _rate_column(calendar.rates),
            Job.tenant,
            Job.tier,
        )
        query = _select_attempts(_conditions(filters), *columns, *_AMOUNTS)
        sums = list(query.group_by(SQL("bucket"), SQL("rate_number"), Job.tenant, Job.tier).tuples())
    total, by_day = UsageRow(TOTAL), [UsageRow(day.name) for day in days]
    tenants: dict[str, UsageRow] = {}
    tiers: dict[str, UsageRow] = {}
    for bucket, rate_number, tenant, tier, billed, cached, routed in sums:
        groups = tenants.setdefault(tenant, UsageRow(tenant)), tiers.setdefault(tier, UsageRow(tier))
        for row in (total, by_day[bucket - 1], *groups):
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


def _conditions(filters: UsageFilter) -> list[Any]:
    where: list[Any] = [Attempt.settled_at.is_null(False)]
    if filters.since is not None:
        where.append(Attempt.settled_at >= filters.since)
    if filters.until is not None:
        where.append(Attempt.settled_at < filters.until)
    if filters.tenant is not None:
        where.append(Job.tenant == filters.tenant)
    if filters.user_id is not None:
        where.append(Document.user_id == filters.user_id)
    return where


def _select_attempts(where: Sequence[Any], *columns: Any) -> Any:
    return Attempt.select(*columns).join(Job, JOIN.LEFT_OUTER).join(Document, JOIN.LEFT_OUTER).where(*where)


def _sum_amounts(where: Sequence[Any], key: Any, rates: RateHistory) -> dict[tuple[Any, int], tuple[int, ...]]:
    """Return the millicredits billed, saved by a cache and saved by routing, by key and the number of their rate."""
    columns = (key.alias("report_key"), _rate_column(rates))
    query = _select_attempts(where, *columns, *_AMOUNTS)
    rows = query.group_by(SQL("report_key"), SQL("rate_number")).tuples()
    return {(raw, int(number)): tuple(map(int, amounts)) for raw, number, *amounts in rows}


def _count_documents(where: Sequence[Any], key: Any) -> dict[Any, tuple[int, int]]:
    """Return the number of distinct documents, and the pages of their distinct jobs, by key."""
    columns = (key.alias("report_key"), Job.job_id, Job.document, _PAGES.alias("job_pages"))
    jobs = _select_attempts(where, *columns).distinct().alias("jobs")
    query: Any = (
        Attempt.select(jobs.c.report_key, fn.count(jobs.c.document_id.distinct()), fn.sum(jobs.c.job_pages))
        .from_(jobs)
        .group_by(jobs.c.report_key)
    )
    return {raw: (int(documents), int(pages)) for raw, documents, pages in query.tuples()}


def _days_with_usage(where: Sequence[Any], zone: ZoneInfo) -> _Buckets:
    first, last = _select_attempts(where, fn.min(Attempt.settled_at), fn.max(Attempt.settled_at)).tuples().get()
    days, bounds = [], []
    while first is not None and first <= last:
        window = window_at(Period.DAY, first, zone)
        days.append(date.fromisoformat(window.name))
        bounds.append(window.starts_at)
        first = window.ends_at
    return _Buckets(days, bounds)


def _rate_column(rates: RateHistory) -> Any:
    return _bucket_expression(rates.changes, "rate_of").alias("rate_number")


def _period_expression(by: GroupBy, days: _Buckets) -> Any:
    if by is GroupBy.DAY:
        return _bucket_expression(days.bounds)
    return _bucket_expression(days.months().bounds, "month_of")


def _bucket_expression(starts: Sequence[datetime], function: str = "bucket_of") -> Any:
    """Return the SQL expression for the number of the bucket in which an attempt was settled.

    Args:
        function: names the SQLite function. Different buckets in one statement need different names.
    """
    bounds = [format_utc(bound) for bound in starts]
    if not bounds:
        return Value(0)
    if is_postgres():
        return fn.width_bucket(Attempt.settled_at, Value(bounds, unpack=False).cast("timestamptz[]"))
    # SQLite stores times as sortable text. Each thread has its own connection, and so its own function.
    connection: Any = database.connection()
    connection.create_function(function, 1, lambda text: bisect_right(bounds, text), deterministic=True)
    return getattr(fn, function)(Attempt.settled_at)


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
