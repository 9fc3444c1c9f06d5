"""Finds the inputs that must not be uploaded, before a run acts on any input, and protects their earlier jobs.

The output folder's record keeps later runs from submitting such an input without the tag, even after the server has
deleted its document. The server keeps an earlier job from being uploaded by a retry or a redo, once that has the tag.
"""

import contextlib
import os
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, Final

from domain.job.local_only import has_local_only_tag
from domain.job.states import WAITING
from parsegate.cli.local_memory import notes
from parsegate.cli.local_memory.choices import Choices
from parsegate.cli.local_memory.log import Place
from parsegate.cli.local_memory.places import find_public_copies
from parsegate.cli.local_memory.server_choices import ServerChoices, file_hashes, tag_documents
from parsegate.cli.parse.drive.comparison import Comparison
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.kept_local.run_memory import RunMemory
from parsegate.cli.parse.plan.planner import Version, read_input
from parsegate.cli.parse.record.manifest import Entry, Manifest, Origin
from parsegate.cli.parse.record.remembered_files import FileList
from parsegate.cli.parse.report.progress import Report, count
from parsegate.cli.parse.results.writer import FileFailed
from parsegate.cli.parse.server.interface import UNFINISHED_STATES, Server
from parsegate_client import APIError

MAYBE_UPLOADED: Final = "An earlier run submitted it for LlamaParse, so assume that it was uploaded before."
MAX_NAMED_JOBS: Final = 10
"""More ids would make the advice too long to read."""


class LocalOnly:
    """The local-only inputs of one run. A dry run finds them, but records and tags nothing.

    Args:
        versions: of the inputs that could be read.
    """

    def __init__(
        self,
        versions: Mapping[Input, Version],
        manifest: Manifest,
        drive: Comparison,
        memory: RunMemory,
        fields: Mapping[str, Any],
        report: Report,
        *,
        dry_run: bool,
    ) -> None:
        self.inputs: set[Input] = set()
        self.has_tag = has_local_only_tag(fields.get("tags", ()))
        self._contents = {item: version.content for item, version in versions.items()}
        self._left_out: dict[Input, str] = {}
        self._versions = versions
        self._manifest = manifest
        self._drive = drive
        self._memory = memory
        self._placed: Mapping[Input, Sequence[Place]] = {}
        self._user_id = fields.get("user_id")
        self._report = report
        self._dry_run = dry_run

    def read_record(self, inputs: Sequence[Input]) -> None:
        """Add the inputs that this run's tag or the output folder's record protects, and find those in a place."""
        self._placed = self._memory.find_placed(self._drive)
        for note in notes.describe_changes(self._memory.places):
            self._report.note(note)
        elsewhere = contents_outside_run(self._manifest.local_only, self._versions)
        known = [item for item in inputs if self.has_tag or self._content(item) in elsewhere or self._is_recorded(item)]
        self._add(known)
        if self.has_tag and not self._dry_run:
            self._record_earlier_versions(inputs)
            self._memory.note_contents(self.inputs)

    def _is_recorded(self, item: Input) -> bool:
        files = self._manifest.local_only
        if files.has(item.source, self._content(item)):
            return True
        if not self._drive.earlier_places(item, files):
            return False
        # The command that buys a guessed file names it without its folder, which gives it any namesake's label.
        return self._drive.named.contains(item.source) or not self._manifest.local_guesses.has(item.source)

    @property
    def contents(self) -> set[str]:
        """Those of the inputs that are known to be local-only, and of the files that `add_left_out` was given."""
        return {*map(self._content, self.inputs), *self._left_out.values()}

    def add_left_out(self, files: Sequence[Input]) -> None:
        """Extend this run's tag to files that it does not parse, because they may have earlier jobs."""
        for item in files:
            with contextlib.suppress(FileFailed):
                self._left_out[item] = read_input(item).content
                self._manifest.local_only.add(item.source, item.label, self._left_out[item])
        self._record_earlier_versions(files)

    def _record_earlier_versions(self, inputs: Sequence[Input]) -> None:
        for item, entry in self._recorded(inputs).items():
            self._manifest.local_only.add(item.source, item.label, entry.content)

    def ask_server(self, server: Server, choices: Choices, chosen: Collection[str], *, is_routed: bool) -> None:
        """Add the inputs that are in a place, or whose content or earlier version has the tag on the server.

        Gone files are recorded too. The same request finds the `choices`, for which it also takes some contents that
        the output folder has as `chosen`.
        """
        checked = {entry.content for entry in self._unprotected_entries()}  # by `protect_earlier_jobs`
        others = [item for item in self._contents if item not in self.inputs]
        recorded = self._recorded(others)
        earlier = [entry.content for entry in recorded.values()] + [entry.content for entry in self._drive.gone]
        tagged = choices.find([self._memory.files[item] for item in others], [*earlier, *chosen]).tagged
        known = [item for item in others if self._content(item) in tagged]
        self._add([*known, *(item for item, entry in recorded.items() if entry.content in tagged)])
        for entry in self._drive.gone:
            if entry.content in tagged:
                self._manifest.local_only.add(entry.source, entry.label, entry.content)
        placed = self._add_placed(choices.server, is_routed=is_routed)
        unchecked = [entry for entry in self._unprotected_entries() if entry.content not in checked]
        self._protect(unchecked, server, () if self._dry_run else placed)
        choices.list_contents(file_hashes(self.contents))
        if not self.has_tag:
            self._memory.note_contents(self.inputs)

    def _add_placed(self, server: ServerChoices, *, is_routed: bool) -> set[str]:
        """Add the inputs to which only their place gives the tag, and return their contents."""
        placed = [item for item in self._placed if item in self._contents and item not in self.inputs]
        if not placed:
            return set()
        contents = set(map(self._content, placed))
        routed = self._manifest.routed_contents() if is_routed else None
        contents -= find_public_copies(contents, server, self._manifest.paid_contents(), routed)
        self._add([item for item in placed if self._content(item) in contents])
        return contents

    def _unprotected_entries(self) -> list[Entry]:
        """Return the entries whose jobs are for local-only content, but are not known to have the tag."""
        entries = [] if self._dry_run else self._manifest.local_only_entries()
        return [entry for entry in entries if not entry.is_local_only]

    def protect_earlier_jobs(self, server: Server) -> None:
        """Tag the unprotected entries' documents. With this run's tag, check all documents of its inputs."""
        if self._dry_run:
            return
        contents = {*self._contents.values(), *self._left_out.values()} if self.has_tag else set()
        entries = self._manifest.local_only_entries()
        self._protect([one for one in entries if not one.is_local_only or one.content in contents], server, contents)

    def _protect(self, entries: Sequence[Entry], server: Server, more_contents: Collection[str] = ()) -> None:
        """Tag the entries' documents, and the user's others with the same content. This never parses or pays."""
        hashes = file_hashes([*more_contents, *(entry.content for entry in entries)])
        document_ids = sorted({str(entry.document_id) for entry in entries})
        documents = [
            document
            for user_id in (self._users(server) if hashes or document_ids else ())
            for document in tag_documents(server.client, hashes, user_id, document_ids)
        ]
        tagged = {document["document_id"] for document in documents}
        files = self._left_out | self._contents
        names = {content: item.shown for item, content in files.items()}
        sources = {item.source: item.shown for item in files}
        uploaded = [document for document in documents if document["was_uploaded"] and not server.is_trial]
        uploads = {names[document["sha256"]]: notes.UPLOADED for document in uploaded if document["sha256"] in names}
        for entry in entries:
            name = sources.get(entry.source) or names.get(entry.content, entry.label)
            if entry.document_id in tagged:
                if not entry.is_local_only and not entry.is_kept:
                    self._report.say(f"protected {name}")
                if any(document["document_id"] == entry.document_id for document in uploaded):
                    uploads[name] = notes.UPLOADED
                entry.is_local_only = True
            else:
                if entry.origin > Origin.SIMULATOR and not entry.is_all_local:
                    uploads.setdefault(name, MAYBE_UPLOADED)
                entry.is_local_only = self._check_is_harmless(entry, name, server)
            self._manifest.save(entry)
        for name, upload in uploads.items() if self.has_tag else ():
            self._report.note(f"warning   {name}: {upload}")

    def _users(self, server: Server) -> set[str | None]:
        """Whose documents get the tag. The command's own server would continue every user's unfinished jobs."""
        unfinished = server.client.jobs(state=UNFINISHED_STATES) if server.host.is_temporary else ()
        return {self._user_id, *(job.raw["user_id"] for job in unfinished)}

    def summarize(self, server: Server, *, has_told_all: bool) -> None:
        """Say how many inputs stayed local. With the tag, say how far it reaches.

        Only a run with ``--upload-local`` is told how to lift the tag. Others may be those of a colleague.

        Args:
            has_told_all: the user's other data directories have the tag too.
        """
        unprotected = self._report.unprotected_names
        items = [item for item in self._contents if item in self.inputs and item.shown not in unprotected]
        if not items:
            return
        say = self._report.say
        if self.has_tag:
            if has_told_all:
                say(f"Protected from upload by the tag local-only: {count(len(items), 'document')}.")
            job_ids = self._find_tagged_jobs(items, server)
            if unknown := sum(self._content(item) not in job_ids for item in items):
                say(
                    f"The server has no document for {unknown:,} of them, so other users' commands do not know the tag."
                )
            return
        for line in notes.describe_tagged((self._placed.get(item, ()) for item in items), "document"):
            say(line)
        if server.mode.has_upload_flag:
            say(self._advise_lifting(items, server))

    def _advise_lifting(self, items: Sequence[Input], server: Server) -> str:
        places = [place for item in items for place in self._placed.get(item, ())]
        steps = [notes.advise_removal(places)] if places else []
        if documents := {job_id for ids in self._find_tagged_jobs(items, server).values() for job_id in ids}:
            steps.append(_describe_deletion(documents, server))
        if not self._report.is_printed:
            steps.append("use another output folder")
        return f"To lift that, {', '.join(steps)}, and add --upload-local."

    def _find_tagged_jobs(self, items: Sequence[Input], server: Server) -> Mapping[str, Sequence[str | None]]:
        """Return `KnownFiles.tagged` for these inputs."""
        on_server = ServerChoices(server.client)
        if not server.is_scratch:
            urls = {item.location: self._content(item) for item in items if item.is_url}
            on_server.search(set(map(self._content, items)), urls)
        return on_server.tagged

    def _add(self, known: Sequence[Input]) -> None:
        """Add inputs and their copies, and record them with their current path and content."""
        contents = set(map(self._content, known))
        copies = [item for item, content in self._contents.items() if content in contents]
        for item in dict.fromkeys([*known, *copies]):
            self.inputs.add(item)
            if item in self._contents:
                self._report.local_only(item.shown)
            if not self._dry_run:
                self._manifest.local_only.add(item.source, item.label, self._content(item))

    def _content(self, item: Input) -> str:
        """Empty for a file that could not be read. Its path is protected all the same."""
        return self._contents.get(item, "")

    def _recorded(self, inputs: Iterable[Input]) -> dict[Input, Entry]:
        entries = {item: self._manifest.by_source(item.source) for item in inputs}
        return {item: entry for item, entry in entries.items() if entry is not None and entry.job_id is not None}

    def _check_is_harmless(self, entry: Entry, name: str, server: Server) -> bool:
        """Whether a job that the server did not tag needs no tag. Otherwise report it, and cancel it if it waits."""
        jobs = server.jobs_of(entry.document_id)
        if not jobs:
            if not server.is_other(entry.server) or entry.origin == Origin.SIMULATOR:
                return True
            problem = f"Its job {entry.job_id} is on another server ({entry.server}), where it is not protected."
        elif jobs[0].is_local_only:
            return True
        else:
            if jobs[0].state in WAITING:
                with contextlib.suppress(APIError):
                    server.client.cancel(jobs[0].job_id)
            problem = (
                "This token may not tag its earlier job, so a retry or a redo could upload it. "
                f"Remove it with 'parsegate jobs delete {jobs[0].job_id}'."
            )
        self._report.unprotected(name, problem, is_failure=self.has_tag)
        return False


def contents_outside_run(files: FileList, versions: Mapping[Input, Version]) -> set[str]:
    """Read the remembered files that are no inputs, since one may have been edited and then copied to an input."""
    sizes = {version.signature[0] for version in versions.values() if version.signature is not None}
    contents = set()
    for path in files.paths() - {item.source for item in versions}:
        with contextlib.suppress(OSError, FileFailed):
            if os.path.getsize(path) in sizes:
                contents.add(read_input(Input(path, path, path, path)).content)
    return contents


def _describe_deletion(documents: Collection[str | None], server: Server) -> str:
    """Say how to delete the documents that have the tag. `documents` are values of `KnownFiles.tagged`."""
    job_ids = sorted(filter(None, documents))
    steps = [_describe_own_deletion(job_ids, server)] if job_ids else []
    if None in documents:
        steps.append("ask an admin to delete the other users' documents that have the tag")
    return ", ".join(steps)


def _describe_own_deletion(job_ids: Sequence[str], server: Server) -> str:
    command = f"parsegate jobs delete {' '.join(job_ids[:MAX_NAMED_JOBS])}"
    rest = len(job_ids) - MAX_NAMED_JOBS
    more = f" and {rest:,} more, which the next run names" if rest > 0 else ""
    start = "start 'parsegate up' and " if server.host.is_temporary else ""
    return f"{start}delete the documents that have the tag ('{command}'{more})"
