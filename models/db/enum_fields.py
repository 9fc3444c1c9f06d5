"""Text columns whose values are the members of an enum."""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from peewee import Field

_Value = TypeVar("_Value")
_Member = TypeVar("_Member", bound=Enum)

if TYPE_CHECKING:
    _TypedField = Field
else:

    class _TypedField(Field, Generic[_Value]):
        """A field that is generic at run time. Peewee's fields are generic in its stubs only."""


class _MemberField(_TypedField[_Value]):
    field_type = "TEXT"

    def __init__(self, enum: type[Enum], *, null: bool, default: Enum | None = None) -> None:
        super().__init__(null=null, default=default)
        self._members = {member.value: member for member in enum}

    def python_value(self, value: Any) -> Any:
        return None if value is None else self._members[value]


class EnumField(_MemberField[_Member]):
    """A member of `enum`, stored as its value."""

    def __init__(self, enum: type[_Member], default: _Member | None = None) -> None:
        super().__init__(enum, null=False, default=default)


class OptionalEnumField(_MemberField[_Member | None]):
    """A member of `enum`, or None."""

    def __init__(self, enum: type[_Member]) -> None:
        super().__init__(enum, null=True)
