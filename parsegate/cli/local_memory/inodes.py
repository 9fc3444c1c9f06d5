"""What identifies a folder after it was renamed, or its drive was mounted elsewhere."""

import ctypes
import os
import struct
from typing import Final, NamedTuple

_AT_FDCWD: Final = -100
_STATX_BTIME: Final = 0x800
_STATX: Final = struct.Struct("=I76xqI164x")
"""Linux's ``struct statx``: which fields are filled, and the seconds and nanoseconds of the time of birth."""


class Inode(NamedTuple):
    """A number alone proves nothing, because a new folder often gets that of a deleted one.

    Attributes:
        born_ns: when the folder was made, or 0 if its file system does not say.
    """

    number: int
    born_ns: int


def read_inode(folder: str) -> Inode | None:
    """None if the folder cannot be examined, or its file system numbers nothing."""
    try:
        status = os.stat(folder)
    except OSError:
        return None
    if not status.st_ino:
        return None
    born_ns = int(getattr(status, "st_birthtime", 0) * 1e9) or _read_birth_on_linux(folder)
    return Inode(status.st_ino, born_ns)


def _read_birth_on_linux(folder: str) -> int:
    """Portable builds of Python, such as conda-forge's, lack `os.statx`."""
    statx = getattr(ctypes.pythonapi, "statx", None)
    buffer = ctypes.create_string_buffer(_STATX.size)
    if statx is None or statx(_AT_FDCWD, os.fsencode(folder), 0, _STATX_BTIME, buffer) != 0:
        return 0
    filled, seconds, nanoseconds = _STATX.unpack(buffer.raw)
    return int(seconds * 10**9 + nanoseconds) if filled & _STATX_BTIME else 0
