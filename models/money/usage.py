"""Usage reports: settled spending by day, month, tenant, user, token, tag, tier, provenance, or several of them.

The database computes the sums. Settlements are bucketed by the budget's own day boundaries, so a report's day matches
the budget's day even when the clocks change.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from decimal import Decimal
from enum import StrEnum
from typing import Final
from uuid import UUID
from zoneinfo import ZoneInfo

from domain.ids import NO_USER, internal_id
from domain.money.amounts import to_usd
from domain.money.budgets import Period, Window, window_at
from domain.money.prices import RateHistory
from domain.settings import Settings
from models.db.database import reading
from models.jobs.user_names import UserName, latest_user_names
from models.money import usage_entries
from models.money.price_history import rate_history
from models.money.usage_entries import span_of_entries
from models.money.usage_sums import KEY_SEPARATOR, Amounts, Grouping, Sums, bucket_of, sum_amounts, sum_by_key
from models.money.usage_sums import UsageFilter as UsageFilter

MAX_ROWS: Final = 10_000
NO_TAG: Final = "(no tag)"
NO_TOKEN: Final = usage_entries.NO_TOKEN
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
        key: the group's value. With several groupings, their values, joined by slashes.
        documents: the number of distinct documents.
        billed: millicredits.
        usd: at the price at the time of each settlement.
        saved, saved_usd: what going straight to the provider would have cost more, in millicredits and dollars.
        routing_saved, routing_saved_usd: what routing added to `saved`.
        privacy_cost, privacy_cost_usd: what private tokens took from it. The rest comes from reuse.
        user: in a report by user, what an app last called the user.
        keys: in a row of `usage_report`, the value of each grouping.
    """

    key: str
    documents: int = 0
    pages: int = 0
    billed: int = 0
    usd: Decimal = Decimal(0)
    saved: int = 0
    saved_usd: Decimal = Decimal(0)
    routing_saved: int = 0
    routing_saved_usd: Decimal = Decimal(0)
    privacy_cost: int = 0
    privacy_cost_usd: Decimal = Decimal(0)
    user: UserName | None = None
    keys: dict[GroupBy, str] = field(default_factory=dict, compare=False)

    def add_amounts(self, amounts: Amounts) -> None:
        """Add the millicredits of one price. Call `limit_deductions` after the last."""
        billed, cached, routed, privacy_cost, usd_per_credit = amounts
        saved = cached + routed - privacy_cost
        self.routing_saved += routed
        self.routing_saved_usd += to_usd(routed, usd_per_credit)
        self.privacy_cost += privacy_cost
        self.privacy_cost_usd += to_usd(privacy_cost, usd_per_credit)
        self.billed += billed
        self.usd += to_usd(billed, usd_per_credit)
        self.saved += saved
        self.saved_usd += to_usd(saved, usd_per_credit)

    def limit_deductions(self) -> None:
        """Deduct no more than was saved, so that no part is negative and the parts add up."""
        self.saved, self.routing_saved, self.privacy_cost = _not_negative(
            self.saved, self.routing_saved, self.privacy_cost, zero=0
        )
        self.saved_usd, self.routing_saved_usd, self.privacy_cost_usd = _not_negative(
            self.saved_usd, self.routing_saved_usd, self.privacy_cost_usd, zero=Decimal(0)
        )


def _not_negative[Amount: (int, Decimal)](
    saved: Amount, routing: Amount, privacy_cost: Amount, *, zero: Amount
) -> tuple[Amount, Amount, Amount]:
    before_privacy = max(zero, saved + privacy_cost)
    deducted = min(max(zero, privacy_cost), before_privacy)
    return before_privacy - deducted, max(zero, routing), deducted


@dataclass(frozen=True)
class Usage:
    """A usage report.

    Args:
        total: counts each document once, even if it appears in several rows.
        rows: in date order for days and months, otherwise most expensive first, one grouping after the other.
        omitted: the number of rows beyond `MAX_ROWS`.
    """

    total: UsageRow
    rows: Sequence[UsageRow]
    omitted: int

    @property
    def has_savings(self) -> bool:
        """Whether there is a saving to show. A tenant may have one although the total is 0."""
        return any(row.saved for row in (self.total, *self.rows))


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


_KEYS: Final[Mapping[GroupBy, str]] = {
    GroupBy.TENANT: "tenant",
    GroupBy.USER: "user_key",
    GroupBy.TOKEN: "token",
    GroupBy.TAG: "tags",
    GroupBy.TIER: "tier",
    GroupBy.PROVENANCE: "provenance",
}


def usage_report(by: GroupBy | tuple[GroupBy, ...], filters: UsageFilter, calendar: Calendar) -> Usage:
    """Build a usage report, with a row for each combination of the groupings.

    A document with several tags counts in the row of each.
    """
    groups = (by,) if isinstance(by, GroupBy) else by
    days = _buckets_with_usage(groups, filters, calendar.zone)
    buckets = {GroupBy.DAY: days, GroupBy.MONTH: days.months()}
    tag_first = sorted(groups, key=lambda group: group is not GroupBy.TAG)
    found = sum_by_key(_grouping(tag_first, buckets), filters, calendar.rates, MAX_ROWS)
    rows = []
    for sums in found.rows:
        row = _to_row(sums.key, sums)
        values = dict(zip(tag_first, sums.key.rsplit(KEY_SEPARATOR, len(groups) - 1), strict=True))
        row.keys = {group: _row_key(group, values[group], buckets) for group in groups}
        rows.append(row)
    if GroupBy.USER in groups:
        _add_user_names(rows, filters.reach.tenant)
        _show_given_ids(rows)
    for row in rows:
        row.key = " / ".join(row.keys.values())
    _sort(rows, groups)
    total = _to_row(TOTAL, found.total)
    _limit_savings(rows, groups, total, filters, calendar.rates)
    return Usage(total, rows, found.omitted)


def spending_breakdown(days: Sequence[Window], filters: UsageFilter, calendar: Calendar) -> Breakdown:
    """Sum the amounts of `usage_report` by day, tenant and tier in one query. `days` must cover the filter's period."""
    keys = [bucket_of("at", [day.starts_at for day in days]), "tenant", "tier"]
    total, by_day, tenants, tiers = sum_amounts(keys, filters, calendar.rates)
    day_rows = [UsageRow(day.name) for day in days]
    for sums in by_day:
        index = int(sums.key) - 1
        day_rows[index] = _to_row(days[index].name, sums)
    breakdown = Breakdown(
        _to_row(TOTAL, total[0]),
        day_rows,
        sorted((_to_row(sums.key, sums) for sums in tenants), key=_by_cost),
        sorted((_to_row(sums.key, sums) for sums in tiers), key=_by_cost),
    )
    for rows in (breakdown.days, breakdown.tiers):
        _share_deductions(rows, breakdown.total)
    return breakdown


def _to_row(key: str, sums: Sums) -> UsageRow:
    row = UsageRow(key, sums.documents, sums.pages)
    for amounts in sums.amounts:
        row.add_amounts(amounts)
    row.limit_deductions()
    return row


def _share_deductions(rows: Sequence[UsageRow], total: UsageRow) -> None:
    """Make the rows add up to the total: what one row cannot deduct comes off those that saved the most."""
    left = total.saved
    left_usd = total.saved_usd
    for row in sorted(rows, key=lambda row: (row.saved, row.key)):
        row.saved = min(row.saved, left)
        row.saved_usd = min(row.saved_usd, left_usd)
        left -= row.saved
        left_usd -= row.saved_usd


def _limit_savings(
    rows: Sequence[UsageRow], by: Sequence[GroupBy], total: UsageRow, filters: UsageFilter, rates: RateHistory
) -> None:
    """Keep the rows' savings within the total. A tenant's rows equal its own report, whatever the others paid again."""
    if tuple(by) == (GroupBy.TENANT,):
        return
    parts = [(rows, total)]
    if GroupBy.TENANT in by:
        of_tenant = defaultdict(list)
        for row in rows:
            of_tenant[row.keys[GroupBy.TENANT]].append(row)
        _, tenants = sum_amounts(["tenant"], filters, rates)
        parts = [(of_tenant[sums.key], _to_row(sums.key, sums)) for sums in tenants]
    for part, part_total in parts:
        if GroupBy.TAG in by:
            # A job with several tags is in several rows, so those need not add up.
            for row in part:
                _share_deductions([row], part_total)
        else:
            _share_deductions(part, part_total)


def _sort(rows: list[UsageRow], by: Sequence[GroupBy]) -> None:
    billed: Counter[tuple[GroupBy, str]] = Counter()
    for row in rows:
        for group in by:
            billed[group, row.keys[group]] += 0 if group.is_period else row.billed
    rows.sort(key=lambda row: [(-billed[group, row.keys[group]], row.keys[group]) for group in by])


def _by_cost(row: UsageRow) -> tuple[int, str]:
    return -row.billed, row.key


def recent_days(now: datetime, count: int, zone: ZoneInfo) -> list[Window]:
    """Return the last `count` days, including today, oldest first."""
    days = [window_at(Period.DAY, now, zone)]
    while len(days) < count:
        days.append(window_at(Period.DAY, days[-1].starts_at - timedelta(microseconds=1), zone))
    return days[::-1]


def _buckets_with_usage(by: Collection[GroupBy], filters: UsageFilter, zone: ZoneInfo) -> _Buckets:
    has_period = any(group.is_period for group in by)
    with reading():
        span = span_of_entries(filters.since, filters.until) if has_period else None
    if span is None:
        return _Buckets([], [])
    first, last = span
    days, bounds = [], []
    while first <= last:
        window = window_at(Period.DAY, first, zone)
        days.append(date.fromisoformat(window.name))
        bounds.append(window.starts_at)
        first = window.ends_at
    return _Buckets(days, bounds)


def _grouping(by: Sequence[GroupBy], buckets: Mapping[GroupBy, _Buckets]) -> Grouping:
    previous_at = "previous_of_provenance_at" if GroupBy.PROVENANCE in by else "previous_at"
    keys = []
    key_changes = []
    for group in by:
        if group.is_period:
            key = bucket_of("at", buckets[group].bounds)
            key_changes.append(f"{bucket_of(previous_at, buckets[group].bounds)} <> {key}")
        else:
            key = _KEYS[group]
        keys.append(key)
    return Grouping(keys, previous_at, key_changes, empty_list_key=NO_TAG if GroupBy.TAG in by else None)


def _row_key(by: GroupBy, key: str, buckets: Mapping[GroupBy, _Buckets]) -> str:
    match by:
        case GroupBy.DAY:
            return buckets[by].day(int(key)).isoformat()
        case GroupBy.MONTH:
            return f"{buckets[by].day(int(key)):%Y-%m}"
        case GroupBy.USER:
            return key if "\n" in key else str(UUID(key))
        case _:
            return key


def _add_user_names(rows: Sequence[UsageRow], tenant: str | None) -> None:
    user_ids = [_internal_user_id(row.keys[GroupBy.USER]) for row in rows]
    names = latest_user_names(set(user_ids) - {NO_USER}, tenant)
    for row, user_id in zip(rows, user_ids, strict=True):
        row.user = names.get(user_id)


def _internal_user_id(user_key: str) -> UUID:
    tenant, separator, given_id = user_key.rpartition("\n")
    return internal_id(tenant, given_id) if separator else UUID(given_id)


def _show_given_ids(rows: Collection[UsageRow]) -> None:
    """Show each user's id as given. If several tenants use the same id, add the tenant, unless the row has it."""
    user_keys = {row.keys[GroupBy.USER] for row in rows}
    uses = Counter(key.rpartition("\n")[2] for key in user_keys)
    for row in rows:
        tenant, _, user_id = row.keys[GroupBy.USER].rpartition("\n")
        is_clear = uses[user_id] == 1 or GroupBy.TENANT in row.keys
        row.keys[GroupBy.USER] = user_id if is_clear else f"{user_id} (tenant {tenant})"
