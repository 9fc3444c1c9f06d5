"""Budget keys, limits and time windows.

An attempt reserves in every budget that applies to it, or in none. A day or month begins at midnight in
`PARSEGATE_BUDGET_TIMEZONE`. With daylight saving a day has 23 to 25 hours; windows never overlap or leave gaps.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from enum import StrEnum
from functools import cached_property, lru_cache
from math import ceil
from typing import Final
from urllib.parse import unquote
from zoneinfo import ZoneInfo

from domain.errors import RequestRejected
from domain.ids import DEFAULT_TENANT, ID_RULE, NO_USER, CallerId, internal_id, is_derived, loose_uuid, parse_caller_id
from domain.reach import Reach
from domain.spelling import canonical_name

CHANGED_BY_SETTING: Final = "setting"
"""The `changed_by` value of a limit that comes from the settings."""
ASK_ADMINISTRATOR: Final = "If you need more budget, ask the service's administrator."
"""The advice for a reader who cannot raise a budget."""
_LAST_LOCAL_TIME: Final = datetime(9999, 12, 30, tzinfo=UTC)
"""A later time has no date in some time zones."""


class BudgetScope(StrEnum):
    """What a budget applies to: all spending, a tenant, a user, a token, or each tenant or user without a limit."""

    GLOBAL = "global"
    TENANT = "tenant"
    USER = "user"
    TOKEN = "token"
    EACH_TENANT = "each-tenant"
    EACH_USER = "each-user"

    @property
    def is_default(self) -> bool:
        """True for a limit that tenants or users inherit. Nothing is booked to it."""
        return self in {BudgetScope.EACH_TENANT, BudgetScope.EACH_USER}

    @property
    def has_subject(self) -> bool:
        return self is not BudgetScope.GLOBAL and not self.is_default


class Period(StrEnum):
    """How often a budget resets."""

    DAY = "day"
    MONTH = "month"


@dataclass(frozen=True, order=True)
class BudgetKey:
    """Identifies a budget: ``global/day``, ``tenant:acme/month``, ``user:12345/day``, ``token:uploads/day``.

    ``user@acme:12345/day`` applies in that tenant only. If a key names no tenant, a UUID applies in every tenant, and
    any other id in the default one. ``each-user/day`` is the limit of every user who has none of their own, and
    ``each-tenant/day`` that of every such tenant except the default one.

    Args:
        subject: the tenant name, token name or user id as given; empty for the other scopes.
        tenant: the only tenant in which a user's budget applies; otherwise empty.
    """

    scope: BudgetScope
    period: Period
    subject: str = ""
    tenant: str = ""

    def __str__(self) -> str:
        return self._text

    @cached_property
    def _text(self) -> str:
        scope = self.scope.value
        if self._names_tenant:
            scope += "@" + self.tenant.replace("%", "%25").replace(":", "%3A")
        owner = f"{scope}:{self.subject}" if self.subject else scope
        return f"{owner}/{self.period.value}"

    @property
    def _names_tenant(self) -> bool:
        # Without its tenant, an id that is or resembles a UUID would apply in every tenant.
        return bool(self.tenant) and (self.tenant != DEFAULT_TENANT or loose_uuid(self.subject) is not None)

    @property
    def internal_subject(self) -> str:
        """The subject as jobs store it: for a user, the internal UUID."""
        return str(internal_id(self.tenant, parse_caller_id(self.subject))) if self.tenant else self.subject

    @cached_property
    def default(self) -> BudgetKey | None:
        """The budget whose limit applies if this one has none of its own: ``each-user``, ``each-tenant`` or None."""
        if self.scope is BudgetScope.USER and self.subject != str(NO_USER):
            return BudgetKey(BudgetScope.EACH_USER, self.period)
        if self.scope is BudgetScope.TENANT and self.subject != DEFAULT_TENANT:
            return BudgetKey(BudgetScope.EACH_TENANT, self.period)
        return None

    @property
    def spans_tenants(self) -> bool:
        """True for a user's budget that applies in every tenant."""
        return self.scope is BudgetScope.USER and not self.tenant

    @cached_property
    def limit_sources(self) -> tuple[BudgetKey, ...]:
        """The budgets that decide which limit a tenant, or a user in a tenant, inherits; none for any other budget.

        The first is `default`. For a user with a UUID, the second is their budget in every tenant, which wins over it.
        """
        if self.default is None or self.spans_tenants:
            return ()
        if self.scope is BudgetScope.TENANT:
            return (self.default,)
        user_id = parse_caller_id(self.subject)
        if isinstance(user_id, str):
            return (self.default,)
        return self.default, user_budget(None, user_id, self.period)

    @property
    def description(self) -> str:
        """A phrase for messages, such as ``the daily budget of tenant acme``."""
        return self.describe(str)

    @property
    def title(self) -> str:
        """The description at the start of a sentence. A name keeps its case."""
        return "The" + self.description.removeprefix("the")

    def describe(self, quote: Callable[[str], str]) -> str:
        """Return the description, with each name that a person chose passed through `quote`."""
        adjective = "daily" if self.period is Period.DAY else "monthly"
        if self.scope is BudgetScope.GLOBAL:
            return f"the {adjective} budget"
        if self.scope.is_default:
            return f"the {adjective} budget of {self.scope.value.replace('-', ' ')}"
        where = f" in tenant {quote(self.tenant)}" if self._names_tenant else ""
        return f"the {adjective} budget of {self.scope.value} {quote(self.subject)}{where}"

    @property
    def is_private(self) -> bool:
        """Whether messages that other callers can read must omit this budget's amounts."""
        return self.scope is BudgetScope.TOKEN

    def is_shared_with_others(self, readers: Reach) -> bool:
        """Whether this is a global budget, and the readers are one of the customers or users who spend from it."""
        return self.scope is BudgetScope.GLOBAL and not readers.sees_global_money

    def hides_remainder_from(self, readers: Reach) -> bool:
        """Whether a message must omit what remains of this budget. For a stored message, see `Reach.of_owner`."""
        return self.is_private or self.is_shared_with_others(readers)

    def description_for(self, readers: Reach) -> str:
        """The description, in words that a customer or a user does not take for their own budget."""
        if self.is_shared_with_others(readers):
            return "the service's shared" + self.description.removeprefix("the")
        return self.description


GLOBAL_DAY: Final = BudgetKey(BudgetScope.GLOBAL, Period.DAY)
DEFAULT_LIMIT: Final = "default"
"""Given as the limit of a tenant or a user, it removes that limit, so that `BudgetKey.default` applies."""


@lru_cache(maxsize=1024)
def parse_budget_key(text: str) -> BudgetKey:
    """Parse a budget key. The period defaults to a day.

    A subject that contains a slash needs an explicit period, because ``tenant:a/week`` is more likely a wrong period
    than a name.

    Raises:
        RequestRejected: the key is malformed.
    """
    owner, slash, period = text.rpartition("/")
    period = canonical_name(period, Period)
    has_period = bool(slash) and period in set(Period)
    if not has_period:
        owner, period = text.strip(), Period.DAY
    scope, _, subject = owner.partition(":")
    scope = canonical_name(scope, BudgetScope)
    uuid = loose_uuid(subject) if scope == BudgetScope.USER else None
    tenant = None
    if scope.startswith("user@"):
        scope, tenant = BudgetScope.USER, unquote(scope.removeprefix("user@"))
    is_valid_tenant = tenant is None or (0 < len(tenant) <= 255 and "\0" not in tenant)
    is_known_scope = scope in {item.value for item in BudgetScope} and is_valid_tenant
    is_bad_subject = len(subject) > 255 or ("/" in subject and not has_period)
    if not is_known_scope or is_bad_subject or BudgetScope(scope).has_subject != bool(subject):
        raise RequestRejected(
            f"Invalid budget {text[:80]!r}. "
            "Use global, tenant:NAME, token:NAME, each-tenant, each-user, user:ID or user@TENANT:ID, "
            "optionally followed by /day or /month. "
            "A name or id that contains a slash needs the period."
        )
    if scope == BudgetScope.USER:
        try:
            return user_budget(tenant, uuid or parse_caller_id(subject), Period(period))
        except ValueError:
            raise RequestRejected(f"Invalid budget {text[:80]!r}. The user id must be {ID_RULE}.") from None
    return BudgetKey(BudgetScope(scope), Period(period), subject)


def user_budget(tenant: str | None, user_id: CallerId, period: Period) -> BudgetKey:
    """Return the key of a user's budget in one tenant. For what None means, see `BudgetKey`."""
    if isinstance(user_id, str):
        return BudgetKey(BudgetScope.USER, period, user_id, tenant or DEFAULT_TENANT)
    assert not is_derived(user_id), "a budget is named by the user's id as given"
    return BudgetKey(BudgetScope.USER, period, str(user_id), tenant or "")


def applicable_budgets(tenant: str, user_id: CallerId, token: str | None) -> Sequence[BudgetKey]:
    """Return the keys of all budgets that could limit an attempt, set or not, in lock order.

    Args:
        user_id: as given by the caller.
        token: the name of the submitting token; None for a submission by message.
    """
    return list(_applicable_budgets(tenant, user_id, token))


@lru_cache(maxsize=1024)
def _applicable_budgets(tenant: str, user_id: CallerId, token: str | None) -> Sequence[BudgetKey]:
    owners = [(BudgetScope.GLOBAL, ""), (BudgetScope.TENANT, tenant)]
    if token is not None:
        owners.append((BudgetScope.TOKEN, token))
    keys = [BudgetKey(scope, period, subject) for scope, subject in owners for period in Period]
    keys += [user_budget(tenant, user_id, period) for period in Period]
    if not isinstance(user_id, str):
        keys += [user_budget(None, user_id, period) for period in Period]
    return sorted(keys, key=str)


@dataclass(frozen=True)
class Window:
    """One day or month of a budget, with its local name (``2026-11-24``, ``2026-11``) and its bounds in UTC."""

    name: str
    starts_at: datetime
    ends_at: datetime


def window_at(period: Period, moment: datetime, zone: ZoneInfo) -> Window:
    """Return the window for which ``starts_at <= moment < ends_at``."""
    first = _first_day(period, moment.astimezone(zone).date())
    # When clocks go back across midnight, the local date goes back too, but windows must not.
    while moment < _window(period, first, zone).starts_at:
        first = _first_day(period, first - timedelta(days=1))
    while moment >= (window := _window(period, first, zone)).ends_at:
        first = _next_first_day(period, first)
    return window


def count_windows(period: Period, start: datetime, end: datetime, zone: ZoneInfo) -> int:
    """Return how many days or months a span of time touches. An increase applies in full to each of them."""
    first = start.astimezone(zone)
    last = min(end - timedelta(microseconds=1), _LAST_LOCAL_TIME).astimezone(zone)
    if period is Period.DAY:
        return (last.date() - first.date()).days + 1
    return (last.year - first.year) * 12 + last.month - first.month + 1


@lru_cache
def _window(period: Period, first: date, zone: ZoneInfo) -> Window:
    name = f"{first:%Y-%m-%d}" if period is Period.DAY else f"{first:%Y-%m}"
    return Window(name, start_of_day(first, zone), start_of_day(_next_first_day(period, first), zone))


def reached_thresholds(thresholds: Sequence[int], used: int, limit: int) -> list[int]:
    """Return the percentage thresholds that `used` (spent plus reserved) has reached. `limit` must be positive."""
    return [percent for percent in thresholds if used * 100 >= limit * percent]


def hour_starts(day: Window) -> list[datetime]:
    """Return the start of each of a day's 23 to 25 hours. The last hour may be short."""
    count = ceil((day.ends_at - day.starts_at) / timedelta(hours=1))
    return [day.starts_at + timedelta(hours=number) for number in range(count)]


def _first_day(period: Period, day: date) -> date:
    return day if period is Period.DAY else day.replace(day=1)


def _next_first_day(period: Period, first: date) -> date:
    if period is Period.DAY:
        return first + timedelta(days=1)
    return (first + timedelta(days=32)).replace(day=1)


def start_of_day(day: date, zone: ZoneInfo) -> datetime:
    """Return the moment at which a local day begins."""
    # A skipped midnight maps to the moment of the skip, and a repeated one to its first occurrence (PEP 495).
    return datetime(day.year, day.month, day.day, tzinfo=zone).astimezone(UTC)
