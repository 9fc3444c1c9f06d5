"""The changes to an output folder that ``parse --json`` has not printed yet."""

import os
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any


@dataclass(slots=True)
class Change:
    """The files of one result that were written or removed. `is_new` means that it had none before."""

    source: str
    is_new: bool
    paths: list[str] = field(default_factory=list)


class UnreportedChanges:
    """Outlives a run that is killed or lacks ``--json``, so that the next one with it prints those changes too.

    Args:
        run: executes a statement with its values, and returns the rows.
    """

    def __init__(self, run: Callable[..., list[Any]]) -> None:
        self._run = run

    def start_recording(self) -> None:
        """Record changes from now on, in every run."""
        self._run("INSERT OR IGNORE INTO features VALUES ('changes')")

    def add(self, name: str, source: str, paths: Iterable[str], *, is_new: bool = False) -> None:
        """Record files before they are written or removed."""
        if not self._run("SELECT 1 FROM features WHERE name = 'changes'"):
            return
        for path in paths:
            self._run("INSERT OR IGNORE INTO changes VALUES (?, ?, ?, ?)", name, path, os.fsencode(source), is_new)

    def by_name(self) -> dict[str, Change]:
        changes: dict[str, Change] = {}
        for name, path, source, is_new in self._run("SELECT name, path, source, is_new FROM changes ORDER BY rowid"):
            changes.setdefault(name, Change(os.fsdecode(source), bool(is_new))).paths.append(path)
        return changes

    def clear(self) -> None:
        self._run("DELETE FROM changes")
