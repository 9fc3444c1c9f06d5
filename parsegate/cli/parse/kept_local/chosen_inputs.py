"""The files for which an output folder has a choice of local mode, as its inputs were named."""

import os
from collections.abc import Collection, Iterable, Mapping
from typing import Protocol

from parsegate.cli.local_memory.choices import Choices
from parsegate.cli.local_memory.files import URL_SOURCE
from parsegate.cli.parse.record.input_places import InputPlaces
from parsegate.cli.parse.record.remembered_files import RememberedFile


class Labelled(Protocol):
    """An input or an entry."""

    @property
    def source(self) -> str: ...

    @property
    def label(self) -> str: ...


class ChosenInputs:
    """A `FileList` of `Choices.recorded`. A path counts if it has a label, which its other spellings lack."""

    def __init__(self, choices: Choices, places: InputPlaces) -> None:
        self._choices = choices
        self._places = places
        self._labels = places.labels()

    def sources(self) -> set[str]:
        """The `paths`, and the names that standard input had."""
        return self._choices.recorded.keys() & self._labels.keys()

    def paths(self) -> set[str]:
        return set(filter(os.path.isabs, self.sources()))

    def at(self, sources: Iterable[str]) -> list[RememberedFile]:
        return [RememberedFile(source, self._choices.recorded[source], self._labels[source]) for source in sources]

    def add(self, inputs: Iterable[tuple[Labelled, str]]) -> None:
        """Remember inputs, each of which is given with a content that is chosen."""
        self._choices.record_paths(self._label(inputs))

    def add_earlier(self, entries: Iterable[tuple[Labelled, str]]) -> Collection[str]:
        """Like `add`, for contents that the paths no longer have. Return the sources."""
        contents = self._label(entries)
        self._choices.record_earlier_paths(contents)
        return contents.keys()

    def forget_former(self, sources: Iterable[str]) -> None:
        """Stop taking inputs for the files that were at these paths. The paths keep their own choices."""
        for source in sources:
            self._labels.pop(source, None)
            self._places.forget_labels(source)

    def _label(self, inputs: Iterable[tuple[Labelled, str]]) -> Mapping[str, str]:
        """Record the labels, and return the content of each source. A URL is its own content, and needs no path."""
        contents = {}
        for item, content in inputs:
            if item.source.startswith(URL_SOURCE):
                continue
            contents[item.source] = content
            if item.label not in self._labels.setdefault(item.source, set()):
                self._places.add_label(item.source, item.label)
                self._labels[item.source].add(item.label)
        return contents
