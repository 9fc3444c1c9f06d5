"""Query parameters, declared once for both parsing and OpenAPI. An invalid value raises a 400 `Problem`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated, Generic, TypeVar
from uuid import UUID

import falcon.asgi
from pydantic import Field, WithJsonSchema

from domain.ids import ID_RULE, ID_SCHEMA, CallerId, parse_caller_id
from domain.spelling import canonical_name, parse_boolean
from gateway.http.problems import Problem
from gateway.openapi.description import Parameter

_T = TypeVar("_T", bound=StrEnum)


@dataclass(frozen=True)
class IntParameter:
    """An integer within bounds."""

    name: str
    default: int
    minimum: int
    maximum: int
    description: str

    def parse(self, req: falcon.asgi.Request) -> int:
        text = single_param(req, self.name)
        if text is None:
            return self.default
        # int() also accepts signs, spaces, underscores and non-ASCII digits.
        if not text.isascii() or not text.isdigit() or len(text) > 18 or not self.minimum <= int(text) <= self.maximum:
            detail = f"{self.name} must be a whole number from {self.minimum} to {self.maximum}."
            raise Problem(400, "bad_parameter", detail)
        return int(text)

    @property
    def openapi(self) -> Parameter:
        kind = Annotated[int, Field(ge=self.minimum, le=self.maximum, json_schema_extra={"default": self.default})]
        return Parameter(self.name, kind, self.description)


@dataclass(frozen=True)
class BoolParameter:
    """A boolean that defaults to false."""

    name: str
    description: str

    def parse(self, req: falcon.asgi.Request) -> bool:
        text = single_param(req, self.name)
        try:
            return text is not None and parse_boolean(text)
        except ValueError as error:
            raise Problem(400, "bad_parameter", f"{self.name} {error}.") from None

    @property
    def openapi(self) -> Parameter:
        return Parameter(self.name, bool, self.description)


@dataclass(frozen=True)
class EnumParameter(Generic[_T]):
    """An optional member of an enumeration, by value."""

    name: str
    kind: type[_T]
    description: str

    def parse(self, req: falcon.asgi.Request) -> _T | None:
        text = single_param(req, self.name)
        try:
            return None if text is None else self.kind(canonical_name(text, self.kind))
        except ValueError:
            raise Problem(400, "bad_parameter", f"{self.name} must be one of {', '.join(self.kind)}.") from None

    @property
    def openapi(self) -> Parameter:
        return Parameter(self.name, self.kind, self.description)


@dataclass(frozen=True)
class UuidParameter:
    """An optional UUID."""

    name: str
    description: str

    def parse(self, req: falcon.asgi.Request) -> UUID | None:
        text = single_param(req, self.name)
        try:
            return None if text is None else UUID(text)
        except ValueError:
            raise Problem(400, "bad_parameter", f"{self.name} must be a UUID.") from None

    @property
    def openapi(self) -> Parameter:
        return Parameter(self.name, UUID, self.description)


@dataclass(frozen=True)
class CallerIdParameter:
    """An optional id of a document or user."""

    name: str
    description: str

    def parse(self, req: falcon.asgi.Request) -> CallerId | None:
        text = single_param(req, self.name)
        try:
            return None if text is None else parse_caller_id(text)
        except ValueError:
            raise Problem(400, "bad_parameter", f"{self.name} must be {ID_RULE}.") from None

    @property
    def openapi(self) -> Parameter:
        return Parameter(self.name, Annotated[str, WithJsonSchema(ID_SCHEMA)], self.description)


def single_param(req: falcon.asgi.Request, name: str) -> str | None:
    """Return a parameter's text, if any. A repeated parameter is ambiguous and raises a 400 `Problem`."""
    text = req.params.get(name)
    if isinstance(text, list):
        raise Problem(400, "bad_parameter", f"Parameter {name!r} was given {len(text)} times. Send it once.")
    return text
