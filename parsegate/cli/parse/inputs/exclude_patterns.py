"""Decides what ``--exclude`` leaves out, and reports a pattern that seems to miss its target or to go beyond it."""

import os
import re
import shlex
import sys
import unicodedata
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final

import click

from parsegate.cli.formatting import pluralize
from parsegate.cli.tables import printable

_SEPARATOR: Final = re.compile(r"[,|]")
_GROUP: Final = re.compile(r"[{(]([^{}(),|]*[,|][^{}()]*)[})]")
"""Such as ``{env,log}`` or ``(hr|legal)``."""


class ExcludePatterns:
    """The patterns of one command. It remembers which of them have matched, for `reject_lists` and `warn`."""

    def __init__(self, patterns: Sequence[str]) -> None:
        self._patterns = list(dict.fromkeys(patterns))
        self._matched: set[str] = set()
        self._parts = {pattern: _parts_of_list(pattern) for pattern in self._patterns}
        self._matched_parts: set[str] = set()
        self._has_unsearched_folder = False
        self._only_by_case: dict[str, str] = {}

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
        self._only_by_case.pop(path, None)
        self._has_unsearched_folder |= os.path.isdir(path)

    def reject_lists(self) -> None:
        """Raise `click.BadParameter` if a pattern such as ``hr,legal`` matched nothing, and one of its parts would."""
        for pattern in self.unmatched:
            parts = self._parts[pattern]
            if not self._matched_parts.isdisjoint(parts):
                flags = " ".join(f"--exclude {shlex.quote(part)}" for part in parts)
                problem = f"'{pattern}' matches nothing, because it is read as one pattern. Repeat the option: {flags}"
                raise click.BadParameter(printable(problem), param_hint="--exclude")

    def warn(self) -> None:
        """Name the patterns that matched nothing, and what matched only in another letter case, on standard error."""
        if self.unmatched:
            patterns = ", ".join(f"'{pattern}'" for pattern in self.unmatched)
            caveat = " Excluded and hidden folders were not searched." if self._has_unsearched_folder else ""
            _warn(f"--exclude {patterns} left nothing out.{caveat}")
        for path, pattern in self._only_by_case.items():
            _warn(f"{path}: It is left out, because --exclude '{pattern}' ignores letter case.")

    def _check(self, path: str, candidates: Sequence[_Candidate]) -> bool:
        def matches(pattern: str) -> bool:
            return any(candidate.matches(pattern) for candidate in candidates)

        def matches_as_typed(pattern: str) -> bool:
            return any(candidate.matches_with(pattern, ignore_case=False) for candidate in candidates)

        matching = []
        for pattern in self._patterns:
            if matches(pattern):
                matching.append(pattern)
                self._matched.add(pattern)
                self._has_unsearched_folder |= os.path.isdir(path)
            else:
                self._matched_parts.update(filter(matches, self._parts[pattern]))
        if matching and not any(map(matches_as_typed, matching)):
            self._only_by_case[path] = matching[0]
        return bool(matching)


def _warn(text: str) -> None:
    # Unlike click.echo, this keeps clear of a progress bar.
    print(printable(f"warning   {text}"), file=sys.stderr, flush=True)


def _parts_of_list(pattern: str) -> list[str]:
    """The patterns that ``hr,legal``, ``hr|legal`` or ``*.{env,log}`` was probably meant as. Any other has none."""
    if not _SEPARATOR.search(pattern):
        return []
    group = _GROUP.search(pattern)
    if group is None:
        parts = [part.strip() for part in _SEPARATOR.split(pattern)]
    else:
        before, after = pattern[: group.start()], pattern[group.end() :]
        choices = [before + choice.strip() + after for choice in _SEPARATOR.split(group[1])]
        parts = [part for choice in choices for part in _parts_of_list(choice) or [choice]]
    return list(dict.fromkeys(filter(None, parts)))


def is_excluded_below(patterns: Sequence[str], argument: str, working_directory: str, rest: str) -> bool:
    """Whether a run with these patterns leaves out the file at the path `rest` within the folder `argument`."""
    if not patterns:
        return False
    file = Path(rest)
    candidates = [
        _Candidate(os.path.join(argument, part), str(part), part != file, working_directory)
        for part in (file, *file.parents[:-1])
    ]
    return any(candidate.matches(pattern) for candidate in candidates for pattern in patterns)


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
    working_directory: str = ""

    def matches(self, pattern: str) -> bool:
        """Whether a pattern matches with or without regard to case. A class such as ``[!a-z]`` needs the first."""
        return self.matches_with(pattern, ignore_case=False) or self.matches_with(pattern, ignore_case=True)

    def matches_with(self, pattern: str, *, ignore_case: bool) -> bool:
        """Whether a pattern matches the path's end, or its absolute form. With a final slash, only a folder's."""

        def parts(path: str) -> list[str]:
            normal = unicodedata.normalize("NFC", path.casefold() if ignore_case else path)
            return [part for part in normal.split("/") if part not in {"", "."}]

        wanted = parts(os.path.expanduser(pattern))
        if not wanted or (pattern.endswith("/") and not self.is_folder):
            return False
        if _matches(["**", *wanted], parts(self.tail)):
            return True
        if "*" in wanted[0]:
            return False
        absolute = os.path.abspath(os.path.join(self.working_directory, self.path))
        return _matches(["**", *wanted], parts(self.path)) or _matches(wanted, parts(absolute))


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
