"""Parameters of a query that are read and described by one declaration."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated, Final, Generic, TypeVar
from uuid import UUID

import falcon.asgi
from pydantic import Field

from gateway.http.problems import Problem
from gateway.openapi.description import Parameter

_T = TypeVar("_T", bound=StrEnum)
_BOOLEANS: Final = {"true": True, "false": False}


@dataclass(frozen=True)
class IntParameter:
    """A whole number.

    Args:
        usual: if it is left out.
        words: one sentence about it.
    """

    name: str
    default: int
    minimum: int
    maximum: int
    description: str

    def parse(self, req: falcon.asgi.Request) -> int:
        """What a request says.

        Raises:
            Problem: 400.
        """
        text = single_param(req, self.name)
        if text is None:
            return self.default
        # Python reads more than that as a number: signs, spaces, underscores, the digits of every script.
        if not text.isascii() or not text.isdigit() or len(text) > 18 or not self.minimum <= int(text) <= self.maximum:
            detail = f"{self.name} must be a whole number from {self.minimum} to {self.maximum}."
            raise Problem(400, "bad_parameter", detail)
        return int(text)

    @property
    def openapi(self) -> Parameter:
        """For ``/openapi.json``."""
        kind = Annotated[int, Field(ge=self.minimum, le=self.maximum, json_schema_extra={"default": self.default})]
        return Parameter(self.name, kind, self.description)


@dataclass(frozen=True)
class BoolParameter:
    """Yes or no; no if it is left out."""

    name: str
    description: str

    def parse(self, req: falcon.asgi.Request) -> bool:
        """What a request says.

        Raises:
            Problem: 400.
        """
        text = single_param(req, self.name)
        if text is not None and text not in _BOOLEANS:
            raise Problem(400, "bad_parameter", f"{self.name} must be true or false.")
        return _BOOLEANS.get(text or "", False)

    @property
    def openapi(self) -> Parameter:
        """For ``/openapi.json``."""
        return Parameter(self.name, bool, self.description)


@dataclass(frozen=True)
class EnumParameter(Generic[_T]):
    """One of the members of an enumeration, by its value.

    Args:
        kind: the enumeration.
    """

    name: str
    kind: type[_T]
    description: str

    def parse(self, req: falcon.asgi.Request) -> _T | None:
        """What a request says; None if it is left out.

        Raises:
            Problem: 400.
        """
        text = single_param(req, self.name)
        try:
            return None if text is None else self.kind(text)
        except ValueError:
            raise Problem(400, "bad_parameter", f"{self.name} must be one of {', '.join(self.kind)}.") from None

    @property
    def openapi(self) -> Parameter:
        """For ``/openapi.json``."""
        return Parameter(self.name, self.kind, self.description)


@dataclass(frozen=True)
class UuidParameter:
    """An id."""

    name: str
    description: str

    def parse(self, req: falcon.asgi.Request) -> UUID | None:
        """What a request says; None if it is left out.

        Raises:
            Problem: 400.
        """
        text = single_param(req, self.name)
        try:
            return None if text is None else UUID(text)
        except ValueError:
            raise Problem(400, "bad_parameter", f"{self.name} must be a UUID.") from None

    @property
    def openapi(self) -> Parameter:
        """For ``/openapi.json``."""
        return Parameter(self.name, UUID, self.description)


def single_param(req: falcon.asgi.Request, name: str) -> str | None:
    """A parameter's text; None without it.

    Raises:
        Problem: 400, it comes more than once, and which one counts is not ours to guess.
    """
    text = req.params.get(name)
    if isinstance(text, list):
        raise Problem(400, "bad_parameter", f"Parameter {name!r} was given {len(text)} times. Send it once.")
    return text
