"""Reports a run's stale results, and removes them for ``--prune``."""

import contextlib
import json
import os
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from parsegate.cli.parse.drive.comparison import Comparison, Stale
from parsegate.cli.parse.drive.named_folders import Cause
from parsegate.cli.parse.inputs.document_types import is_empty_text
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.record.manifest import Entry, Manifest
from parsegate.cli.parse.report.progress import Report, count
from parsegate.cli.parse.results.file_names import FILES_SUFFIX, FORMATS
from parsegate.cli.parse.results.paid_results import would_lose_pages
from parsegate.cli.parse.results.prune_checks import Pruning


@dataclass(slots=True)
class Leftover:
    """A stale result, and what the run did with its files. In a dry run, `removed` has those that it would remove."""

    stale: Stale
    removed: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def _can_replace(new: Entry, old: Entry) -> bool:
    """Whether `new` has a result. To replace a paid one, it must be paid too, and not leave out pages."""
    if not new.outputs:
        return False
    if not old.is_paid:
        return True
    return new.is_paid and not would_lose_pages(old, json.loads(new.selection or "{}"))


class Pruner:
    """Deals with the stale results once the run's inputs have theirs.

    Args:
        unserved: the inputs that got no result.
        running_jobs: the ids of earlier jobs that go on. Their entries stay, so that a later run can cancel them.
    """

    def __init__(
        self,
        manifest: Manifest,
        report: Report,
        drive: Comparison,
        unserved: Collection[Input],
        running_jobs: Collection[str],
        *,
        dry_run: bool,
    ) -> None:
        self._manifest = manifest
        self._report = report
        self._running_jobs = running_jobs
        self._dry_run = dry_run
        self._drive = drive
        self._unserved = drive.among(item for item in unserved if not is_empty_text(item.location))
        self._successors: dict[tuple[str, bool, str | None], str | None] = {}

    def run(self, results: Sequence[Stale], pruning: Pruning) -> list[Leftover]:
        """Remove what `pruning` allows, and say what was found. An entry that never had files is no result."""
        stale_names = {stale.entry.name for stale in results}
        leftovers = []
        for stale in results:
            leftover = Leftover(stale)
            if self._manifest.files(stale.entry.name):
                leftovers.append(leftover)
            if pruning is Pruning.NONE or (pruning is Pruning.MOVED and not self._has_moved(stale.entry)):
                continue
            reason = self._why_it_stays(stale, stale_names)
            if reason is None:
                self._remove(leftover)
            else:
                leftover.warnings.append(reason)
        for leftover in leftovers:
            self._describe(leftover)
        self._summarize(leftovers, prune=pruning is not Pruning.NONE)
        return leftovers

    def _has_moved(self, entry: Entry) -> bool:
        return bool(self._drive.among_inputs.with_content(entry.content))

    def _why_it_stays(self, stale: Stale, stale_names: Collection[str]) -> str | None:
        entry = stale.entry
        waiting = self._unserved.with_content(entry.content)
        if stale.absence.cause is Cause.GONE and not self._has_moved(entry):
            if stale.absence.empty_folder is not None:
                return (
                    f"Its result stays, because {stale.absence.empty_folder} has no documents, like a drive that is "
                    "not mounted. To prune it, remove that folder."
                )
            waiting = self._unserved.with_name(entry.source)
        if waiting:
            return f"Its result stays until {waiting[0].shown} has its own."
        key = (entry.content, entry.is_paid, entry.selection)
        if key not in self._successors:
            self._successors[key] = self._find_waiting_copy(entry, stale_names)
        if self._successors[key] is not None:
            return f"Its result stays until {self._successors[key]} has one that is as good."
        return None

    def _find_waiting_copy(self, entry: Entry, stale_names: Collection[str]) -> str | None:
        """Return a file with the entry's content that has no result that can replace the entry's."""
        for other in self._manifest.by_content(entry.content):
            is_planned = self._dry_run and other.source in self._drive.named.paths
            if other.is_kept or other.name in stale_names or is_planned:
                continue
            if not _can_replace(other, entry) and os.path.exists(other.source):
                return other.source
        return None

    def _remove(self, leftover: Leftover) -> None:
        """Remove the files before their record, so that the next run completes what a crash leaves."""
        manifest = self._manifest
        entry = leftover.stale.entry
        paths = manifest.files(entry.name)
        edited = [path for path in paths if manifest.is_edited(path)]
        spared = set(edited)
        if entry.name + FORMATS["markdown"] in spared:  # It links to the images.
            spared.update(path for path in paths if path.startswith(f"{entry.name}{FILES_SUFFIX}/"))
        leftover.warnings += [f"{self._report.output_path(path)} was edited, so it stays." for path in edited]
        unwanted = sorted(set(paths) - spared)
        if self._dry_run:
            leftover.removed = unwanted
            return
        manifest.changes.add(entry.name, entry.source, unwanted)
        for path in unwanted:
            try:
                (manifest.folder / path).unlink(missing_ok=True)
            except OSError as error:
                self._report.not_pruned(f"Cannot remove {self._report.output_path(path)}: {error.strerror}.")
                continue
            self._remove_empty_folders(path, entry)
            leftover.removed.append(path)
        is_running = (entry.rest_job_id or entry.job_id) in self._running_jobs
        is_done = len(leftover.removed) == len(paths) and not is_running
        if is_done:
            manifest.remove(entry)
            return
        for path in leftover.removed:
            manifest.remove_file(path)

    def _remove_empty_folders(self, path: str, entry: Entry) -> None:
        """Results may lie beside their files. A folder that the file was in is the user's."""
        with contextlib.suppress(OSError):
            for parent in Path(path).parents[:-1]:
                folder = self._manifest.folder / parent
                if Path(entry.source).is_relative_to(folder):
                    return
                folder.rmdir()

    def _describe(self, leftover: Leftover) -> None:
        name = leftover.stale.absence.shown
        if leftover.removed:
            verb = "would prune" if self._dry_run else "pruned"
            self._report.say(f"{verb:<9} {name} -> {', '.join(map(self._report.output_path, leftover.removed))}")
        for warning in leftover.warnings:
            self._report.note(f"warning   {name}: {warning}")

    def _summarize(self, leftovers: Sequence[Leftover], *, prune: bool) -> None:
        pruned = sum(bool(leftover.removed) for leftover in leftovers)
        if pruned:
            self._report.say(f"{'Would prune' if self._dry_run else 'Pruned'} {count(pruned, 'result')}.")
        if remaining := len(leftovers) - pruned:
            was_asked = prune or self._report.could_not_prune
            advice = "" if was_asked else " --prune removes such results, and --prune --dry-run lists them."
            self._report.say(f"Kept {count(remaining, 'stale result')}, whose file is gone, empty or excluded.{advice}")
        for folder, number in self._drive.count_results_of_missing_folders().items():
            self._report.note(
                f"Kept {count(number, 'result')} of {folder}, which is missing. "
                "Nothing shows that it has moved to a folder of this run, so --prune leaves its results alone."
            )
