"""Save what routing does with each page of a folder, and show which pages changed since then."""

import json
from collections.abc import Iterator
from contextlib import closing
from dataclasses import asdict, dataclass
from difflib import ndiff
from pathlib import Path
from typing import Final

from bench.quality import local_markdown
from bench.scoring import score_page
from parsegate_local.pool import ParserPool

MAX_SHOWN_LINES: Final = 12
"""For each page. The saved run has the rest."""


@dataclass(frozen=True)
class Outcome:
    """The result for one page, or the local engine's for a whole file.

    Args:
        verdict: routing's reason, or the score against the ground truth.
    """

    verdict: str
    markdown: str = ""
    is_kept: bool = False


Run = dict[str, Outcome]


def find_pdfs(folder: Path) -> list[Path]:
    """Return the PDFs in a folder or below it."""
    return sorted(path for path in folder.rglob("*") if path.suffix.lower() == ".pdf")


def read_folder(folder: Path) -> Run:
    """Route every PDF. Also parse each one that has a ground truth, since routing leaves its hard pages out."""
    run: Run = {}
    with closing(ParserPool()) as pool:
        for path in find_pdfs(folder):
            name = path.relative_to(folder)
            with path.open("rb") as content:
                routed = pool.classify(content)
            texts = {page.page_number: page.markdown for page in routed.pages}
            for page in routed.classes:
                outcome = Outcome(page.reason.value, texts.get(page.page_number, ""), page.is_easy)
                run[f"{name}, page {page.page_number}"] = outcome
            if (truth := path.with_suffix(".md")).exists():
                markdown = local_markdown(pool, path)
                score = score_page(truth.read_text(), markdown)["overall"]
                run[f"{name}, local engine"] = Outcome(f"score {score:.3f}", markdown)
    return run


def save(run: Run, path: Path) -> None:
    """Write a run as JSON."""
    path.write_text(json.dumps({name: asdict(outcome) for name, outcome in run.items()}, indent=1))


def load(path: Path) -> Run:
    """Read a saved run.

    Raises:
        ValueError: the file is missing, or is something else.
    """
    try:
        return {name: Outcome(**fields) for name, fields in json.loads(path.read_text()).items()}
    except (OSError, ValueError, TypeError, AttributeError) as error:
        raise ValueError(f"{path} is not a saved run: make one with --save") from error


def describe_changes(before: Run, after: Run) -> Iterator[str]:
    """Yield the lines of a report: each result that changed, and then the totals."""
    shared = [name for name in after if name in before]
    changed = [name for name in shared if before[name] != after[name]]
    for name in changed:
        old = before[name]
        new = after[name]
        yield f"{name}: {new.verdict}" if old.verdict == new.verdict else f"{name}: {old.verdict} -> {new.verdict}"
        if old.markdown and new.markdown:
            yield from _changed_lines(old.markdown, new.markdown)
    kept_before = sum(before[name].is_kept for name in shared)
    kept_after = sum(after[name].is_kept for name in shared)
    yield f"{len(changed)} of {len(shared)} results changed. Pages kept: {kept_before} before, {kept_after} now."
    if unmatched := len(before.keys() ^ after.keys()):
        yield f"Results in only one of the runs: {unmatched}."


def _changed_lines(old: str, new: str) -> Iterator[str]:
    lines = [line for line in ndiff(old.splitlines(), new.splitlines()) if line[0] in "+-" and line[1:].strip()]
    yield from (f"    {line}" for line in lines[:MAX_SHOWN_LINES])
    if len(lines) > MAX_SHOWN_LINES:
        yield f"    and {len(lines) - MAX_SHOWN_LINES} more lines"
