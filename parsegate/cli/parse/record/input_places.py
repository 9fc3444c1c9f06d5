"""Where the runs into an output folder found their inputs: the named folders, the links on the way, and the labels."""

import os
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class RecordedFolder:
    """A folder that a run named. Two were in use side by side if their times overlap.

    Args:
        since_ns: when a run first named it, or found that it had returned.
        vacated_ns: when a run found it missing or empty, if it still is.
        moved_to: the folder that has its files since then.
    """

    path: str
    since_ns: int
    vacated_ns: int | None = None
    moved_to: str | None = None


class InputPlaces:
    """A part of the output folder's record. All paths are absolute.

    Args:
        run: executes a statement with its values, and returns the rows.
    """

    def __init__(self, run: Callable[..., list[Any]]) -> None:
        self._run = run

    def folders(self) -> dict[str, RecordedFolder]:
        folders = (
            RecordedFolder(os.fsdecode(path), since_ns, vacated_ns, moved_to and os.fsdecode(moved_to))
            for path, since_ns, vacated_ns, moved_to in self._run("SELECT * FROM folders")
        )
        return {folder.path: folder for folder in folders}

    def save_folder(self, folder: RecordedFolder) -> None:
        moved_to = folder.moved_to and os.fsencode(folder.moved_to)
        row = os.fsencode(folder.path), folder.since_ns, folder.vacated_ns, moved_to
        self._run("INSERT OR REPLACE INTO folders VALUES (?, ?, ?, ?)", *row)

    def labels(self) -> dict[str, set[str]]:
        """Map the source of each input that was once kept local by choice to the labels that it had."""
        labels = defaultdict(set)
        for source, label in self._run("SELECT source, label FROM labels"):
            labels[os.fsdecode(source)].add(os.fsdecode(label))
        return dict(labels)

    def add_label(self, source: str, label: str) -> None:
        self._run("INSERT OR IGNORE INTO labels VALUES (?, ?)", os.fsencode(source), os.fsencode(label))

    def forget_labels(self, source: str) -> None:
        self._run("DELETE FROM labels WHERE source = ?", os.fsencode(source))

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
