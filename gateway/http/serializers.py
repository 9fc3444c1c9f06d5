"""JSON representations of money (numbers) and times (RFC 3339 in UTC)."""

from __future__ import annotations

from datetime import datetime
from decimal import Decimal
from typing import Annotated, overload

from pydantic import Field

from domain.clock import format_utc
from domain.ids import MAX_ID_CHARS
from domain.money.amounts import to_credits, to_usd

Id = Annotated[str, Field(json_schema_extra={"format": "uuid"})]
GivenId = Annotated[str, Field(min_length=1, max_length=MAX_ID_CHARS)]
"""A caller's id for a document or user."""
Time = Annotated[str, Field(json_schema_extra={"format": "date-time"})]
Duration = Annotated[str, Field(pattern="^[1-9][0-9]{0,5}[smhdw]$", examples=["7d"])]
TimeBound = Annotated[str, Field(json_schema_extra={"format": "date"})] | Time | Duration


def json_number(amount: Decimal) -> int | float:
    return int(amount) if amount == amount.to_integral_value() else float(amount)


def credits_number(amount: int) -> int | float:
    """Convert millicredits to credits."""
    return json_number(to_credits(amount))


def usd_number(amount: int, usd_per_credit: Decimal) -> int | float:
    """Convert millicredits to dollars."""
    return json_number(to_usd(amount, usd_per_credit))


@overload
def time_text(moment: datetime) -> str: ...
@overload
def time_text(moment: datetime | None) -> str | None: ...
def time_text(moment: datetime | None) -> str | None:
    return None if moment is None else format_utc(moment)
