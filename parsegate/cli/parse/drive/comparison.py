"""Says which recorded files are gone, which inputs are new, and which of those may be a gone file in its new place."""

import os
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from parsegate.cli.local_memory.files import URL_SOURCE
from parsegate.cli.parse.drive.former_folders import FormerFolders
from parsegate.cli.parse.drive.named_folders import Absence, Cause, NamedFolders, folders_above, is_missing
from parsegate.cli.parse.drive.successors import Successors
from parsegate.cli.parse.inputs.finder import Finder, Input, source_of
from parsegate.cli.parse.record.manifest import STATE_FOLDER, Entry, Manifest, RecordedInput
from parsegate.cli.parse.record.remembered_files import FileList, RememberedFile


@dataclass(frozen=True, slots=True)
class Stale:
    """An entry that has lost its input."""

    entry: Entry
    absence: Absence


class Comparison:
    """The record and the drive, as they are before the run's plan. It records where the run found its inputs.

    Args:
        inputs: all but those that were emptied.
        contents: of the inputs that could be read.

    Attributes:
        new: the inputs at whose path no file ever had a result or a job.
        absent: by their source, the entries of the files that are no inputs, whatever the reason.
        absent_urls: the entries of the URLs that are no inputs.
        followed: the name of the entry that each unchanged input takes along from its former place.
    """

    def __init__(
        self,
        finder: Finder,
        named: NamedFolders,
        inputs: Sequence[Input],
        contents: Mapping[Input, str],
        manifest: Manifest,
    ) -> None:
        self.named = named
        self._finder = finder
        self.inputs = inputs
        self.contents = contents
        self._manifest = manifest
        self._by_label: dict[FileList, dict[str, list[RememberedFile]]] = {}
        recorded = manifest.inputs()
        self._recorded = {entry.source: entry for entry in recorded}
        self._parsed = {entry.source: entry.content for entry in recorded if entry.is_parsed}
        self._parsed_contents = set(self._parsed.values())
        self.new = [item for item in inputs if item.source not in self._parsed]
        sources = {item.source for item in inputs}
        others = [entry for entry in recorded if entry.source not in sources]
        self.absent = {entry.source: entry for entry in others if os.path.isabs(entry.source)}
        self.absent_urls = [entry for entry in others if entry.source.startswith(URL_SOURCE)]
        self.former = FormerFolders(named, manifest.places)
        if named.in_use:
            elsewhere = (entry for entry in self.absent.values() if not named.contains(entry.source))
            self.former.find_moves(elsewhere, self.new, contents)
        self.followed = self._follow_unchanged_files()
        manifest.places.set_paths(named.paths)

    @cached_property
    def gone(self) -> list[RecordedInput]:
        """The entries of which `is_gone` is true."""
        return [entry for entry in self.absent.values() if self.is_gone(entry.source)]

    @cached_property
    def among_inputs(self) -> Successors:
        return self.among(self.inputs)

    @cached_property
    def among_new(self) -> Successors:
        return self.among(self.new)

    def among(self, inputs: Iterable[Input]) -> Successors:
        """Index some inputs, to find a gone file's successors among them."""
        return Successors(inputs, self.contents)

    def never_parsed(self) -> list[Input]:
        """The new files whose content never had a result or a job at another path either."""
        return list(filter(self._has_new_content, self.new))

    def edited_with_unique_name(self) -> list[Input]:
        """The edited files that have no namesake among the inputs. Each may have been overwritten by a gone one."""
        edited = (item for item in self.contents if item.source in self._parsed and self._has_new_content(item))
        return [item for item in edited if len(self.among_inputs.with_name(item.label)) == 1]

    def earlier_versions(self, inputs: Iterable[Input]) -> list[RecordedInput]:
        """The entries of those inputs whose content has changed since."""
        entries = ((self._recorded.get(item.source), self.contents.get(item)) for item in inputs)
        return [entry for entry, content in entries if entry is not None and entry.content != content]

    def needs_name(self, item: Input) -> bool:
        """Whether an input has no entry, and takes none along."""
        return item.source not in self._recorded and item not in self.followed

    def is_gone(self, source: str) -> bool:
        """Whether a recorded file is no longer where a run found it, or a link on the way now leads elsewhere."""
        if source in self.named.paths:
            return False
        path = self.named.recorded_path(source)
        if not os.path.lexists(source) or (path != source and source_of(path) != source):
            return True
        absence = self.named.look_for(source)
        return absence is not None and absence.cause is Cause.GONE

    def sees_folder_of(self, source: str) -> bool:
        """Whether the run looks for inputs where a recorded file was, or finds that file's folder missing."""
        above = folders_above(self.named.recorded_path(source))
        if self.named.contains(source) or above[0] in self._folders_of_inputs or is_missing(above[0]):
            return True
        return not self._finder.pattern_roots.isdisjoint(above) or self.sees_all_of(self.former.folder_of(source))

    def sees_all_of(self, folder: str) -> bool:
        """Whether the run names a recorded folder, or what may be the new place of one that is missing."""
        argument = self.named.argument_for(folder)
        if argument is not None and argument not in self.named.empty:
            return True
        return self.former.has_new_folder and self.former.is_vacated(folder)

    def earlier_places(self, item: Input, files: FileList) -> list[str]:
        """Return the sources of those remembered files that an input is, at the same place in a tree that has moved."""
        if files not in self._by_label:
            self._by_label[files] = self._index_by_label(files)
        candidates = self._by_label[files].get(item.label, ())
        return [old.source for old in candidates if self._is_same_place(old, item)]

    def was_copied_along(self, old_source: str, source: str) -> bool:
        """Whether an input was copied along with the output folder, whose original is still beside `old_source`."""
        folder = self._manifest.folder
        to_output = os.path.relpath(folder, os.path.dirname(source))
        old_output = os.path.normpath(os.path.join(os.path.dirname(old_source), to_output))
        return old_output != str(folder) and os.path.isdir(os.path.join(old_output, STATE_FOLDER))

    def has_parsed_below(self, folder: str) -> bool:
        """Whether a file in a folder, given by its real path, ever had a result or a job."""
        return any(source.startswith(f"{folder}/") for source in self._parsed)

    def find_stale(self) -> list[Stale]:
        """Return the entries whose file is absent from a folder that the run names, or from its former place."""
        self.named.look_again()
        stale = []
        for entry in self._left_behind():
            is_in_named_folder = self.named.contains(entry.source)
            absence = self.named.look_for(entry.source) if is_in_named_folder else self.former.look_for(entry.source)
            whole_entry = None if absence is None else self._manifest.by_name(entry.name)
            if absence is not None and whole_entry is not None:
                stale.append(Stale(whole_entry, absence))
        return stale

    def count_results_of_missing_folders(self) -> Counter[str]:
        """Count the results of each recorded folder that is missing, and is not known to have moved."""
        counts: Counter[str] = Counter()
        for entry in self._left_behind() if self.named.in_use else ():
            folder = None if self.named.contains(entry.source) else self.former.missing_folder(entry.source)
            if folder is not None and self._manifest.has_files(entry.name):
                counts[folder] += 1
        return counts

    @cached_property
    def _folders_of_inputs(self) -> set[str]:
        """Also the one that contains every argument, as after the shell has expanded ``drive/*``."""
        return {self._finder.base, *map(os.path.dirname, self.named.paths.values())}

    def _has_new_content(self, item: Input) -> bool:
        return item.source in self.named.paths and self.contents.get(item) not in self._parsed_contents

    def _left_behind(self) -> list[RecordedInput]:
        followed = set(self.followed.values())
        return [entry for entry in self.absent.values() if entry.name not in followed]

    def _follow_unchanged_files(self) -> dict[Input, str]:
        """Match inputs with absent entries of the same content, and the same path through a link or the same label."""
        by_place: dict[tuple[str, str], list[RecordedInput]] = defaultdict(list)
        for entry in self.absent.values():
            by_place[entry.content, self.named.recorded_path(entry.source)].append(entry)
            by_place[entry.content, entry.label].append(entry)
        followed = {}
        taken = set()
        for item, content in self.contents.items():
            if item.source in self._recorded:
                continue
            places = (self.named.paths.get(item.source, ""), item.label)
            candidates = (entry for place in places for entry in by_place.get((content, place), ()))
            for entry in candidates:
                has_left = self.is_gone(entry.source) or self.was_copied_along(entry.source, item.source)
                if has_left and entry.name not in taken:
                    followed[item] = entry.name
                    taken.add(entry.name)
                    break
        return followed

    def _index_by_label(self, files: FileList) -> dict[str, list[RememberedFile]]:
        """A label depends on the folder that a run names, so any end of a file's old path may be its label now."""
        by_label = defaultdict(list)
        names = {os.path.basename(item.label) for item in self.inputs}
        absent = files.paths() - self.named.paths.keys()
        for file in files.at(source for source in absent if os.path.basename(source) in names):
            parts = file.source.split("/")
            for label in {*file.labels, *("/".join(parts[start:]) for start in range(1, len(parts)))}:
                by_label[label].append(file)
        return by_label

    def _is_same_place(self, old: RememberedFile, item: Input) -> bool:
        if item.label in old.labels and self.is_gone(old.source):
            return True
        return not os.path.exists(os.path.dirname(old.source)) or self.was_copied_along(old.source, item.source)
