"""Replace each table that its page contradicts. A false table is worse than none."""

from collections.abc import Collection, Sequence
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.layout.blocks import Block, Kind, Table, blocks_of
from parsegate_local.pdf.layout.lines import Line, line_of, rows_of
from parsegate_local.pdf.layout.paragraphs import column_blocks
from parsegate_local.pdf.layout.words import Word
from parsegate_local.pdf.tables.aligned_text import AlignedText
from parsegate_local.pdf.tables.contradictions import is_contradicted
from parsegate_local.pdf.tables.extent import Surroundings
from parsegate_local.pdf.tables.missed_rows import with_missed_rows
from parsegate_local.pdf.tables.phrases import lines_of, words_of
from parsegate_local.pdf.tables.prose import find_paragraphs, has_prose_in_columns, passing_columns

_MAX_WORDS: Final = 10_000
"""Bounds the work. A page of small print has a third as many."""

_Replacements = dict[Block | Table, list[Block | Table]]


def with_aligned_text(parts: Sequence[Block | Table], verified: Collection[Table], body: Box) -> list[Block | Table]:
    """Return a page's parts with aligned text in place of its false tables. They have the same words, once each.

    Args:
        verified: the tables that are known to be right.
        body: the page without its running header and footer.
    """
    result = list(parts)
    unverified = [part for part in parts if isinstance(part, Table) and part not in verified]
    if not unverified or sum(len(line.words) for part in parts for line in part.lines) > _MAX_WORDS:
        return result
    false = set(filter(is_contradicted, unverified))
    sound = [*verified, *(table for table in unverified if table.rules and table not in false)]
    lines = lines_of(word for part in parts if part not in sound for word in words_of(part.lines))
    settled = [line for table in sound for line in table.lines]
    barriers = {*settled, *(line for line in lines if not body.holds(line))}
    paragraphs = find_paragraphs(lines)
    barriers.update(*paragraphs)
    page = Surroundings([*lines, *settled], paragraphs, barriers)
    for table in unverified:
        if table in sound or table not in result:
            continue
        if replacements := _replacements(table, result, page, sound, is_false=table in false):
            result = _replace(result, replacements)
    return result


def _replacements(
    table: Table, parts: list[Block | Table], page: Surroundings, sound: list[Table], *, is_false: bool
) -> _Replacements:
    """Return what to write for a table, and for each other piece of it. Nothing if it stays as it is."""
    own = _lines_of(table, page)
    prose = passing_columns(own, page.paragraphs)
    cells = set(own).difference(*prose)
    region = set(own) | (page.extend(cells) if cells else set())
    others = [part for part in parts if isinstance(part, Table) and part is not table]
    absorbed = _absorb(region, others, page)
    if not (is_false or prose or absorbed):
        missed = set(words_of(region)).difference(words_of(table.lines))
        if not missed:
            return {}
        if not _ends_in_wrapped_row(table, region, page) and (completed := with_missed_rows(table, lines_of(missed))):
            return {table: [completed]}
    replacements: _Replacements = {}
    cells = region.difference(*prose)
    for other in absorbed:
        unclaimed = page.in_order(cells.intersection(_lines_of(other, page)))
        columns = passing_columns(unclaimed, page.paragraphs)
        cells.difference_update(*columns)
        replacements[other] = _in_reading_order([], columns)  # Its prose keeps its place among the page's.
    if cells:
        taken = region.union(*(_lines_of(other, page) for other in others))
        cells.update([line for line in (*page.titles_above(cells), *page.wrapped_ends(cells)) if line not in taken])
        cells.update(_rest_of_rows(cells, parts, page).difference(taken))
    lines = page.in_order(cells)
    if has_prose_in_columns(lines, page.paragraphs) or _surrounds_any(lines, sound):
        return {}
    replacements[table] = _in_reading_order(lines, prose)
    return replacements


def _ends_in_wrapped_row(table: Table, region: set[Line], page: Surroundings) -> bool:
    """Whether a missed row under a table goes on in lines that are not in the region."""
    return any(line.middle > table.bottom for line in region) and any(page.wrapped_ends(region))


def _rest_of_rows(cells: set[Line], parts: list[Block | Table], page: Surroundings) -> set[Line]:
    """Return the lines that the running text has in one row with a cell, such as an amount in a sparse column."""
    words = set(words_of(cells))
    rows = [line for block in blocks_of(parts) for line in block.lines if not words.isdisjoint(line.words)]
    level = set(words_of(rows))
    return {line for line in page.lines if level.issuperset(line.words) and line not in page.barriers}


def _surrounds_any(lines: list[Line], tables: list[Table]) -> bool:
    """Whether a table stands between the lines. It may be their header, and would have to move out of their way."""
    return bool(lines) and any(map(around(lines).holds, tables))


def _lines_of(table: Table, page: Surroundings) -> list[Line]:
    """Return the page's lines of which a table took any word."""
    words = set(words_of(table.lines))
    return [line for line in page.lines if not words.isdisjoint(line.words)]


def _absorb(region: set[Line], tables: list[Table], page: Surroundings) -> list[Table]:
    """Add to a region all of each table that it has a part of, also through another one. Return those tables."""
    absorbed: list[Table] = []
    while True:
        words = set(words_of(region))
        touched = [table for table in tables if table not in absorbed and _touches(table, words)]
        if not touched:
            return absorbed
        absorbed += touched
        region.update(*(_lines_of(table, page) for table in touched))


def _in_reading_order(cells: list[Line], prose: list[list[Line]]) -> list[Block | Table]:
    """Return aligned text for the cells and paragraphs for each column of prose, from left to right."""
    columns: list[tuple[float, Sequence[Block | Table]]] = [
        (around(column).left, column_blocks(rows_of(column), is_typewritten=True)) for column in prose
    ]
    if cells:
        columns.append((around(cells).left, [AlignedText.of(cells)]))
    columns.sort(key=lambda column: column[0])
    return [part for _, parts in columns for part in parts]


def _touches(part: Block | Table, words: set[Word]) -> bool:
    return not words.isdisjoint(words_of(part.lines))


def _replace(parts: list[Block | Table], replacements: _Replacements) -> list[Block | Table]:
    """Put each replacement in its table's place, and take its words out of the other parts."""
    words = {word for replacement in replacements.values() for part in replacement for word in words_of(part.lines)}
    result: list[Block | Table] = []
    for part in parts:
        if part in replacements:
            result += replacements[part]
        elif not _touches(part, words):
            result.append(part)
        elif isinstance(part, Block):
            result += _rest_of(part, words)
    return result


def _rest_of(block: Block, words: set[Word]) -> list[Block]:
    """Return a block without some words, or nothing if it has no others. A line that lost any keeps its end."""
    lines: list[Line] = []
    breaks = set(block.breaks)
    for line in block.lines:
        rest = [word for word in line.words if word not in words]
        if len(rest) == len(line.words):
            lines.append(line)
            continue
        if rest:
            lines.append(line_of(rest))
        breaks.update(lines[-1:])
    if not lines:
        return []
    has_lost_marker = block.kind is Kind.LIST_ITEM and lines[0] is not block.lines[0]
    return [Block(Kind.PARAGRAPH if has_lost_marker else block.kind, lines, block.level, breaks)]
