"""Read a Word document if everything in it is understood."""

from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from domain.job.documents import ParsedPage
from domain.job.page_classes import PageReason
from parsegate_local.classifier.files.checks import (
    Elements,
    NeedsProvider,
    check_addresses,
    check_font,
    check_links,
    check_nothing_lost,
    names,
)
from parsegate_local.classifier.files.word_drawings import Drawings
from parsegate_local.classifier.files.word_margins import check_margins, running_margins
from parsegate_local.office.package import Package, attribute, child, descendants, local_name
from parsegate_local.office.word.fields import fields_in
from parsegate_local.office.word.headers import enabled_types, margins_of, shown_margins
from parsegate_local.office.word.numbers import ClauseNumbers, read_styles
from parsegate_local.office.word.omissions import controls_unlike_their_data
from parsegate_local.office.word.pages import read_word_pages
from parsegate_local.office.word.runs import symbol_text
from parsegate_local.office.word.styles import style_chain

_LINKS: Final = names(
    "styles stylesWithEffects stylesWithtEffects settings webSettings fontTable theme numbering header footer "
    "footnotes endnotes customXml glossaryDocument people keyMapCustomizations intelligence documenttasks "
    # A use of one of these shows in the text, and is judged there.
    "image hdphoto comments commentsExtended commentsIds commentsExtensible"
)
_ELEMENTS: Final = Elements(
    content=names(
        "document body hdr ftr footnotes footnote endnotes endnote p pPr r rPr t tab ptab br cr sym noBreakHyphen "
        "softHyphen hyperlink fldSimple fldChar instrText footnoteReference endnoteReference footnoteRef endnoteRef "
        "separator continuationSeparator lastRenderedPageBreak bookmarkStart bookmarkEnd proofErr permStart permEnd "
        "tbl tr tc sdt sdtContent smartTag customXml txbxContent AlternateContent Choice drawing pict background"
    ),
    formatting=names("sectPr tblPr tblPrEx tblGrid trPr tcPr sdtPr sdtEndPr smartTagPr customXmlPr Fallback"),
    reasons={
        **dict.fromkeys(("oMath", "oMathPara"), PageReason.FORMULA),
        **dict.fromkeys(("commentRangeStart", "commentReference"), PageReason.COMMENT),
        "ffData": PageReason.FORM,
    },
)
_TRACKED_CHANGES: Final = ("ins", "del", "moveFrom", "moveTo", "cellIns", "cellDel", "cellMerge")
_FIELDS: Final = names(
    "AUTHOR BIBLIOGRAPHY CITATION COMMENTS CREATEDATE DATE DOCPROPERTY DOCVARIABLE FILENAME HYPERLINK IF INDEX "
    "LASTSAVEDBY MERGEFIELD NOTEREF NUMPAGES PAGEREF PRINTDATE REF REVNUM SAVEDATE SECTIONPAGES SEQ STYLEREF SUBJECT "
    "TIME TITLE TOA TOC ADDIN KEYWORDS"
)
"""Word stores the text that these show. It computes others, such as EQ, SYMBOL and LISTNUM, whenever it draws them."""
_FIELDS_WITHOUT_TEXT: Final = names("PAGE NUMPAGES XE TC TA")
"""Page numbers and the marks for an index, which need no stored text."""
_DRAWINGS: Final = ("drawing", "pict", "background")
_STORIES: Final = ("txbxContent", "footnote", "endnote")


def read_checked_word(package: Package, main: str) -> list[ParsedPage]:
    """Return a document's pages as Word recorded them. Raises `NeedsProvider` if anything would be lost."""
    check_links(package, main, _LINKS)
    margins = package.related(main, "header", "footer")
    roots = {name: package.read(name) for name in (main, *package.related(main, "footnotes", "endnotes"), *margins)}
    styles = read_styles(package, main)
    numbering = next(map(package.read, package.related(main, "numbering")), Element("numbering"))
    running = running_margins(package, main, roots[main])
    # The header of later pages is not shown in a document of one page.
    unshown = margins_of(package, main, roots[main], enabled_types(package, main, roots[main]))
    unshown -= shown_margins(package, main, roots[main])
    stories: list[list[str]] = []
    texts: dict[str, str] = {}
    for name, root in roots.items():
        if descendants(root, *_TRACKED_CHANGES):
            raise NeedsProvider(PageReason.COMMENT)
        _check_fields(root)
        if list(controls_unlike_their_data(package, root)):
            raise NeedsProvider(PageReason.OMITTED_CONTENT)
        drawings = Drawings(may_have_logo=name in running)
        part = _Part(root, styles, ClauseNumbers(numbering, styles), drawings, is_margin=name in margins)
        if name not in unshown:
            stories += part.stories
        texts[name] = "".join(piece for story in part.stories for piece in story)
    check_margins(package, main, roots[main], texts)

    pages = read_word_pages(package, main)
    check_nothing_lost(stories, "\n".join(page.text for page in pages))
    check_addresses(package, roots.keys() - unshown, pages)
    return pages


class _Part:
    """Checks the body, the notes, a header or a footer, and collects its text.

    Attributes:
        stories: the pieces of text of the part itself, and of each note and text box in it.
    """

    def __init__(
        self, root: Element, styles: dict[str, Element], numbers: ClauseNumbers, drawings: Drawings, *, is_margin: bool
    ) -> None:
        self.stories: list[list[str]] = []
        self._drawings = drawings
        self._numbers = numbers
        self._styles = styles
        self._is_margin = is_margin
        # The reader replaces these with the number of the page that it puts them on.
        page_fields = (field for field in fields_in(root) if is_margin and field.name == "PAGE")
        self._page_numbers = {text for field in page_fields for text in field.result}
        # The cells of a row that goes on take turns in the result, page by page.
        divided_rows = (row for row in descendants(root, "tr") if descendants(row, "lastRenderedPageBreak"))
        self._divided_cells = {cell for row in divided_rows for cell in descendants(row, "tc")}
        self._read_story(root)

    def _read_story(self, root: Element) -> None:
        if attribute(root, "type") not in {"separator", "continuationSeparator", "continuationNotice"}:
            self.stories.append([text for element in root for text in self._texts(element, "")])

    def _texts(self, element: Element, font: str) -> Iterator[str]:
        name = local_name(element)
        _ELEMENTS.check(name)
        if name in _STORIES or element in self._divided_cells:
            self._read_story(element)
        elif name in _DRAWINGS:
            for text_box in self._drawings.check(element):
                self._read_story(text_box)
        elif name == "t":
            check_font(font, element.text or "")
            if element not in self._page_numbers:
                yield element.text or ""
        elif name not in _ELEMENTS.formatting and name not in {"pPr", "rPr"}:
            self._check_content(element, name)
            yield from self._inner_texts(element, name, font)

    def _inner_texts(self, element: Element, name: str, font: str) -> Iterator[str]:
        """Yield the pieces of text in an element. The number of a paragraph is joined to its first piece."""
        label = ""
        if name in {"p", "r"}:
            style = attribute(child(element, f"{name}Pr", f"{name}Style"), "val")
            holders = [element, *style_chain(self._styles, style)]
            fonts = (attribute(child(holder, "rPr", "rFonts"), "ascii") for holder in holders)
            font = next(filter(None, fonts), font)
            label = self._numbers.next_label(holders) if name == "p" else ""
        for inner in element:
            for text in self._texts(inner, font):
                if text.strip():
                    yield label + text
                    label = ""
        if label:
            yield label

    def _check_content(self, element: Element, name: str) -> None:
        if name == "tbl":
            _check_table(element)
        elif name == "sym" and not symbol_text(element):
            raise NeedsProvider(PageReason.GARBLED)
        elif name == "p" and not self._is_margin and child(element, "pPr", "framePr") is not None:
            raise NeedsProvider(PageReason.LAYOUT)  # a drop cap, or a paragraph that is placed anywhere on the page


def _check_table(table: Element) -> None:
    """Raise `NeedsProvider` for merged cells or an inner table.

    Markdown has neither, but a cell that fills its row reads well without.
    """
    if len(descendants(table, "tbl")) > 1:
        raise NeedsProvider(PageReason.TABLE)
    for row in descendants(table, "tr"):
        is_spanning = any(attribute(span, "val") != "1" for span in descendants(row, "gridSpan"))
        if descendants(row, "vMerge", "hMerge") or (is_spanning and len(descendants(row, "tc")) > 1):
            raise NeedsProvider(PageReason.TABLE)


def _check_fields(root: Element) -> None:
    for field in fields_in(root):
        if field.name.startswith("FORM"):
            raise NeedsProvider(PageReason.FORM)
        if field.name not in _FIELDS_WITHOUT_TEXT and not (field.name in _FIELDS and field.result):
            raise NeedsProvider(PageReason.UNKNOWN_CONTENT)
