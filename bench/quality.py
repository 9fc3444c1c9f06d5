"""Measure the local engine: its Markdown against ground truth, its speed, its memory, and the page classifier.

The data folder holds pairs of ``NAME.pdf`` and ``NAME.md``. A page's score is the mean of the measures that its truth
has: the similarity of the word sequences, F1 over pairs of neighbouring table cells, and F1 over heading texts.
"""

from __future__ import annotations

import difflib
import html
import io
import os
import re
import resource
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, closing
from itertools import pairwise
from pathlib import Path
from statistics import mean

import pypdfium2

from bench.kit import Table, is_full
from domain.errors import DocumentRefused
from domain.job.documents import ParsedDocument
from domain.job.page_classes import ClassifiedPages
from llamaparse.local.pool import ParserPool

MIN_SCORE, MIN_PAGES_PER_CPU_S, MAX_MB = 0.88, 40, 400
LONG_PAGES, QUICK_PAGES = 2000, 50
MIN_KEPT_SHARE, MIN_KEPT_SCORE, MAX_HARD_KEPT, MIN_PAPER_KEPT = 0.24, 0.94, 3, 9
PAPER_NAME = "three_papers_24p.pdf"
COLUMNS = ("Measure", "Result")
MEASURES = ("overall", "text", "tables", "headings")


def _words(text: str) -> tuple[str, ...]:
    return tuple(re.findall(r"\w+", html.unescape(re.sub(r"</?[a-z]+[^>]*>", " ", text)).lower()))


def _cell_pairs(markdown: str) -> Counter[object]:
    rows = [re.findall(r"<t[dh][^>]*>(.*?)</t[dh]>", row, re.S) for row in re.findall(r"<tr.*?</tr>", markdown, re.S)]
    rows += [line.strip().strip("|").split("|") for line in markdown.splitlines() if line.lstrip().startswith("|")]
    filled = [[cell for cell in map(_words, row) if cell] for row in rows]
    return Counter(pair for row in filled for pair in pairwise(row))


def _headings(markdown: str) -> Counter[object]:
    return Counter(map(_words, re.findall(r"^#+ (.*)", markdown, re.M)))


def score_page(truth: str, predicted: str) -> dict[str, float]:
    """Each measure that applies to this page, from 0 to 1."""
    scores = {"text": difflib.SequenceMatcher(None, _words(truth), _words(predicted), autojunk=False).ratio()}
    for name, measure in {"tables": _cell_pairs, "headings": _headings}.items():
        if expected := measure(truth):
            found = measure(predicted)
            scores[name] = 2 * (expected & found).total() / (expected.total() + found.total())
    return scores | {"overall": mean(scores.values())}


def _markdown(pool: ParserPool, path: Path) -> str:
    with path.open("rb") as content:
        try:
            return pool.parse(content, path.name).markdown
        except DocumentRefused:
            return ""


def _write_long_pdf(sources: list[Path], pages: int, path: Path) -> None:
    with ExitStack() as stack:
        long = stack.enter_context(closing(pypdfium2.PdfDocument.new()))
        opened = [stack.enter_context(closing(pypdfium2.PdfDocument(source))) for source in sources]
        for number in range(pages):
            long.import_pages(opened[number % len(opened)], [0])
        long.save(path)


def _parse_long(path: str) -> None:
    """Print the pages read, the child's CPU seconds and both peaks in MB. Run it in a fresh process."""
    with closing(ParserPool(max_resident_bytes=2**40)) as pool, open(path, "rb") as content:
        pages = len(pool.parse(content, path).pages)
        (child,) = pool._children
        peaks = [_peak_mb(child._process.pid), _peak_mb("self")]
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(pages, used.ru_utime + used.ru_stime, *peaks)


def _peak_mb(process: int | str) -> float:
    return int(Path(f"/proc/{process}/status").read_text().partition("VmHWM:")[2].split()[0]) * 1024 / 1e6


def find_sources(data: Path) -> list[Path]:
    """The PDFs in `data` or below it that have a ground truth."""
    return sorted(path for path in data.rglob("*.pdf") if path.with_suffix(".md").exists())


def _find_paper(pages: Path) -> Path | None:
    folders = [pages, *(parent / "documents" for parent in pages.parents[:2])]
    return next((path for folder in folders if (path := folder / PAPER_NAME).is_file()), None)


def _classify(pool: ParserPool, path: Path) -> ClassifiedPages:
    with path.open("rb") as content:
        return pool.classify(content)


def _write_scans(sources: list[Path], path: Path) -> int:
    """Write each first page as a bare image, as an image over its text, and as an image with invisible text."""
    with closing(pypdfium2.PdfDocument.new()) as scans:
        for source in sources:
            with closing(pypdfium2.PdfDocument(source)) as document:
                jpeg = io.BytesIO()
                document[0].render(grayscale=True).to_pil().save(jpeg, "JPEG")
                scans.new_page(*document[0].get_size())
                scans.import_pages(document, [0])
                scans.import_pages(document, [0])
            pages = [scans[index] for index in range(len(scans) - 3, len(scans))]
            for text in pages[-1].get_objects(filter=[pypdfium2.raw.FPDF_PAGEOBJ_TEXT]):
                pypdfium2.raw.FPDFTextObj_SetTextRenderMode(text, pypdfium2.raw.FPDF_TEXTRENDERMODE_INVISIBLE)
            for page in pages:
                left, bottom, right, top = page.get_bbox()
                image = pypdfium2.PdfImage.new(scans)
                image.load_jpeg(io.BytesIO(jpeg.getvalue()), inline=True)
                image.set_matrix(pypdfium2.PdfMatrix(right - left, 0, 0, top - bottom, left, bottom))
                page.insert_obj(image)
                page.gen_content()
                page.close()
        scans.save(path)
        return len(scans)


def _measure_routing(pool: ParserPool, sources: list[Path], paper: Path | None, folder: Path) -> Table:
    labels = sources[0].with_name("hard.txt")
    kept = {path: result.pages for path in sources if (result := _classify(pool, path)).easy and not result.hard}
    scores = [
        score_page(path.with_suffix(".md").read_text(), ParsedDocument(pages).markdown)["overall"]
        for path, pages in kept.items()
    ]
    score = mean(scores or [0.0])
    hard = len({path.stem for path in kept} & set(labels.read_text().split())) if labels.exists() else None
    scan_count = _write_scans(sources, folder / "scans.pdf")
    scans = _classify(pool, folder / "scans.pdf")
    routed = _classify(pool, paper) if paper else None
    return Table(
        "routing",
        COLUMNS,
        [
            ["Routing: pages kept local", f"{len(kept)} of {len(sources)}"],
            ["Routing: their score", f"{score:.3f}"],
            ["Routing: hard pages among them", "not measured: no hard.txt" if hard is None else str(hard)],
            [
                "Routing: pages of the three papers kept local",
                f"{len(routed.easy)} of {len(routed.classes)}" if routed else "not measured: pass --paper FILE",
            ],
            ["Routing: scanned pages kept local", f"{len(scans.easy)} of {len(scans.classes)}"],
        ],
        {
            "kept": len(kept),
            "score": score,
            "hard": hard,
            "paper": len(routed.easy) if routed else None,
            "scans": len(scans.easy),
        },
        targets=[
            (
                f"at least {MIN_KEPT_SHARE:.0%} of the pages kept local, scoring at least {MIN_KEPT_SCORE}, "
                f"at most {MAX_HARD_KEPT} of them hard",
                len(kept) / len(sources) >= MIN_KEPT_SHARE
                and score >= MIN_KEPT_SCORE
                and (hard is not None and hard <= MAX_HARD_KEPT),
            ),
            (
                f"at least {MIN_PAPER_KEPT} pages of the three papers kept local",
                routed is not None and len(routed.easy) >= MIN_PAPER_KEPT,
            ),
            ("no scanned page kept local", len(scans.hard) == scan_count),
        ],
    )


def run(data: Path, paper: Path | None, folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """One round, whatever `rounds` is: the score does not vary, and the time is CPU time."""
    sources = find_sources(data)
    say(f"scoring {len(sources)} documents")
    with closing(ParserPool()) as pool:
        pages = [score_page(path.with_suffix(".md").read_text(), _markdown(pool, path)) for path in sources]
        say("routing them, and scans of them")
        routing = _measure_routing(pool, sources, paper or _find_paper(sources[0].parent), folder)
    scores = {name: mean(found) for name in MEASURES if (found := [page[name] for page in pages if name in page])}
    length = LONG_PAGES if is_full(seconds) else QUICK_PAGES
    say(f"parsing {length:,} pages without OCR")
    _write_long_pdf(sources, length, folder / "long.pdf")
    command = [sys.executable, "-m", "bench.quality", str(folder / "long.pdf")]
    output = subprocess.check_output(command, env={**os.environ, "TESSDATA_PREFIX": str(folder)})
    read, cpu_s, child_mb, parent_mb = map(float, output.split())
    rate = read / cpu_s
    return Table(
        "quality",
        COLUMNS,
        [
            *([f"{name.capitalize()} score, {len(pages)} pages", f"{score:.3f}"] for name, score in scores.items()),
            ["Pages per CPU second, without OCR", f"{rate:.0f}"],
            [f"Peak memory for {read:,.0f} pages, parsing process", f"{child_mb:.0f} MB"],
            [f"Peak memory for {read:,.0f} pages, receiving process", f"{parent_mb:.0f} MB"],
            *routing.rows,
        ],
        {
            "scores": scores,
            "pages": read,
            "cpu_s": cpu_s,
            "child_mb": child_mb,
            "parent_mb": parent_mb,
            "routing": routing.data,
        },
        targets=[
            (f"an overall score of at least {MIN_SCORE}", scores["overall"] >= MIN_SCORE),
            (f"at least {MIN_PAGES_PER_CPU_S} pages per CPU second", rate >= MIN_PAGES_PER_CPU_S),
            (f"{length:,} pages in at most {MAX_MB} MB in all", read == length and child_mb + parent_mb <= MAX_MB),
            *routing.targets,
        ],
    )


if __name__ == "__main__":
    _parse_long(sys.argv[1])
