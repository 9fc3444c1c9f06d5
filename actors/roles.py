"""The kinds of process that start on an installation's data."""

from enum import Enum, auto


class Role(Enum):
    """`UP` is the first three in one. `COMMAND` is the server that a command such as `parse` runs for itself."""

    GATEWAY = auto()
    WORKER = auto()
    CLOCK = auto()
    UP = auto()
    COMMAND = auto()
