"""Where the runs into an output folder found their inputs: the folders that they named, and the links on the way."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Mapping
from typing import Any


class InputPlaces:
    """A part of the output folder's record. All paths are absolute.

    Args:
        run: executes a statement with its values, and returns the rows.
    """

    def __init__(self, run: Callable[..., list[Any]]) -> None:
        self._run = run

    def folders(self) -> dict[str, set[str]]:
        """Map each folder that a run named to the known folders of that name which existed then, itself included."""
        folders: dict[str, set[str]] = {}
        for path, namesake in self._run("SELECT path, namesake FROM named_folders"):
            folders.setdefault(os.fsdecode(path), set()).add(os.fsdecode(namesake))
        return folders

    def add_folders(self, paths: Collection[str]) -> None:
        existing: dict[str, list[str]] = {}
        for path in filter(os.path.isdir, {*self.folders(), *paths}):
            existing.setdefault(os.path.basename(path), []).append(path)
        for path in paths:
            for namesake in existing.get(os.path.basename(path), ()):
                self._run("INSERT OR IGNORE INTO named_folders VALUES (?, ?)", os.fsencode(path), os.fsencode(namesake))

    def linked_paths(self) -> dict[str, str]:
        """Map the source of each input that was last found through a link to a folder to its path through that."""
        rows = self._run("SELECT source, path FROM linked_paths")
        return {os.fsdecode(source): os.fsdecode(path) for source, path in rows}

    def set_paths(self, paths: Mapping[str, str]) -> None:
        """Record the path at which each source was found."""
        linked = self.linked_paths()
        for source, path in paths.items():
            if path == linked.get(source, source):
                continue
            if path == source:
                self._run("DELETE FROM linked_paths WHERE source = ?", os.fsencode(source))
            else:
                self._run("INSERT OR REPLACE INTO linked_paths VALUES (?, ?)", os.fsencode(source), os.fsencode(path))
