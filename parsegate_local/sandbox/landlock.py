"""Restricts access to files with Landlock (https://docs.kernel.org/userspace-api/landlock.html)."""

import ctypes
import os
import resource
import stat
import struct
from collections.abc import Sequence
from enum import IntFlag
from pathlib import Path
from typing import Final

_CREATE_RULESET: Final = 444
_ADD_RULE: Final = 445
_RESTRICT_SELF: Final = 446
_ASK_FOR_VERSION: Final = 1
_PATH_BENEATH: Final = 1
_RIGHTS_IN_VERSION: Final = {1: 13, 2: 14, 3: 15}
"""How many kinds of access each version knows. What later ones add, the filter of system calls refuses anyway."""


class _Access(IntFlag):
    EXECUTE = 1 << 0
    WRITE_FILE = 1 << 1
    READ_FILE = 1 << 2
    READ_DIR = 1 << 3
    REMOVE_DIR = 1 << 4
    REMOVE_FILE = 1 << 5
    MAKE_DIR = 1 << 7
    MAKE_REG = 1 << 8
    MAKE_SYM = 1 << 12
    TRUNCATE = 1 << 14

    TO_FILES = EXECUTE | WRITE_FILE | READ_FILE | TRUNCATE
    READ = EXECUTE | READ_FILE | READ_DIR
    WRITE = READ_FILE | READ_DIR | WRITE_FILE | TRUNCATE | REMOVE_DIR | REMOVE_FILE | MAKE_DIR | MAKE_REG | MAKE_SYM


def restrict(libc: ctypes.CDLL, readable: Sequence[Path], listed: Sequence[Path], writable: Path) -> None:
    """Deny this thread, and all that it starts, every other path. It can then trace no other process either.

    Raises:
        OSError: the kernel has no Landlock, or it is turned off.
    """
    version = _call(libc, _CREATE_RULESET, 0, 0, _ASK_FOR_VERSION)
    known = (1 << _RIGHTS_IN_VERSION[min(version, max(_RIGHTS_IN_VERSION))]) - 1
    attributes = struct.pack("=Q", known)
    ruleset = _call(libc, _CREATE_RULESET, attributes, len(attributes), 0)
    rules = [(path, _Access.READ) for path in readable]
    rules += [(path, _Access.READ_DIR) for path in listed]
    rules += [(writable, _Access.WRITE), (Path(os.devnull), _Access.WRITE)]
    try:
        for path, access in rules:
            _allow(libc, ruleset, path, access.value & known)
        _call(libc, _RESTRICT_SELF, ruleset, 0)
    finally:
        os.close(ruleset)


def _allow(libc: ctypes.CDLL, ruleset: int, path: Path, access: int) -> None:
    """Add a rule, and leave its path open for the life of the process.

    A rule belongs to an inode. Once a path is closed, a 9p mount such as WSL's `/mnt/c` gives it a new inode, which
    has no rule (https://github.com/landlock-lsm/linux/issues/21).
    """
    try:
        descriptor = os.open(path, os.O_PATH)
    except OSError:  # This system does not have it.
        return
    if not stat.S_ISDIR(os.fstat(descriptor).st_mode):
        access &= _Access.TO_FILES.value
    _call(libc, _ADD_RULE, ruleset, _PATH_BENEATH, struct.pack("=Qi", access, descriptor), 0)
    max_open_files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if descriptor > max_open_files // 2:  # The other half is for parsing.
        os.close(descriptor)


def _call(libc: ctypes.CDLL, *arguments: int | bytes) -> int:
    result: int = libc.syscall(*(ctypes.c_long(one) if isinstance(one, int) else one for one in arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result
