"""Guesses the headings of a Word document whose author made them large or bold, instead of using heading styles.

Each gets an outline level, from which anydoc makes a heading.
"""

import re
from collections import Counter
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import child, descendants, local_name, sibling
from parsegate_local.office.word.heading_words import has_heading_words, is_bare_number, section_number
from parsegate_local.office.word.numbers import ClauseNumbers
from parsegate_local.office.word.paragraphs import Paragraph, paragraphs_in, read_paragraph
from parsegate_local.office.word.styles import Stylesheet, is_on, style_chain, used_styles, value_of

MIN_SIZE_RATIO: Final = 1.15
"""To the body. Type this much larger is a heading even if it is not bold: 14 points on 12, but not 12 on 11."""
MAX_LARGE_CHARACTERS: Final = 110
"""About two lines of large type. A longer paragraph is prose."""
MAX_BOLD_CHARACTERS: Final = 60
"""Weight alone is a weaker sign than size, because authors also use it for stress."""
MAX_LEVEL: Final = 6
"""Markdown has no deeper heading."""

_BODY_LEVEL: Final = "9"
"""The outline level of a paragraph that is no heading."""
_OUTLINE_LEVEL: Final = re.compile(rb"""[<:]outlineLvl\s[^<>]*?val=["'][0-8]""")
_HEADING_STYLE: Final = re.compile(r"heading ?\d+")
_OTHER_ROLE: Final = re.compile(r"^(?:sub)?title$|caption|^toc |quot|block text|preformatted|\bcode\b")
"""The names of styles that already say what a paragraph is."""


def has_outline(part: bytes, styles: Stylesheet) -> bool:
    """Whether a document uses heading styles or outline levels. The Title style is not one of them."""
    if _OUTLINE_LEVEL.search(part):
        return True
    return any(_is_heading_style(style_id, styles) for style_id in used_styles(part))


def mark_headings(root: Element, styles: Stylesheet, numbering: Element) -> bool:
    """Give an outline level to each paragraph that looks like a heading. Return whether there was any."""
    blocks = _read_blocks(root, styles)
    paragraphs = [block for block in blocks if isinstance(block, Paragraph)]
    if not paragraphs:
        return False
    body_pt = _body_size_pt(blocks, styles)
    numbers = ClauseNumbers(numbering, styles.by_id)

    headings = []
    # The last block is left out, because it heads nothing.
    for before, block, after in zip([None, *blocks], blocks, blocks[1:], strict=False):
        if not isinstance(block, Paragraph) or not _stands_out(block, after, body_pt):
            continue
        if block.is_in_list and not _is_numbered_title(block, body_pt, styles, numbers):
            continue
        if _has_other_role(block, styles) or _is_subtitle(block, before, body_pt):
            continue
        if has_heading_words(block.text):
            headings.append(block)

    has_title = any("title" in styles.names(paragraph.style_id) for paragraph in paragraphs)
    _set_levels(headings, first_level=2 if has_title else 1)
    return bool(headings)


def _is_heading_style(style_id: str, styles: Stylesheet) -> bool:
    names = styles.names(style_id)
    if names[:1] == ["title"]:  # some templates give it an outline level
        return False
    has_level = value_of(styles.properties(style_id, "pPr"), "outlineLvl") not in {"", _BODY_LEVEL}
    return has_level or any(map(_HEADING_STYLE.fullmatch, names))


def _read_blocks(root: Element, styles: Stylesheet) -> list[Paragraph | Element]:
    """Return the body's paragraphs that have text, and the elements of its tables."""
    body = child(root, "body")
    if body is None:
        return []
    blocks: list[Paragraph | Element] = []
    for element in body:
        name = local_name(element)
        if name == "tbl":
            blocks.append(element)
        elif name == "p" and (paragraph := read_paragraph(element, styles)):
            blocks.append(paragraph)
    return blocks


def _body_size_pt(blocks: list[Paragraph | Element], styles: Stylesheet) -> float:
    """Return the size of most characters. Tables are often set smaller, so they count only if there is no prose."""
    has_prose = any(len(block.text) > MAX_LARGE_CHARACTERS for block in blocks if isinstance(block, Paragraph))
    sizes_pt: Counter[float] = Counter()
    for block in blocks:
        if isinstance(block, Paragraph):
            sizes_pt.update(block.sizes_pt)
        elif not has_prose:
            for paragraph in paragraphs_in(block, styles):
                sizes_pt.update(paragraph.sizes_pt)
    return sizes_pt.most_common(1)[0][0]


def _stands_out(paragraph: Paragraph, after: Paragraph | Element, body_pt: float) -> bool:
    """Whether it is short and large, or shorter and bolder than what follows."""
    if _is_large(paragraph, body_pt):
        return len(paragraph.text) <= MAX_LARGE_CHARACTERS
    if not paragraph.is_bold or paragraph.size_pt < body_pt:
        return False
    is_before_bold = isinstance(after, Paragraph) and after.is_bold
    return len(paragraph.text) <= MAX_BOLD_CHARACTERS and not is_before_bold


def _is_large(paragraph: Paragraph, body_pt: float) -> bool:
    return paragraph.size_pt >= MIN_SIZE_RATIO * body_pt


def _is_numbered_title(item: Paragraph, body_pt: float, styles: Stylesheet, numbers: ClauseNumbers) -> bool:
    """Whether an item of a list is bold, larger than the body, and has a number. anydoc keeps that in a heading."""
    if not item.is_bold or item.size_pt <= body_pt:
        return False
    return numbers.is_numbered([item.element, *style_chain(styles.by_id, item.style_id)])


def _has_other_role(paragraph: Paragraph, styles: Stylesheet) -> bool:
    """Whether the file marks it as something else, such as a formula, a quotation or struck-out text."""
    if descendants(paragraph.element, "oMathPara"):
        return True
    font = styles.properties(paragraph.style_id, "rPr")
    if is_on(font, "strike") or is_on(font, "dstrike"):  # anydoc drops the formatting of a heading's style
        return True
    return any(map(_OTHER_ROLE.search, styles.names(paragraph.style_id)))


def _is_subtitle(paragraph: Paragraph, before: Paragraph | Element | None, body_pt: float) -> bool:
    """Whether it is centred under a title that is no smaller, as an author or a date is. It has no section number."""
    if not paragraph.is_centred or not isinstance(before, Paragraph):
        return False
    has_own_number = paragraph.is_in_list or bool(section_number(paragraph.text))
    if has_own_number or is_bare_number(before.text):
        return False
    is_under_title = before.is_bold or _is_large(before, body_pt)
    return is_under_title and paragraph.size_pt <= before.size_pt


def _set_levels(headings: list[Paragraph], *, first_level: int) -> None:
    """Give the largest headings the first level, and each smaller size the next."""
    sizes_pt = sorted({heading.size_pt for heading in headings}, reverse=True)
    levels = {size_pt: min(level, MAX_LEVEL) for level, size_pt in enumerate(sizes_pt, first_level)}
    for heading in headings:
        outline = _ensure_child(_ensure_child(heading.element, "pPr"), "outlineLvl")
        prefix = outline.tag.removesuffix("outlineLvl")
        outline.set(f"{prefix}val", str(levels[heading.size_pt] - 1))


def _ensure_child(parent: Element, name: str) -> Element:
    element = child(parent, name)
    if element is None:
        element = sibling(parent, name)
        parent.insert(0, element)
    return element
