"""Chooses the files that a confined child may read and run: programs, libraries, fonts and language data."""

import mimetypes
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import domain
import parsegate_local
from parsegate_local.pdf.tessdata import find_program, installed_languages

_SYSTEM: Final = (
    "/bin /lib /lib64 /usr/bin /usr/lib /usr/lib64 /usr/libexec /usr/share "
    "/usr/local/bin /usr/local/lib /usr/local/lib64 /usr/local/share "
    "/nix/store /gnu/store /home/linuxbrew/.linuxbrew/Cellar "
    "/etc/ld.so.cache /etc/localtime /etc/fonts /dev/urandom /proc/cpuinfo /sys/devices/system/cpu"
)
_PACKAGE_FOLDERS: Final = frozenset({"site-packages", "dist-packages"})


def readable_paths(private: Sequence[Path]) -> list[Path]:
    """Return the files and folders to allow. None of them is or contains a `private` path."""
    wanted = [*map(Path, _SYSTEM.split()), *map(Path, mimetypes.knownfiles), *_python(), *_ocr()]
    for folder in filter(None, os.environ.get("LD_LIBRARY_PATH", "").split(os.pathsep)):
        wanted += (path for path in _entries(Path(folder)) if ".so" in path.suffixes)
    excluded = set(map(_resolve, private))
    return [part for path in set(map(_resolve, wanted)) for part in _without(path, excluded)]


def listed_folders() -> list[Path]:
    """Return the folders whose names must be visible, even if they hold private files."""
    languages = installed_languages()
    return [languages.folder] if languages.available else []


def _python() -> Iterator[Path]:
    yield Path(sys.executable)
    yield from map(Path, (*domain.__path__, *parsegate_local.__path__))
    libraries = [Path(prefix, name) for prefix in (sys.prefix, sys.base_prefix) for name in ("lib", sys.platlibdir)]
    yield from libraries
    for entry in _import_paths():
        if entry.name in _PACKAGE_FOLDERS or os.path.isfile(entry) or any(map(entry.is_relative_to, libraries)):
            yield entry
        else:  # It may be a checkout or a home folder, with anything beside the code.
            yield from filter(_is_code, _entries(entry))


def _import_paths() -> set[Path]:
    """Python's path, and the real folders of packages that were installed as symbolic links, as uv can do."""
    entries = set(map(Path, sys.path))
    installed = (path for entry in entries for path in _entries(entry) if path.suffix == ".dist-info")
    return entries | {_resolve(path / "METADATA").parent.parent for path in installed}


def _is_code(path: Path) -> bool:
    if path.suffix in {".py", ".so", ".libs", ".dist-info"} or path.name == "__pycache__":
        return True
    return os.path.exists(path / "__init__.py")


def _ocr() -> Iterator[Path]:
    if (program := find_program()) is not None:
        path = _resolve(Path(program))
        yield path
        if path.parent.name == "bin":
            yield path.parent.with_name("lib")
    for folder in listed_folders():
        yield folder
        yield from folder.glob("*.traineddata")  # They may be links.


def _without(path: Path, excluded: set[Path]) -> Iterator[Path]:
    """Yield the largest parts of `path` that hold nothing excluded. Landlock has no rule that denies."""
    if not any(other.is_relative_to(path) for other in excluded):
        yield path
    elif path not in excluded:
        for entry in _entries(path):
            if not os.path.islink(entry):
                yield from _without(entry, excluded)


def _entries(folder: Path) -> list[Path]:
    with suppress(OSError):
        return list(folder.iterdir())
    return []


def _resolve(path: Path) -> Path:
    return Path(os.path.realpath(path))
