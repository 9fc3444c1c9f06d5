"""Finds the inputs for which local mode was chosen, in this run or earlier, and has that remembered.

The output folder's record has their paths and contents, until a paid result is written there. The server has their
contents, for other folders and commands, and so has the home directory, for other data directories.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from domain.job.states import JobState
from parsegate.cli.local_mode import record_choices
from parsegate.cli.parse.drive.comparison import Comparison
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.kept_local.local_only import contents_outside_run, file_hashes
from parsegate.cli.parse.plan.planner import Version
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.server.interface import Server
from parsegate.runtime.home_notes import add_local_files


@dataclass
class LocalChoices:
    """The choices for one run's inputs.

    Args:
        versions: of the inputs that could be read, apart from those that are local-only.
        on_server: the contents for which the server knows a choice.
    """

    manifest: Manifest
    server: Server
    drive: Comparison
    versions: Mapping[Input, Version]
    on_server: Collection[str]

    def find(self) -> list[Input]:
        """Return the inputs for which local mode was chosen, and their copies."""
        if self.server.mode.is_local_by_choice:
            return list(self.versions)
        if not self.on_server and self.manifest.local_choices.is_empty():
            return []
        contents = {*self.on_server, *contents_outside_run(self.manifest.local_choices, self.versions)}
        contents |= {version.content for item, version in self.versions.items() if self._is_remembered(item)}
        return [item for item, version in self.versions.items() if version.content in contents]

    def remember(self, inputs: Collection[Input], user_id: str | None) -> None:
        """Record the choice for those of the inputs that have no paid result, before any of them is submitted."""
        record = self.manifest.local_choices
        contents = []
        for item in inputs:
            content = self.versions[item].content
            if self.has_paid_result(item):
                record.forget(item.source, content)
                self._forget_earlier_places(item)
            else:
                record.add(item.source, item.label, content)
                contents.append(content)
                if self.server.mode.uploads_local:
                    self._forget_earlier_places(item)
        if self.server.is_users_installation and not self.server.mode.uploads_local:
            add_local_files(file_hashes(contents))
        if self.server.mode.is_own_choice:
            # Also those that the server knows, since it may keep them local only because of a switch.
            record_choices(self.server.client, file_hashes(contents), user_id)
        elif self.server.mode.is_local_by_choice:
            # The others get a new job, which tells the server that only its own mode keeps them local.
            parsed = {self.versions[item].content for item in inputs if self._has_result(item)}
            unknown = [content for content in contents if content in parsed and content not in self.on_server]
            record_choices(self.server.client, file_hashes(unknown), user_id)

    def remember_gone_files(self) -> None:
        """Record the choices that only the server knew for files that have gone, since those may have moved."""
        record = self.manifest.local_choices
        for gone in self.drive.gone:
            if gone.content not in self.on_server or record.has(gone.source, gone.content):
                continue
            entry = self.manifest.by_name(gone.name)
            if entry is not None and not entry.is_paid:
                record.add(gone.source, gone.label, gone.content)

    def has_paid_result(self, item: Input) -> bool:
        """Whether the output folder has a paid result of the input as it is now."""
        entry = self.manifest.by_source(item.source)
        return entry is not None and entry.is_paid and entry.content == self.versions[item].content

    def _has_result(self, item: Input) -> bool:
        entry = self.manifest.by_source(item.source)
        return entry is not None and entry.state == JobState.COMPLETED and entry.content == self.versions[item].content

    def _is_remembered(self, item: Input) -> bool:
        """Whether the record has the input, or the server has the earlier version that this folder has parsed."""
        record = self.manifest.local_choices
        if record.has(item.source, self.versions[item].content) or self.drive.earlier_places(item, record):
            return True
        entry = self.manifest.by_source(item.source)
        return entry is not None and not entry.is_paid and entry.content in self.on_server

    def _forget_earlier_places(self, item: Input) -> None:
        """They would keep the next version of a file local, after it is bought."""
        for source in self.drive.earlier_places(item, self.manifest.local_choices):
            self.manifest.local_choices.forget_path(source)
