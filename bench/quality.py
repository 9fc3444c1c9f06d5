"""Measure the local engine and routing: the Markdown against ground truth, the pages kept, speed and memory."""

import io
import os
import random
import resource
import subprocess
import sys
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from pathlib import Path
from statistics import mean

import pypdfium2

from bench.kit import Table, is_full
from bench.scoring import Breaks, score_page
from domain.errors import DocumentRefused
from domain.job.documents import ParsedDocument
from domain.job.page_classes import ClassifiedPages
from parsegate_local.pool import ParserPool

MIN_SCORE = 0.91
MIN_KEPT_SHARE = 0.22
MIN_FILINGS_KEPT_SHARE = 0.45
MAX_WRONG_BREAKS_SHARE = 0.08
MIN_PAGES_PER_CPU_S = 15
MAX_MB = 400
LONG_PAGES = 500
QUICK_PAGES = 50
PAGES_PER_FILING = 4
COLUMNS = ("Measure", "Result")
MEASURES = ("overall", "text", "tables", "headings")


@dataclass(frozen=True)
class Inputs:
    """The folders to measure on.

    Args:
        pages: pairs of ``NAME.pdf`` and its ground truth, ``NAME.md``.
        recorded: the provider's Markdown for some of those, as ``NAME.md``.
        filings: PDFs of company filings.
    """

    pages: Path
    recorded: Path | None = None
    filings: Path | None = None


@dataclass
class Findings:
    """The parts of the result, as the measurements add them."""

    rows: list[list[str]] = field(default_factory=list)
    data: dict[str, object] = field(default_factory=dict)
    targets: list[tuple[str, bool]] = field(default_factory=list)


def local_markdown(pool: ParserPool, path: Path) -> str:
    """Return the local engine's result for a file, or nothing if it is refused."""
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


def _read_long(task: str, path: str) -> None:
    """Print the pages read, the child's CPU seconds and the sum of both peaks in MB. Run it in a fresh process."""
    with closing(ParserPool(max_cores=1, max_resident_bytes=2**40)) as pool, open(path, "rb") as content:
        pages = pool.classify(content).classes if task == "route" else pool.parse(content, path).pages
        (child,) = pool._children
        peak_mb = _peak_mb(child._process.pid) + _peak_mb("self")
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(len(pages), used.ru_utime + used.ru_stime, peak_mb)


def _peak_mb(process: int | str) -> float:
    return int(Path(f"/proc/{process}/status").read_text().partition("VmHWM:")[2].split()[0]) * 1024 / 1e6


def find_sources(data: Path) -> list[Path]:
    """The PDFs in `data` or below it that have a ground truth."""
    return sorted(path for path in data.rglob("*.pdf") if path.with_suffix(".md").exists())


def _classify(pool: ParserPool, path: Path, pages: list[int] | None = None) -> ClassifiedPages:
    with path.open("rb") as content:
        return pool.classify(content, pages=pages)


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


def _truth(source: Path) -> str:
    return source.with_suffix(".md").read_text()


def _count_breaks(results: dict[Path, str]) -> Breaks:
    breaks = Breaks()
    for source, markdown in results.items():
        breaks.count(_truth(source), markdown)
    return breaks


def _describe_breaks(breaks: Breaks) -> str:
    return f"{breaks.share(breaks.lost):.1%} lost, {breaks.share(breaks.added):.1%} added, of {breaks.true}"


def _mean_score(results: dict[Path, str]) -> float:
    return mean([score_page(_truth(source), markdown)["overall"] for source, markdown in results.items()] or [0.0])


def _measure_engine(found: Findings, results: dict[Path, str], recorded: Path | None) -> None:
    pages = [score_page(_truth(source), markdown) for source, markdown in results.items()]
    scores = {name: mean(known) for name in MEASURES if (known := [page[name] for page in pages if name in page])}
    found.rows += [[f"{name.capitalize()} score, {len(pages)} pages", f"{score:.3f}"] for name, score in scores.items()]
    found.data["scores"] = scores
    found.targets.append((f"an overall score of at least {MIN_SCORE}", scores["overall"] >= MIN_SCORE))
    if recorded is None:
        return
    theirs = {source: path.read_text() for source in results if (path := recorded / f"{source.stem}.md").exists()}
    for name, compared in (("provider", theirs), ("local parser", {source: results[source] for source in theirs})):
        label = f"{len(theirs)} recorded pages, {name}"
        found.rows.append([f"{label}: overall score", f"{_mean_score(compared):.3f}"])
        found.rows.append([f"{label}: paragraph breaks", _describe_breaks(_count_breaks(compared))])


def _measure_routing(found: Findings, pool: ParserPool, sources: list[Path], folder: Path) -> None:
    classified = {source: _classify(pool, source) for source in sources}
    kept = {source: ParsedDocument(result.pages).markdown for source, result in classified.items() if result.easy}
    breaks = _count_breaks(kept)
    scan_count = _write_scans(sources, folder / "scans.pdf")
    scans = _classify(pool, folder / "scans.pdf")
    found.rows += [
        ["Routing: pages kept local", f"{len(kept)} of {len(sources)}"],
        ["Routing: their score", f"{_mean_score(kept):.3f}"],
        ["Routing: their paragraph breaks", _describe_breaks(breaks)],
        ["Routing: scanned pages kept local", f"{len(scans.easy)} of {len(scans.classes)}"],
    ]
    found.data["routing"] = {"kept": len(kept), "breaks": vars(breaks), "scans": len(scans.easy)}
    found.targets += [
        (f"at least {MIN_KEPT_SHARE:.0%} of the pages kept local", len(kept) / len(sources) >= MIN_KEPT_SHARE),
        (
            f"at most {MAX_WRONG_BREAKS_SHARE:.0%} of their paragraph breaks lost, and as many added",
            breaks.share(max(breaks.lost, breaks.added)) <= MAX_WRONG_BREAKS_SHARE,
        ),
        ("no scanned page kept local", len(scans.hard) == scan_count),
    ]


def _count_pages(path: Path) -> int:
    """0 if the file cannot be opened."""
    try:
        with closing(pypdfium2.PdfDocument(path)) as document:
            return len(document)
    except pypdfium2.PdfiumError:
        return 0


def _measure_filings(found: Findings, pool: ParserPool, filings: Path) -> None:
    """Each filing counts by its length, so the result estimates the share of all their pages."""
    total = 0
    kept = 0.0
    paths = {path: count for path in sorted(filings.glob("*.pdf")) if (count := _count_pages(path))}
    for path, count in paths.items():
        numbers = random.Random(path.name).sample(range(1, count + 1), min(PAGES_PER_FILING, count))
        total += count
        kept += count * len(_classify(pool, path, numbers).easy) / len(numbers)
    found.rows.append([f"Routing: pages kept local in {len(paths)} company filings", f"{kept / total:.0%}"])
    found.data["filings_kept"] = kept / total
    found.targets.append(
        (f"at least {MIN_FILINGS_KEPT_SHARE:.0%} of the filings' pages kept", kept / total >= MIN_FILINGS_KEPT_SHARE)
    )


def _measure_speed(found: Findings, path: Path, length: int) -> None:
    for task, label in (("route", "routing"), ("parse", "local mode without OCR")):
        command = [sys.executable, "-m", "bench.quality", task, str(path)]
        output = subprocess.check_output(command, env={**os.environ, "TESSDATA_PREFIX": str(path.parent)})
        read, cpu_s, peak_mb = map(float, output.split())
        found.rows.append([f"Pages per CPU second, {label}", f"{read / cpu_s:.0f}"])
        found.rows.append([f"Peak memory for {read:,.0f} pages, {label}", f"{peak_mb:.0f} MB"])
        found.data[task] = {"pages": read, "cpu_s": cpu_s, "peak_mb": peak_mb}
        is_met = read == length and read / cpu_s >= MIN_PAGES_PER_CPU_S and peak_mb <= MAX_MB
        found.targets.append((f"{label}: at least {MIN_PAGES_PER_CPU_S} pages per CPU second, in {MAX_MB} MB", is_met))


def run(inputs: Inputs, folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """One round, whatever `rounds` is: the score does not vary, and the time is CPU time."""
    sources = find_sources(inputs.pages)
    found = Findings()
    say(f"scoring {len(sources)} documents")
    with closing(ParserPool()) as pool:
        _measure_engine(found, {source: local_markdown(pool, source) for source in sources}, inputs.recorded)
        say("routing them, and scans of them")
        _measure_routing(found, pool, sources, folder)
        if inputs.filings is not None:
            say("routing a sample of each filing")
            _measure_filings(found, pool, inputs.filings)
    length = LONG_PAGES if is_full(seconds) else QUICK_PAGES
    say(f"reading {length:,} pages")
    _write_long_pdf(sources, length, folder / "long.pdf")
    _measure_speed(found, folder / "long.pdf", length)
    return Table("quality", COLUMNS, found.rows, found.data, targets=found.targets)


if __name__ == "__main__":
    _read_long(*sys.argv[1:])
