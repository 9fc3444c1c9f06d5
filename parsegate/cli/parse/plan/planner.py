"""Compares the inputs with the output folder's record, to find what is left to do."""

import hashlib
import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from domain.job.callers import new_command_id
from domain.job.local_version import LOCAL_VERSION, last_change_for
from domain.job.page_sets import PageSet
from domain.job.states import JobState
from domain.result.completeness import remaining_pages_warning
from domain.settings import Mode
from parsegate.cli.parse.decisions.actions import Decision
from parsegate.cli.parse.decisions.decision import is_up_to_date
from parsegate.cli.parse.drive.comparison import Comparison
from parsegate.cli.parse.inputs.encodings import find_inputs_without_encoding
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.inputs.private_keys import holds_key
from parsegate.cli.parse.plan.fingerprints import Fingerprints
from parsegate.cli.parse.record.manifest import Entry, Manifest, Origin
from parsegate.cli.parse.report.progress import TRUNCATED_SOURCE_WARNING, Report
from parsegate.cli.parse.results.file_names import Namer
from parsegate.cli.parse.results.writer import FileFailed, Writer
from parsegate.cli.parse.server.interface import Server


@dataclass(frozen=True, slots=True)
class Version:
    """An input as it was when the run read it.

    Args:
        content: the file's hash. A URL stands for its own content.
        signature: the file's size and modification time.
    """

    content: str
    signature: tuple[int, int] | None = None


@dataclass(eq=False, slots=True)
class Task:
    """An input that needs a job, or whose job must be checked.

    Args:
        signature: the file's size and modification time when it was hashed.
        is_local_only, is_kept_local, is_non_document: why the input is not uploaded. See `Run`.
        is_guessed: it is kept local only because it may be a file that has gone. See `LocalGuesses`.
        has_mode_real: see `Run`.
        encoding: ``--encoding``, if the input may need it.
        correlation_id: tells a job that this run created from one that its idempotency key brought back.
        is_new: no earlier run saw its job finish, so its cost counts in this one.
        is_renewal_free: see `Facts`. It is found out once, for the plan, because that classifies the pages.
        renewal_warning: says that its result is outdated. It is shown, but not recorded.
        is_rest_kept_local: its result has paid pages, and local mode has kept the others from the provider.
        ocr_pages: how many pages OCR read, of a result that this run wrote.
    """

    input: Input
    entry: Entry
    signature: tuple[int, int] | None
    fingerprints: Fingerprints
    is_local_only: bool = False
    is_kept_local: bool = False
    is_non_document: bool = False
    is_guessed: bool = False
    has_mode_real: bool = False
    encoding: str | None = None
    correlation_id: str = field(default_factory=new_command_id)
    is_new: bool = False
    is_renewal_free: bool = False
    renewal_warning: str | None = None
    is_rest_kept_local: bool = False
    ocr_pages: int = 0

    @property
    def stays_local(self) -> bool:
        """Whether the local parser gets the input, even if the run uses the provider."""
        return self.is_local_only or self.is_kept_local or self.is_non_document

    @property
    def shown_entry(self) -> Entry:
        """The entry with every warning that the run reports."""
        warnings = list(self.entry.warnings)
        remaining_pages = self.entry.remaining_pages
        if (advice := self._advice_instead_of_retry()) is not None:
            advice_to_retry = remaining_pages_warning(PageSet.parse(remaining_pages))
            warnings = [warning for warning in warnings if warning != advice_to_retry]
            warnings.append(advice)
            remaining_pages = None  # Or the summary would advise another run with more budget.
        if self.renewal_warning is not None:
            warnings.append(self.renewal_warning)
        return replace(self.entry, warnings=warnings, remaining_pages=remaining_pages)

    def _advice_instead_of_retry(self) -> str | None:
        """The warning for a truncated result whose rest a plain run does not buy."""
        if self.keeps_truncated_source():
            return TRUNCATED_SOURCE_WARNING
        if self.is_rest_kept_local and self.entry.remaining_pages:
            missing = PageSet.parse(self.entry.remaining_pages).describe_with_noun()
            return (
                f"The result is truncated: local mode stopped it before {missing}. To buy the rest, add --upload-local."
            )
        return None

    def keeps_truncated_source(self) -> bool:
        """Whether its result is a part of the raw source of encoded text, whose rest this run does not buy."""
        return bool(self.entry.remaining_pages) and not self.has_mode_real and self.input.has_encoded_text()

    @property
    def job_id(self) -> str | None:
        """The job to wait for."""
        return self.entry.rest_job_id or self.entry.job_id


@dataclass(frozen=True)
class LocalInputs:
    """The inputs that a run does not upload.

    Args:
        tagged: they are local-only.
        kept: the run uses the provider, but local mode was chosen for them earlier, or they are `guessed`.
        may_be_bought: those of `kept` for which the server no longer knows a choice, perhaps because of a redo.
        guessed: each may be a file that had to stay local, and has gone.
    """

    tagged: Collection[Input] = ()
    kept: Collection[Input] = ()
    may_be_bought: Collection[Input] = ()
    guessed: Collection[Input] = ()


@dataclass(frozen=True)
class Plan:
    """What a run is going to do.

    Args:
        named: the `Input.source` of each of its inputs, also of those that need no task.
        keys: the idempotency keys of its submissions that may bring back an earlier job.
    """

    named: Collection[str] = ()
    decisions: Mapping[Task, Decision] = field(default_factory=dict)
    keys: Collection[str] = ()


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
        server: Server,
        report: Report,
        *,
        is_routed: bool,
    ) -> None:
        self._manifest = manifest
        self._writer = writer
        self._fields = fields
        self._server = server
        self._report = report
        self._is_routed = is_routed

    def tasks(self, versions: Mapping[Input, Version], drive: Comparison, local: LocalInputs) -> Iterator[Task]:
        new = (item.label for item in versions if drive.needs_name(item))
        namer = Namer(self._manifest.folder, self._manifest.names(), new)
        encoding = self._fields.get("encoding")
        without_encoding = find_inputs_without_encoding(versions) if encoding else set()
        for item, version in versions.items():
            entry = self._entry(item, drive, namer)
            revision = self._manifest.urls.get(item.source).wanted_revision if item.is_url else 0
            fingerprints = Fingerprints(
                version.content, item.filename, self._fields, is_routed=self._is_routed, revision=revision
            )
            task = Task(
                item,
                entry,
                version.signature,
                fingerprints,
                is_local_only=item in local.tagged,
                is_kept_local=item in local.kept,
                is_guessed=item in local.guessed,
                is_non_document=self._withholds(item),
                has_mode_real=self._fields.get("mode") == Mode.REAL,
                encoding=encoding if item in without_encoding else None,
            )
            if task.encoding and not item.is_url:
                self._report.needs_encoding(item.shown)
            origin = Origin.LOCAL_PARSER if task.stays_local else self._server.origin
            if not _is_current(entry, fingerprints, origin):
                self._start_over(task, origin)
            self._add_provenance(task)
            if not self._is_up_to_date(task.entry, origin):
                yield task
            elif item in local.may_be_bought or task.entry.lacks_encoding(task.encoding):
                # Its result is current. Otherwise `decide` would renew it if the server has lost its job.
                task.entry.local_version = max(task.entry.local_version, self._server.local_version)
                yield task
            else:
                self._report.unchanged(item.shown, task.entry)

    def _add_provenance(self, task: Task) -> None:
        """Complete the entry of an earlier release's result. Its server may no longer have the job."""
        entry = task.entry
        if entry.state == JobState.COMPLETED and entry.provenance is None:
            entry.provenance = task.fingerprints.provenance_of(entry)
            if entry.outputs:
                self._manifest.save(entry)

    def _withholds(self, item: Input) -> bool:
        """Whether a run with the provider does not send this file. Encoded text has rules of its own."""
        if "documents_only" not in self._fields or self._server.origin == Origin.LOCAL_PARSER:
            return False
        if not item.is_non_document():
            return False
        return self._fields.get("mode") == Mode.REAL or not item.has_encoded_text() or holds_key(item.location)

    def _is_up_to_date(self, entry: Entry, origin: Origin) -> bool:
        if (entry.is_non_document or entry.has_long_sheet) and "documents_only" not in self._fields:
            return False
        local_version = self._server.local_version
        if local_version == LOCAL_VERSION:  # Only the server knows what another version has changed.
            local_version = last_change_for(entry.submitted_name)
        return is_up_to_date(entry, origin, local_version) and self._writer.is_complete(entry)

    def _entry(self, item: Input, drive: Comparison, namer: Namer) -> Entry:
        """Return the input's entry. One that has none takes along the entry from before its tree was moved."""
        entry = self._manifest.by_source(item.source)
        if entry is None:
            moved = self._manifest.by_name(drive.followed[item]) if item in drive.followed else None
            entry = replace(moved or Entry(namer.name(item.label), "", item.label), source=item.source)
            self._manifest.save(entry)
        return entry

    def _start_over(self, task: Task, origin: Origin) -> None:
        """Give up the task's job. A renamed or copied file takes the original's instead."""
        entry = task.entry
        task.entry = Entry(entry.name, entry.source, task.input.label, task.fingerprints.request)
        for other in self._manifest.by_content(task.fingerprints.content):
            if other.origin >= origin and task.fingerprints.is_served_by(other, origin):
                task.entry = task.entry.with_job_of(other)
                return


def _is_current(entry: Entry, fingerprints: Fingerprints, origin: Origin) -> bool:
    if entry.state == JobState.COMPLETED:
        return fingerprints.is_served_by(entry, origin)
    return fingerprints.is_same_work(entry)


def read_inputs(inputs: Sequence[Input], report: Report) -> dict[Input, Version]:
    """Read every input, and report those that cannot be parsed."""
    versions = {}
    for item in inputs:
        try:
            versions[item] = read_input(item)
        except FileFailed as error:
            report.failed(item.shown, str(error))
    return versions


def read_input(item: Input) -> Version:
    """Raises `FileFailed` if the file is unreadable or empty."""
    if item.is_url:
        return Version(item.source)
    try:
        signature = file_signature(item.location)
        with open(item.location, "rb") as file:
            content = hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        raise FileFailed(f"Cannot read it: {error.strerror}.") from None
    if not signature[0]:
        raise FileFailed("The file is empty.")
    return Version(content, signature)
