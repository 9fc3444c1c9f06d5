"""Prints the lines of ``parse --json``, from which an indexer learns what changed in the output folder."""

import os
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from typing import Final, Literal

from domain.money.amounts import to_credits, to_usd
from parsegate.cli.output import print_json
from parsegate.cli.parse.decisions.actions import Action, Decision
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.plan.planner import Task
from parsegate.cli.parse.record.manifest import Entry, Manifest
from parsegate.cli.parse.report.progress import Report
from parsegate.cli.parse.results.file_names import FILES_SUFFIX, FORMATS
from parsegate.cli.parse.results.pruning import Leftover

Status = Literal["new", "changed", "unchanged", "failed", "deferred", "stale", "pruned"]
REFUSED: Final = "A run would refuse it, to avoid paying twice or losing a paid result."
NOT_CHECKED: Final = "The URL was not checked, so its result may be outdated."


@dataclass(frozen=True, slots=True)
class Line:
    """What became of one file. Paths are within the output folder, and `cost` is this run's, in millicredits.

    `entry` has the job, if there is one.
    """

    source: str
    status: Status
    outputs: Sequence[str] = ()
    removed: Sequence[str] = ()
    entry: Entry | None = None
    cost: int = 0
    warnings: Sequence[str] = ()
    message: str | None = None
    is_kept_local: bool = False


class JsonLines:
    """The lines of one run. A dry run predicts ``new`` and ``changed``, and leaves the unreported changes alone.

    Args:
        costs: what each job cost in this run, in millicredits.
    """

    def __init__(
        self,
        manifest: Manifest,
        report: Report,
        decisions: Mapping[Task, Decision],
        costs: Mapping[str, int],
        *,
        dry_run: bool,
    ) -> None:
        self._manifest = manifest
        self._report = report
        self._decisions = decisions
        self._tasks = {task.input: task for task in decisions}
        self._costs = dict(costs)
        self._dry_run = dry_run
        self._changes = manifest.changes.by_name()

    def print(self, inputs: Sequence[Input], leftovers: Sequence[Leftover], usd_per_credit: Decimal) -> None:
        for line in self._lines(inputs, leftovers):
            entry = line.entry or Entry("", line.source, "")
            fields = {
                "source": line.source,
                "status": line.status,
                "outputs": [self._report.output_path(path) for path in line.outputs],
                "removed": [self._report.output_path(path) for path in line.removed],
                "job_id": entry.job_id,
                "provenance": entry.provenance,
                "missing_pages": entry.missing_pages,
                "is_kept_local": line.is_kept_local,
                "credits": float(to_credits(line.cost)),
                "cost_usd": float(to_usd(line.cost, usd_per_credit)),
                "warnings": list(line.warnings),
                "message": line.message,
            }
            print_json(fields, indent=None)
        if not self._dry_run:
            self._manifest.changes.clear()

    def _lines(self, inputs: Sequence[Input], leftovers: Sequence[Leftover]) -> Iterator[Line]:
        names = Counter(item.shown for item in inputs)
        for item in inputs:
            for line in self._input_lines(item, has_namesake=names[item.shown] > 1):
                yield self._with_local_reason(line, self._tasks.get(item))
        for name, problem in self._report.problems.items():
            if name not in names:
                yield Line(name, problem.status, message=problem.message)
        for leftover in leftovers:
            yield from self._stale_lines(leftover)
        for name, change in list(self._changes.items()):
            entry = self._manifest.by_name(name) or Entry(name, change.source, name)
            source = entry.source if os.path.isabs(entry.source) else entry.label
            yield from self._take_change(source, entry)

    def _input_lines(self, item: Input, *, has_namesake: bool) -> Iterator[Line]:
        task = self._tasks.get(item)
        entry = self._manifest.by_source(item.source) if task is None else task.shown_entry
        problem = self._report.problems.get(item.shown)
        if entry is None:
            yield Line(item.shown, "failed", message=None if problem is None else problem.message)
            return
        if has_namesake and entry.outputs:
            problem = None  # URLs that differ only in their password or fragment are shown alike.
        job_id = entry.rest_job_id or entry.job_id
        cost = self._costs.pop(job_id or "", 0)
        line = Line(item.shown, "unchanged", self._outputs(entry), (), entry, cost, entry.warnings)
        changes = list(self._take_change(item.shown, entry))
        if problem is not None:
            yield from changes
            yield replace(line, status=problem.status, message=problem.message)
        elif self._dry_run and task is not None and self._decisions[task].action is not Action.KEEP:
            yield _predict(line, self._decisions[task])
        elif changes:
            yield replace(changes[0], cost=cost)
        elif item.source in self._report.why_not_checked:
            yield replace(line, message=f"{NOT_CHECKED} {self._report.why_not_checked[item.source]}")
        else:
            yield line

    def _with_local_reason(self, line: Line, task: Task | None) -> Line:
        """Say why an input was kept from the provider, unless it has a paid result all the same."""
        reason = self._report.why_kept_local(line.source)
        is_rest_kept_local = task is not None and task.is_rest_kept_local
        is_bought = line.entry is not None and line.entry.is_paid and not is_rest_kept_local
        if reason is None or is_bought:
            return line
        return replace(line, is_kept_local=True, message=" ".join(filter(None, [line.message, reason])))

    def _stale_lines(self, leftover: Leftover) -> Iterator[Line]:
        entry = leftover.stale.entry
        source = leftover.stale.absence.shown
        if leftover.removed and not self._dry_run:
            removed = _formats_first(entry, self._missing(self._changes.pop(entry.name).paths))
            yield Line(source, "pruned", removed, removed, entry, warnings=leftover.warnings)
            return
        yield from self._take_change(source, entry)
        outputs = _formats_first(entry, self._existing(self._manifest.files(entry.name)))
        yield Line(source, "stale", outputs, entry=entry, warnings=leftover.warnings)

    def _take_change(self, source: str, entry: Entry) -> Iterator[Line]:
        """Yield the line for an entry's unreported change, if it has one."""
        change = self._changes.pop(entry.name, None)
        if change is None:
            return
        removed = _formats_first(entry, self._missing(change.paths))
        outputs = self._outputs(entry)
        if outputs:
            status: Status = "new" if change.is_new else "changed"
            yield Line(source, status, outputs, removed, entry, warnings=entry.warnings)
        elif removed:
            yield Line(source, "pruned", removed, removed, entry)

    def _outputs(self, entry: Entry) -> list[str]:
        """The files of the entry's job, or else those of the result that it has not replaced yet."""
        paths = [path for paths in entry.outputs.values() for path in paths]
        return _formats_first(entry, self._existing(paths or self._manifest.files(entry.name)))

    def _existing(self, paths: Iterable[str]) -> list[str]:
        return [path for path in paths if os.path.lexists(self._manifest.folder / path)]

    def _missing(self, paths: Collection[str]) -> set[str]:
        return set(paths).difference(self._existing(paths))


def _predict(line: Line, decision: Decision) -> Line:
    if decision.action is Action.REFUSE:
        return replace(line, status="failed", message=REFUSED)
    job = decision.job
    if decision.action is Action.COLLECT and job is not None and job.has_ended and not job.is_completed:
        return replace(line, status="failed", message=job.message)
    return replace(line, status="changed" if line.outputs else "new")


def _formats_first(entry: Entry, paths: Iterable[str]) -> list[str]:
    """Sort a result's paths: the Markdown first, and its images last."""

    def order(path: str) -> tuple[bool, bool, str]:
        return path.startswith(f"{entry.name}{FILES_SUFFIX}/"), path != entry.name + FORMATS["markdown"], path

    return sorted(paths, key=order)
