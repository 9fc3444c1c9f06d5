"""Types that describe the format of a text for OpenAPI. They do not parse it."""

from typing import Annotated

from pydantic import Field

IdText = Annotated[str, Field(json_schema_extra={"format": "uuid"})]
TimeText = Annotated[str, Field(json_schema_extra={"format": "date-time"})]
TimeBoundText = Annotated[str, Field(examples=["2026-11-30", "2026-11-30T08:00:00Z", "7d"])]
"""A date, a time or a duration. It is no union, because generated clients cannot put one in a query."""
DeadlineText = Annotated[str, Field(examples=["2027-01-31T18:00:00Z", "12h", "today", "18:00"])]
"""A time, a duration from now, or the last day. Without an offset, it is in the budget's time zone."""
