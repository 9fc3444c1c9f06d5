"""Has anydoc convert MathML to LaTeX, as it does for EPUB.

anydoc skips or joins what it does not know, which would change a value. So it gets only the formulas that it knows.
"""

import re
from collections.abc import Mapping
from html import escape
from typing import Final

from anydoc import ConvertError, to_document
from bs4.element import Tag

from parsegate_local.office.package import Package
from parsegate_local.web.soup import MAX_DEPTH, child_tags, has_own_text, local_name
from parsegate_local.writing.clean_text import clean

_TOKENS: Final = frozenset({"mi", "mn", "mo", "ms", "mtext"})
_CHILD_COUNTS: Final = {
    **dict.fromkeys(("mspace", "none", "mprescripts", "maligngroup", "malignmark"), 0),
    **dict.fromkeys(("mfrac", "mroot", "msub", "msup", "munder", "mover"), 2),
    **dict.fromkeys(("msubsup", "munderover"), 3),
}
_GROUPS: Final = frozenset(
    {
        *("math", "mrow", "mstyle", "mpadded", "mphantom", "msqrt", "mfenced", "menclose", "mmultiscripts"),
        *("mtable", "mtr", "mlabeledtr", "mtd", "semantics"),
    }
)
_ANNOTATIONS: Final = frozenset({"annotation", "annotation-xml"})
_ENCLOSURES: Final = frozenset({"box", "roundedbox", "top", "bottom", "updiagonalstrike", "downdiagonalstrike"})
_TEXT_WRAPPERS: Final = frozenset({"a", "b", "em", "i", "span", "strong"})
"""Within a token, these do not change what its text says."""
_INVISIBLE_OPERATORS: Final = frozenset("\u2062\u2063\u2064")
"""Times, comma and plus."""
_TEX_ENCODING: Final = re.compile(r"\b(?:la)?tex\b", re.I)
_ZERO_LENGTH: Final = re.compile(r"[0.]+[a-z%]*")
_PLAIN_ATTRIBUTE: Final = re.compile(r"(?!xml)[a-z]+")
_BOOK_PARTS: Final = {
    "META-INF/container.xml": b'<container><rootfiles><rootfile full-path="book.opf"/></rootfiles></container>',
    "book.opf": (
        b'<package><manifest><item id="page" href="page.xhtml" media-type="application/xhtml+xml"/></manifest>'
        b'<spine><itemref idref="page"/></spine></package>'
    ),
}


class _UnknownMarkup(Exception):
    """anydoc would misread the formula."""


def own_tex(math: Tag) -> str:
    """Return the TeX from which a whole formula was made, or an empty string."""
    parts = child_tags(math)
    while len(parts) == 1 and local_name(parts[0]) in {"mrow", "mstyle", "semantics"}:
        parts = child_tags(parts[0])
    for part in parts:
        if local_name(part) == "annotation" and _TEX_ENCODING.search(str(part.get("encoding", ""))):
            return part.get_text().strip()
    # Other pages have spoken words here, such as "one half".
    alternative = str(math.get("alttext", ""))
    is_from_latexml = "ltx_Math" in math.get_attribute_list("class")
    return alternative if is_from_latexml or "\\" in alternative else ""


def convertible_xml(math: Tag) -> str:
    """Return a formula as `to_latex` takes it, or an empty string if it cannot be converted."""
    try:
        return _xml(math, depth=0)
    except _UnknownMarkup:
        return ""


def to_latex(formulas: list[str]) -> Mapping[str, str]:
    """Map results of `convertible_xml` to their LaTeX. A formula that failed is missing."""
    if not formulas:
        return {}
    # The number keeps the paragraph of a formula that shows nothing.
    paragraphs = "".join(f"<p>{index}{xml}</p>" for index, xml in enumerate(formulas))
    book = Package(_BOOK_PARTS | {"page.xhtml": f"<html><body>{paragraphs}</body></html>".encode()})
    try:
        blocks = to_document(book.pack(), "epub").blocks
    except ConvertError:
        return {}
    converted = {}
    for block in blocks:
        texts = [inline.text for inline in block.content or () if inline.text]
        if texts:
            converted[formulas[int(texts[0])]] = "".join(texts[1:])
    return converted


def _xml(tag: Tag, depth: int) -> str:
    name = local_name(tag)
    children = [child for child in child_tags(tag) if local_name(child) not in _ANNOTATIONS]
    if depth > MAX_DEPTH or not _is_known(tag, children):
        raise _UnknownMarkup
    if name in _TOKENS and _is_gap(tag):
        return '<mspace width="1em"/>'
    if name in _TOKENS:
        text = tag.get_text()
        content = escape(clean(text.strip(" \t\r\n") if name == "mn" else text))  # anydoc keeps a number's indentation
    else:
        content = "".join(_xml(child, depth + 1) for child in children)
    if name == "semantics":  # anydoc would read only its first child
        name = "mrow"
    attributes = _attributes(tag) if name != "math" else ""
    return f"<{name}{attributes}>{content}</{name}>"


def _is_gap(token: Tag) -> bool:
    """Whether a token only keeps its neighbours apart. anydoc would drop it, and write "2 1/2" as "21/2"."""
    text = token.get_text()
    if text.strip() not in _INVISIBLE_OPERATORS:
        return text.isspace()
    before = token.find_previous_sibling()
    after = token.find_next_sibling()
    if before is None or after is None:
        return False
    return before.get_text().strip()[-1:].isdigit() and after.get_text().strip()[:1].isdigit()


def _is_known(tag: Tag, children: list[Tag]) -> bool:
    name = local_name(tag)
    if name in _TOKENS:
        return not children or all(inner.name in _TEXT_WRAPPERS for inner in tag.find_all(True))
    if has_own_text(tag):
        return False
    if name == "menclose":
        return str(tag.get("notation", "longdiv")).strip() in _ENCLOSURES  # of several, anydoc keeps only one
    if name == "mtable":
        return all(local_name(row) in {"mtr", "mlabeledtr"} for row in children)
    if name in {"mtr", "mlabeledtr"}:
        return all(local_name(cell) == "mtd" for cell in children)
    return name in _GROUPS or _CHILD_COUNTS.get(name) == len(children)


def _attributes(tag: Tag) -> str:
    values = {name: str(value) for name, value in tag.attrs.items() if _PLAIN_ATTRIBUTE.fullmatch(name)}
    values.pop("bevelled", None)  # with a slash, two and a half would read "21/2"
    if _ZERO_LENGTH.fullmatch(values.get("linethickness", "")):
        values["linethickness"] = "0"  # with "0.0pt", a binomial coefficient would become a fraction
    if values.get("linebreak") == "newline":
        values["width"] = "1em"  # the two lines would touch
    return "".join(f' {name}="{escape(clean(value))}"' for name, value in values.items())
