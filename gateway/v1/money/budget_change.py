"""Parses and validates the body of ``PUT /v1/budget``."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import Annotated, Any, Final, Literal, NotRequired, TypedDict
from zoneinfo import ZoneInfo

from pydantic import ConfigDict, Field

from domain.errors import RequestRejected
from domain.money.amounts import (
    MAX_CREDITS,
    MAX_USD,
    Amount,
    Millicredits,
    Unit,
    parse_amount,
    parse_amount_or_unlimited,
)
from domain.money.budgets import DEFAULT_LIMIT, GLOBAL_DAY, BudgetKey, parse_budget_key
from domain.spelling import canonical_name
from domain.time_ranges import DEADLINE_RULE, parse_deadline
from gateway.http.text_formats import DeadlineText

LIMIT_FIELDS: Final = ("daily_limit_usd", "limit_usd", "limit_credits")
EXTRA_FIELDS: Final = ("extra_usd", "extra_credits")
USAGE: Final = (
    'Send JSON such as {"daily_limit_usd": 12.5}, {"budget": "tenant:acme/month", "limit_usd": 100} or '
    '{"extra_usd": 5, "until": "2026-11-25T18:00:00Z"}.'
)


_FORBID_EXTRA: Final = ConfigDict(extra="forbid")
_USER: Final = r"user(@[^:/\u0000]{1,250})?:[^/\u0000-\u001f\u007f-\u009f]{1,128}"
_USER_WITH_SLASH: Final = r"user(@[^:\u0000]{1,250})?:[^\u0000-\u001f\u007f-\u009f]{1,128}(/day|/month)"

AmountText = Annotated[str, Field(description="An amount as text, with or without its unit, such as `$5` or `5 USD`.")]
Usd = Annotated[float, Field(ge=0, le=float(MAX_USD))] | AmountText
Credits = Annotated[float, Field(ge=0, le=float(MAX_CREDITS))] | AmountText
PositiveUsd = Annotated[float, Field(gt=0, le=float(MAX_USD))] | AmountText
PositiveCredits = Annotated[float, Field(gt=0, le=float(MAX_CREDITS))] | AmountText
BudgetName = Annotated[
    str,
    Field(
        pattern=rf"^((global|each-tenant|each-user|(tenant|token):[^/\n]{{1,250}}|{_USER})(/day|/month)?|{_USER_WITH_SLASH})$",
        examples=["global/day", "tenant:acme/month", "token:uploads/day", "each-user/day", "user@acme:12345/day"],
    ),
]


class _BudgetSelector(TypedDict):
    """Names the budget to change. The default is the global daily budget."""

    __pydantic_config__ = _FORBID_EXTRA  # type: ignore[misc]

    budget: NotRequired[BudgetName]


class DailyLimitUsd(TypedDict):
    """Set the limit of the global daily budget, in dollars."""

    __pydantic_config__ = _FORBID_EXTRA  # type: ignore[misc]

    daily_limit_usd: Usd | Literal["unlimited"]


class LimitUsd(_BudgetSelector):
    """Set a budget's limit in dollars."""

    limit_usd: Usd | Literal["unlimited"]


class LimitCredits(_BudgetSelector):
    """Set a budget's limit in credits."""

    limit_credits: Credits | Literal["unlimited"]


class DefaultLimit(TypedDict):
    """Remove the own limit of a user or a tenant, so that `each-user` or `each-tenant` applies."""

    __pydantic_config__ = _FORBID_EXTRA  # type: ignore[misc]

    budget: BudgetName
    limit_usd: Literal["default"]


class ExtraUsd(_BudgetSelector):
    """Increase a limit by an amount in dollars until the given time."""

    extra_usd: PositiveUsd
    until: DeadlineText


class ExtraCredits(_BudgetSelector):
    """Increase a limit by an amount in credits until the given time."""

    extra_credits: PositiveCredits
    until: DeadlineText


class NoExtraUsd(_BudgetSelector):
    """Remove a temporary increase."""

    extra_usd: Literal[0]
    until: NotRequired[DeadlineText]


class NoExtraCredits(_BudgetSelector):
    """Remove a temporary increase."""

    extra_credits: Literal[0]
    until: NotRequired[DeadlineText]


BudgetChangeBody = (
    DailyLimitUsd | LimitUsd | LimitCredits | DefaultLimit | ExtraUsd | ExtraCredits | NoExtraUsd | NoExtraCredits
)
"""A request sets exactly one limit or one increase."""


@dataclass(frozen=True)
class BudgetChange:
    """A validated change to a budget.

    Args:
        amount: the new limit, or the temporary increase if `is_extra`. None means unlimited.
        usd: the limit or increase in dollars, if it was given in dollars.
        until: when the increase expires. None for a limit, or when an increase is removed.
        is_default: the budget's own limit is removed, so that its default applies.
    """

    key: BudgetKey
    amount: Millicredits | None
    is_extra: bool = False
    until: datetime | None = None
    usd: Decimal | None = None
    is_default: bool = False


def parse_budget_change(body: object, usd_per_credit: Decimal, now: datetime, zone: ZoneInfo) -> BudgetChange:
    """Parse a request body.

    Raises:
        RequestRejected: the body is invalid.
    """
    if not isinstance(body, dict):
        raise RequestRejected(f"The request body must be a JSON object. {USAGE}")
    unknown = sorted(set(body) - {*LIMIT_FIELDS, *EXTRA_FIELDS, "budget", "until"})
    if unknown:
        raise RequestRejected(f"Unknown field {unknown[0][:80]!r}. {USAGE}")
    amount_fields = [name for name in (*LIMIT_FIELDS, *EXTRA_FIELDS) if name in body]
    if len(amount_fields) != 1:
        raise RequestRejected(f"Specify exactly one limit or increase. {USAGE}")
    name, is_extra = amount_fields[0], amount_fields[0] in EXTRA_FIELDS
    if name == "daily_limit_usd" and "budget" in body:
        raise RequestRejected("daily_limit_usd sets only the global daily budget. For other budgets, use limit_usd.")
    if "until" in body and not is_extra:
        raise RequestRejected("until applies only to extra_usd or extra_credits. A limit does not expire.")
    if not is_extra and canonical_name(body[name], [DEFAULT_LIMIT]) == DEFAULT_LIMIT:
        return _default_limit(_parse_key(body))
    amount = _parse_amount(name, body[name], allow_unlimited=not is_extra)
    needs_until = is_extra and ((amount is not None and amount.value > 0) or "until" in body)
    until = _parse_until(body, now, zone) if needs_until else None
    if amount is None:
        return BudgetChange(_parse_key(body), None)
    usd = amount.value if amount.unit is Unit.USD else None
    return BudgetChange(_parse_key(body), amount.millicredits(usd_per_credit), is_extra, until, usd)


def _default_limit(key: BudgetKey) -> BudgetChange:
    if key.default is None:
        raise RequestRejected(f"Only a budget under each-user or each-tenant can be 'default', and {key} is not.")
    return BudgetChange(key, None, is_default=True)


def _parse_key(body: Mapping[str, Any]) -> BudgetKey:
    if "budget" not in body:
        return GLOBAL_DAY
    if not isinstance(body["budget"], str):
        raise RequestRejected("budget must be a string, such as 'global/day' or 'tenant:acme/month'.")
    return parse_budget_key(body["budget"])


def _parse_amount(name: str, value: object, *, allow_unlimited: bool) -> Amount | None:
    unit = Unit.CREDITS if name.endswith("_credits") else Unit.USD
    is_scalar = isinstance(value, int | float | str) and not isinstance(value, bool)
    parse = parse_amount_or_unlimited if allow_unlimited else parse_amount
    try:
        return parse(str(value) if is_scalar else "", unit, point_is_decimal=not isinstance(value, str))
    except ValueError as error:
        raise RequestRejected(f"{name} {error}.") from None


def _parse_until(body: Mapping[str, Any], now: datetime, zone: ZoneInfo) -> datetime:
    text = body.get("until")
    try:
        return parse_deadline(text if isinstance(text, str) else "", now, zone)
    except ValueError:
        raise RequestRejected(f"until must be {DEADLINE_RULE}.") from None
