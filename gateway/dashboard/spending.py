"""Spending and savings of a period, grouped by tenant, user, token or tag, for the home and usage pages."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from domain.errors import RequestRejected
from domain.job.submission import NO_USER
from gateway.dashboard.money import Amount, Viewer
from models.jobs.user_names import UserName
from models.money.usage import NO_TAG, NO_TOKEN, GroupBy, UsageRow

GROUPINGS: Final = (GroupBy.TENANT, GroupBy.USER, GroupBy.TOKEN, GroupBy.TAG)
UNATTRIBUTED: Final = {
    (GroupBy.USER, str(NO_USER)): "No user given",
    (GroupBy.TOKEN, NO_TOKEN): "Submitted without a token",
    (GroupBy.TAG, NO_TAG): "Not tagged",
}


@dataclass(frozen=True)
class SpendingView:
    """A row of spending formatted for display. `percent` is its share of the total."""

    name: str
    is_unattributed: bool
    spent: Amount
    saved: Amount
    usd: float
    saved_usd: float
    percent: int
    user: UserName | None

    @classmethod
    def from_row(cls, row: UsageRow, total: UsageRow, by: GroupBy | None = None) -> SpendingView:
        unattributed = None if by is None else UNATTRIBUTED.get((by, row.key))
        return cls(
            name=unattributed or row.key,
            is_unattributed=unattributed is not None,
            spent=Amount.of(row.usd, row.billed),
            saved=Amount.of(row.saved_usd, row.saved),
            usd=float(row.usd),
            saved_usd=float(row.saved_usd),
            percent=round(row.billed * 100 / (total.billed or 1)),
            user=row.user,
        )


@dataclass(frozen=True)
class Grouped:
    """The most expensive rows of one grouping. `more` counts the others."""

    by: GroupBy
    rows: Sequence[SpendingView]
    more: int

    @classmethod
    def from_rows(cls, by: GroupBy, rows: Sequence[UsageRow], total: UsageRow, limit: int, omitted: int = 0) -> Grouped:
        shown = [SpendingView.from_row(row, total, by) for row in rows[:limit]]
        return cls(by, shown, len(rows) - len(shown) + omitted)


@dataclass(frozen=True)
class Savings:
    """What going straight to the provider would have cost more. `percent` is its share of that larger bill."""

    total: Amount
    reused: Amount
    routed: Amount
    privacy_cost: Amount | None
    percent: int
    has_any: bool

    @classmethod
    def from_total(cls, total: UsageRow) -> Savings:
        reused = total.saved + total.privacy_cost - total.routing_saved
        reused_usd = total.saved_usd + total.privacy_cost_usd - total.routing_saved_usd
        return cls(
            total=Amount.of(total.saved_usd, total.saved),
            reused=Amount.of(reused_usd, reused),
            routed=Amount.of(total.routing_saved_usd, total.routing_saved),
            privacy_cost=Amount.of(total.privacy_cost_usd, total.privacy_cost) if total.privacy_cost else None,
            percent=total.saved * 100 // ((total.saved + total.billed) or 1),
            has_any=total.saved > 0,
        )


def groupings_for(viewer: Viewer) -> Sequence[GroupBy]:
    """Return the groupings that can have more than one row for a viewer. The first is the default."""
    if viewer.sees_all_tenants:
        return GROUPINGS
    return GROUPINGS[1:] if viewer.user_id is None else GROUPINGS[2:]


def parse_grouping(text: str, viewer: Viewer) -> GroupBy:
    """Read the parameter `by`. Raises `RequestRejected`."""
    if not text:
        return groupings_for(viewer)[0]
    if text not in GROUPINGS:
        raise RequestRejected(f"Spending can be grouped by {', '.join(GROUPINGS)}, not by {text[:40]!r}.")
    return GroupBy(text)
