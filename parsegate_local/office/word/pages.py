"""Divides a Word document into the pages that Word recorded when it last saved the file.

Word writes a `lastRenderedPageBreak` wherever a page began. Other programs do not, so only the breaks that the author
inserted divide their files. Each break becomes a noncharacter in the text, at which the rendered document is cut.
"""

import re
from collections import defaultdict
from itertools import pairwise
from typing import Final
from xml.etree.ElementTree import Element

from domain.job.documents import ParsedPage
from parsegate_local.office.markdown import BEFORE_LINE, NO_TEXT, PAGE_BREAK, REPEATED_ROW, TAB, render_with_notes
from parsegate_local.office.package import Package, attribute, child, descendants, is_switched_on, local_name
from parsegate_local.office.word.document import convert_simplified, simplify_word
from parsegate_local.office.word.fields import fields_in
from parsegate_local.office.word.headings import has_outline, mark_headings
from parsegate_local.office.word.numbers import read_numbering, read_styles
from parsegate_local.office.word.styles import Stylesheet

_NOTE_MARK: Final = re.compile(r"\[\^[^\s\[\]]+\]")
_TABLE_RULE: Final = re.compile(r"\|(?: --- \|)+")


def read_word_pages(package: Package, main: str) -> list[ParsedPage]:
    """Return the pages of a document. This changes `package`.

    The headers open the first page, and the footers close the last. A note follows the page that first cites it.
    """
    styles = Stylesheet(package, main)
    simplify_word(package, main, styles)
    root = package.read(main)
    if not has_outline(package.parts[main], styles):
        mark_headings(root, styles, read_numbering(package, main))
    breaks = _BreakMarker(_styles_that_start_a_page(package, main), descendants(root, "sectPr"))
    breaks.mark(root)
    package.write(main, root)
    _set_page_numbers(package, package.related(main, "header"), 1)
    _set_page_numbers(package, package.related(main, "footer"), breaks.marked + 1)
    headers, body, footers, note_labels = convert_simplified(package, main)
    blocks = [*headers, *body.blocks, *footers]
    markdown, markdown_notes = render_with_notes(blocks, body.notes, note_labels, markdown=True)
    text, text_notes = render_with_notes(blocks, body.notes, note_labels, markdown=False)
    markdown_pages = _cut(markdown)
    notes = _notes_by_page(markdown_pages, markdown_notes)
    return [
        ParsedPage(
            index + 1,
            markdown="\n\n".join([page_markdown, *(markdown_notes[note] for note in notes[index])]),
            text="\n".join([page_text, *(text_notes[note] for note in notes[index])]),
        )
        for index, (page_markdown, page_text) in enumerate(zip(markdown_pages, _cut(text), strict=True))
    ]


class _BreakMarker:
    """Writes each page break into the next text that follows it. Breaks after the last text are dropped.

    Attributes:
        marked: how many breaks were written.
    """

    def __init__(self, starting_styles: set[str], sections: list[Element]) -> None:
        self.marked = 0
        self._starting_styles = starting_styles
        # A section's properties come at its end, but their type says how it begins.
        self._next_section_types = iter([attribute(child(section, "type"), "val") for section in sections[1:]])
        self._pending = 0
        self._is_page_empty = True
        self._awaits_record = False
        self._is_line_empty = True

    def mark(self, element: Element) -> None:
        """Mark the breaks in an element of the body."""
        match local_name(element):
            case "p":
                self._mark_paragraph(element)
            case "tbl":
                self._mark_table(element)
            case "t":
                self._write(element, BEFORE_LINE if self._is_line_empty else PAGE_BREAK)
            case "br" if attribute(element, "type") == "page":
                self._insert_break()
            case "lastRenderedPageBreak":
                self._record_break()
            case "txbxContent" | "Fallback":
                pass
            case _:
                for inner in element:
                    self.mark(inner)

    def _mark_paragraph(self, paragraph: Element) -> None:
        if self._starts_page(paragraph) and not self._is_page_empty:
            self._insert_break()
        self._is_line_empty = True
        for inner in paragraph:
            self.mark(inner)
        if child(paragraph, "pPr", "sectPr") is not None:
            is_continuous = next(self._next_section_types, "") in {"continuous", "nextColumn"}
            if not is_continuous and not self._is_page_empty:
                self._insert_break()

    def _mark_table(self, table: Element) -> None:
        rows = descendants(table, "tr")
        for row in rows:
            self._mark_row([_texts_and_breaks(cell) for cell in descendants(row, "tc")])
        if rows and is_switched_on(child(rows[0], "trPr", "tblHeader")):
            for text in list(filter(_is_text, _texts_and_breaks(rows[0])))[:1]:
                _prefix(text, REPEATED_ROW)

    def _mark_row(self, cells: list[list[Element]]) -> None:
        """Mark the breaks in a row, given the texts and breaks of its cells.

        Word records a break within the row in each cell that goes on, and one before the row in any of them.
        """
        texts = [element for cell in cells for element in cell if _is_text(element)]
        before_row = 0
        for cell in cells:
            before_row = max(before_row, _leading_breaks(cell))
            if any(map(_is_text, cell)):
                break
        cells = [cell[min(before_row, _leading_breaks(cell)) :] for cell in cells]
        for _ in range(before_row):
            self._record_break()
        if not texts:
            return
        self._write(texts[0], BEFORE_LINE)
        within_row = max(map(_mark_cell, cells))
        self.marked += within_row
        recorded = max(sum(not _is_text(element) for element in cell) for cell in cells)
        for _ in range(recorded - within_row):
            self._record_break()

    def _starts_page(self, paragraph: Element) -> bool:
        setting = child(paragraph, "pPr", "pageBreakBefore")
        if setting is not None:
            return is_switched_on(setting)
        return attribute(child(paragraph, "pPr", "pStyle"), "val") in self._starting_styles

    def _insert_break(self) -> None:
        self._pending += 1
        self._is_page_empty = self._awaits_record = True

    def _record_break(self) -> None:
        """Count a break that Word recorded, unless it is the record of one that the author inserted."""
        if not self._awaits_record:
            self._pending += 1
        self._is_page_empty = True
        self._awaits_record = False

    def _write(self, element: Element, mark: str) -> None:
        if not _has_text(element):
            return
        _prefix(element, mark * self._pending)
        self.marked += self._pending
        self._pending = 0
        self._is_page_empty = self._awaits_record = self._is_line_empty = False


def _texts_and_breaks(element: Element) -> list[Element]:
    """Return the texts and recorded breaks in an element, without those of text boxes."""
    name = local_name(element)
    if name == "lastRenderedPageBreak" or _is_text(element):
        return [element]
    if name in {"txbxContent", "Fallback"}:
        return []
    return [found for inner in element for found in _texts_and_breaks(inner)]


def _leading_breaks(cell: list[Element]) -> int:
    return next((index for index, element in enumerate(cell) if _is_text(element)), len(cell))


def _mark_cell(cell: list[Element]) -> int:
    """Write each break of a cell into the next text, and return how many were written."""
    written = pending = 0
    for element in cell:
        if _is_text(element):
            _prefix(element, PAGE_BREAK * pending)
            written += pending
            pending = 0
        else:
            pending += 1
    return written


def _prefix(element: Element, marks: str) -> None:
    text = element.text or ""
    position = len(text) - len(text.lstrip())
    element.text = text[:position] + marks + text[position:]


def _is_text(element: Element) -> bool:
    return local_name(element) == "t" and _has_text(element)


def _has_text(element: Element) -> bool:
    return bool((element.text or "").replace(TAB, "").replace(NO_TEXT, "").strip())


def _styles_that_start_a_page(package: Package, main: str) -> set[str]:
    styles = read_styles(package, main)
    return {name for name, style in styles.items() if is_switched_on(child(style, "pPr", "pageBreakBefore"))}


def _set_page_numbers(package: Package, parts: list[str], number: int) -> None:
    """Replace the page number that a header or footer stores, which is that of any page."""
    for name in parts:
        root = package.read(name)
        for field in fields_in(root):
            for index, text in enumerate(field.result if field.name == "PAGE" else ()):
                text.text = "" if index else str(number)
        package.write(name, root)


def _cut(document: str) -> list[str]:
    """Return the pages of a rendered document. A Markdown table that goes on gets a header on the new page."""
    pages: list[list[str]] = [[]]
    header: list[str] = []
    for previous, marked_line in pairwise(["", *document.split("\n")]):
        line = marked_line.replace(BEFORE_LINE, "").replace(REPEATED_ROW, "")
        if _TABLE_RULE.fullmatch(line) and pages[-1]:
            header = [pages[-1][-1] if REPEATED_ROW in previous else line.replace("---", ""), line]
        elif not line.startswith("|"):
            header = []
        if breaks := marked_line.count(BEFORE_LINE):
            pages += [[] for _ in range(breaks)]
            pages[-1] += header
        first, *rest = line.split(PAGE_BREAK)
        pages[-1].append(first)
        pages += [[piece] for piece in rest]
    return ["\n".join(_dedented(lines)).strip() for lines in pages]


def _dedented(lines: list[str]) -> list[str]:
    """Remove the indentation of a list that began on an earlier page, because Markdown would take it for code."""
    width: int | None = None
    result = []
    for line in lines:
        if line.strip():
            indentation = len(line) - len(line.lstrip(" "))
            width = indentation if width is None else min(width, indentation)
        result.append(line[width:])
    return result


def _notes_by_page(pages: list[str], notes: list[str]) -> defaultdict[int, list[int]]:
    """Return the indexes of the notes for each page's index. One that only another note cites is on the last page."""
    first_cited: dict[str, int] = {}
    for index, page in enumerate(pages):
        for mark in _NOTE_MARK.findall(page):
            first_cited.setdefault(mark, index)
    by_page: defaultdict[int, list[int]] = defaultdict(list)
    for index, note in enumerate(notes):
        mark = note.partition(": ")[0]
        by_page[first_cited.get(mark, len(pages) - 1)].append(index)
    return by_page
