"""Chooses output names, so that no two inputs share one and no existing file is in the way."""

import itertools
import os
import posixpath
import re
import unicodedata
from collections import Counter
from collections.abc import Iterable, Iterator
from hashlib import sha256
from pathlib import Path, PurePosixPath
from typing import Final

FORMATS: Final = {
    "markdown": ".md",
    "text": ".txt",
    "json": ".json",
    "items": ".items.json",
    "metadata": ".metadata.json",
    "forms": ".forms.json",
}
"""The suffix of each result format."""
FILES_SUFFIX: Final = "_files"
"""The suffix of the folder for a result's images and other files."""
MAX_STEM_BYTES: Final = 220
"""File systems allow 255 bytes, which must also hold a number and a suffix."""
_SUFFIXES: Final = (*FORMATS.values(), FILES_SUFFIX)
_UNSAFE: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\\\ud800-\udfff]|^\.")


def may_name_result(path: str) -> bool:
    """Whether a run could have written a file at this path within an output folder."""
    return path.endswith(tuple(FORMATS.values())) or f"{FILES_SUFFIX}/" in path


class Namer:
    """Gives out names. A name reserves the paths of all formats, so that one can be added later.

    Names are compared without case and Unicode form, since results get copied to file systems that ignore both.

    Args:
        taken: the names that earlier runs gave out.
        labels: those of the inputs that need a name.
    """

    def __init__(self, folder: Path, taken: Iterable[str], labels: Iterable[str]) -> None:
        self._folder, self._taken = folder, set(map(fold, taken))
        self._wanted = Counter(fold(next(_candidates(label))) for label in labels)
        self._folders = {
            str(parent) for name in (*self._taken, *self._wanted) for parent in PurePosixPath(name).parents
        }

    def name(self, label: str) -> str:
        """Return the first free name of ``report``, ``report.pdf``, ``report.pdf-2`` and so on."""
        candidates = _candidates(label)
        if self._wanted[fold(next(_candidates(label)))] > 1:
            next(candidates)  # none of the rivals gets the short name, so that each shows its extension
        name = next(filter(self._is_free, candidates))
        self._taken.add(fold(name))
        return name

    def _is_free(self, name: str) -> bool:
        paths = [fold(name) + suffix for suffix in _SUFFIXES]
        owners = {path.removesuffix(suffix) for path in paths for suffix in _SUFFIXES if path.endswith(suffix)}
        return (
            self._taken.isdisjoint(owners)
            and self._folders.isdisjoint(paths)
            and not any(os.path.lexists(self._folder / (name + suffix)) for suffix in _SUFFIXES)
        )


def _candidates(label: str) -> Iterator[str]:
    *folders, filename = label.split("/")
    short, full = (
        "/".join([*(_clean(folder, 255) for folder in folders), _clean(stem, MAX_STEM_BYTES)])
        for stem in (posixpath.splitext(filename)[0], filename)
    )
    return itertools.chain((short, full), (f"{full}-{number}" for number in itertools.count(2)))


def _clean(part: str, max_bytes: int) -> str:
    """Make one path segment visible, printable, valid UTF-8 and short enough."""
    encoded = (_UNSAFE.sub("_", part) or "_").encode()
    if len(encoded) <= max_bytes:
        return encoded.decode()
    return f"{encoded[: max_bytes - 9].decode(errors='ignore')}-{sha256(encoded).hexdigest()[:8]}"


def fold(name: str) -> str:
    """A name without its case and Unicode form."""
    return unicodedata.normalize("NFC", name.casefold())
