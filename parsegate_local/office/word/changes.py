"""Accepts the tracked deletions of a Word document, and joins the paragraphs that Word shows as one."""

from itertools import pairwise
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import attribute, child, descendants, local_name

_DELETIONS: Final = ("del", "moveFrom")
"""Moved text is stored twice, and `moveFrom` is its old place."""
_CONTENT: Final = ("t", "drawing", "pict", "object", "footnoteReference", "endnoteReference")
_OTHER_BLOCKS: Final = frozenset({"tbl", "altChunk", "AlternateContent"})
"""A paragraph cannot run on across these, as it can across a bookmark."""


def remove_deletions(parent: Element) -> None:
    """Remove deleted text, cells, rows and tables at any depth. The deleted ends of paragraphs stay marked."""
    parent[:] = [element for element in parent if not _is_deleted(element)]
    for element in parent:
        if len(element) and local_name(element) != "rPr":
            remove_deletions(element)


def join_paragraphs(root: Element) -> None:
    """Move the content of each paragraph that has no end of its own to the start of the next one.

    Word stores a paragraph's style and number in its end, so the last of the joined paragraphs decides them.
    """
    _pass_on_margins(root)
    for story in descendants(root, "body", "tc", "txbxContent", "hdr", "ftr", "footnote", "endnote"):
        blocks: list[Element] = []
        unended: list[Element] = []
        for block in story:
            name = local_name(block)
            if name == "p" and _runs_on(block):
                unended.append(block)
            elif name == "p":
                blocks.append(_join(unended, block))
                unended = []
            elif name in _OTHER_BLOCKS:
                blocks += [*_remainder(unended), block]
                unended = []
            else:
                blocks.append(block)
        story[:] = [*blocks, *_remainder(unended)]


def _is_deleted(element: Element) -> bool:
    match name := local_name(element):
        case "tbl":
            rows = descendants(element, "tr")
            return bool(rows) and all(map(_is_deleted, rows))
        case "tr":
            return child(element, "trPr", "del") is not None
        case "tc":
            return child(element, "tcPr", "cellDel") is not None
    if element.tag.startswith("m:"):  # a fraction, root or other structure of an equation
        return child(element, f"{name}Pr", "ctrlPr", "del") is not None and not _has_kept_text(element)
    return name in _DELETIONS


def _has_kept_text(element: Element) -> bool:
    name = local_name(element)
    return name == "t" or (name not in _DELETIONS and any(map(_has_kept_text, element)))


def _runs_on(paragraph: Element) -> bool:
    """Whether a paragraph's end was deleted or moved, or it is only the large first letter of the next one."""
    properties = child(paragraph, "pPr")
    if attribute(child(properties, "framePr"), "dropCap") in {"drop", "margin"}:
        return True
    return any(child(properties, "rPr", name) is not None for name in _DELETIONS)


def _pass_on_margins(root: Element) -> None:
    """Give each section the headers and footers that it inherits from one whose break was deleted."""
    deleted = {child(paragraph, "pPr", "sectPr") for paragraph in descendants(root, "p") if _runs_on(paragraph)}
    earlier_versions = {section for change in descendants(root, "sectPrChange") for section in change}
    sections = [section for section in descendants(root, "sectPr") if section not in earlier_versions]
    for section, following in pairwise(sections):
        if section in deleted:
            own = _margins(following)
            following.extend([reference for kind, reference in _margins(section).items() if kind not in own])


def _margins(section: Element) -> dict[tuple[str, str], Element]:
    references = descendants(section, "headerReference", "footerReference")
    return {(reference.tag, attribute(reference, "type")): reference for reference in references}


def _join(earlier: list[Element], last: Element) -> Element:
    start = 0 if child(last, "pPr") is None else 1
    last[start:start] = [part for paragraph in earlier for part in paragraph if local_name(part) != "pPr"]
    return last


def _remainder(unended: list[Element]) -> list[Element]:
    """Join paragraphs that no other follows. Return none if they are empty, because one would still take a number."""
    if not any(descendants(paragraph, *_CONTENT) for paragraph in unended):
        return []
    return [_join(unended[:-1], unended[-1])]
