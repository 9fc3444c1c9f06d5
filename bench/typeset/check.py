"""Typeset pages, route each of them alone, and count the kept pages that differ from their source."""

import argparse
import hashlib
import io
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import pypdfium2

from bench.kit import Table, is_full
from bench.typeset import programs
from bench.typeset.compare import Comparison, compare
from bench.typeset.languages import LANGUAGES, FontSet
from bench.typeset.lined_pages import compose_lined
from bench.typeset.pages import PROGRAMS, Page, compose
from parsegate_local.classifier.pages import classify_pdf

MAX_WRONG_SHARE: Final = 0.005
MAX_WRONG_SHARE_PER_LANGUAGE: Final = 0.02
MIN_PROSE_KEPT_SHARE: Final = 0.75
MIN_ENGLISH_PROSE_KEPT_SHARE: Final = 0.9
QUICK_PAGES: Final = 24
PAGES_PER_LINED_PAGE: Final = 5
"""For so many pages of the languages, one more has cells with several lines, a listing or addresses."""
COLUMNS: Final = ("Language", "Pages", "Kept", "Kept, and differ", "Plain prose kept", "Wrong breaks", "Wrong headings")


@dataclass(frozen=True)
class Sample:
    """Which pages to typeset.

    Args:
        folder: keeps the PDFs, to look at them and to use them again. By default they are deleted.
    """

    count: int
    seed: int
    fonts: FontSet
    folder: Path | None


def add_arguments(parser: argparse.ArgumentParser, path: Callable[[str], Path]) -> None:
    """Add the options that make a `Sample`."""
    group = parser.add_argument_group("typeset")
    group.add_argument("--pages", type=int, default=1000, metavar="N", help="how many pages to set (1000)")
    group.add_argument("--seed", type=int, default=1, metavar="N", help="chooses the texts and their styles (1)")
    group.add_argument(
        "--fonts", choices=("development", "held-out"), default="development", help="held-out writes the report"
    )
    group.add_argument("--keep", type=path, metavar="DIR", help="keep the PDFs there, and use them again")


@dataclass(frozen=True)
class Outcome:
    """What routing made of a page. `comparison` is None unless it kept the page."""

    page: Page
    place: str
    reason: str
    comparison: Comparison | None

    @property
    def differences(self) -> list[str]:
        return self.comparison.differences if self.comparison else []


def route(pages: Sequence[Page], folder: Path) -> Iterator[Outcome]:
    """Typeset the pages in `folder`, unless it has them already, and route each one without the help of the others."""
    for program in PROGRAMS:
        own = [page for page in pages if page.program == program]
        if not own:
            continue
        path = _typeset(own, program, folder)
        content = io.BytesIO(path.read_bytes())
        for number, page in enumerate(own, 1):
            routed = classify_pdf(content, [number])
            comparison = compare(page, routed.pages[0].markdown) if routed.pages else None
            yield Outcome(page, f"{path.name}:{number}", routed.classes[0].reason.value, comparison)


def _typeset(pages: Sequence[Page], program: str, folder: Path) -> Path:
    digest = hashlib.sha256(repr(pages).encode() + Path(programs.__file__).read_bytes()).hexdigest()[:8]
    path = folder / f"{program}-{digest}.pdf"
    if not path.exists():
        folder.mkdir(parents=True, exist_ok=True)
        programs.SETTERS[program](pages, path)
    with closing(pypdfium2.PdfDocument(path)) as document:
        if len(document) != len(pages):
            raise RuntimeError(f"{path} has {len(document)} pages instead of {len(pages)}: a text is too long.")
    return path


@dataclass(frozen=True)
class _Counts:
    pages: int
    kept: int
    wrong: int
    prose: int
    prose_kept: int
    wrong_breaks: int
    wrong_headings: int

    @classmethod
    def of(cls, outcomes: Sequence[Outcome]) -> _Counts:
        kept = [outcome.comparison for outcome in outcomes if outcome.comparison]
        prose = [outcome for outcome in outcomes if outcome.page.is_plain_prose]
        return cls(
            pages=len(outcomes),
            kept=len(kept),
            wrong=sum(bool(comparison.differences) for comparison in kept),
            prose=len(prose),
            prose_kept=sum(outcome.comparison is not None for outcome in prose),
            wrong_breaks=sum(comparison.has_wrong_breaks for comparison in kept),
            wrong_headings=sum(comparison.has_wrong_headings for comparison in kept),
        )

    def cells(self) -> list[str]:
        prose = f"{self.prose_kept / self.prose:.0%} of {self.prose}" if self.prose else ""
        return list(map(str, (self.pages, self.kept, self.wrong, prose, self.wrong_breaks, self.wrong_headings)))


def _route_and_report(pages: Sequence[Page], folder: Path, say: Callable[[str], None]) -> list[Outcome]:
    outcomes = []
    for outcome in route(pages, folder):
        outcomes.append(outcome)
        for difference in outcome.differences:
            say(f"{outcome.place}, {outcome.page.design.font}: {difference}")
    return outcomes


def run(sample: Sample, folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """One round, whatever `rounds` is, because the result does not vary. Each difference is reported with `say`."""
    count = sample.count if is_full(seconds) else QUICK_PAGES
    lined_count = count // PAGES_PER_LINED_PAGE
    say(f"typesetting and routing {count + lined_count:,} pages")
    folder = sample.folder or folder
    outcomes = _route_and_report(compose(count, sample.seed, sample.fonts), folder, say)
    lined = _Counts.of(_route_and_report(compose_lined(lined_count, sample.seed, sample.fonts), folder, say))
    counts = {
        language.name: _Counts.of([outcome for outcome in outcomes if outcome.page.language is language])
        for language in LANGUAGES
    }
    total = _Counts.of(outcomes)
    english = counts["English"]
    targets = [
        (f"at most {MAX_WRONG_SHARE:.1%} of the kept pages differ", total.wrong <= MAX_WRONG_SHARE * total.kept),
        (
            f"at most {MAX_WRONG_SHARE_PER_LANGUAGE:.0%} in each language",
            all(own.wrong <= MAX_WRONG_SHARE_PER_LANGUAGE * own.kept for own in counts.values()),
        ),
        (f"{MIN_PROSE_KEPT_SHARE:.0%} of plain prose is kept", total.prose_kept >= MIN_PROSE_KEPT_SHARE * total.prose),
        (
            f"{MIN_ENGLISH_PROSE_KEPT_SHARE:.0%} of it in English",
            english.prose_kept >= MIN_ENGLISH_PROSE_KEPT_SHARE * english.prose,
        ),
        (
            f"at most {MAX_WRONG_SHARE_PER_LANGUAGE:.0%} of those with cells, listings and addresses differ",
            lined.wrong <= MAX_WRONG_SHARE_PER_LANGUAGE * lined.kept,
        ),
    ]
    counts["All"] = total
    counts["Cells, listings and addresses"] = lined
    data = {"seed": sample.seed, "fonts": sample.fonts, "counts": {name: vars(own) for name, own in counts.items()}}
    return Table("typeset", COLUMNS, [[name, *own.cells()] for name, own in counts.items()], data, targets=targets)
