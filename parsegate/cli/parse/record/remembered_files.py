"""The lists of files that stay local, in an output folder's record."""

import os
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Literal, Protocol

Table = Literal["local_only", "local_guesses", "tag_guesses"]


@dataclass(slots=True)
class RememberedFile:
    """A path in a list. `content` is the last that was added for it, and is empty if that is unknown or was bought."""

    source: str
    content: str
    labels: set[str]


class FileList(Protocol):
    """Remembered files, for finding out where they have gone."""

    def paths(self) -> set[str]: ...

    def at(self, sources: Iterable[str]) -> list[RememberedFile]: ...


class RememberedFiles:
    """The files that one table of the record lists, by `Input.source`, `Input.label` and content.

    Args:
        run: executes a statement with its values, and returns the rows.
    """

    def __init__(self, table: Table, run: Callable[..., list[Any]]) -> None:
        self._table = table
        self._run_statement = run

    def add(self, source: str, label: str, content: str) -> None:
        self._run("INSERT OR IGNORE INTO {} VALUES (?, ?, ?)", os.fsencode(source), os.fsencode(label), content)

    def is_empty(self) -> bool:
        return not self._run("SELECT 1 FROM {} LIMIT 1")

    def has(self, source: str, content: str = "") -> bool:
        """Whether an input is one of the files, or a copy or a later version of one."""
        return bool(self._run("SELECT 1 FROM {} WHERE source = ? OR content = ?", os.fsencode(source), content or None))

    def forget(self, source: str, content: str) -> None:
        """Forget an input's path and this content. Its other versions, and the paths of its copies, stay."""
        self._run("UPDATE OR REPLACE {} SET source = X'', label = X'' WHERE source = ?", os.fsencode(source))
        self._run("UPDATE OR REPLACE {} SET content = '' WHERE content = ?", content)

    def paths(self) -> set[str]:
        sources = (os.fsdecode(source) for (source,) in self._run("SELECT DISTINCT source FROM {}"))
        return {source for source in sources if os.path.isabs(source)}

    def contents(self) -> set[str]:
        return {content for (content,) in self._run("SELECT DISTINCT content FROM {}")}

    def at(self, sources: Iterable[str]) -> list[RememberedFile]:
        """Describe some of the `paths`."""
        files = []
        for source in sources:
            rows = self._run("SELECT label, content FROM {} WHERE source = ? ORDER BY rowid", os.fsencode(source))
            files.append(RememberedFile(source, rows[-1][1], {os.fsdecode(label) for label, _ in rows}))
        return files

    def _run(self, template: str, *values: object) -> list[Any]:
        return self._run_statement(template.format(self._table), *values)


class GoneFiles:
    """The remembered files that a run has found gone, so that each makes other files stay local only once."""

    def __init__(self, run: Callable[..., list[Any]]) -> None:
        self._run = run

    def all(self) -> dict[str, int | None]:
        """Map each source to the time at which a run noticed that, or to None once the search for it has ended."""
        return {os.fsdecode(source): noticed_ns for source, noticed_ns in self._run("SELECT * FROM gone_files")}

    def save(self, source: str, noticed_ns: int | None) -> None:
        self._run("INSERT OR REPLACE INTO gone_files VALUES (?, ?)", os.fsencode(source), noticed_ns)

    def remove(self, source: str) -> None:
        self._run("DELETE FROM gone_files WHERE source = ?", os.fsencode(source))
