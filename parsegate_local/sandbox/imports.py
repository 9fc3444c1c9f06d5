"""Prepares for the imports that a child makes after it is confined."""

import compileall
import importlib.util
import os
import struct
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

from domain.errors import BadSetting

_PACKAGE: Final = Path(__file__).parents[1]
_LIBRARIES: Final = ("liteparse", "pypdfium2", "PIL")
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


def store_bytecode() -> None:
    """Compile the readers if they are new. A confined child cannot store bytecode, so each would do that again."""
    for source in filter(_needs_compiling, map(str, _PACKAGE.rglob("*.py"))):
        compileall.compile_file(source, quiet=2)
    if any(map(_needs_compiling, _sources(*_LIBRARIES))):
        subprocess.run([sys.executable, "-P", "-c", _IMPORT_ALL], stderr=subprocess.DEVNULL, check=False)  # noqa: S603


def remember_modules() -> None:
    """Have Python list each folder on `sys.path`. A confined child cannot list one that holds private files."""
    importlib.util.find_spec("a_module_that_no_folder_has")


def code_samples() -> list[str]:
    """Return a file of Parsegate's, of its libraries and of Python's own. Each may be on another file system."""
    return _sources("parsegate_local", "domain", *_LIBRARIES, "json")


def check_readable(sources: list[str]) -> None:
    """Raise `BadSetting` if the sandbox denies one of these files. Otherwise every late import would fail."""
    for source in sources:
        try:
            os.close(os.open(source, os.O_RDONLY))
        except PermissionError:
            raise BadSetting(
                f"its sandbox (Landlock) denies its own code, {source}. Install Parsegate and Python on a local "
                "Linux file system (in WSL, in your home folder instead of /mnt/c), or set PARSEGATE_SANDBOX=off."
            ) from None


def _sources(*packages: str) -> list[str]:
    """Return the first file of each installed package. One in a ZIP archive has none."""
    origins = [spec.origin for spec in map(importlib.util.find_spec, packages) if spec and spec.origin]
    return list(filter(os.path.isfile, origins))


def _needs_compiling(source: str) -> bool:
    """Whether a module's bytecode is missing or outdated, and can be stored."""
    bytecode = importlib.util.cache_from_source(source)
    with suppress(OSError, struct.error), open(bytecode, "rb") as file:
        is_by_hash, changed_at = _BYTECODE_HEADER.unpack(file.read(_BYTECODE_HEADER.size))
        if is_by_hash or changed_at == int(os.stat(source).st_mtime):
            return False
    cache = os.path.dirname(bytecode)
    return os.access(cache if os.path.exists(cache) else os.path.dirname(cache), os.W_OK)
