"""Documents of several pages. Such a document's text states its length, so every model can lay it out."""

import re
from collections.abc import Mapping
from random import Random
from typing import Any


def has_long_documents(seed: int) -> bool:
    """True for one history in ten. Those with overlapping jobs have a long document of their own."""
    return seed % 10 == 9


def long_document(random: Random, text: str) -> tuple[str, dict[str, Any]]:
    """A text of several pages, which are counted like a PDF's or underestimated, and its submission's fields."""
    tier, most = random.choice([("fast", 24), ("cost_effective", 9)])
    pages, counted = random.randint(2, most), random.random() < 0.5
    split = random.random() < 0.5 or (counted and pages > 6)
    return with_length(text, pages, counted=counted), {"tier": tier, "split": split}


def with_length(text: str, pages: int, *, counted: bool) -> str:
    """A document's text that states its number of pages, and whether Parsegate can count them."""
    return f"{text} It has {pages} {'counted' if counted else 'uncounted'} pages."


def length_of(text: str) -> int:
    """The number of pages."""
    match = re.search(r"It has (\d+) ", text)
    return int(match[1]) if match else 1


def is_counted(text: str) -> bool:
    """Whether Parsegate can count the pages."""
    return " counted pages" in text


def is_easy(text: str, number: int) -> bool:
    """Whether routing keeps a page local. About half of all pages are easy."""
    return Random(f"{text} {number}").random() < 0.5


def page_text(text: str, number: int) -> str:
    """What one page says."""
    return text if length_of(text) == 1 else f"{text} Page {number}."


def selected_pages(text: str, ranges: Mapping[str, Any]) -> tuple[int, ...]:
    """The existing pages that `page_ranges` select. It shares no code with Parsegate."""
    pages = range(1, length_of(text) + 1)
    if not ranges.get("target_pages"):
        return tuple(pages[: ranges.get("max_pages")])
    spans = [[int(end) for end in span.split("-")] for span in ranges["target_pages"].split(",")]
    return tuple(page for page in pages if any(span[0] <= page <= span[-1] for span in spans))


def random_selection(random: Random, pages: int) -> dict[str, Any]:
    """Some `page_ranges` for a document with this many pages."""
    first, last = sorted((random.randint(1, pages), random.randint(1, pages)))
    scattered = sorted(random.sample(range(1, pages + 1), min(pages, 3)))
    return random.choice(
        [{"max_pages": last}, {"target_pages": f"{first}-{last}"}, {"target_pages": ",".join(map(str, scattered))}]
    )
