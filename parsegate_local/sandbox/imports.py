"""Prepares for the imports that a child makes after it is confined."""

from __future__ import annotations

import importlib.util
import os
import struct
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

_PACKAGE: Final = Path(__file__).parents[1]
_READERS: Final = ("liteparse", "pypdfium2", "PIL")
"""They stand for the other libraries, which some installers do not compile."""
_BYTECODE_HEADER: Final = struct.Struct("<4xII")
"""The flags, and the time at which the source was changed (PEP 552)."""
_IMPORT_ALL: Final = """
import contextlib, importlib, pkgutil, parsegate_local, PIL.Image
PIL.Image.init()
for module in pkgutil.walk_packages(parsegate_local.__path__, "parsegate_local."):
    with contextlib.suppress(ImportError):
        importlib.import_module(module.name)
"""


def prepare_imports() -> None:
    """Do what an import needs more than reading for.

    A confined child can store no bytecode, so in a new installation every child would compile the readers again.
    It also cannot list a folder on `sys.path` that holds private files, but Python remembers each one's entries.
    """
    sources = [str(path) for path in _PACKAGE.rglob("*.py")]
    sources += [spec.origin for spec in map(importlib.util.find_spec, _READERS) if spec and spec.origin]
    if any(map(_needs_compiling, sources)):
        subprocess.run([sys.executable, "-P", "-c", _IMPORT_ALL], stderr=subprocess.DEVNULL, check=False)  # noqa: S603
    importlib.util.find_spec("a_module_that_no_folder_has")


def _needs_compiling(source: str) -> bool:
    """Whether a module's bytecode is missing or outdated, and can be stored."""
    bytecode = importlib.util.cache_from_source(source)
    with suppress(OSError, struct.error), open(bytecode, "rb") as file:
        is_by_hash, changed_at = _BYTECODE_HEADER.unpack(file.read(_BYTECODE_HEADER.size))
        if is_by_hash or changed_at == int(os.stat(source).st_mtime):
            return False
    cache = os.path.dirname(bytecode)
    return os.access(cache if os.path.exists(cache) else os.path.dirname(cache), os.W_OK)
