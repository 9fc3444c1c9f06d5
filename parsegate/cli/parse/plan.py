"""Compares the inputs with the output folder's record, to find what is left to do."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any
from uuid import uuid4

from domain.job.local_only import has_local_only_tag
from domain.job.states import FINAL, JobState
from parsegate.cli.parse.decision import is_up_to_date
from parsegate.cli.parse.fingerprints import Fingerprints
from parsegate.cli.parse.inputs import Input
from parsegate.cli.parse.manifest import Entry, Manifest, Origin
from parsegate.cli.parse.names import Namer
from parsegate.cli.parse.outputs import FileFailed, Snapshot, Writer
from parsegate.cli.parse.report import Report


@dataclass(eq=False, slots=True)
class Task:
    """An input that needs a job, or whose job must be checked.

    Args:
        signature: the file's size and modification time when it was hashed.
        replaces: an unfinished job for an earlier version of the input.
        earlier_job_id: the job, in any state, for an earlier version of the input.
        snapshot: the result of its job as it was written for another input, if the server no longer has that job.
        is_local_only: the input must not be uploaded.
        correlation_id: tells a job that this run created from one that its idempotency key brought back.
        is_new: no earlier run saw its job finish, so its cost counts in this one.
    """

    input: Input
    entry: Entry
    signature: tuple[int, int] | None
    fingerprints: Fingerprints
    replaces: str | None = None
    earlier_job_id: str | None = None
    snapshot: Snapshot | None = None
    is_local_only: bool = False
    correlation_id: str = field(default_factory=lambda: str(uuid4()))
    is_new: bool = False

    @property
    def job_id(self) -> str | None:
        """The job to wait for."""
        return self.entry.rest_job_id or self.entry.job_id


def file_signature(path: str) -> tuple[int, int]:
    status = os.stat(path)
    return status.st_size, status.st_mtime_ns


class Planner:
    """Turns inputs into tasks, and reports those that are up to date or unusable."""

    def __init__(
        self,
        manifest: Manifest,
        writer: Writer,
        fields: Mapping[str, Any],
        origin: Origin,
        report: Report,
        *,
        same_routings: Sequence[str | None] = (),
    ) -> None:
        """Plan a run. `same_routings` are the values of `routing`, None included, whose results it would keep."""
        self._manifest, self._writer, self._origin, self._report = manifest, writer, origin, report
        self._fields, self._same_routings = fields, same_routings

    def tasks(self, inputs: Sequence[Input]) -> Iterator[Task]:
        new = (item.label for item in inputs if self._manifest.by_source(item.source) is None)
        namer, sources = Namer(self._manifest.folder, self._manifest.names(), new), {item.source for item in inputs}
        for item in inputs:
            try:
                task = self._task(item, namer, sources)
            except FileFailed as error:
                self._report.failed(item.shown, str(error))
                continue
            if task.is_local_only:
                self._report.local_only(item.shown)
            if is_up_to_date(task.entry, self._origin_for(task)) and self._writer.is_complete(task.entry):
                self._report.unchanged(item.shown, task.entry)
            else:
                yield task

    def _task(self, item: Input, namer: Namer, sources: set[str]) -> Task:
        signature, content = read_input(item)
        fingerprints = Fingerprints(content, item.filename, self._fields, self._same_routings)
        recorded = self._manifest.by_source(item.source) or self._moved(item, content, sources)
        entry = replace(recorded or Entry(namer.name(item.label), "", item.label), source=item.source)
        task = Task(item, entry, signature, fingerprints, is_local_only=self._is_local_only(item, content))
        if not _is_current(entry, fingerprints):
            task.replaces = entry.rest_job_id if entry.state in FINAL else entry.job_id
            task.earlier_job_id = entry.job_id
            # A renamed or copied file takes its result from the original's job.
            completed = (self._manifest.completed(one, self._origin_for(task)) for one in fingerprints.sufficient())
            like = next(filter(None, completed), None) or Entry("", "", "", fingerprints.request)
            task.entry = replace(like, name=entry.name, source=item.source, label=item.label, outputs={})
        if recorded is None or recorded.source != item.source:
            self._manifest.save(entry)
        return task

    def _is_local_only(self, item: Input, content: str) -> bool:
        if not self._manifest.is_local_only(item.source, item.label, content):
            return has_local_only_tag(self._fields.get("tags", ()))  # A dry run has not recorded it.
        self._manifest.add_local_only(item.source, item.label, content)  # It may have a new path or content.
        return True

    def _origin_for(self, task: Task) -> Origin:
        return Origin.LOCAL_PARSER if task.is_local_only else self._origin

    def _moved(self, item: Input, content: str, sources: set[str]) -> Entry | None:
        """Find the entry that this file had before its tree was moved or copied."""
        others = (entry for entry in self._manifest.by_label(item.label) if entry.source not in sources)
        return next(
            (entry for entry in others if entry.fingerprint.partition(" ")[0] == content.partition(" ")[0]), None
        )


def _is_current(entry: Entry, fingerprints: Fingerprints) -> bool:
    if entry.state == JobState.COMPLETED:
        return fingerprints.is_served_by(entry)
    return entry.fingerprint in fingerprints.equivalents()


def read_input(item: Input) -> tuple[tuple[int, int] | None, str]:
    """Return a file's signature and hash. A URL stands for its own content."""
    if item.is_url:
        return None, item.source
    try:
        signature = file_signature(item.location)
        with open(item.location, "rb") as file:
            content = hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        raise FileFailed(f"Cannot read it: {error.strerror}.") from None
    if not signature[0]:
        raise FileFailed("The file is empty.")
    return signature, content
