"""Finds the inputs for which local mode was chosen, in this run or earlier, and has that remembered or ended.

`Choices` knows the contents and the paths, for every command. The output folder's record adds what only it can tell:
a file's earlier versions, and where the file was before its tree moved.
"""

import os
from collections.abc import Collection, Mapping, Sequence

from domain.job.states import JobState
from domain.settings import Mode
from parsegate.cli.parse.drive.comparison import Comparison
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.kept_local.local_only import contents_outside_run
from parsegate.cli.parse.kept_local.run_memory import RunMemory
from parsegate.cli.parse.plan.planner import Version
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.server.interface import Server


class LocalChoices:
    """The choices for one run's inputs.

    Args:
        versions: of the inputs that could be read.

    Attributes:
        memory: must be asked about the inputs and the `recorded` contents, before `find`.
        recorded: the last content of each chosen path in the record, unless that is a file outside this run.
        already_paid: the inputs that this run's choice does not cover, because they have a paid result.
    """

    def __init__(
        self,
        manifest: Manifest,
        server: Server,
        drive: Comparison,
        versions: Mapping[Input, Version],
        memory: RunMemory,
        user_id: str | None,
    ) -> None:
        self.memory = memory.open_choices(server, user_id)
        self.already_paid: list[Input] = []
        self._manifest = manifest
        self._record = manifest.local_choices
        self._mode = server.mode
        self._drive = drive
        self._versions = versions
        self._files = memory.files
        self.recorded = {
            path: content
            for path, content in self._record.last_contents().items()
            if path in drive.named.paths or not os.path.lexists(path)
        }

    def find(self, untagged: Sequence[Input]) -> list[Input]:
        """Return the inputs for which local mode was chosen, and their copies."""
        # The server takes the job of a guess for a choice.
        known = self.memory.chosen.keys() - self._manifest.local_guesses.contents()
        self._add_earlier_versions(untagged, known)
        self._forget_ended(untagged)
        if self._mode.is_local_by_choice:
            return list(untagged)
        if not known and self._record.is_empty():
            return []
        contents = contents_outside_run(self._record, self._versions)
        contents |= {self._content(item) for item in untagged if self._is_remembered(item)}
        contents = known | {content for content in contents if not self.memory.has_ended(content)}
        return [item for item in untagged if self._content(item) in contents]

    def remember(self, chosen: Collection[Input]) -> None:
        """Record the choice for those of the inputs that have no paid result, before any of them is submitted."""
        unpaid = []
        for item in chosen:
            if self.has_paid_result(item):
                self._forget(item)
            else:
                self._record.add(item.source, item.label, self._content(item))
                unpaid.append(item)
        if self._mode.is_local_by_choice:
            files = [self._files[item] for item in chosen]
            uncovered = set(self.memory.choose(files, with_paths=self._mode.given is Mode.LOCAL))
            self.already_paid = [item for item in chosen if self._files[item] in uncovered]
            self.memory.tell_server(map(self._content, filter(self._server_needs, unpaid)))
        elif not self._mode.uploads_local:
            self.memory.share([self._files[item] for item in unpaid])

    def end(self, inputs: Collection[Input], guessed: Collection[Input]) -> None:
        """End the choices for the inputs, also at their earlier places, and the guesses for some of them."""
        recorded = self._record.paths() | self._record.contents() | set(map(self._content, guessed))
        files = {}
        for item in inputs:
            file = self._files[item]
            files[item] = file._replace(paths=(*self._drive.earlier_places(item, self._record), *file.paths))
        self.memory.end(files.values(), recorded)
        for item, file in files.items():
            if not recorded.isdisjoint((file.content, *file.paths)):
                self._forget(item)
        for item in guessed:
            self._manifest.forget_guess(item.source, self._content(item))

    def has_paid_result(self, item: Input) -> bool:
        """Whether the output folder has a paid result of the input as it is now."""
        entry = self._manifest.by_source(item.source)
        return entry is not None and entry.is_paid and entry.content == self._content(item)

    def _add_earlier_versions(self, inputs: Sequence[Input], known: Collection[str]) -> None:
        """Record the choices that only others knew for the files that were edited, or have gone and may have moved."""
        if not known:
            return
        gone = [
            old for old in self._drive.gone if old.content in known and not self._record.has(old.source, old.content)
        ]
        edited = [old for old in self._drive.earlier_versions(inputs) if old.content in known]
        for old in (*gone, *edited):
            entry = self._manifest.by_name(old.name)
            if entry is not None and not entry.is_paid and old.source not in self.recorded:
                self._record.add(old.source, old.label, old.content)
                self.recorded[old.source] = old.content

    def _forget_ended(self, inputs: Sequence[Input]) -> None:
        """Take over the ends that runs into other output folders, or ``submit``, have made."""
        if self._record.is_empty():
            return
        current = {item.source: self._content(item) for item in inputs}
        for path in self.memory.find_ended_paths(self.recorded, current):
            self._record.forget_path(path)
        for content in self._record.contents().intersection([*current.values(), *self.recorded.values()]):
            if content and self.memory.has_ended(content):
                self._record.forget_content(content)

    def _server_needs(self, item: Input) -> bool:
        """Whether to record this run's choice for an input on the server.

        The command's own choice is always recorded, since the server may keep the file local only because of a switch.
        Under the server's own local mode, a new job is enough, and says that only this mode keeps the file local.
        It does not stand for an earlier choice that only the logs have.
        """
        if self._mode.is_own_choice:
            return True
        content = self._content(item)
        if content in self.memory.server.chosen_ns:
            return False
        entry = self._manifest.by_source(item.source)
        has_result = entry is not None and entry.state == JobState.COMPLETED and entry.content == content
        return has_result or content in self.memory.chosen

    def _is_remembered(self, item: Input) -> bool:
        record = self._record
        return record.has(item.source, self._content(item)) or bool(self._drive.earlier_places(item, record))

    def _forget(self, item: Input) -> None:
        """Its earlier places would keep the next version of a file local."""
        self._record.forget(item.source, self._content(item))
        for source in self._drive.earlier_places(item, self._record):
            self._record.forget_path(source)

    def _content(self, item: Input) -> str:
        return self._versions[item].content
