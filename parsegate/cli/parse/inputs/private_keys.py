"""Checks a command's files for private keys."""

import os
from collections.abc import Callable
from typing import BinaryIO

from parsegate.cli.tables import printable
from parsegate_local.file_types.non_documents import has_private_key
from parsegate_local.file_types.private_keys import detect_private_key


def is_private_key(path: str) -> bool:
    """Whether a file's content is a private key. False if it cannot be read."""
    return _check(path, detect_private_key)


def holds_key(path: str) -> bool:
    """Whether a file is a private key, or text that holds one. False if it cannot be read."""
    return _check(path, has_private_key)


def _check(path: str, detect: Callable[[BinaryIO], bool]) -> bool:
    if not os.path.isfile(path):
        return False  # Reading a pipe would empty it.
    try:
        with open(path, "rb") as content:
            return detect(content)
    except OSError:
        return False


def key_warning(name: str) -> str:
    """Return the warning about a key that the command line names."""
    return (
        f"warning   {printable(name)}: It is a private key. "
        "It is uploaded only if it is the only input, with --mode real. Otherwise it stays local."
    )
