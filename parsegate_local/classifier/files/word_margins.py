"""Judges the headers and footers of a Word document, which the reader puts on the first and the last page."""

from collections.abc import Mapping
from xml.etree.ElementTree import Element

from domain.job.page_classes import PageReason
from parsegate_local.classifier.files.checks import NeedsProvider
from parsegate_local.office.package import Package
from parsegate_local.office.word.headers import enabled_types, margins_of


def running_margins(package: Package, main: str, body: Element) -> set[str]:
    """Return the headers and footers that repeat, unlike those of a first page."""
    return margins_of(package, main, body, {"default", "even"})


def check_margins(package: Package, main: str, body: Element, texts: Mapping[str, str]) -> None:
    """Raise `NeedsProvider` if the result would have a header or footer that is switched off, or is another section's.

    Args:
        texts: the text of each header and footer without its page number, by the name of its part.
    """
    enabled = margins_of(package, main, body, enabled_types(package, main, body))
    if _distinct(texts, set(package.related(main, "header", "footer"))) != _distinct(texts, enabled):
        raise NeedsProvider(PageReason.OMITTED_CONTENT)
    usual = margins_of(package, main, body, {"default"})
    for kind in ("header", "footer"):
        if len(_distinct(texts, usual.intersection(package.related(main, kind)))) > 1:
            raise NeedsProvider(PageReason.LAYOUT)


def _distinct(texts: Mapping[str, str], parts: set[str]) -> set[str]:
    return {"".join(texts[part].split()) for part in parts} - {""}
