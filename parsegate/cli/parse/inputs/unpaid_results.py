"""Finds the inputs that an earlier run wrote without the provider. They may have the text of a private file."""

import os
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from domain.errors import StoreUnavailable
from parsegate.cli.formatting import pluralize
from parsegate.cli.local_memory.files import Spelling
from parsegate.cli.local_memory.notes import shorten
from parsegate.cli.parse.record.manifest import STATE_FOLDER, Manifest, read_unpaid_files
from parsegate.cli.parse.results.file_names import may_name_result

UNPAID_RESULT: Final = "It is a result that LlamaParse did not make, so it may have the text of a private file."


class UnpaidResults:
    """Looks files up in the records of the output folders above them. It reads each record once.

    Args:
        own: the run's own record, which it has locked.
    """

    def __init__(self, own: Manifest | None = None) -> None:
        self._own = own
        self._spelling = Spelling()
        self._output_folders: dict[str, tuple[str, ...]] = {}
        self._records: dict[str, set[str] | StoreUnavailable] = {}
        self._found: dict[str, list[str]] = defaultdict(list)

    def includes(self, path: str) -> bool:
        """Whether a file is an unpaid result, or a link to one.

        Raises:
            StoreUnavailable: it could be a result in a folder whose record is busy or unreadable.
        """
        for spelling in self._spelling.paths_of(path):
            for folder in self._at_or_above(os.path.dirname(spelling)):
                rest = spelling.removeprefix(folder).lstrip("/")
                if may_name_result(rest) and self._is_listed(folder, rest):
                    self._found[folder].append(path)
                    return True
        return False

    def describe(self) -> Iterator[str]:
        """Yield a note for each output folder in which `includes` has found results."""
        for folder, paths in self._found.items():
            if len(paths) == 1:
                yield f"Left out {paths[0]}. {UNPAID_RESULT}"
            else:
                yield (
                    f"Left out {pluralize(len(paths), 'result')} in {shorten(folder)} that LlamaParse did not make, "
                    f"such as {paths[0]}. They may have the text of private files."
                )

    def _at_or_above(self, folder: str) -> tuple[str, ...]:
        """The output folders among an absolute folder and its parents."""
        if folder not in self._output_folders:
            parent = os.path.dirname(folder)
            further_up = () if parent == folder else self._at_or_above(parent)
            is_output = os.path.isdir(os.path.join(folder, STATE_FOLDER))
            self._output_folders[folder] = (folder, *further_up) if is_output else further_up
        return self._output_folders[folder]

    def _is_listed(self, folder: str, path: str) -> bool:
        if self._own is not None and folder == str(self._own.folder) and not self._own.was_written(path):
            return False  # With results beside their files, this spares each run the reading of all entries.
        if folder not in self._records:
            self._records[folder] = self._read(Path(folder).resolve())
        record = self._records[folder]
        if isinstance(record, StoreUnavailable):
            raise StoreUnavailable(f"It is not uploaded, because it may be the result of a private file. {record}")
        return path in record

    def _read(self, folder: Path) -> set[str] | StoreUnavailable:
        if self._own is not None and folder == self._own.folder:
            return self._own.unpaid_files()
        try:
            return read_unpaid_files(folder)
        except StoreUnavailable as error:
            return error
