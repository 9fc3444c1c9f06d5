"""The margins of error of figures that come from a sample of files, of pages, or of both. All are at 95% confidence."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

Z_95: Final = 1.96
"""A normal distribution has 95% of its values within this many standard deviations of its mean."""


@dataclass(frozen=True)
class Observation:
    """A file or a run of pages. `weight` is the inverse of the chance that its file was read."""

    pages: float
    local_pages: float = 0
    weight: float = 1


def total_margin(files: Sequence[Observation]) -> float:
    """Return the margin of the total number of pages, as a share of it."""
    variance = sum(file.weight * (file.weight - 1) * file.pages**2 for file in files)
    return Z_95 * math.sqrt(variance) / _pages(files)


def share_margin(files: Sequence[Observation], runs: Sequence[Observation], sampled_from: float) -> float:
    """Return the margin of the share of all pages that are local.

    Args:
        files: every file that was read.
        runs: the sampled runs of pages.
        sampled_from: the number of pages that the runs stand for.
    """
    pages = _pages(files)
    share = _local_share(files)
    variance = sum(file.weight * (file.weight - 1) * (file.local_pages - share * file.pages) ** 2 for file in files)
    of_files = Z_95 * math.sqrt(variance) / pages
    of_runs = _runs_margin(runs, sampled_from) * sampled_from / pages if sampled_from else 0.0
    return min(1.0, math.hypot(of_files, of_runs))


def _runs_margin(runs: Sequence[Observation], sampled_from: float) -> float:
    """Return the wider side of the Wilson interval, which holds even if all sampled pages are alike.

    Neighbouring pages resemble each other, so the interval is for as many independent pages as would vary as much.
    """
    if not runs:
        return 1.0
    share = _local_share(runs)
    variance = sum((run.weight * (run.local_pages - share * run.pages)) ** 2 for run in runs) / _pages(runs) ** 2
    sampled = sum(run.pages for run in runs)
    if sampled >= sampled_from:
        return 0.0
    is_mixed = variance > 0 and 0 < share < 1
    independent = min(share * (1 - share) / variance, sampled) if is_mixed else len(runs)
    size = independent / (1 - sampled / sampled_from)  # What was classified is certain.
    pull = Z_95**2 / size
    centre = (share + pull / 2) / (1 + pull)
    half_width = math.sqrt(pull * share * (1 - share) + pull**2 / 4) / (1 + pull)
    return abs(centre - share) + half_width


def _pages(observations: Sequence[Observation]) -> float:
    return sum(one.weight * one.pages for one in observations)


def _local_share(observations: Sequence[Observation]) -> float:
    return min(1.0, sum(one.weight * one.local_pages for one in observations) / _pages(observations))
