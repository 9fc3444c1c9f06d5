"""Types that describe the format of a text for OpenAPI. They do not parse it."""

from __future__ import annotations

from typing import Annotated

from pydantic import Field

IdText = Annotated[str, Field(json_schema_extra={"format": "uuid"})]
TimeText = Annotated[str, Field(json_schema_extra={"format": "date-time"})]
DurationText = Annotated[str, Field(pattern="^[1-9][0-9]{0,5}[smhdw]$", examples=["7d"])]
TimeBoundText = Annotated[str, Field(json_schema_extra={"format": "date"})] | TimeText | DurationText
