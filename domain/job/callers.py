"""Tells the requests of ``parse`` and ``compare`` from all others, because a later run may withdraw only those."""

from enum import StrEnum
from typing import Final
from uuid import UUID, uuid4

COMMAND_MARK: Final = "70617273-6567-"
"""Begins the correlation id of a command's request. A tag would change the request's hash."""


class Caller(StrEnum):
    """The sender of a request: `command` stands for `parse` and `compare`, and `other` for every other sender."""

    COMMAND = "command"
    OTHER = "other"


def new_command_id() -> str:
    """Return a correlation id that marks a request as a command's."""
    return COMMAND_MARK + str(uuid4())[len(COMMAND_MARK) :]


def caller_of(correlation_id: UUID | str | None) -> Caller:
    """Return the caller that chose this correlation id."""
    if str(correlation_id).startswith(COMMAND_MARK):
        return Caller.COMMAND
    return Caller.OTHER
