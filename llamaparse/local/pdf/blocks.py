"""Turn liteparse's layout blocks into Markdown blocks, and repair what it gets wrong."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise
from math import isfinite
from typing import Final

from liteparse.types import AnnotationRect, LayoutBlock

from llamaparse.local.clean_text import clean, escape_markdown_line, markdown_table
from llamaparse.local.pdf.engine import Layout
from llamaparse.local.pdf.rows import Row, is_contents, page_rows

_CLAUSE_NUMBER: Final = re.compile(r"(?:\d{1,3}\.)+(?:\d{1,3})?|\(?(?:\d{1,3}|[a-z]|[ivx]{1,5})\)|[a-z]\.", re.I)
_SUBCLAUSE: Final = re.compile(r"(?<=[.:;] )\d{1,3}(?:\.\d{1,3})+\.?(?= \w)")
_SENTENCE_END: Final = re.compile(r"[.!?:;][\"')*]*$")
_DIGIT: Final = re.compile(r"\d")
_LONE_NUMBER: Final = re.compile(r"(?:^|(?<=  ))\d+(?=$|  )", re.M)
_EMPHASIS: Final = re.compile(r"[\\*_]")
_MIN_PROSE_WORDS: Final = 8
_MIN_HEADING_RATIO: Final = 1.35
_MAX_SHORT_HEADING_CHARACTERS: Final = 20
_CJK: Final = "\u3001-\u30ff\u3400-\u9fff\uff01-\uff60"
_CJK_GAP: Final = re.compile(f"(?<=[{_CJK}]) (?=[{_CJK}])")


def page_blocks(layout: Layout) -> list[LayoutBlock]:
    """Return a page's blocks in reading order, with all of its text."""
    if is_contents(layout, rows := page_rows(layout)):
        return _with_dropped_text(layout, _contents_blocks(layout, rows))
    blocks: list[LayoutBlock] = []
    line_starts = set(re.findall(r"^ *(\S+)", layout.text, re.M))
    was_table = False
    for block in layout.blocks or ():
        is_false_table = block.kind == "table" and _is_clauses(table_rows(block))
        if is_false_table:
            blocks += (LayoutBlock("paragraph", text, bbox=block.bbox) for text in _clauses(table_rows(block)))
        elif block.kind == "paragraph" and block.text:
            first, *others = _split_subclauses(block.text, line_starts)
            if blocks and _continues_clause(blocks[-1], first, was_table=was_table):
                blocks[-1] = replace(blocks[-1], text=f"{blocks[-1].text} {first}")
            else:
                others.insert(0, first)
            blocks += (replace(block, text=text) for text in others)
        elif block_markdown(block):
            blocks.append(block)
        was_table = is_false_table
    return _with_short_headings(layout, _with_dropped_text(layout, blocks))


def to_markdown(blocks: list[LayoutBlock]) -> str:
    """Join blocks with blank lines, except within a list."""
    pieces = [block_markdown(block) for block in blocks[:1]]
    for previous, block in pairwise(blocks):
        pieces += ("\n" if previous.kind == block.kind == "list_item" else "\n\n", block_markdown(block))
    return "".join(pieces)


def block_markdown(block: LayoutBlock) -> str:
    """Render one block. liteparse has already escaped its text and marked its emphasis."""
    text = _join_lines(clean(block.text or "").strip())
    emphasis = "*" * (2 * block.bold + block.italic) if text else ""
    match block.kind:
        case "heading" if text:
            return f"{'#' * min(block.level or 1, 6)} {text}"
        case "list_item":
            marker = clean(block.marker or "") if block.ordered else "-"
            return f"{'  ' * (block.level or 0)}{marker} {emphasis}{text}{emphasis}"
        case "table":
            return markdown_table(table_rows(block))
        case "code" | "grid_fallback":
            code = clean("\n".join(block.lines or ()))
            fence = "~~~" if "```" in code else "```"
            return f"{fence}{block.lang or ''}\n{code}\n{fence}" if code.strip() else ""
        case "rule":
            return "---"
        case _:
            return f"{emphasis}{text}{emphasis}" if emphasis else escape_markdown_line(text)


def table_rows(block: LayoutBlock) -> list[list[str]]:
    """Return a table's cells, header first."""
    rows = [block.header, *(block.rows or ())]
    return [[clean(cell.text).strip() for cell in row] for row in rows if row]


def letters(text: str) -> str:
    """Return only the letters and digits, which layout and markup do not change."""
    return "".join(filter(str.isalnum, text))


def _join_lines(text: str) -> str:
    """Remove the spaces with which liteparse joins lines of Chinese or Japanese."""
    return _CJK_GAP.sub("", text)


def _contents_blocks(layout: Layout, rows: list[Row]) -> list[LayoutBlock]:
    """Keep each title beside its page number. liteparse reads the numbers as a second column."""
    headings = {letters(block.text or ""): block for block in layout.blocks or () if block.kind == "heading"}
    blocks = []
    for row in rows:
        text = _EMPHASIS.sub(r"\\\g<0>", " ".join(cell.text for cell in row))
        box = AnnotationRect(row[0].left, row[0].top, row[-1].right - row[0].left, row[0].height)
        blocks.append(headings.get(letters(text)) or LayoutBlock("paragraph", text, bbox=box))
    return blocks


def _with_dropped_text(layout: Layout, blocks: list[LayoutBlock]) -> list[LayoutBlock]:
    dropped = " ".join(_dropped_text(layout, blocks))
    return [*blocks, *(LayoutBlock("paragraph", text) for text in (dropped, *_lone_numbers(layout)) if text)]


def _lone_numbers(layout: Layout) -> Iterator[str]:
    """Yield the numbers that liteparse took for page numbers and left only in the text. One may be an amount."""
    listed = "".join(item.text for item in layout.text_items)
    missing = Counter(_DIGIT.findall(layout.text)) - Counter(_DIGIT.findall(listed))
    for number in reversed(_LONE_NUMBER.findall(layout.text)) if missing else ():
        if Counter(number) <= missing:
            missing -= Counter(number)
            yield number


def _with_short_headings(layout: Layout, blocks: list[LayoutBlock]) -> list[LayoutBlock]:
    """liteparse leaves a very short title as a paragraph, however large it is."""
    sized = [(item.text.strip(), item.height) for item in layout.text_items if item.confidence is None]
    weights: Counter[int] = Counter()
    for text, height in sized:
        weights[round(height) if isfinite(height) else 0] += len(text)
    body = max(weights, key=weights.__getitem__, default=0)
    titles = {
        text: 1 if height >= _MIN_HEADING_RATIO**2 * body else 2
        for text, height in sized
        if height >= _MIN_HEADING_RATIO * body > 0
        and len(text) <= _MAX_SHORT_HEADING_CHARACTERS
        and sum(map(str.isalpha, text)) > 2
    }
    return [
        replace(block, kind="heading", level=titles[block.text])
        if block.kind == "paragraph" and block.text in titles
        else block
        for block in blocks
    ]


def _is_clauses(rows: list[list[str]]) -> bool:
    """Whether a table is really numbered paragraphs: the gap after each number looks like a column boundary."""
    if not rows or max(map(len, rows)) != 2:
        return False
    numbered = [index for index, row in enumerate(rows) if _CLAUSE_NUMBER.fullmatch(row[0])]
    if not numbered:
        return False
    # Before the first number comes a header, or the long lines of a clause from the previous page.
    lengths = [len(" ".join(row).split()) for row in rows]
    if numbered[0] > 0 and lengths[0] < _MIN_PROSE_WORDS:
        return False
    ends = sum(bool(_SENTENCE_END.search(clause)) for clause in _clauses(rows))
    return sum(lengths) >= _MIN_PROSE_WORDS * len(rows) or 2 * ends > len(numbered)


def _clauses(rows: list[list[str]]) -> list[str]:
    clauses: list[list[str]] = []
    for row in rows:
        if not clauses or _CLAUSE_NUMBER.fullmatch(row[0]):
            clauses.append([])
        clauses[-1] += filter(None, row)
    return [" ".join(parts) for parts in clauses]


def _split_subclauses(text: str, line_starts: set[str]) -> list[str]:
    """Split before each number such as 5.2 that begins a line. With hanging indents, liteparse splits a line later."""
    cuts = [match.start() for match in _SUBCLAUSE.finditer(text) if match[0] in line_starts]
    return [text[start:end].strip() for start, end in pairwise([0, *cuts, len(text)])]


def _continues_clause(previous: LayoutBlock, text: str, *, was_table: bool) -> bool:
    """Whether `text` is the rest of a numbered clause: its indented lines, or a last line too short to be a row."""
    begun = previous.text or ""
    if previous.kind != "paragraph" or _SENTENCE_END.search(begun) or _starts_clause(text):
        return False
    return was_table or (_starts_clause(begun) and text[:1].islower())


def _starts_clause(text: str) -> bool:
    return _CLAUSE_NUMBER.fullmatch(text.partition(" ")[0]) is not None


def _dropped_text(layout: Layout, blocks: list[LayoutBlock]) -> Iterator[str]:
    """Yield the text that liteparse extracted but put in no block, as it sometimes does beside a table."""
    kept = letters(to_markdown(blocks))
    pieces = [clean(item.text).strip() for item in layout.text_items]
    missing = Counter(letters("".join(pieces))) - Counter(kept)
    for piece in pieces if missing else ():
        own = letters(piece)
        if own and Counter(own) <= missing and own not in kept:
            missing -= Counter(own)
            yield piece
