"""Arrange the words of one page into blocks and tables, in reading order."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from parsegate_local.pdf.bookmarks import Bookmark
from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.blocks import Block, Table, blocks_of
from parsegate_local.pdf.layout.columns import Column, reading_order
from parsegate_local.pdf.layout.contents import contents_blocks, contents_titles, is_contents
from parsegate_local.pdf.layout.drop_caps import attach_drop_caps
from parsegate_local.pdf.layout.headings.bookmarks import tag_bookmarked
from parsegate_local.pdf.layout.headings.looks import find_main_text
from parsegate_local.pdf.layout.headings.margins import nearest_to_text, possible_titles
from parsegate_local.pdf.layout.headings.page import CutPage
from parsegate_local.pdf.layout.headings.pieces import cut_blocks
from parsegate_local.pdf.layout.headings.rules import mark_headings
from parsegate_local.pdf.layout.line_numbers import LineNumbers, find_line_numbers, has_line_numbers, without_words
from parsegate_local.pdf.layout.lines import Line, attach_markers, build_lines, join_scattered, rows_of
from parsegate_local.pdf.layout.margin_columns import margin_columns
from parsegate_local.pdf.layout.margins import possible_column_ends, split_margins
from parsegate_local.pdf.layout.paragraphs import column_blocks, continues, runs_into
from parsegate_local.pdf.layout.words import Word

_MAX_FOOTNOTE_RATIO: Final = 0.93
"""Footnotes are at least a point smaller than their text."""


@dataclass(slots=True)
class Arrangement:
    """A page's parts in reading order.

    Args:
        lines: before they were joined across gaps, also those in tables.
        body: the lines and the places of tables that were not surely read as a header or footer.
        cut_page: what `parts` were made from. Other pages may show more headings in it.
    """

    parts: list[Block | Table] = field(default_factory=list)
    doubts: set[Doubt] = field(default_factory=set)
    lines: list[Line] = field(default_factory=list)
    body: list[Line] = field(default_factory=list)
    cut_page: CutPage | None = None
    line_numbers: LineNumbers = field(default_factory=LineNumbers)


def arrange(
    words: list[Word],
    page: Box,
    tables: Sequence[Table],
    within: Box,
    bookmarks: Sequence[Bookmark],
    known_line_numbers: Collection[Word],
) -> Arrangement:
    """Arrange the words outside `tables`, and put each table in its place among them.

    Anything above or below `within` is a running header or footer.
    """
    lines = attach_drop_caps(build_lines(words))
    line_numbers = find_line_numbers(lines, known_line_numbers)
    lines = attach_markers(join_scattered(without_words(lines, line_numbers.left_out)))
    result = Arrangement(doubts=set(line_numbers.doubts), line_numbers=line_numbers)
    stand_ins = {_stand_in(table): table for table in tables}
    header, body, footer = _with_whole_sentences(*split_margins([*lines, *stand_ins], page, within))
    result.body = body
    is_typewritten = 2 * sum(line.is_monospaced for line in lines) > len(lines)

    every_line = [*lines, *(line for table in tables for line in table.lines)]
    result.lines = every_line
    rows = rows_of(body)
    has_contents = not tables and is_contents(rows, header)
    if has_contents:
        main: list[Block | Table] = list(contents_blocks(rows))
    else:
        order = reading_order(body)
        result.doubts |= order.doubts
        if unsure := list(filter(within.holds, possible_column_ends(header, body, footer))):
            result.doubts.add(Doubt.READING_ORDER)
            result.body = [*body, *unsure]
        main = _parts(order.columns, stand_ins, is_typewritten=is_typewritten)

    top = _parts(margin_columns(header), stand_ins, is_typewritten=True)
    bottom = _parts(margin_columns(footer), stand_ins, is_typewritten=True)
    text = find_main_text(every_line, blocks_of(main))
    tag_bookmarked(blocks_of([*top, *main]), bookmarks)
    titles = possible_titles(blocks_of(top), body, page, text.size)
    candidates = blocks_of(main)
    if has_contents:
        candidates = contents_titles(candidates)
    row = cut_blocks([*top, *main], {*titles, *candidates}, text)
    mark_headings(row, text, in_margin=titles)
    # Only the styles of the document can make headings of these, so they are cut after the others were judged.
    row = cut_blocks([*row, *bottom], nearest_to_text(blocks_of(top), blocks_of(bottom), body), text)
    result.cut_page = CutPage(row, text, page, within)
    result.parts = result.cut_page.parts()
    if has_line_numbers([line for part in result.parts for line in part.lines]):
        result.doubts.add(Doubt.NUMBERS_IN_TEXT)
    return result


def _with_whole_sentences(
    header: list[Line], body: list[Line], footer: list[Line]
) -> tuple[list[Line], list[Line], list[Line]]:
    """Give a header or footer back to the body if a sentence runs across the gap between them."""
    if not body:
        return header, body, footer
    right = max(line.right for line in (*header, *body, *footer))
    if header and runs_into(max(header, key=_baseline), min(body, key=_baseline), right):
        body = [*header, *body]
        header = []
    if footer and runs_into(max(body, key=_baseline), min(footer, key=_baseline), right):
        body = [*body, *footer]
        footer = []
    return header, body, footer


def _baseline(line: Line) -> float:
    return line.baseline


def _stand_in(table: Table) -> Line:
    """A line that fills the table's place while the page is ordered."""
    words = [word for line in table.lines for word in line.words]
    last = max(words, key=lambda word: word.order)
    word = replace(last, left=table.left, right=table.right)
    return Line(
        *(table.left, table.top, table.right, table.bottom),
        words=[word],
        text="table " * 5,
        baseline=table.top + last.size,
        size=last.size,
        text_left=table.left,
    )


def _parts(columns: list[Column], tables: dict[Line, Table], *, is_typewritten: bool) -> list[Block | Table]:
    parts: list[Block | Table] = []
    for column in columns:
        rows: list[Line] = []
        for row in column:
            pieces = row.parts or [row]
            if any(piece in tables for piece in pieces):
                _add_blocks(parts, rows, is_typewritten=is_typewritten)
                parts += (tables[piece] for piece in pieces if piece in tables)
                rows = [piece for piece in pieces if piece not in tables]
            else:
                rows.append(row)
        _add_blocks(parts, rows, is_typewritten=is_typewritten)
    return parts


def _add_blocks(parts: list[Block | Table], rows: list[Line], *, is_typewritten: bool) -> None:
    if not rows:
        return
    first, *others = column_blocks(rows, is_typewritten=is_typewritten)
    last = _last_before_footnotes(parts, first)
    if last is not None and continues(last, first):
        last.lines += first.lines
        last.breaks |= first.breaks
    else:
        parts.append(first)
    parts += others


def _last_before_footnotes(parts: list[Block | Table], following: Block) -> Block | None:
    """The last block that is not a footnote, which `following` may continue.

    A paragraph may run on into the next column past the smaller notes at the foot of its own.
    """
    for part in reversed(parts):
        if not isinstance(part, Block):
            return None
        if part.lines[-1].size > _MAX_FOOTNOTE_RATIO * following.lines[0].size:
            return part
    return None
