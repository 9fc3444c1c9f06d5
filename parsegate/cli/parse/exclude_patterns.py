"""Decides what ``--exclude`` leaves out, and warns of a pattern that seems to miss its target."""

from __future__ import annotations

import os
import sys
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

from parsegate.cli.formatting import pluralize
from parsegate.cli.tables import printable


class ExcludePatterns:
    """The patterns of one command. It remembers how they fit each path that it was asked about, for `warn`."""

    def __init__(self, patterns: Sequence[str]) -> None:
        self._patterns = list(dict.fromkeys(patterns))
        self._matched: set[str] = set()
        self._missed_by_case: dict[str, set[Path]] = defaultdict(set)
        self._has_unsearched_folder = False

    @property
    def unmatched(self) -> list[str]:
        """The patterns that have matched nothing so far."""
        return [pattern for pattern in self._patterns if pattern not in self._matched]

    def check_found(self, path: str, root: str) -> bool:
        """Return whether a pattern matches a path that was found in the folder `root`."""
        if not self._patterns:
            return False
        return self._check(path, [_Candidate(path, os.path.relpath(path, root), is_folder=os.path.isdir(path))])

    def check_argument(self, path: str) -> bool:
        """Return whether a pattern matches a path from the command line, or one of the folders that it spells."""
        typed = Path(os.path.normpath(path))
        candidates = [
            _Candidate(str(part), str(part), is_folder=part != typed or os.path.isdir(path))
            for part in (typed, *typed.parents)
            if part.name not in {"", ".."}
        ]
        return self._check(path, candidates)

    def note_hidden(self, path: str, root: str) -> None:
        """Count the matches of a path that is left out in any case. A pattern for it is no mistake."""
        self.check_found(path, root)
        self._has_unsearched_folder |= os.path.isdir(path)

    def warn(self, taken: Sequence[tuple[str, str]]) -> None:
        """Print the warnings on standard error. `taken` has each input's path and its name in messages."""
        for warning in self._warnings(taken):
            # Unlike click.echo, this keeps clear of a progress bar.
            print(printable(f"warning   {warning}"), file=sys.stderr, flush=True)

    def _warnings(self, taken: Sequence[tuple[str, str]]) -> Iterator[str]:
        if self.unmatched:
            patterns = ", ".join(f"'{pattern}'" for pattern in self.unmatched)
            caveat = " Excluded and hidden folders were not searched." if self._has_unsearched_folder else ""
            yield f"--exclude {patterns} left nothing out.{caveat}"
        for pattern, missed in self._missed_by_case.items():
            names = [name for path, name in taken if _is_within(path, missed)]
            if names:
                files = pluralize(len(names), "file")
                yield f"--exclude '{pattern}' misses {files} only by letter case, such as {names[0]}."

    def _check(self, path: str, candidates: Sequence[_Candidate]) -> bool:
        is_excluded = False
        for pattern in self._patterns:
            if any(candidate.matches(pattern) for candidate in candidates):
                is_excluded = True
                self._matched.add(pattern)
                self._has_unsearched_folder |= os.path.isdir(path)
            elif any(candidate.matches(pattern, ignore_case=True) for candidate in candidates):
                self._missed_by_case[pattern].add(Path(os.path.abspath(path)))
        return is_excluded


def describe_excluded(paths: Collection[str]) -> str:
    """Count what ``--exclude`` left out. A folder counts once, whatever it holds."""
    kinds = Counter("folder" if os.path.isdir(path) else "file" for path in paths)
    counts = " and ".join(pluralize(number, kind) for kind, number in sorted(kinds.items()))
    return f"Left out {counts} because of --exclude."


@dataclass(frozen=True, slots=True)
class _Candidate:
    """A path to match. A pattern that begins with a wildcard must match within `tail`, the last part of the path."""

    path: str
    tail: str
    is_folder: bool

    def matches(self, pattern: str, *, ignore_case: bool = False) -> bool:
        """Whether a pattern matches the path's end, or its absolute form. With a final slash, only a folder's."""

        def parts(path: str) -> list[str]:
            normal = unicodedata.normalize("NFC", path.lower() if ignore_case else path)
            return [part for part in normal.split("/") if part not in {"", "."}]

        wanted = parts(os.path.expanduser(pattern))
        if not wanted or (pattern.endswith("/") and not self.is_folder):
            return False
        if _matches(["**", *wanted], parts(self.tail)):
            return True
        if "*" in wanted[0]:
            return False
        return _matches(["**", *wanted], parts(self.path)) or _matches(wanted, parts(os.path.abspath(self.path)))


def _matches(pattern: Sequence[str], parts: Sequence[str]) -> bool:
    if not pattern or not parts:
        return not pattern and not parts
    if pattern[0] == "**":
        return _matches(pattern[1:], parts) or _matches(pattern, parts[1:]) or len(pattern) == 1
    return _matches_name(pattern[0], parts[0]) and _matches(pattern[1:], parts[1:])


def _matches_name(pattern: str, name: str) -> bool:
    """Whether a name matches, with the pattern's square brackets read as character classes or as themselves."""
    if fnmatchcase(name, pattern):
        return True
    return "[" in pattern and fnmatchcase(name, pattern.replace("[", "[[]"))


def _is_within(path: str, places: set[Path]) -> bool:
    """Whether a path is one of the absolute `places`, or lies below one."""
    absolute = Path(os.path.abspath(path))
    return not places.isdisjoint((absolute, *absolute.parents))
