"""Finds the headers and footers that a Word document shows. Word keeps the text of the others in the file."""

import math
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.package import Package, attribute, child, descendants, is_switched_on, local_name

_LINE_CHARACTERS: Final = 90
_MAX_LINES_OF_ONE_PAGE: Final = 35
_MIN_LINES_OF_TWO_PAGES: Final = 70
"""Between these two, it depends on the fonts and the spacing whether a text has a second page."""


def shown_margins(package: Package, main: str, root: Element | None = None) -> set[str]:
    """Return the headers and footers that are on a page. `root` is the main part, if it is parsed already."""
    margins = package.related(main, "header", "footer")
    if not margins:
        return set()
    root = package.read(main) if root is None else root
    sections = descendants(root, "sectPr")
    if not sections:
        return set(margins)
    enabled = margins_of(package, main, root, enabled_types(package, main, root))
    first_type = "first" if _has_switch(sections[0], "titlePg") else "default"
    on_first_page = margins_of(package, main, sections[0], {first_type})
    if enabled == on_first_page or _has_page_break(root, sections):
        return enabled
    has_pictures = bool(descendants(root, "drawing", "pict", "object"))
    has_text = any(descendants(package.read(name), "t") for name in enabled - on_first_page)
    is_longer = may_have_second_page(_count_lines(root), has_pictures=has_pictures, adds_text=has_text)
    return enabled if is_longer else on_first_page


def may_have_second_page(lines: int, *, has_pictures: bool, adds_text: bool) -> bool:
    """Judge a document without page breaks. A doubt is noted if a later page's header or footer `adds_text`."""
    if lines <= _MAX_LINES_OF_ONE_PAGE and not has_pictures:
        return False
    if lines < _MIN_LINES_OF_TWO_PAGES and adds_text:
        note_caveat(
            Caveat.UNCERTAIN_LAYOUT,
            "The result has the header or footer of later pages, although the document may have only one page.",
        )
    return True


def paragraph_lines(characters: int) -> int:
    """Estimate how many lines a paragraph of this length takes."""
    return max(1, math.ceil(characters / _LINE_CHARACTERS))


def enabled_types(package: Package, main: str, root: Element) -> set[str]:
    """Return the types of header that are switched on."""
    types = {"default"}
    if _has_switch(root, "titlePg"):
        types.add("first")
    settings = (found for found in map(package.read_optional, package.related(main, "settings")) if found is not None)
    if any(_has_switch(found, "evenAndOddHeaders") for found in settings):
        types.add("even")
    return types


def margins_of(package: Package, main: str, root: Element, types: set[str]) -> set[str]:
    """Return the headers and footers that any section in `root` uses as one of these types."""
    references = descendants(root, "headerReference", "footerReference")
    ids = {attribute(reference, "id") for reference in references if attribute(reference, "type", "default") in types}
    return {link.part for link in package.relationships(main) if link.id in ids}


def _has_switch(root: Element, name: str) -> bool:
    return any(map(is_switched_on, descendants(root, name)))


def _has_page_break(root: Element, sections: list[Element]) -> bool:
    return (
        any(attribute(child(section, "type"), "val") != "continuous" for section in sections[1:])
        or any(attribute(line_end, "type") == "page" for line_end in descendants(root, "br"))
        or _has_switch(root, "lastRenderedPageBreak")
        or _has_switch(root, "pageBreakBefore")
    )


def _count_lines(element: Element) -> int:
    if local_name(element) == "p":
        characters = sum(len(text.text or "") for text in descendants(element, "t"))
        return paragraph_lines(characters) + len(descendants(element, "br"))
    lines = [_count_lines(inner) for inner in element]
    return max(lines, default=0) if local_name(element) == "tr" else sum(lines)
