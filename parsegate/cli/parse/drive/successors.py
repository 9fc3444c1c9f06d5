"""Finds the inputs that may be a gone file in its new place, because they have its content or its name."""

import os
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence

from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.results.file_names import fold


class Successors:
    """An index of some inputs. Names are compared without their folder, case, Unicode form and extension.

    Args:
        contents: of the inputs that could be read.
    """

    def __init__(self, inputs: Iterable[Input], contents: Mapping[Input, str]) -> None:
        self._by_content: dict[str, list[Input]] = defaultdict(list)
        self._by_name: dict[str, list[Input]] = defaultdict(list)
        for item in inputs:
            self._by_name[bare_name(item.label)].append(item)
            if item in contents:
                self._by_content[contents[item]].append(item)

    def with_content(self, content: str) -> Sequence[Input]:
        return self._by_content.get(content, ())

    def with_name(self, path: str) -> Sequence[Input]:
        return self.with_bare_name(bare_name(path))

    def with_bare_name(self, name: str) -> Sequence[Input]:
        return self._by_name.get(name, ())


def bare_name(path: str) -> str:
    """What namesakes have in common, such as ``hr/Leave.pdf`` and ``people/leave.docx``."""
    stem, _ = os.path.splitext(os.path.basename(path))
    return fold(stem)
