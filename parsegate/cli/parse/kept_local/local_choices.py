"""Finds the inputs for which local mode was chosen, in this run or earlier, and has that remembered or ended.

`Choices` knows the contents and the paths, for every command. The output folder's record adds what only it can tell:
a file's earlier versions, and where the file was before its tree moved.
"""

import os
from collections.abc import Collection, Mapping, Sequence

from domain.job.states import JobState
from parsegate.cli.parse.drive.comparison import Comparison
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.kept_local.local_only import contents_outside_run
from parsegate.cli.parse.kept_local.run_memory import OpenMemory
from parsegate.cli.parse.plan.planner import Version
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.server.interface import Server


class LocalChoices:
    """The choices for one run's inputs.

    Args:
        versions: of the inputs that could be read.

    Attributes:
        memory: must be asked about the inputs and the `recorded` contents, before `find`.
        recorded: the last content of each chosen source in the record, unless that is a file outside this run.
        already_paid: the inputs that this run's choice does not cover, because they have a paid result.
    """

    def __init__(
        self, manifest: Manifest, server: Server, drive: Comparison, versions: Mapping[Input, Version], run: OpenMemory
    ) -> None:
        self.memory = run.choices
        self.record = run.chosen_inputs
        self.already_paid: list[Input] = []
        self._manifest = manifest
        self._mode = server.mode
        self._drive = drive
        self._versions = versions
        self._files = run.files
        self.recorded = {
            source: self.memory.recorded[source]
            for source in self.record.sources()
            if source in drive.named.paths or not os.path.lexists(source)
        }

    def find(self, untagged: Sequence[Input]) -> list[Input]:
        """Return the inputs for which local mode was chosen, and their copies."""
        current = {item.source: self._content(item) for item in untagged}
        gone = self.recorded.keys() - self._drive.named.paths.keys()
        self.memory.follow_paths({*gone, *self._add_earlier_versions(untagged)}, current)
        if self._mode.is_local_by_choice:
            return list(untagged)
        known = self._chosen_contents()
        if not known and not self.memory.recorded:
            return []
        contents = contents_outside_run(self.record, self._versions)
        contents |= {self._content(item) for item in untagged if self._is_remembered(item)}
        contents = known | {content for content in contents if not self.memory.has_ended(content)}
        return [item for item in untagged if self._content(item) in contents]

    def remember(self, chosen: Collection[Input], unread: Collection[Input]) -> None:
        """Record the choice for those of the inputs that have no paid result, before any of them is submitted.

        Args:
            unread: the inputs that are empty or unreadable. A new choice covers their next versions.
        """
        paid = self.with_paid_result(chosen)
        for item in paid:
            self.record.forget_former(self._drive.earlier_places(item, self.record))
        leaves_it_to_jobs = self._mode.is_local_by_choice and not self._mode.is_own_choice
        uncovered = self.memory.remember(
            [self._files[item] for item in (*chosen, *(unread if self._mode.is_local_by_choice else ()))],
            self._mode,
            paid={self._files[item] for item in paid},
            repeated={self._files[item] for item in chosen if self._has_result(item)} if leaves_it_to_jobs else (),
        )
        self.record.add((item, self._content(item)) for item in chosen if item not in paid)
        uncovered_files = set(uncovered)
        self.already_paid = [item for item in chosen if self._files[item] in uncovered_files]

    def end(self, inputs: Collection[Input], guessed: Collection[Input]) -> None:
        """End the choices for the inputs, also at their earlier places, and the guesses for some of them."""
        files = []
        for item in inputs:
            file = self._files[item]
            other_sources = self._drive.earlier_places(item, self.record)
            if item.source in self.memory.recorded and item.source not in file.paths:
                other_sources.append(item.source)
            files.append(file._replace(paths=(*other_sources, *file.paths)))
        self.memory.end(files, {*self.memory.recorded.values(), *map(self._content, guessed)})
        for item in guessed:
            self._manifest.forget_guess(item.source, self._content(item))

    def has_paid_result(self, item: Input) -> bool:
        """Whether the output folder has a paid result of the input as it is now."""
        entry = self._manifest.by_source(item.source)
        return entry is not None and entry.is_paid and entry.content == self._content(item)

    def with_paid_result(self, inputs: Collection[Input]) -> set[Input]:
        """Like `has_paid_result`, without reading an entry for each of many unpaid inputs."""
        paid = self._manifest.paid_contents() if inputs else ()
        return {item for item in inputs if self._content(item) in paid and self.has_paid_result(item)}

    def _has_result(self, item: Input) -> bool:
        entry = self._manifest.by_source(item.source)
        return entry is not None and entry.state == JobState.COMPLETED and entry.content == self._content(item)

    def _chosen_contents(self) -> set[str]:
        """The server takes the job of a guess for a choice."""
        return self.memory.chosen.keys() - self._manifest.local_guesses.contents()

    def _add_earlier_versions(self, inputs: Sequence[Input]) -> Collection[str]:
        """Record the choices that only others knew for the files that were edited, or have gone and may have moved."""
        known = self._chosen_contents()
        if not known:
            return ()
        elsewhere = known.difference(self.memory.recorded.values())
        gone = [old for old in self._drive.gone if old.content in elsewhere]
        edited = [old for old in self._drive.earlier_versions(inputs) if old.content in known]
        unrecorded = (old for old in (*gone, *edited) if old.source not in self.recorded)
        unpaid = (old for old in unrecorded if (entry := self._manifest.by_name(old.name)) and not entry.is_paid)
        return self.record.add_earlier((old, old.content) for old in unpaid)

    def _is_remembered(self, item: Input) -> bool:
        return item.source in self.memory.recorded or bool(self._drive.earlier_places(item, self.record))

    def _content(self, item: Input) -> str:
        return self._versions[item].content
