"""Read a web page if everything in it is understood."""

import re
from typing import BinaryIO, Final

from bs4.element import NavigableString, PageElement, PreformattedString, Tag

from domain.job.documents import ParsedPage
from domain.job.page_classes import PageReason
from parsegate_local.classifier.files.checks import Elements, NeedsProvider, check_nothing_lost, names
from parsegate_local.text.encoding import declared_encoding, decode_text
from parsegate_local.text.reader import read_html
from parsegate_local.web.css.cascade import Stylesheet
from parsegate_local.web.css.declarations import UNKNOWN
from parsegate_local.web.formulas.sources import is_formula
from parsegate_local.web.gaps import JOINT
from parsegate_local.web.reader import unstructured_page
from parsegate_local.web.soup import BLOCK_TAGS, CELL_TAGS, DROPPED_TAGS, parse_html

_ELEMENTS: Final = Elements(
    content=names(
        "html head title meta link base style script body header footer main nav section article aside address div "
        "center h1 h2 h3 h4 h5 h6 p br hr wbr pre blockquote ul ol li dl dt dd figure figcaption details summary "
        "table caption colgroup col thead tbody tfoot tr th td a span font b strong i em u s strike del ins mark small "
        "big sub sup code kbd samp tt var cite dfn abbr acronym time data nobr bdi o:p"
    ),
    reasons={
        **dict.fromkeys(("img", "picture", "svg", "canvas", "video", "audio", "map"), PageReason.PICTURE),
        **dict.fromkeys(("form", "input", "select", "textarea", "button", "label", "fieldset"), PageReason.FORM),
        **dict.fromkeys(("noscript", "template"), PageReason.SCRIPT),
        "math": PageReason.FORMULA,
    },
)
_CSS_REASONS: Final = {
    re.compile(r"(?:background|content|list-style|border-image)[\w-]*\s*:[^;{}]*url\(", re.I): PageReason.PICTURE,
    re.compile(r"""(?<![\w-])content\s*:(?!\s*(?:none|normal|["']\s*["'])\s*(?:[;}!]|$))""", re.I): (
        PageReason.OMITTED_CONTENT
    ),
    re.compile(
        r"list-style(?:-type)?\s*:(?!(?:\s*(?:none|disc|circle|square|decimal|inside|outside))+\s*(?:[;}!]|$))", re.I
    ): (PageReason.NUMBER_FORMAT),
    re.compile(
        r"position\s*:\s*absolute|display\s*:\s*(?:grid|table-cell)|-reverse\b|(?<![\w-])order\s*:", re.I
    ): PageReason.LAYOUT,
    re.compile(r"font-family\s*:\s*[\"']?(?:symbol|wingdings|webdings)", re.I): PageReason.GARBLED,
}
"""Styles that add a picture or words, number a list in other numerals, arrange text, or print other signs."""
_SEPARATED_TAGS: Final = BLOCK_TAGS | CELL_TAGS | DROPPED_TAGS
"""The reader never joins the text of these to that of their neighbours."""


def read_checked_html(content: BinaryIO, charset: str | None) -> list[ParsedPage]:
    """Return a web page as one page. Raises `NeedsProvider` if anything would be lost."""
    (page,) = read_html(content, charset)
    content.seek(0)
    raw = content.read()
    soup = parse_html(decode_text(raw, charset, declared_encoding(raw)))
    stylesheet = Stylesheet(soup)
    for tag in soup.find_all(True):
        if is_formula(tag):
            raise NeedsProvider(PageReason.FORMULA)
        _ELEMENTS.check(tag.name)
        _check_behaviour(tag)
        _check_structure(tag)
        if _has_uncertain_numbers(tag, stylesheet):
            raise NeedsProvider(PageReason.NUMBER_FORMAT)
        if tag.name not in _SEPARATED_TAGS and _is_set_apart(tag, stylesheet) and _touches_neighbour(tag):
            raise NeedsProvider(PageReason.LAYOUT)  # "Room 1" and "20" would read as "Room 120".
        css = tag.get_text() if tag.name == "style" else str(tag.get("style", ""))
        for pattern, reason in _CSS_REASONS.items() if css else ():
            if pattern.search(css):
                raise NeedsProvider(reason)
    if soup.find(["table", "ol"]) is not None and page == unstructured_page(page.text):
        raise NeedsProvider(PageReason.LAYOUT)  # The page was too deep or too long to be converted to Markdown.
    pieces = [str(piece) for piece in soup.descendants if isinstance(piece, NavigableString) and _is_text(piece)]
    check_nothing_lost([pieces], page.text)
    check_nothing_lost([pieces], page.markdown)
    return [page]


def _check_behaviour(tag: Tag) -> None:
    """Raise `NeedsProvider` for a tag that may show more than its text. A script or a redirection can show anything."""
    is_script = tag.name == "script" and tag.get("type") != "application/ld+json"
    is_redirection = str(tag.get("http-equiv", "")).lower() == "refresh"
    if is_script or is_redirection or any(name.startswith("on") for name in tag.attrs):
        raise NeedsProvider(PageReason.SCRIPT)
    if tag.get("background"):
        raise NeedsProvider(PageReason.PICTURE)


def _check_structure(tag: Tag) -> None:
    """Raise `NeedsProvider` for a list or table that Markdown cannot express.

    Markdown has only lists that count up in digits, and tables without merged cells or inner tables.
    """
    if tag.name == "ol" and (tag.get("type", "1") != "1" or "reversed" in tag.attrs):
        raise NeedsProvider(PageReason.NUMBER_FORMAT)
    if tag.name == "li" and ("value" in tag.attrs or tag.get("type") in {"a", "A", "i", "I"}):
        raise NeedsProvider(PageReason.NUMBER_FORMAT)
    if tag.name == "table" and tag.find("table") is not None:
        raise NeedsProvider(PageReason.TABLE)
    if tag.name in {"td", "th"}:
        is_spanning = tag.get("colspan", "1") != "1" and _has_neighbour(tag)
        if is_spanning or tag.get("rowspan", "1") != "1":
            raise NeedsProvider(PageReason.TABLE)


def _has_uncertain_numbers(tag: Tag, stylesheet: Stylesheet) -> bool:
    """Whether the reader keeps the numbers of a list or an item although a browser may show none."""
    ordered = tag.parent if tag.name == "li" else tag
    if ordered is None or ordered.name != "ol":
        return False
    return stylesheet.properties(tag).get("list-style") == UNKNOWN


def _touches_neighbour(tag: Tag) -> bool:
    """Whether the reader joins an element's text to the text before or after it, other than a space or punctuation."""
    before, own, after = map(_inline_text, (tag.previous_sibling, tag, tag.next_sibling))
    return any(JOINT.fullmatch(left[-1:] + right[:1]) for left, right in ((before, own), (own, after)))


def _inline_text(element: PageElement | None) -> str:
    if element is None or (isinstance(element, Tag) and element.name in _SEPARATED_TAGS):
        return ""
    return element.get_text()


def _is_set_apart(tag: Tag, stylesheet: Stylesheet) -> bool:
    """Whether a style gives an inline element a line or a box of its own."""
    own = stylesheet.properties(tag)
    outer = {} if tag.parent is None else stylesheet.properties(tag.parent)
    is_box = own.get("display", "inline") not in {"inline", "none"} or own.get("float", "none") != "none"
    return is_box or "flex" in outer.get("display", "")


def _has_neighbour(cell: Tag) -> bool:
    return cell.find_previous_sibling(True) is not None or cell.find_next_sibling(True) is not None


def _is_text(piece: NavigableString) -> bool:
    is_markup = isinstance(piece, PreformattedString)  # a comment or a declaration
    return not is_markup and piece.parent is not None and piece.parent.name not in DROPPED_TAGS
