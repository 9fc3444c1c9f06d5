"""A list of files in an output folder's record, which knows each of them again after an edit, a copy or a move."""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Callable
from functools import cached_property
from typing import Any, Literal

Table = Literal["local_only", "local_choices"]


class RememberedFiles:
    """The files that one table of the record lists, by `Input.source`, `Input.label` and content.

    Args:
        run: executes a statement with its values, and returns the rows.
        was_copied_with: see `Manifest`.
    """

    def __init__(
        self, table: Table, run: Callable[..., list[Any]], was_copied_with: Callable[[str, str], bool]
    ) -> None:
        self._table = table
        self._run_statement = run
        self._was_copied_with = was_copied_with

    def add(self, source: str, label: str, content: str) -> None:
        self._run("INSERT OR IGNORE INTO {} VALUES (?, ?, ?)", os.fsencode(source), os.fsencode(label), content)

    def is_empty(self) -> bool:
        return not self._run("SELECT 1 FROM {} LIMIT 1")

    def covers(self, source: str, label: str, content: str) -> bool:
        """Whether an input is one of the files, or a copy, a later version or a moved version of one."""
        if self._run("SELECT 1 FROM {} WHERE source = ? OR content = ?", os.fsencode(source), content or None):
            return True
        return bool(self._earlier_places(source, label))

    def forget(self, source: str, label: str, content: str) -> None:
        """Forget an input's path and this content. Its other versions, and the paths of its copies, stay."""
        for path in (source, *self._earlier_places(source, label)):
            self._run("UPDATE OR REPLACE {} SET source = X'', label = X'' WHERE source = ?", os.fsencode(path))
        self._run("UPDATE OR REPLACE {} SET content = '' WHERE content = ?", content)

    def paths(self) -> list[str]:
        sources = (os.fsdecode(source) for (source,) in self._run("SELECT DISTINCT source FROM {}"))
        return [source for source in sources if os.path.isabs(source)]

    def _earlier_places(self, source: str, label: str) -> list[str]:
        namesakes = self._by_name.get(os.path.basename(label), ())
        return [old for old, old_label in namesakes if self._has_moved(old, old_label, source, label)]

    @cached_property
    def _by_name(self) -> dict[str, list[tuple[str, str]]]:
        """The source and first label of the files that earlier runs added, by their file name."""
        files = defaultdict(list)
        for row in self._run("SELECT DISTINCT source, label FROM {}"):
            source, label = map(os.fsdecode, row)
            if os.path.isabs(source):
                files[os.path.basename(source)].append((source, label))
        return files

    def _has_moved(self, old_source: str, old_label: str, source: str, label: str) -> bool:
        """Whether an input may be a recorded file in its new place.

        A label depends on the folder that a run names, so any end of the file's old path may be its label now.
        """
        if label == old_label and not os.path.exists(old_source):
            return True
        if label != old_label and not old_source.endswith(f"/{label}"):
            return False
        return not os.path.exists(os.path.dirname(old_source)) or self._was_copied_with(old_source, source)

    def _run(self, template: str, *values: object) -> list[Any]:
        return self._run_statement(template.format(self._table), *values)
