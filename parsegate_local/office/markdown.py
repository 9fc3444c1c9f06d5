"""Render anydoc's document model as Markdown and as plain text.

Anydoc's own renderer takes only whole documents, and has no plain text.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import groupby, zip_longest
from typing import Final

from anydoc import Block, Inline, List, ListItem, Note, Table

from domain.job.documents import ParsedPage
from parsegate_local.office.numerals import replace_numerals, write_numeral
from parsegate_local.writing import markdown_writer
from parsegate_local.writing.clean_text import clean, plain_table
from parsegate_local.writing.inline_marks import Marks, marks_to_plain

TAB: Final = "\ufdd0"
"""A noncharacter that stands in for a tab, which anydoc would turn into a space."""
PAGE_BREAK: Final = "\ufdd7"
"""A noncharacter where a page ends within a paragraph or cell. No emphasis, link or code block runs across it."""
BEFORE_LINE: Final = "\ufdd8"
"""The page begins with the line that has this, so that a heading, list item or row keeps its Markdown prefix."""
REPEATED_ROW: Final = "\ufdd9"
"""In the header of a table, if Word repeats it on each page."""
NO_TEXT: Final = "\ufdeb"
"""Fills a paragraph that shows only its number. anydoc would drop an empty heading."""
NO_NUMBER: Final = "\ufde0"
"""The first paragraph of a list's item that shows no number, and only holds the items of an inner level."""

_NUMBER_SIGN: Final = "\ufdea"
_NUMBER_MARK: Final = re.compile(f"{_NUMBER_SIGN}([0-9]{{1,9}}){_NUMBER_SIGN}")
_MARKDOWN_NUMBER: Final = re.compile(r"\d{1,9}[.)]")
_STORED_NUMBER: Final = re.compile(r"\w.|[^\W\x00-\xff]")
"""A single Latin-1 letter is a bullet in a symbol font."""
_NOT_IN_NOTE_MARK: Final = re.compile(r"[\s\[\]<`\\]")
_SAFE_URL: Final = re.compile(r"https?://|mailto:", re.I)
_MARKERS: Final = {
    "decimal": "decimal",
    "decimalHalfWidth": "decimal",
    "lowerLetter": "lower_alpha",
    "upperLetter": "upper_alpha",
    "lowerRoman": "lower_roman",
    "upperRoman": "upper_roman",
}
_ROMAN: Final = (
    *((1000, "m"), (900, "cm"), (500, "d"), (400, "cd"), (100, "c"), (90, "xc"), (50, "l"), (40, "xl")),
    *((10, "x"), (9, "ix"), (5, "v"), (4, "iv"), (1, "i")),
)
_MAX_ROMAN: Final = 3999


@dataclass(frozen=True)
class CellTable:
    """A table that anydoc does not recognize, with the blocks of each cell. anydoc's own classes cannot be created."""

    rows: list[list[list[Block]]]


def render_page(
    number: int,
    blocks: Sequence[Block | CellTable],
    notes: Sequence[Note] = (),
    note_labels: Mapping[str, str] | None = None,
    *,
    title: Block | None = None,
) -> ParsedPage:
    """Render blocks as a page, followed by the notes that they refer to. A page with only images is a failed page.

    Args:
        note_labels: the printed number of each note, by its id. Without it, the notes are counted.
    """
    plain = _Renderer(notes, note_labels, markdown=False)
    text = marks_to_plain(plain.page(blocks, title))
    if plain.has_images and not text:
        error = f"Page {number} contains only images. Convert the file to PDF, so that they can be read with OCR."
        return ParsedPage(number, success=False, error=error)
    return ParsedPage(number, markdown=_Renderer(notes, note_labels, markdown=True).page(blocks, title), text=text)


def render_with_notes(
    blocks: Sequence[Block], notes: Sequence[Note], note_labels: Mapping[str, str], *, markdown: bool
) -> tuple[str, list[str]]:
    """Render blocks as Markdown or as plain text. Return them, and the notes that they refer to."""
    renderer = _Renderer(notes, note_labels, markdown=markdown)
    return marks_to_plain(renderer.blocks(blocks)), [marks_to_plain(note) for note in renderer.cited_notes()]


def number_mark(number: int) -> str:
    """Return what goes before the text of a list's item, to give it another number than anydoc counts."""
    return f"{_NUMBER_SIGN}{number}{_NUMBER_SIGN}"


def plain_text(blocks: Sequence[Block]) -> str:
    """Return the text of blocks."""
    return marks_to_plain(_Renderer(markdown=False).blocks(blocks))


def table_rows(table: Table) -> list[list[str]]:
    """Return the text of each cell, with its inline marks. A merged cell has its text in its first position."""
    return _Renderer(markdown=False).rows(table)


class _Renderer:
    def __init__(
        self, notes: Sequence[Note] = (), note_labels: Mapping[str, str] | None = None, *, markdown: bool
    ) -> None:
        self._markdown = markdown
        self._separator = "\n\n" if markdown else "\n"
        self._notes = {note.id: note for note in notes}
        self._note_labels = note_labels or {}
        self._note_marks: dict[str, str] = {}
        self._note_counts: Counter[str] = Counter()
        self._label_uses: Counter[str] = Counter()
        self._cited: list[Note] = []
        self.has_images = False

    def page(self, blocks: Sequence[Block | CellTable], title: Block | None) -> str:
        parts = [self._heading(title, 1) if title else "", self.blocks(blocks), *self.cited_notes()]
        return self._separator.join(filter(None, parts))

    def cited_notes(self) -> list[str]:
        parts = []
        for note in self._cited:  # the list grows if a note cites another
            mark = self._note_marks[note.id]
            body = self.blocks(note.blocks)
            parts.append(f"{mark}: {_indent(body, 4)}" if self._markdown else f"{mark} {body}")
        return parts

    def blocks(self, blocks: Sequence[Block | CellTable], separator: str | None = None) -> str:
        return self._join(map(self._block, blocks), separator or self._separator)

    def rows(self, table: Table) -> list[list[str]]:
        return [[self._cell(cell.blocks) if (cell := slot.cell) else "" for slot in row] for row in table.grid]

    def _join(self, parts: Iterable[str], separator: str) -> str:
        text = separator.join(filter(None, parts))
        return markdown_writer.keep_list_numbers(text) if self._markdown else text

    def _block(self, block: Block | CellTable, label: str = "") -> str:
        """Render a block. A `label` goes before the text of a paragraph."""
        if isinstance(block, CellTable):
            return self._write_rows([[self._cell(cell) for cell in row] for row in block.rows])
        if block.kind == "heading":
            return self._heading(block, block.level or 1)
        if block.kind == "paragraph":
            text = f"{label} {self._inlines(block.content or []).strip()}".strip()
            return _write(text, markdown_writer.paragraph) if self._markdown else text
        if items := block.list:
            return self._list(items)
        if table := block.table:
            return self._table(table)
        quoted: Sequence[Block] | None = block.blocks
        text = self.blocks(quoted) if quoted else marks_to_plain(_cleaned(block.text or ""))
        if not self._markdown or not text:
            return text
        if block.kind == "block_quote":
            return "\n".join(f"> {line}".rstrip() for line in text.split("\n"))
        if block.kind == "math":
            return f"$$\n{text}\n$$"
        return _on_each_page(text, partial(markdown_writer.code_block, language=block.lang or ""))

    def _heading(self, block: Block, level: int) -> str:
        text = self._inlines(block.content or [], emphasis=False).strip()
        return _write(text, partial(markdown_writer.heading, level=level)) if self._markdown else text

    def _list(self, items: List) -> str:
        lines = []
        for number, item in enumerate(items.items, start=items.start):
            label = _label(items.marker, item, number)
            if _first_text(item) == NO_NUMBER:
                lines.append(self.blocks(item.blocks[1:]))
            elif self._markdown and _MARKDOWN_NUMBER.fullmatch(label):
                lines.append(f"{label} {_indent(self._entry(item.blocks), len(label) + 1)}".rstrip())
            elif body := self._entry(item.blocks, label):  # Markdown has no list marker such as "1.2" or "(a)"
                lines.append(f"- {_indent(body, 2)}" if self._markdown else body)
        return "\n".join(filter(None, lines))

    def _entry(self, blocks: Sequence[Block], label: str = "") -> str:
        separator = "\n" if all(block.kind == "list" for block in blocks[1:]) else self._separator
        if blocks and blocks[0].kind == "paragraph":
            first = self._block(blocks[0], label)
            blocks = blocks[1:]
        else:
            first = markdown_writer.paragraph(label) if self._markdown else label
        return self._join((first, *map(self._block, blocks)), separator)

    def _table(self, table: Table) -> str:
        if table.kind == "layout":
            return self.blocks([block for row in table.grid for slot in row if slot.cell for block in slot.cell.blocks])
        return self._write_rows([part for row in self.rows(table) for part in _divided(row)])

    def _write_rows(self, rows: list[list[str]]) -> str:
        if not any(map(any, rows)):
            return ""
        return markdown_writer.table(rows) if self._markdown else plain_table(rows)

    def _cell(self, blocks: Sequence[Block]) -> str:
        """Flatten a cell's content into lines, because Markdown has no blocks inside a table."""
        lines = []
        for block in blocks:
            if nested := block.table:
                lines += [text for row in self.rows(nested) for text in row]
            elif (content := block.content) is not None:
                lines.append(self._inlines(content, emphasis=False).strip())
            elif items := block.list:
                lines += self._cell_entries(items)
            else:
                quoted: Sequence[Block] | None = block.blocks
                lines.append(self._cell(quoted) if quoted else self._cell_text(block))
        return "\n".join(filter(None, lines))

    def _cell_entries(self, items: List) -> list[str]:
        bullet = "-" if self._markdown else ""
        entries = []
        for number, item in enumerate(items.items, start=items.start):
            label = _label(items.marker, item, number)
            body = self._cell(item.blocks)
            if _first_text(item) == NO_NUMBER:
                entries.append(body)
            elif label or body:
                text = body.lstrip(PAGE_BREAK)
                breaks = body.removesuffix(text)  # the item's number belongs on its page
                entries.append(f"{breaks}{label or bullet} {text}".strip())
        return entries

    def _cell_text(self, block: Block) -> str:
        text = _cleaned(block.text or "")
        return self._formula(text) if block.kind == "math" else text

    def _inlines(self, inlines: Sequence[Inline], *, emphasis: bool = True) -> str:
        """Return unescaped text with marks, as `markdown_writer` takes it."""
        parts = []
        for (marks, is_code), run in groupby(inlines, partial(_style, emphasis=emphasis and self._markdown)):
            text = _cleaned("".join(map(self._inline, run)))
            if is_code:
                text = _on_each_page(text, markdown_writer.code)
            parts.append(_on_each_page(text, marks.wrap))
        return "".join(parts)

    def _inline(self, inline: Inline) -> str:
        match inline.kind:
            case "link":
                text = self._inlines(inline.content or [], emphasis=False)
                url = inline.target.value if inline.target else ""
                if not self._markdown or not _SAFE_URL.match(url):
                    return text
                return _on_each_page(text, partial(markdown_writer.link, url=url))
            case "note_ref":
                return self._cite(inline.note_id or "")
            case "math":
                return self._formula(inline.text or "")
            case "checkbox":
                return "☒ " if inline.checked else "☐ "
            case "line_break":
                return "\n"
            case "image":
                self.has_images = True
        return replace_numerals(inline.text or "")

    def _formula(self, latex: str) -> str:
        return markdown_writer.verbatim(f"${latex}$") if self._markdown else latex

    def _cite(self, note_id: str) -> str:
        if note_id not in self._notes:
            return ""
        if note_id not in self._note_marks:
            self._cited.append(self._notes[note_id])
            self._note_marks[note_id] = self._note_mark(self._notes[note_id])
        mark = self._note_marks[note_id]
        return markdown_writer.verbatim(mark) if self._markdown else mark

    def _note_mark(self, note: Note) -> str:
        """Return the mark of the next note. In Markdown, a number that is used again becomes 1-2, 1-3 and so on."""
        self._note_counts[note.kind] += 1
        counted = numeral("lower_roman" if note.kind == "endnote" else "decimal", self._note_counts[note.kind])
        label = self._note_labels.get(note.id, counted)
        if not self._markdown:
            return f"[{label}]"
        name = _NOT_IN_NOTE_MARK.sub("", label).replace("*", "\\*") or counted
        self._label_uses[name] += 1
        uses = self._label_uses[name]
        return f"[^{name}]" if uses == 1 else f"[^{name}-{uses}]"


def _label(marker: str, item: ListItem, number: int) -> str:
    """Return the number of a list's item. anydoc gives one that it cannot count as the label of a bullet."""
    stored = item.marker_label
    if marker == "bullet":
        return stored if stored and _STORED_NUMBER.search(stored) else ""
    counted = numeral(marker, number)
    label = stored or f"{counted}."
    if mark := _NUMBER_MARK.match(_first_text(item)):
        label = label.replace(counted, numeral(marker, int(mark[1])))
    return replace_numerals(label)


def _first_text(item: ListItem) -> str:
    inlines = item.blocks[0].content if item.blocks else None
    if not inlines:
        return ""
    return inlines[0].text or ""


def _divided(row: list[str]) -> list[list[str]]:
    """Return a row for each page on which a row has text."""
    if not any(PAGE_BREAK in cell for cell in row):
        return [row]
    rows = []
    breaks = ""
    for pieces in zip_longest(*(cell.split(PAGE_BREAK) for cell in row), fillvalue=""):
        cells = [piece.strip() for piece in pieces]
        if any(cells):
            rows.append([breaks + cells[0], *cells[1:]])
            breaks = ""
        breaks += BEFORE_LINE
    return rows


def _on_each_page(text: str, decorate: Callable[[str], str]) -> str:
    if text and PAGE_BREAK not in text:  # nearly every text, and this is faster
        return decorate(text)
    return PAGE_BREAK.join(decorate(piece) if piece else "" for piece in text.split(PAGE_BREAK))


def _write(text: str, write: Callable[[str], str]) -> str:
    """Write a paragraph or heading. The marks of pages would hide the start of a line from the writer."""
    return BEFORE_LINE * text.count(BEFORE_LINE) + _on_each_page(text.replace(BEFORE_LINE, ""), write)


def _cleaned(text: str) -> str:
    if _NUMBER_SIGN in text:
        text = _NUMBER_MARK.sub("", text)
    return clean(text).replace(TAB, "\t").replace(NO_TEXT, "").replace(NO_NUMBER, "")


def _style(inline: Inline, *, emphasis: bool) -> tuple[Marks, bool]:
    """Return the marks of a piece of text, and whether it is code."""
    style = inline.style
    if style is None:
        return Marks(), False
    if style.code or not emphasis:
        return Marks(is_struck=style.strike), emphasis
    return Marks(is_struck=style.strike, is_bold=style.bold, is_italic=style.italic), False


def _indent(text: str, width: int) -> str:
    """Indent every line but the first."""
    return re.sub(r"\n(?=.)", "\n" + " " * width, text)


def write_number(format_name: str, number: int) -> str:
    """Write a number in one of Word's kinds of numerals."""
    if format_name in {"none", "bullet"}:
        return ""
    if format_name not in _MARKERS:
        return write_numeral(format_name, number)
    return numeral(_MARKERS[format_name], number)


def numeral(marker: str, number: int) -> str:
    """Write a number in the numerals of one of anydoc's list markers."""
    if marker == "decimal" or not 0 < number <= _MAX_ROMAN:
        return str(number)
    if marker.endswith("alpha"):  # Word continues with aa, bb, cc
        written = chr(ord("a") + (number - 1) % 26) * ((number - 1) // 26 + 1)
    else:
        written = ""
        for value, letters in _ROMAN:
            count, number = divmod(number, value)
            written += letters * count
    return written.upper() if marker.startswith("upper") else written
