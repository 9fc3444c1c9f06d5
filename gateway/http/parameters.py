"""Query parameters, declared once for both parsing and OpenAPI. An invalid value raises a `Problem`."""

from abc import ABC, abstractmethod
from collections.abc import Collection, Iterable
from dataclasses import KW_ONLY, dataclass
from datetime import UTC, datetime
from types import GenericAlias
from typing import Annotated, Any, Final, Literal
from uuid import UUID
from zoneinfo import ZoneInfo

import falcon.asgi
from pydantic import Field, TypeAdapter, ValidationError, WithJsonSchema

from domain.ids import ID_RULE, ID_SCHEMA, CallerId, parse_caller_id
from domain.spelling import canonical_name, parse_boolean
from domain.time_ranges import BOUND_HINT, parse_bound
from domain.wire.strict_json import check_text
from gateway.http.problems import Problem
from gateway.http.text_formats import TimeBoundText, TimeText
from gateway.openapi.description import Parameter

_Seconds = Annotated[float, Field(ge=0, allow_inf_nan=False)]
_SECONDS: Final = TypeAdapter[float](_Seconds)


@dataclass(frozen=True)
class Rejection:
    """The status and reason code with which a route answers an invalid parameter."""

    status: int
    reason: str

    def problem(self, detail: str) -> Problem:
        return Problem(self.status, self.reason, detail)


BAD_PARAMETER: Final = Rejection(400, "bad_parameter")


@dataclass(frozen=True)
class QueryParameter(ABC):
    """A query parameter. Each subclass has a `parse` method that returns its value from a request."""

    name: str
    description: str
    _: KW_ONLY
    rejection: Rejection = BAD_PARAMETER

    @property
    def openapi(self) -> Parameter:
        return Parameter(self.name, self._schema(), self.description)

    @abstractmethod
    def _schema(self) -> Any:
        """Return a type that pydantic can describe."""

    def _text(self, req: falcon.asgi.Request) -> str | None:
        """Return the text, if any. A repeated parameter is ambiguous."""
        text = req.params.get(self.name)
        if isinstance(text, list):
            raise self.rejection.problem(f"Parameter {self.name!r} was given {len(text)} times. Send it once.")
        if text is not None:
            self._check_storable(text)
        return text

    def _check_storable(self, text: str) -> None:
        try:
            check_text(text)
        except ValueError as error:
            raise self.rejection.problem(f"Invalid {self.name}: {error}") from None

    def _invalid(self, text: str | None, hint: str) -> Problem:
        return self.rejection.problem(f"Invalid value {text!r:.42} for {self.name!r}. {hint}")

    def _must_be(self, rule: str) -> Problem:
        return self.rejection.problem(f"{self.name} must be {rule}.")


@dataclass(frozen=True, kw_only=True)
class TextParameter(QueryParameter):
    """Optional text. With `max_length`, it cannot be empty either.

    Args:
        schema: a more exact type for OpenAPI, if the route parses the text further.
    """

    max_length: int | None = None
    schema: Any = None

    def parse(self, req: falcon.asgi.Request) -> str | None:
        text = self._text(req)
        if text is not None and self.max_length is not None and not 0 < len(text) <= self.max_length:
            raise self.rejection.problem(f"{self.name} must have 1 to {self.max_length} characters.")
        return text

    def _schema(self) -> Any:
        if self.schema is not None:
            return self.schema
        if self.max_length is None:
            return str
        return Annotated[str, Field(min_length=1, max_length=self.max_length)]


@dataclass(frozen=True, kw_only=True)
class ListParameter(QueryParameter):
    """A list, given as repeated `name` or `name[]` parameters, or comma-separated."""

    schema: Any = list[str]

    def parse(self, req: falcon.asgi.Request) -> list[str]:
        values: list[str] = []
        for key in (self.name, f"{self.name}[]"):
            for text in req.get_param_as_list(key, default=[]):
                self._check_storable(text)
                values += [part for part in text.split(",") if part]
        return values

    def _schema(self) -> Any:
        return self.schema


@dataclass(frozen=True, kw_only=True)
class IntParameter(QueryParameter):
    """An integer within bounds. `max_digits` includes leading zeros."""

    default: int
    minimum: int = 1
    maximum: int
    max_digits: int = 18

    def parse(self, req: falcon.asgi.Request) -> int:
        text = self._text(req)
        if text is None:
            return self.default
        # int() also accepts signs, spaces, underscores and non-ASCII digits.
        is_number = text.isascii() and text.isdigit() and len(text) <= self.max_digits
        if not is_number or not self.minimum <= int(text) <= self.maximum:
            raise self._must_be(f"a whole number from {self.minimum} to {self.maximum}")
        return int(text)

    def _schema(self) -> Any:
        return Annotated[int, Field(ge=self.minimum, le=self.maximum, json_schema_extra={"default": self.default})]


class SecondsParameter(QueryParameter):
    """An optional duration in seconds, which may have a fraction."""

    def parse(self, req: falcon.asgi.Request) -> float | None:
        text = self._text(req)
        try:
            return None if text is None else _SECONDS.validate_python(text)
        except ValidationError:
            raise self._must_be("a number of seconds, 0 or more") from None

    def _schema(self) -> Any:
        return _Seconds


class BoolParameter(QueryParameter):
    """A boolean that defaults to false."""

    def parse(self, req: falcon.asgi.Request) -> bool:
        text = self._text(req)
        try:
            return text is not None and parse_boolean(text)
        except ValueError as error:
            raise self.rejection.problem(f"{self.name} {error}.") from None

    def _schema(self) -> Any:
        return bool


@dataclass(frozen=True, kw_only=True)
class ChoiceParameter[Choice: str](QueryParameter):
    """An optional choice among strings or the members of a `StrEnum`.

    Case, spaces, hyphens and underscores are ignored unless `is_exact`.
    """

    choices: Iterable[Choice]
    is_exact: bool = False

    def parse(self, req: falcon.asgi.Request) -> Choice | None:
        text = self._text(req)
        return None if text is None else self.choose(text)

    def choose(self, text: str) -> Choice:
        name = text if self.is_exact else canonical_name(text, self.choices)
        for choice in self.choices:
            if choice == name:
                return choice
        raise self._invalid(text, f"Use one of {', '.join(self.choices)}.")

    def _schema(self) -> Any:
        if isinstance(self.choices, type):
            return self.choices
        return Literal[tuple(self.choices)]


@dataclass(frozen=True, kw_only=True)
class ChoicesParameter[Choice: str](QueryParameter):
    """Any number of choices, given as repeated parameters or comma-separated. Each counts once."""

    choices: Iterable[Choice]

    def parse(self, req: falcon.asgi.Request) -> tuple[Choice, ...]:
        given = req.params.get(self.name, [])
        texts = [given] if isinstance(given, str) else given
        names = [name for text in texts for name in text.split(",")]
        return tuple(dict.fromkeys(self._one.choose(name) for name in names))

    @property
    def _one(self) -> ChoiceParameter[Choice]:
        return ChoiceParameter(self.name, self.description, choices=self.choices, rejection=self.rejection)

    def _schema(self) -> Any:
        return GenericAlias(list, self._one.openapi.type)


class UuidParameter(QueryParameter):
    """An optional UUID."""

    def parse(self, req: falcon.asgi.Request) -> UUID | None:
        text = self._text(req)
        try:
            return None if text is None else UUID(text)
        except ValueError:
            raise self._must_be("a UUID") from None

    def _schema(self) -> Any:
        return UUID


class CallerIdParameter(QueryParameter):
    """An optional id of a document or user."""

    def parse(self, req: falcon.asgi.Request) -> CallerId | None:
        text = self._text(req)
        try:
            return None if text is None else parse_caller_id(text)
        except ValueError:
            raise self._must_be(ID_RULE) from None

    def _schema(self) -> Any:
        return Annotated[str, WithJsonSchema(ID_SCHEMA)]


class TimeParameter(QueryParameter):
    """An optional RFC 3339 time, taken as UTC if it has no offset."""

    def parse(self, req: falcon.asgi.Request) -> datetime | None:
        text = self._text(req)
        if text is None:
            return None
        try:
            # An unescaped plus sign arrives as a space. Any character is valid between the date and the time.
            parsed = datetime.fromisoformat(text.replace(" ", "+"))
            return parsed.replace(tzinfo=UTC) if parsed.tzinfo is None else parsed.astimezone(UTC)
        except ValueError, OverflowError:
            raise self._must_be("a timestamp, such as 2026-11-25T18:00:00Z") from None

    def _schema(self) -> Any:
        return TimeText


@dataclass(frozen=True, kw_only=True)
class TimeBoundParameter(QueryParameter):
    """An optional start or end of a period: a time, a day, a month or an age."""

    is_end: bool = False

    def parse(self, req: falcon.asgi.Request, now: datetime, zone: ZoneInfo) -> datetime | None:
        text = self._text(req)
        try:
            return None if text is None else parse_bound(text, now, zone, is_end=self.is_end)
        except ValueError:
            raise self._invalid(text, BOUND_HINT) from None

    def _schema(self) -> Any:
        return TimeBoundText


def first_unknown(req: falcon.asgi.Request, known: Collection[QueryParameter]) -> str | None:
    """Return the start of the name of a parameter that is not among `known`, or None if there is none."""
    unknown = set(req.params) - {parameter.name for parameter in known}
    return min(unknown)[:80] if unknown else None


def names_of(parameters: Collection[QueryParameter]) -> str:
    return ", ".join(sorted(parameter.name for parameter in parameters))
