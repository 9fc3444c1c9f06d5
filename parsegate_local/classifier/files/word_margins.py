"""Judges the headers and footers of a Word document, which the reader puts on the first and the last page."""

from __future__ import annotations

from collections.abc import Mapping
from xml.etree.ElementTree import Element

from domain.job.page_classes import PageReason
from parsegate_local.classifier.files.checks import NeedsProvider
from parsegate_local.office.package import Package, attribute, descendants


def running_margins(package: Package, main: str, body: Element) -> set[str]:
    """Return the headers and footers that repeat, unlike those of a first page."""
    return _parts_for(package, main, body, {"default", "even"})


def check_margins(package: Package, main: str, body: Element, texts: Mapping[str, str]) -> None:
    """Raise `NeedsProvider` if the result would have a header or footer that is switched off, or is another section's.

    Args:
        texts: the text of each header and footer without its page number, by the name of its part.
    """
    shown = _parts_for(package, main, body, _shown_types(package, main, body))
    if _distinct(texts, set(package.related(main, "header", "footer"))) != _distinct(texts, shown):
        raise NeedsProvider(PageReason.OMITTED_CONTENT)
    usual = _parts_for(package, main, body, {"default"})
    for kind in ("header", "footer"):
        if len(_distinct(texts, usual.intersection(package.related(main, kind)))) > 1:
            raise NeedsProvider(PageReason.LAYOUT)


def _shown_types(package: Package, main: str, body: Element) -> set[str]:
    """Return the types of header that are switched on. Word keeps the text of the others in the file."""
    types = {"default"}
    if _has_switch(body, "titlePg"):
        types.add("first")
    if any(_has_switch(package.read(name), "evenAndOddHeaders") for name in package.related(main, "settings")):
        types.add("even")
    return types


def _has_switch(root: Element, name: str) -> bool:
    return any(attribute(switch, "val") not in {"0", "false", "off"} for switch in descendants(root, name))


def _parts_for(package: Package, main: str, body: Element, types: set[str]) -> set[str]:
    """Return the headers and footers that any section uses as one of these types."""
    references = descendants(body, "headerReference", "footerReference")
    ids = {attribute(reference, "id") for reference in references if attribute(reference, "type", "default") in types}
    return {link.part for link in package.relationships(main) if link.id in ids}


def _distinct(texts: Mapping[str, str], parts: set[str]) -> set[str]:
    return {"".join(texts[part].split()) for part in parts} - {""}
