"""Gives an open PDF a path that ends in ``.pdf``, which liteparse needs.

A confined child cannot open its document again, so it makes a copy. That takes as long as reading several pages, so
the copy serves every batch of the document, and the tasks that follow at once.
"""

import os
import shutil
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory, gettempdir
from typing import BinaryIO, Final

from domain.errors import StoreUnavailable
from domain.system import copy_file, move_to_memory, path_to_reopen

_copies: Final[dict[tuple[int, ...], Path]] = {}
_held: Final = ExitStack()


def name_pdf(content: BinaryIO, stack: ExitStack) -> Path:
    """Return a path with the same content. It is valid until `stack` closes.

    Raises:
        StoreUnavailable: there is no room for the copy.
    """
    try:
        return _name(content, stack)
    except OSError as error:
        raise StoreUnavailable(f"the local parser cannot write to {gettempdir()}: {error.strerror}") from error


def discard_copies(unless_of: int | None = None) -> None:
    """Delete the copy that was kept, unless it is of the file with this descriptor."""
    if unless_of is None or _identity(unless_of) not in _copies:
        _copies.clear()
        _held.close()


def _name(content: BinaryIO, stack: ExitStack) -> Path:
    try:
        descriptor = content.fileno()
    except OSError:  # It is in memory.
        return _copy(partial(_write, content), stack)
    if (link := _make_link(descriptor, stack)) is not None:
        return link
    identity = _identity(descriptor)
    if identity not in _copies:
        discard_copies()
        _held.callback(os.close, os.dup(descriptor))  # While the file is open, no other one can get its inode.
        _copies[identity] = _copy(partial(copy_file, descriptor), _held)
    return _copies[identity]


def _identity(descriptor: int) -> tuple[int, ...]:
    status = os.fstat(descriptor)
    return status.st_dev, status.st_ino, status.st_size, status.st_ctime_ns


def _new_path(stack: ExitStack) -> Path:
    return Path(stack.enter_context(TemporaryDirectory(prefix="parsegate-")), "document.pdf")


def _make_link(descriptor: int, stack: ExitStack) -> Path | None:
    """Return a symbolic link to an open file, or None if the system or the temporary folder's mount allows none."""
    target = path_to_reopen(descriptor)
    if target is None:
        return None
    link = _new_path(stack)
    try:
        link.symlink_to(target)
    except OSError:
        return None
    return link


def _write(content: BinaryIO, descriptor: int) -> None:
    content.seek(0)
    with open(descriptor, "wb", closefd=False) as copy:
        shutil.copyfileobj(content, copy)


def _copy(write: Callable[[int], None], stack: ExitStack) -> Path:
    """Write a temporary file. If possible its path is only a link, so that a crash leaves no document behind."""
    path = _new_path(stack)
    file = stack.enter_context(path.open("wb"))
    if (link := _make_link(file.fileno(), stack)) is None:
        write(file.fileno())
        return path
    path.unlink()
    try:
        write(file.fileno())
    except OSError:  # The folder is full.
        move_to_memory(file.fileno())
        write(file.fileno())
    return link
