"""Refuses ``--prune`` where the run may not have seen the drive as it is."""

import os
from collections import defaultdict
from collections.abc import Sequence
from enum import Enum, auto
from typing import Final

from parsegate.cli.parse.drive.comparison import Comparison, Stale
from parsegate.cli.parse.drive.named_folders import Cause
from parsegate.cli.parse.inputs.finder import Finder, Input
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.report.progress import Report, count

NO_FOLDER: Final = "warning   --prune removes nothing, because it applies only to folders that the command names."
CHECK_DRIVE: Final = "Check that the drive is mounted and readable."
MIN_GONE_FILES: Final = 3
"""A small folder loses most of its files in ordinary use."""
MAX_GONE_PER_FILE: Final = 2
"""No commit of 11 public repositories of documents removed more, but an unmounted drive with a stray file does."""


class Pruning(Enum):
    """Which stale results a run removes."""

    NONE = auto()
    MOVED = auto()
    """Only those whose content an input has."""
    ALL = auto()


def check_can_prune(finder: Finder, report: Report) -> bool:
    """Return whether the run could list all of its folders, and report it if not."""
    if finder.unreadable:
        _refuse(f"{finder.unreadable[0]} is missing or cannot be read", report)
        return False
    if not finder.folders:
        report.note(NO_FOLDER)
    return True


def check_inputs_were_read(without_content: Sequence[Input], report: Report) -> bool:
    """Return whether these inputs are merely empty, and report it if not. An unreadable one may be a moved file."""
    unreadable = [item for item in without_content if not _is_empty_file(item.location)]
    if unreadable:
        _refuse(f"{unreadable[0].shown} cannot be read", report)
    return not unreadable


def check_losses(
    results: Sequence[Stale], drive: Comparison, manifest: Manifest, report: Report, *, is_forced: bool
) -> Pruning:
    """Limit the pruning if a named folder has lost all of its files, or suspiciously many. Report it if so."""
    lost: dict[str, list[Stale]] = defaultdict(list)
    for stale in results:
        is_lost = stale.absence.cause is Cause.GONE and not drive.among_inputs.with_content(stale.entry.content)
        if is_lost and any(map(manifest.is_unedited, manifest.files(stale.entry.name))):
            lost[stale.absence.argument].append(stale)
    for argument, found in lost.items():
        gone = sum(stale.absence.empty_folder is None for stale in found)  # The others stay in any case.
        if is_forced or gone < MIN_GONE_FILES:
            continue
        left = drive.named.count_files(argument)
        if gone > MAX_GONE_PER_FILE * left:
            problem = f"{gone:,} files are gone from {argument}, which now has only {count(left, 'document')}"
            _refuse(problem, report, advice=" To prune all the same, add --force-prune.")
            return Pruning.NONE
    for argument in drive.named.empty:
        if argument in lost:
            limit = "--prune removes only the results of files that have moved"
            report.not_pruned(f"{limit}, because {argument} has no documents. {CHECK_DRIVE}")
            return Pruning.MOVED
    return Pruning.ALL


def _refuse(problem: str, report: Report, advice: str = "") -> None:
    report.not_pruned(f"--prune removes nothing, because {problem}. {CHECK_DRIVE}{advice}")


def _is_empty_file(path: str) -> bool:
    try:
        return os.path.getsize(path) == 0
    except OSError:
        return False
