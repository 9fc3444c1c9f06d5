"""Finds out where routing would parse the pages of counted files: by classifying all of them, or a random sample."""

import bisect
import itertools
import random
import time
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Final

from domain.job.page_classes import ClassifiedPages
from domain.job.routing import why_not_kept
from domain.result.damage_warnings import DAMAGE_WARNINGS
from parsegate.cli.savings.files import CountedFile
from parsegate.cli.savings.margins import Observation, share_margin
from parsegate.cli.savings.readers import Readers

FULL_COUNT_PAGES: Final = 800
"""Up to this many pages are all classified. Two cores need about 20 seconds for them."""
FULL_COUNT_LIMIT_S: Final = 25.0
"""The files that a slow machine has not finished by then are sampled after all."""
SAMPLE_PAGES: Final = 1500
"""Enough for a margin of about three percentage points. Halving that would take four times as long."""
MIN_SAMPLE_S: Final = 15.0
"""The sample gets this long even if finding and reading the files took all the time."""
RUN_PAGES: Final = 2
"""Pages are sampled with a neighbour, because a logo is decoration only if another page has it too."""

LOCAL: Final = "local"
LOCAL_CELLS: Final = "local_cells"
"""A local spreadsheet's estimated pages beyond its filled sheets. Their rate is unknown, so no saving counts them."""
UNCHECKED: Final = "unchecked"
"""Pages that there was no time to sample. They count as paid."""
Verdicts = Mapping[str, float]
"""The number of pages that are `LOCAL`, `LOCAL_CELLS` or `UNCHECKED`, and the others by `PageReason` or `Unrouted`."""


@dataclass(frozen=True)
class Division:
    """Where routing would parse the pages of some files.

    Args:
        verdicts: for each file. Those of a sampled file have the proportions of the sample.
        counted_pages: the pages of the files that were classified whole.
        sampled_pages: the pages that were classified in the other files.
        ran_out_of_time: fewer pages were classified than a faster machine would have.
        margin: of the local share of all pages, from 0 to 1, at 95% confidence. None if nothing was sampled.
    """

    verdicts: Mapping[CountedFile, Verdicts]
    counted_pages: int
    sampled_pages: int
    ran_out_of_time: bool
    margin: float | None

    def total(self) -> Verdicts:
        """Return the verdicts on all files, including those that a sample of files stands for."""
        return _weighted_sum(self.verdicts.items())


@dataclass(frozen=True)
class _Run:
    """Neighbouring pages that are sampled together."""

    file: CountedFile
    numbers: Sequence[int]


def divide_pages(readers: Readers, files: Sequence[CountedFile], deadline: float) -> Division:
    """Classify the files' pages, or a sample of them if they are many. `deadline` is a `time.monotonic` value."""
    known: dict[CountedFile, Verdicts] = {file: {file.unrouted: file.pages} for file in files if file.unrouted}
    routed = [file for file in files if file not in known]
    if sum(file.pages for file in routed) <= FULL_COUNT_PAGES:
        known |= readers.run(
            "Checking pages",
            lambda file: verdicts_of(file, classify(readers, file)),
            routed,
            size=lambda file: file.pages,
            limit_s=FULL_COUNT_LIMIT_S,
        )
    counted_pages = sum(file.pages for file in routed if file in known)
    rest = [file for file in routed if file not in known]
    runs = _draw_runs(rest)
    sample = _classify_sample(readers, runs, max(deadline - time.monotonic(), MIN_SAMPLE_S)) if runs else []
    verdicts = known | _extrapolate(sample, rest)
    sampled_pages = sum(len(run.numbers) for run, _ in sample)
    margin = None
    if sampled_pages < sum(file.pages for file in rest) or any(file.weight > 1 for file in files):
        margin = share_margin(
            files=[_observe(file, verdicts[file]) for file in files],
            runs=[_observe(run.file, run_verdicts) for run, run_verdicts in sample],
            sampled_from=sum(file.weight * file.pages for file in rest),
        )
    return Division(verdicts, counted_pages, sampled_pages, len(sample) < len(runs), margin)


def classify(
    readers: Readers,
    file: CountedFile,
    numbers: Sequence[int] | None = None,
    *,
    with_text: bool = False,
    is_known_intact: bool = False,
) -> ClassifiedPages:
    """Classify some of a file's selected pages, or all, as a worker would. A file that is gone has no classes."""
    pages = list(file.selected) if numbers is None else numbers
    is_later_sample = bool(numbers) and pages[0] != next(iter(file.selected))
    try:
        with open(file.input.location, "rb") as content:
            return readers.parsers.classify(
                content,
                file.input.filename,
                pages=pages,
                with_text=with_text,
                is_later_sample=is_later_sample,
                is_known_intact=is_known_intact,
                encoding=readers.encoding,
                on_wait=readers.check_time,
            )
    except OSError:
        return ClassifiedPages()


def verdicts_of(file: CountedFile, classified: ClassifiedPages) -> Verdicts:
    """Return the verdicts on a file's pages, in the proportions of the classified ones."""
    if (reason := why_not_kept(classified)) is not None:
        return {reason: file.pages}
    if classified.is_whole_file:
        local = min(classified.saved_pages, file.pages) if file.count.sheets else file.pages
        return {LOCAL: local, LOCAL_CELLS: file.pages - local}
    verdicts: defaultdict[str, float] = defaultdict(float)
    for page in classified.classes:
        verdicts[LOCAL if page.is_easy else page.reason] += 1
    return _scale(verdicts, file.pages)


def _classify_sample(readers: Readers, runs: Sequence[_Run], limit_s: float) -> list[tuple[_Run, Verdicts]]:
    classify_whole = cache(lambda file: classify(readers, file))
    damaged: dict[CountedFile, ClassifiedPages] = {}
    intact: set[CountedFile] = set()

    def classify_pages(run: _Run) -> ClassifiedPages:
        """Search each PDF for damage only once. It decides all of the file's pages."""
        if run.file in damaged:
            return damaged[run.file]
        classified = classify(readers, run.file, run.numbers, is_known_intact=run.file in intact)
        if DAMAGE_WARNINGS.intersection(classified.warnings):
            damaged[run.file] = classified
        elif classified.classes:
            intact.add(run.file)
        return classified

    def classify_run(run: _Run) -> Verdicts:
        is_judged_by_page = run.file.count.kind == "pdf"
        classified = classify_pages(run) if is_judged_by_page else classify_whole(run.file)
        return _scale(verdicts_of(run.file, classified), len(run.numbers))

    activity = f"Sampling pages for up to {limit_s:.0f} s"
    return list(readers.run(activity, classify_run, runs, size=lambda run: len(run.numbers), limit_s=limit_s))


def _extrapolate(sample: Sequence[tuple[_Run, Verdicts]], files: Sequence[CountedFile]) -> dict[CountedFile, Verdicts]:
    """Give files the proportions of the sample. Spreadsheets have their own, because their pages save much less."""
    sampled = [(run.file, verdicts) for run, verdicts in sample]
    of_all = _weighted_sum(sampled) or {UNCHECKED: 1}
    of_spreadsheets = _weighted_sum((file, verdicts) for file, verdicts in sampled if file.count.sheets) or of_all
    of_others = _weighted_sum((file, verdicts) for file, verdicts in sampled if not file.count.sheets) or of_all
    return {file: _scale(of_spreadsheets if file.count.sheets else of_others, file.pages) for file in files}


def _draw_runs(files: Sequence[CountedFile]) -> list[_Run]:
    """Divide the files into runs, and draw `SAMPLE_PAGES` pages. The order is random, so any prefix is a sample too."""
    starts = [0, *itertools.accumulate(max(1, file.pages // RUN_PAGES) for file in files)]
    lots = random.Random(0)  # noqa: S311 - the same files get the same answer
    runs: list[_Run] = []
    pages = 0
    for lot in lots.sample(range(starts[-1]), min(starts[-1], SAMPLE_PAGES)):
        index = bisect.bisect_right(starts, lot) - 1
        first = (lot - starts[index]) * RUN_PAGES
        is_last_of_file = lot + 1 == starts[index + 1]
        numbers = list(itertools.islice(files[index].selected, first, None if is_last_of_file else first + RUN_PAGES))
        runs.append(_Run(files[index], numbers))
        pages += len(numbers)
        if pages >= SAMPLE_PAGES:
            break
    return runs


def _scale(verdicts: Verdicts, pages: int) -> Verdicts:
    """Scale verdicts to a number of pages."""
    total = sum(verdicts.values())
    return {reason: number * pages / total for reason, number in verdicts.items()}


def _weighted_sum(parts: Iterable[tuple[CountedFile, Verdicts]]) -> Verdicts:
    total: defaultdict[str, float] = defaultdict(float)
    for file, verdicts in parts:
        for reason, pages in verdicts.items():
            total[reason] += file.weight * pages
    return dict(total)


def _observe(file: CountedFile, verdicts: Verdicts) -> Observation:
    pages = sum(verdicts.values()) - verdicts.get(LOCAL_CELLS, 0)
    return Observation(pages=pages, local_pages=verdicts.get(LOCAL, 0), weight=file.weight)
