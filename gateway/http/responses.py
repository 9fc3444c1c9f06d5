"""The base class of JSON responses, and the types of their fields."""

import json
from datetime import datetime
from decimal import Decimal
from typing import Annotated, Any, Final, TypeAlias, TypeVar
from uuid import UUID

import falcon.media
from pydantic import BaseModel, ConfigDict, Field, PlainSerializer, WithJsonSchema
from pydantic.json_schema import SkipJsonSchema

from domain.clock import format_utc
from domain.ids import MAX_ID_CHARS
from domain.job.states import Provenance


def json_number(amount: Decimal) -> int | float:
    """Convert an amount to a JSON number. A whole amount is written without a fraction: ``3``, not ``3.0``."""
    if amount == amount.to_integral_value():
        return int(amount)
    return float(amount)


Id = Annotated[UUID, PlainSerializer(str), WithJsonSchema({"type": "string", "format": "uuid"})]
GivenId = Annotated[
    UUID | str, PlainSerializer(str), WithJsonSchema({"type": "string", "minLength": 1, "maxLength": MAX_ID_CHARS})
]
"""A caller's id for a document or user."""
Time = Annotated[datetime, PlainSerializer(format_utc), WithJsonSchema({"type": "string", "format": "date-time"})]
Number = Annotated[Decimal, PlainSerializer(json_number), WithJsonSchema({"type": "number"})]
"""An amount in credits or dollars, never in millicredits."""
_T = TypeVar("_T")
# With a `type` statement, pydantic would give each use a named schema, and generated clients a class for it.
Omittable: TypeAlias = _T | SkipJsonSchema[None]  # noqa: UP040
"""A field that is either present or left out, and never null. Its default is None; to leave it out, do not set it."""

# Fields that several responses have.
JobId = Annotated[Id, Field(description="The job's id. A retry of the document gets a new one.")]
DocumentId = Annotated[GivenId, Field(description="Your id for the document, or a generated UUID.")]
Tenant = Annotated[str, Field(description="The tenant that budgets, usage and access apply to.")]
Filename = Annotated[str, Field(description="The document's file name.")]
Tier = Annotated[str, Field(description="The LlamaParse tier.")]
PagesGuessed = Annotated[bool, Field(description="True if the file's pages could only be estimated.")]
CreditsSoFar = Annotated[Number, Field(description="The cost so far, in credits.")]
UsdSoFar = Annotated[Number, Field(description="The cost so far, in dollars.")]
PROVENANCE: Final = (
    "The result's source: the provider (`real`), `cached`, the local parser (`mock`), routing (`local`) or `mixed`."
)
ResultProvenance = Annotated[Provenance, Field(description=PROVENANCE)]
Truncated = Annotated[bool, Field(description="True if pages may be missing at the end of the result.")]
FailedPages = Annotated[list[int] | None, Field(description="The numbers of the pages that could not be parsed.")]
Warnings = Annotated[list[str], Field(description="What is missing from the result, and how to get it.")]


def _allow_new_fields(schema: dict[str, Any]) -> None:
    """Let a response's schema accept unknown fields.

    Clients must expect new ones; the model forbids them only to catch typos.
    """
    del schema["additionalProperties"]


class ResponseModel(BaseModel):
    """A JSON response or a part of one: its fields, their descriptions and their JSON forms. Assign it to `resp.media`.

    A field with a default is sent only if it was set. `model_validate` reads the attributes of a row.
    """

    model_config = ConfigDict(
        from_attributes=True, extra="forbid", json_schema_extra=_allow_new_fields, defer_build=True
    )

    def to_json(self) -> dict[str, Any]:
        """Return the values that `json.dumps` takes."""
        # Not in pydantic's JSON mode, which would alter or refuse some of the data that a field passes through.
        return self.model_dump(exclude_unset=True)


def _dumps(media: object) -> str:
    if isinstance(media, ResponseModel):
        media = media.to_json()
    return json.dumps(media, ensure_ascii=False)


JSON_HANDLER: Final = falcon.media.JSONHandler(dumps=_dumps)
"""Falcon's JSON handler, which also takes a `ResponseModel`."""
