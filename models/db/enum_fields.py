"""Text columns whose values are the members of an enum."""

from enum import Enum
from typing import TYPE_CHECKING, Any

from peewee import Field

if TYPE_CHECKING:
    _TypedField = Field
else:

    class _TypedField[Value](Field):
        """A field that is generic at run time. Peewee's fields are generic in its stubs only."""


class _MemberField[Value](_TypedField[Value]):
    field_type = "TEXT"

    def __init__(self, enum: type[Enum], *, null: bool, default: Enum | None = None) -> None:
        super().__init__(null=null, default=default)
        self._members = {member.value: member for member in enum}

    def python_value(self, value: Any) -> Any:
        return None if value is None else self._members[value]


class EnumField[Member: Enum](_MemberField[Member]):
    """A member of `enum`, stored as its value."""

    def __init__(self, enum: type[Member], default: Member | None = None) -> None:
        super().__init__(enum, null=False, default=default)


class OptionalEnumField[Member: Enum](_MemberField[Member | None]):
    """A member of `enum`, or None."""

    def __init__(self, enum: type[Member]) -> None:
        super().__init__(enum, null=True)
