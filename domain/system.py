"""What differs between Linux, macOS and other Unix systems. Each function detects a feature, not a system's name."""

import ctypes
import errno
import fcntl
import mmap
import os
import resource
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

_CHUNK_BYTES: Final = 8 * 1024 * 1024
_MAX_PATH_BYTES: Final = 1024
_PS_TIMEOUT_S: Final = 5.0
_MIN_PROCESS_BYTES: Final = 8_000_000
"""Python starts with more memory than this, so a smaller figure is in kilobytes."""


def boot_clock() -> int:
    """Return the id of a clock that goes on while the machine sleeps. On macOS, the monotonic one does."""
    return getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def path_to_reopen(descriptor: int) -> Path | None:
    """Return a path that opens a descriptor's file again, or None. With ``/dev/fd``, macOS shares the file position."""
    path = Path(f"/proc/self/fd/{descriptor}")
    try:
        path.open("rb").close()
    except OSError:
        return None
    return path


def copy_file(source: int, target: int) -> None:
    """Copy between two descriptors, without moving the source's position. Only Linux can do it in the kernel."""
    copied = 0
    with suppress(OSError):
        while sent := os.sendfile(target, source, copied, _CHUNK_BYTES):
            copied += sent
    while chunk := os.pread(source, _CHUNK_BYTES, copied):
        copied += os.write(target, chunk)


def move_to_memory(descriptor: int) -> None:
    """Replace a descriptor's file with an empty one in memory. Raise `OSError` if the system has no such files."""
    libc = ctypes.CDLL(None)  # conda's Python has no `os.memfd_create`.
    created = libc.memfd_create(b"document", 0) if hasattr(libc, "memfd_create") else -1
    if created < 0:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
    with open(created, "wb") as empty:
        os.dup2(empty.fileno(), descriptor, inheritable=False)


def real_path_of(descriptor: int, opened_as: Path) -> Path:
    """Return where an open file really is, in the file system's own spelling.

    Raises:
        FileNotFoundError: the system cannot tell, and `opened_as` no longer leads to that file.
    """
    with suppress(OSError):
        return Path(os.readlink(f"/proc/self/fd/{descriptor}"))
    if hasattr(fcntl, "F_GETPATH"):
        name = fcntl.fcntl(descriptor, fcntl.F_GETPATH, bytes(_MAX_PATH_BYTES))
        return Path(os.fsdecode(name.partition(b"\0")[0]))
    path = Path(os.path.realpath(opened_as))
    if not os.path.samestat(path.lstat(), os.fstat(descriptor)):
        raise FileNotFoundError(opened_as)
    return path


def limit_address_space(limit_bytes: int) -> bool:
    """Limit the memory of this process, and of each that it starts. Return whether the system enforces that."""
    try:
        resource.setrlimit(resource.RLIMIT_AS, (limit_bytes, limit_bytes))
    except AttributeError, ValueError, OSError:
        return False
    try:
        mmap.mmap(-1, limit_bytes, mmap.MAP_PRIVATE, mmap.PROT_READ).close()
    except OSError:
        return True
    return False


class MemoryGauge:
    """Measures this process. It keeps working after the process has lost its access to files."""

    def __init__(self) -> None:
        self._statm: int | None = None
        with suppress(OSError):
            self._statm = os.open("/proc/self/statm", os.O_RDONLY)
        self._first_peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss

    def resident_bytes(self) -> int:
        """Return the resident memory, or its peak where the system tells only that."""
        if self._statm is not None:
            return int(os.pread(self._statm, mmap.PAGESIZE, 0).split()[1]) * mmap.PAGESIZE
        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        if peak == self._first_peak:  # It may be the parent's, which a new process inherits.
            return 0
        return peak if self._first_peak >= _MIN_PROCESS_BYTES else peak * 1024


class Usage(NamedTuple):
    """What a process has used. `cpu` changes whenever it computes, and has no unit."""

    cpu: str
    resident_bytes: int


def group_usage(leader: int) -> list[Usage]:
    """Return the usage of a process group's leader and of the programs that it runs. It is empty if unknown."""
    with suppress(OSError):
        return _usage_from_proc(leader)
    with suppress(OSError, subprocess.SubprocessError):
        return _usage_from_ps(leader)
    return []


def _usage_from_proc(pid: int) -> list[Usage]:
    fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].decode().split()
    usage = [Usage(" ".join(fields[11:15]), int(fields[21]) * mmap.PAGESIZE)]
    with suppress(OSError):  # The program has just ended, or the kernel does not list children.
        for program in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            usage += _usage_from_proc(int(program))
    return usage


def _usage_from_ps(leader: int) -> list[Usage]:
    command = ["/bin/ps", "-A", "-o", "pgid=", "-o", "time=", "-o", "rss="]
    table = subprocess.run(command, capture_output=True, text=True, timeout=_PS_TIMEOUT_S, check=True).stdout  # noqa: S603
    rows = (line.split() for line in table.splitlines())
    return [Usage(row[1], int(row[2]) * 1024) for row in rows if row[0] == str(leader)]
