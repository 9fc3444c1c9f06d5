"""Render anydoc's document model as Markdown and as plain text.

Anydoc's own renderer takes only whole documents, and has no plain text.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import groupby
from typing import Final

from anydoc import Block, Inline, List, Note, Table

from domain.job.documents import ParsedPage
from parsegate_local.clean_text import clean, escape_markdown_line, markdown_table, plain_table
from parsegate_local.inline_marks import Marks, marks_to_markdown, marks_to_plain
from parsegate_local.office.numerals import replace_numerals

TAB: Final = "\ufdd0"
"""A noncharacter that stands in for a tab, which anydoc would turn into a space."""
PAGE_BREAK: Final = "\ufdd7"
"""A noncharacter where a page ends within a paragraph. No emphasis, link or code block runs across it."""

_MARKDOWN_NUMBER: Final = re.compile(r"\d{1,9}[.)]")
_STORED_NUMBER: Final = re.compile(r"\w.|[^\W\x00-\xff]")
"""A single Latin-1 letter is a bullet in a symbol font."""
_SAFE_URL: Final = re.compile(r"https?://|mailto:", re.I)
_URL_ESCAPES: Final = str.maketrans({" ": "%20", "(": "%28", ")": "%29"})
_ROMAN: Final = (
    *((1000, "m"), (900, "cm"), (500, "d"), (400, "cd"), (100, "c"), (90, "xc"), (50, "l"), (40, "xl")),
    *((10, "x"), (9, "ix"), (5, "v"), (4, "iv"), (1, "i")),
)
_MAX_ROMAN: Final = 3999


def render_page(
    number: int, blocks: Sequence[Block], notes: Sequence[Note] = (), *, title: Block | None = None
) -> ParsedPage:
    """Render blocks as a page, followed by the notes that they refer to. A page with only images is a failed page."""
    plain = _Renderer(notes, markdown=False)
    text = marks_to_plain(plain.page(blocks, title))
    if plain.has_images and not text:
        error = f"Page {number} contains only images. Convert the file to PDF, so that they can be read with OCR."
        return ParsedPage(number, success=False, error=error)
    markdown = marks_to_markdown(_Renderer(notes, markdown=True).page(blocks, title))
    return ParsedPage(number, markdown=markdown, text=text)


def render_with_notes(blocks: Sequence[Block], notes: Sequence[Note], *, markdown: bool) -> tuple[str, list[str]]:
    """Render blocks as Markdown or as plain text. Return them, and the notes that they refer to by their numbers."""
    renderer = _Renderer(notes, markdown=markdown)
    replace_marks = marks_to_markdown if markdown else marks_to_plain
    return replace_marks(renderer.blocks(blocks)), [replace_marks(note) for note in renderer.cited_notes()]


def plain_text(blocks: Sequence[Block]) -> str:
    """Return the text of blocks."""
    return marks_to_plain(_Renderer((), markdown=False).blocks(blocks))


def table_rows(table: Table) -> list[list[str]]:
    """Return the text of each cell, with its inline marks. A merged cell has its text in its first position."""
    return _Renderer((), markdown=False).rows(table)


class _Renderer:
    def __init__(self, notes: Sequence[Note], *, markdown: bool) -> None:
        self._markdown = markdown
        self._separator = "\n\n" if markdown else "\n"
        self._notes = {note.id: note for note in notes}
        self._note_numbers: dict[str, int] = {}
        self._cited: list[Note] = []
        self.has_images = False

    def page(self, blocks: Sequence[Block], title: Block | None) -> str:
        parts = [self._heading(title, 1) if title else "", self.blocks(blocks), *self.cited_notes()]
        return self._separator.join(filter(None, parts))

    def cited_notes(self) -> list[str]:
        parts = []
        for number, note in enumerate(self._cited, start=1):  # the list grows if a note cites another
            body = self.blocks(note.blocks)
            parts.append(f"[^{number}]: {_indent(body, 4)}" if self._markdown else f"[{number}] {body}")
        return parts

    def blocks(self, blocks: Sequence[Block], separator: str | None = None) -> str:
        return (separator or self._separator).join(filter(None, map(self._block, blocks)))

    def rows(self, table: Table) -> list[list[str]]:
        return [[self._cell(cell.blocks) if (cell := slot.cell) else "" for slot in row] for row in table.grid]

    def _block(self, block: Block) -> str:
        if block.kind == "heading":
            return self._heading(block, block.level or 1)
        if block.kind == "paragraph":
            text = self._inlines(block.content or []).strip()
            return "\n".join(map(escape_markdown_line, text.split("\n"))) if self._markdown else text
        if items := block.list:
            return self._list(items)
        if table := block.table:
            return self._table(table)
        quoted: Sequence[Block] | None = block.blocks
        text = self.blocks(quoted) if quoted else marks_to_plain(clean(block.text or "")).replace(TAB, "\t")
        if not self._markdown or not text:
            return text
        if block.kind == "block_quote":
            return "\n".join(f"> {line}".rstrip() for line in text.split("\n"))
        if block.kind == "math":
            return f"$$\n{text}\n$$"
        return _on_each_page(text, lambda code: f"```{block.lang or ''}\n{code}\n```")

    def _heading(self, block: Block, level: int) -> str:
        text = self._inlines(block.content or [], emphasis=False).strip()
        return f"{'#' * level} {' '.join(text.split())}" if text and self._markdown else text

    def _list(self, items: List) -> str:
        lines = []
        for number, item in enumerate(items.items, start=items.start):
            label = _label(items.marker, item.marker_label, number)
            blocks = item.blocks
            body = self.blocks(blocks, "\n" if all(block.kind == "list" for block in blocks[1:]) else None)
            if not body:
                continue
            if not self._markdown:
                lines.append(f"{label} {body}".lstrip())
            elif _MARKDOWN_NUMBER.fullmatch(label):
                lines.append(f"{label} {_indent(body, len(label) + 1)}")
            else:  # Markdown has no list marker such as "1.2" or "(a)"
                lines.append("- " + _indent(f"{label} {body}".lstrip(), 2))
        return "\n".join(lines)

    def _table(self, table: Table) -> str:
        if table.kind == "layout":
            return self.blocks([block for row in table.grid for slot in row if slot.cell for block in slot.cell.blocks])
        rows = self.rows(table)
        if not any(map(any, rows)):
            return ""
        return markdown_table(rows) if self._markdown else plain_table(rows)

    def _cell(self, blocks: Sequence[Block]) -> str:
        """Flatten a cell's content into lines, because Markdown has no blocks inside a table."""
        lines = []
        for block in blocks:
            if nested := block.table:
                lines += [text for row in self.rows(nested) for text in row]
            elif (content := block.content) is not None:
                lines.append(self._inlines(content, emphasis=False).strip())
            else:
                lines.append(self._block(block))
        return "\n".join(filter(None, lines))

    def _inlines(self, inlines: Sequence[Inline], *, emphasis: bool = True) -> str:
        parts = []
        for is_struck, group in groupby(inlines, _is_struck):
            run = list(group)
            text = clean(self._emphasized(run) if emphasis and self._markdown else "".join(map(self._inline, run)))
            parts.append(_on_each_page(text.replace(TAB, "\t"), Marks(is_struck=is_struck).wrap))
        return "".join(parts)

    def _emphasized(self, inlines: Iterable[Inline]) -> str:
        parts = []
        for mark, run in groupby(inlines, _emphasis):
            text = "".join(map(self._inline, run))
            if mark == "`":  # tags have no effect in code
                text = marks_to_plain(text)
            parts.append(_on_each_page(text, partial(_enclose, mark)))
        return "".join(parts)

    def _inline(self, inline: Inline) -> str:
        match inline.kind:
            case "link":
                text = self._inlines(inline.content or [], emphasis=False)
                url = inline.target.value if inline.target else ""
                if not self._markdown or not _SAFE_URL.match(url):
                    return text
                return _on_each_page(text, lambda label: f"[{label}]({url.translate(_URL_ESCAPES)})")
            case "note_ref":
                return self._cite(inline.note_id or "")
            case "math":
                return f"${inline.text}$" if self._markdown else inline.text or ""
            case "checkbox":
                return "☒ " if inline.checked else "☐ "
            case "line_break":
                return "\n"
            case "image":
                self.has_images = True
        return replace_numerals(inline.text or "")

    def _cite(self, note_id: str) -> str:
        if note_id not in self._notes:
            return ""
        if note_id not in self._note_numbers:
            self._cited.append(self._notes[note_id])
            self._note_numbers[note_id] = len(self._cited)
        return f"[{'^' if self._markdown else ''}{self._note_numbers[note_id]}]"


def _label(marker: str, stored: str | None, number: int) -> str:
    """Return the number of a list's item. anydoc gives one that it cannot count as the label of a bullet."""
    if marker == "bullet":
        return stored if stored and _STORED_NUMBER.search(stored) else ""
    return replace_numerals(stored or f"{numeral(marker, number)}.")


def _on_each_page(text: str, decorate: Callable[[str], str]) -> str:
    return PAGE_BREAK.join(decorate(piece) if piece else "" for piece in text.split(PAGE_BREAK))


def _enclose(mark: str, text: str) -> str:
    core = text.strip()
    return text.replace(core, f"{mark}{core}{mark}", 1) if mark and core else text


def _is_struck(inline: Inline) -> bool:
    return inline.style is not None and inline.style.strike


def _emphasis(inline: Inline) -> str:
    style = inline.style
    if style is None:
        return ""
    return "`" if style.code else "**" * style.bold + "*" * style.italic


def _indent(text: str, width: int) -> str:
    """Indent every line but the first."""
    return re.sub(r"\n(?=.)", "\n" + " " * width, text)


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
