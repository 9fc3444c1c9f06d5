"""The bundled sample documents and their expected outcomes. ``scripts/make-samples`` generates the files."""

from dataclasses import dataclass
from importlib.resources import files
from pathlib import Path
from typing import Final, Literal


@dataclass(frozen=True)
class Sample:
    """A sample document.

    Args:
        pages: the actual page count; 1 for a format without pages.
        snippet: text that the result must contain; empty if the job must fail.
        expected_reason: the reason code if the job must fail.
    """

    filename: str
    title: str
    pages: int
    tier: str
    snippet: str = ""
    expected_state: Literal["completed", "failed"] = "completed"
    expected_reason: str | None = None
    routing: Literal["provider", "auto"] = "provider"


def _failing_sample(filename: str, title: str, tier: str, reason: str) -> Sample:
    return Sample(filename, title, 1, tier, expected_state="failed", expected_reason=reason)


SCAN: Final = _failing_sample("scanned-receipt.pdf", "A scan without text", "cost_effective", "NO_DATA_FOUND_IN_FILE")
"""It fails at the simulator, which has no OCR."""
SAMPLES: Final[tuple[Sample, ...]] = (
    Sample("policy-letter.pdf", "A letter of one page, with a table", 1, "cost_effective", "HH-204-7781"),
    Sample("service-contract.pdf", "A contract of 40 pages", 40, "fast", "40.3 What is agreed on governing law"),
    Sample("greek-and-cyrillic.pdf", "Two pages in Greek and Russian", 2, "agentic", "Полис действует двенадцать"),
    SCAN,
    Sample("premiums.csv", "A table as CSV", 1, "fast", "Aoife Byrne"),
    Sample("claims-guide.html", "A web page", 1, "cost_effective", "thirty days"),
    _failing_sample("broken-invoice.pdf", "A broken PDF", "fast", "PDF_IS_BROKEN"),
    _failing_sample("protected-statement.pdf", "A PDF with a password", "agentic", "PDF_IS_PROTECTED"),
    Sample("minutes.docx", "A Word document", 1, "agentic", "The flood model is replaced in May."),
    Sample("inventory.xlsx", "An Excel workbook", 1, "cost_effective", "Upright piano"),
    Sample("annual-report.pdf", "Prose, a table and a chart", 6, "agentic", "steady growth", routing="auto"),
    Sample("handover-notes.txt", "A plain text", 1, "fast", "Readings after the work: 5.6 bar."),
)


def sample_path(sample: Sample) -> Path:
    """Return the path of a sample's file."""
    return Path(str(files("parsegate") / "samples" / sample.filename))
