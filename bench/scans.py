"""Measure OCR on degraded pictures of known text, beside plain Tesseract, and check its warnings."""

import io
import os
import subprocess
import unicodedata
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from itertools import cycle
from pathlib import Path
from statistics import mean
from typing import Final
from unittest.mock import patch

from bench.kit import Table, is_full
from bench.scan_pages import CLEAN, DEGRADATIONS, Page, make_page
from domain.errors import DocumentRefused
from parsegate_local.parser import parse_locally
from parsegate_local.pdf.tessdata import installed_languages

CODES: Final = {"eng": "en", "deu": "de", "fra": "fr", "rus": "ru", "chi_sim": "ch_sim"}
"""The provider's code for each of Tesseract's names."""
UNNAMED: Final = "Clean, language not named"
POOR_ERROR_RATE: Final = 0.1
MIN_POOR_REPORTED: Final = 0.95
MAX_CLEAN_REPORTED: Final = 0.05
COLUMNS: Final = (
    "Pages",
    "Count",
    "Errors, Parsegate",
    "Errors, Tesseract",
    "Poor",
    "Poor and reported",
    "Others reported",
)


@dataclass(frozen=True)
class Outcome:
    """How one page was read. The errors are shares of its characters."""

    kind: str
    language: str
    strength: float
    errors: float
    plain_errors: float
    is_reported: bool

    @property
    def is_poor(self) -> bool:
        return self.errors > POOR_ERROR_RATE


def error_rate(truth: str, read: str, language: str) -> float:
    """Return the edit distance as a share of the true length, up to 1. In Chinese, white space does not count."""
    space = "" if language == "chi_sim" else " "
    truth, read = (space.join(unicodedata.normalize("NFKC", text).replace("’", "'").split()) for text in (truth, read))
    distances = list(range(len(read) + 1))
    for row, expected in enumerate(truth, 1):
        above = distances
        distances = [row]
        for column, found in enumerate(read):
            distances.append(min(above[column + 1] + 1, distances[-1] + 1, above[column] + (expected != found)))
    return min(distances[-1] / len(truth), 1.0)


def _read_plainly(page: Page, language: str) -> str:
    command = ["tesseract", "stdin", "stdout", "-l", language]
    environment = {**os.environ, "OMP_THREAD_LIMIT": "1"}
    return subprocess.run(command, input=page.content, capture_output=True, env=environment, check=True).stdout.decode()


def _measure(kind: str, language: str, strength: float) -> Outcome:
    page = make_page(language, CLEAN if kind == UNNAMED else kind, strength, seed=kind)
    codes = [] if kind == UNNAMED else [CODES[language]]
    try:
        document = parse_locally(io.BytesIO(page.content), "page.png", languages=codes)
        text = document.text
        is_reported = bool(document.warnings)
    except DocumentRefused:
        text = ""
        is_reported = True
    plain_errors = error_rate(page.text, _read_plainly(page, language), language)
    return Outcome(kind, language, strength, error_rate(page.text, text, language), plain_errors, is_reported)


def _errors(outcomes: Sequence[Outcome]) -> tuple[float, float]:
    return mean(page.errors for page in outcomes), mean(page.plain_errors for page in outcomes)


def _row(label: str, outcomes: Sequence[Outcome]) -> list[str]:
    counts = (
        sum(page.is_poor for page in outcomes),
        sum(page.is_poor and page.is_reported for page in outcomes),
        sum(page.is_reported and not page.is_poor for page in outcomes),
    )
    return [label, str(len(outcomes)), *(f"{rate:.1%}" for rate in _errors(outcomes)), *map(str, counts)]


def _targets(outcomes: Sequence[Outcome]) -> list[tuple[str, bool]]:
    ours, plain = _errors(outcomes)
    poor = mean([page.is_reported for page in outcomes if page.is_poor] or [1])
    clean = mean(page.is_reported for page in outcomes if page.kind in {CLEAN, UNNAMED})
    return [
        (f"no more errors than plain Tesseract: {ours:.1%} against {plain:.1%}", ours <= plain),
        (f"at least {MIN_POOR_REPORTED:.0%} of the poor pages are reported: {poor:.0%}", poor >= MIN_POOR_REPORTED),
        (f"at most {MAX_CLEAN_REPORTED:.0%} of the clean pages are reported: {clean:.0%}", clean <= MAX_CLEAN_REPORTED),
    ]


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Each round adds a page of each kind in each language. A quick run has one English page of each kind."""
    for name in CODES:  # other installed languages must not change the result
        (folder / f"{name}.traineddata").symlink_to(installed_languages().folder / f"{name}.traineddata")
    kinds = [CLEAN, UNNAMED, *(kind for kind in DEGRADATIONS if kind != CLEAN)]
    count = rounds * len(CODES) if is_full(seconds) else 1
    samples = [(language, (index + 0.5) / count) for index, language in zip(range(count), cycle(CODES))]
    outcomes: list[Outcome] = []
    with patch.dict(os.environ, TESSDATA_PREFIX=str(folder)):
        for kind in kinds:
            outcomes += (_measure(kind, language, strength) for language, strength in samples)
            say(", ".join(_row(kind, outcomes[-len(samples) :])))
    rows = [_row(kind, [page for page in outcomes if page.kind == kind]) for kind in kinds]
    for language in dict(samples):
        rows.append(_row(f"All in `{language}`", [page for page in outcomes if page.language == language]))
    rows.append(_row("All", outcomes))
    return Table("scans", COLUMNS, rows, {"pages": list(map(asdict, outcomes))}, targets=_targets(outcomes))
