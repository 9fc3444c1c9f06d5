"""Writes a document's page breaks into its text as `MARKER`, because the local parser ignores them.

Sources: ECMA-376 (Office Open XML), part 1, and OASIS OpenDocument 1.3, part 3.
"""

from collections.abc import Callable
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from parsegate_local.office.package import Package, attribute, child, descendants, local_name

MARKER: Final = "PAGEBREAK7C41E09B52D6"
_CONTENT: Final = "content.xml"


def mark_word_breaks(package: Package, main: str) -> None:
    """Mark manual page breaks, paragraphs that start a page, and sections that end one."""
    root = package.read(main)
    for element in descendants(root, "br"):
        if attribute(element, "type") == "page":
            element.tag = element.tag.removesuffix("br") + "t"
            element.attrib.clear()
            element.text = MARKER
    _insert_markers(root, _starts_word_page, _ends_word_section, _word_marker)
    package.write(main, root)


def mark_opendocument_breaks(package: Package) -> None:
    """Mark the paragraphs whose style has a page break before or after them."""
    root = package.read(_CONTENT)

    def has_break(side: str) -> Callable[[Element], bool]:
        names = {
            attribute(style, "name")
            for style in descendants(root, "style")
            if any(attribute(properties, f"break-{side}") == "page" for properties in style)
        }
        return lambda paragraph: attribute(paragraph, "style-name") in names

    _insert_markers(root, has_break("before"), has_break("after"), _opendocument_marker)
    package.write(_CONTENT, root)


def _insert_markers(
    root: Element,
    breaks_before: Callable[[Element], bool],
    breaks_after: Callable[[Element], bool],
    marker: Callable[[str], Element],
) -> None:
    """Insert a paragraph at each break. `marker` builds it, given the prefix of the document's tags."""
    for parent in list(root.iter()):
        children = []
        for element in parent:
            name = local_name(element)
            prefix = element.tag.removesuffix(name)
            is_paragraph = name in {"p", "h"}
            if is_paragraph and breaks_before(element):
                children.append(marker(prefix))
            children.append(element)
            if is_paragraph and breaks_after(element):
                children.append(marker(prefix))
        parent[:] = children


def _starts_word_page(paragraph: Element) -> bool:
    setting = child(paragraph, "pPr", "pageBreakBefore")
    return setting is not None and attribute(setting, "val") not in {"0", "false", "off"}


def _ends_word_section(paragraph: Element) -> bool:
    section = child(paragraph, "pPr", "sectPr")
    return section is not None and attribute(child(section, "type"), "val") != "continuous"


def _word_marker(prefix: str) -> Element:
    paragraph = Element(f"{prefix}p")
    run = SubElement(paragraph, f"{prefix}r")
    SubElement(run, f"{prefix}t").text = MARKER
    return paragraph


def _opendocument_marker(prefix: str) -> Element:
    paragraph = Element(f"{prefix}p")
    paragraph.text = MARKER
    return paragraph
