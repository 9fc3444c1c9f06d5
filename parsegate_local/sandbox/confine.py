"""Confines the calling process, as far as the system allows."""

import ctypes
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from parsegate_local.sandbox import landlock, seccomp
from parsegate_local.sandbox.imports import check_readable, code_samples, remember_modules
from parsegate_local.sandbox.readable import listed_folders, readable_paths

_PR_SET_NO_NEW_PRIVS: Final = 38
_WITHOUT_LANDLOCK: Final = "files are not protected"
_WITHOUT_SECCOMP: Final = "the network and other processes are not protected"


def confine(folder: Path, private: Sequence[Path]) -> list[str]:
    """Give up all that parsing does not need, for good. Call this before the first thread starts.

    Args:
        folder: the only one that stays writable.
        private: paths that must not be readable, wherever they are.

    Returns:
        What is missing, in words. Nothing if the confinement is full.

    Raises:
        BadSetting: once confined, this process cannot read its own code.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    if not hasattr(libc, "prctl") or libc.prctl(*map(ctypes.c_ulong, (_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))):
        return [f"{_WITHOUT_LANDLOCK} (no Landlock)", f"{_WITHOUT_SECCOMP} (no seccomp)"]
    remember_modules()
    readable = readable_paths(private)
    samples = code_samples()
    missing = []
    try:
        landlock.restrict(libc, readable, listed_folders(), folder)
    except OSError as error:
        missing.append(f"{_WITHOUT_LANDLOCK} (Landlock: {error.strerror})")
    try:
        seccomp.restrict(libc)
    except OSError as error:
        missing.append(f"{_WITHOUT_SECCOMP} (seccomp: {error.strerror})")
    check_readable(samples)
    return missing
