"""The checks that all file types share."""

import re
import unicodedata
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from domain.job.documents import ParsedPage
from domain.job.page_classes import PageReason
from parsegate_local.office.addresses import lacks_address
from parsegate_local.office.package import Package
from parsegate_local.writing.symbol_fonts import is_symbol_font
from parsegate_local.writing.underlined_signs import MEANT_SIGNS

MAX_LOGO_SHARE: Final = 0.03
"""Of a page's area, as in a PDF. A larger picture may be a letterhead or a figure."""
MAX_WORDLESS_SHAPES: Final = 3
"""A few rules and panels decorate a page. More may be a chart or a diagram that was drawn by hand."""

_NOT_COMPARED: Final = re.compile(r"[\s~^_*()\\\u00ad\u200b\u2060\ufeff]+")
"""Spacing, and the signs that the readers add to mark or escape text."""
_PACKAGE_LINKS: Final = frozenset(
    {
        *("officeDocument", "core-properties", "extended-properties", "extendedProperties", "custom-properties"),
        *("thumbnail", "classificationlabels", "webextensiontaskpanes"),
    }
)
_LINK_REASONS: Final = {
    **dict.fromkeys(("chart", "chartEx", "chartsheet", "diagramData", "image", "media"), PageReason.PICTURE),
    **dict.fromkeys(("comments", "threadedComment"), PageReason.COMMENT),
    **dict.fromkeys(("control", "ctrlProp", "origin"), PageReason.FORM),  # `origin` leads to digital signatures
    "vbaProject": PageReason.SCRIPT,
}


class NeedsProvider(Exception):
    """The file has something that the local parser would lose or misread."""

    def __init__(self, reason: PageReason) -> None:
        super().__init__(reason)
        self.reason = reason


@dataclass(frozen=True)
class Elements:
    """The elements of a format that are understood, by their names without a prefix.

    Args:
        content: the reader handles them, or they only hold other elements.
        formatting: neither they nor anything in them changes what a text says.
        reasons: why some other elements need the provider. For the rest, the reason is `unknown_content`.
    """

    content: frozenset[str]
    formatting: frozenset[str] = frozenset()
    reasons: Mapping[str, PageReason] = field(default_factory=dict)

    def check(self, name: str) -> None:
        """Raise `NeedsProvider` unless an element is understood."""
        if name not in self.content and name not in self.formatting:
            raise NeedsProvider(self.reasons.get(name, PageReason.UNKNOWN_CONTENT))


def names(text: str) -> frozenset[str]:
    """Return the names in a list that is separated by spaces."""
    return frozenset(text.split())


def check_package_links(package: Package) -> None:
    """Raise `NeedsProvider` if a package has anything beside its document and that document's properties."""
    check_links(package, "", _PACKAGE_LINKS)


def check_links(package: Package, part: str, understood: Collection[str]) -> None:
    """Raise `NeedsProvider` if a part links to a kind of part that is not understood."""
    unknown = [link.kind for link in package.relationships(part) if link.kind not in understood]
    if unknown:
        reasons = (_LINK_REASONS[kind] for kind in unknown if kind in _LINK_REASONS)
        is_object = "oleObject" in unknown or "package" in unknown  # it comes with a picture of itself
        raise NeedsProvider(PageReason.UNKNOWN_CONTENT if is_object else next(reasons, PageReason.UNKNOWN_CONTENT))


def check_font(font: str, text: str) -> None:
    """Raise `NeedsProvider` if a text is set in a font that prints other signs than its characters, such as π for p."""
    if text.strip() and is_symbol_font(font):
        raise NeedsProvider(PageReason.GARBLED)


def check_nothing_lost(stories: Iterable[Sequence[str]], result: str) -> None:
    """Raise `NeedsProvider` unless the result has every piece of each story, in the story's order.

    A story is a text that is read on its own, such as the body, a footnote or a text box. Its pieces come straight from
    the file, so they are a second source beside the reader.
    """
    found = _comparable(result)
    for story in stories:
        position = 0
        for piece in map(_comparable, story):
            position = found.find(piece, position)
            if position < 0:
                raise NeedsProvider(PageReason.OMITTED_CONTENT)
            position += len(piece)


def check_addresses(package: Package, parts: Iterable[str], pages: Iterable[ParsedPage]) -> None:
    """Raise `NeedsProvider` unless the pages have the address of each hyperlink in these parts, linked or as text."""
    addresses = (address for part in parts for address in package.link_addresses(part))
    if lacks_address(addresses, pages):
        raise NeedsProvider(PageReason.OMITTED_CONTENT)


def _comparable(text: str) -> str:
    """Undo what the readers do to characters: ⁹ for a raised 9, fi for its ligature, - for a non-breaking hyphen."""
    plain = unicodedata.normalize("NFKD", text).replace("\u2212", "-").replace("\uf0b7", "•")
    # The source's text lacks the underlines, so > and ≥ must count as the same sign.
    for typed, meant in MEANT_SIGNS.items():
        plain = plain.replace(typed, meant)
    return _NOT_COMPARED.sub("", plain)
