"""Keeps new files local when a file that had to stay local has gone, because each may be that file, moved and edited.

A name does not show where such a file went: about a quarter of them are renamed too. A file that stays local only by
this guess passes it on to its namesakes alone, or else the guess would spread with every reorganization.

An edited file stays local only if no other input has the gone file's name, since that may have been moved over it.
"""

import os
import time
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from functools import cached_property

from parsegate.cli.local_memory.log import Place
from parsegate.cli.parse.drive.comparison import Comparison
from parsegate.cli.parse.drive.named_folders import folders_above
from parsegate.cli.parse.drive.successors import Successors, bare_name
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.record.remembered_files import FileList, RememberedFile, RememberedFiles


@dataclass(frozen=True, slots=True)
class _Search:
    """Which of the inputs whose content was never parsed may be a gone file.

    The run that notices its absence may see only a part of its folder. Later runs then go on among the files that
    existed at that time, until one has seen them all.

    Args:
        name: limits the search to namesakes. Without it, the search is among the new files.
        is_for_choice: the gone file had a choice of local mode, so an input that has one too needs no guess.
        is_for_tag: the gone file had the tag, or may have been one that had.
        noticed_ns: when an earlier run noticed the absence.
        folder: limits such a later search to the gone file's folder, if that exists.
    """

    name: str | None
    is_for_choice: bool
    is_for_tag: bool
    noticed_ns: int | None = None
    folder: str | None = None

    def covers(self, item: Input) -> bool:
        if self.noticed_ns is None:
            return True
        if self.folder is not None and self.folder not in folders_above(os.path.abspath(item.location)):
            return False
        try:
            return os.stat(item.location).st_ctime_ns <= self.noticed_ns
        except OSError:
            return True


class LocalGuesses:
    """The inputs of one run that stay local by this guess."""

    def __init__(self, manifest: Manifest, drive: Comparison, chosen: FileList, gone_places: Collection[Place]) -> None:
        self._chosen = chosen
        self._gone_places = gone_places
        self._manifest = manifest
        self._record = manifest.local_guesses
        self._drive = drive
        self._noticed = manifest.gone_files.all()
        self._progress: dict[str, int | None] = {}
        self._now_ns = time.time_ns()

    def find(self, tagged: Collection[Input], chosen: Collection[Input]) -> list[Input]:
        """Return the untagged inputs for which this run or an earlier one guessed, and record them."""
        drive = self._drive
        for source in self._noticed.keys() & drive.named.paths.keys():
            self._manifest.gone_files.remove(source)  # It has returned, and may go again.
        suspects: set[Input] = set()
        tag_suspects: set[Input] = set()
        for search in set(self._searches()):
            candidates = self._never_parsed if search.name is None else self._namesakes.with_bare_name(search.name)
            unprotected = (item for item in candidates if not (search.is_for_choice and item in chosen))
            found = set(filter(search.covers, unprotected))
            suspects |= found
            if search.is_for_tag:
                tag_suspects |= found
        self._add(self._manifest.tag_guesses, tag_suspects, tagged)
        guessed = self._add(self._record, suspects, tagged)
        # This comes last, so that the run after a kill guesses again.
        for source, noticed_ns in self._progress.items():
            self._manifest.gone_files.save(source, noticed_ns)
        return guessed

    @cached_property
    def _never_parsed(self) -> list[Input]:
        return self._drive.never_parsed()

    @cached_property
    def _namesakes(self) -> Successors:
        return self._drive.among([*self._never_parsed, *self._drive.edited_with_unique_name()])

    def _add(self, record: RememberedFiles, suspects: Collection[Input], tagged: Collection[Input]) -> list[Input]:
        """Record and return the untagged suspects, the inputs that the record has, and the copies of all."""
        if not suspects and record.is_empty():
            return []
        inputs, contents = self._drive.inputs, self._drive.contents
        paths = record.paths()
        known = {item for item in inputs if item in suspects or item.source in paths}
        known_contents = record.contents() | {contents[item] for item in known if item in contents}
        with_copies = (item for item in inputs if item in known or contents.get(item) in known_contents)
        guessed = [item for item in with_copies if item not in tagged]
        for item in guessed:
            record.add(item.source, item.label, contents.get(item, ""))
        return guessed

    def _may_be_tagged(self, file: RememberedFile, files: FileList) -> bool:
        if files is self._record:
            return self._manifest.tag_guesses.has(file.source)
        return files is self._manifest.local_only

    def _searches(self) -> Iterator[_Search]:
        """A run that could read nothing, as when the drive is not mounted, leaves the search to the next."""
        if not self._drive.contents:
            return
        for place in self._gone_places:
            # No run has seen a file there, so none can be missed. Files may have been saved there all the same.
            key = f"{place.path}/{place.time_ns}"
            if not place.sample and key not in self._noticed and self._drive.named.contains(key):
                self._progress[key] = None
                yield _Search(name=None, is_for_choice=False, is_for_tag=True)
        for files in (self._manifest.local_only, self._chosen, self._record):
            absent = files.paths() - self._drive.named.paths.keys()
            unsettled = (source for source in absent if self._noticed.get(source, 0) is not None)
            for file in files.at(filter(self._drive.is_gone, unsettled)):
                yield from self._search_for(file, files)

    def _search_for(self, file: RememberedFile, files: FileList) -> Iterator[_Search]:
        """Yield the searches that this run makes for a gone file, and note how far that has come."""
        drive = self._drive
        entry = drive.absent.get(file.source)
        content = (entry and entry.content) or file.content
        was_bought = files is not self._manifest.local_only and not file.content
        if was_bought or drive.among_new.with_content(content):
            self._progress[file.source] = None
            return
        noticed_ns = self._noticed.get(file.source)
        if noticed_ns is None and not drive.sees_folder_of(file.source):
            return
        folder = drive.former.folder_of(file.source)
        if drive.sees_all_of(folder):
            self._progress[file.source] = None
        elif noticed_ns is None:
            self._progress[file.source] = self._now_ns
        search = _Search(
            name=bare_name(file.source),
            is_for_choice=files is self._chosen,
            is_for_tag=self._may_be_tagged(file, files),
            noticed_ns=noticed_ns,
            folder=None if noticed_ns is None or drive.former.is_vacated(folder) else folder,
        )
        yield search
        if files is not self._record and not drive.among_inputs.with_content(content):
            yield replace(search, name=None)
