"""Turn the evidence about a page into a draft of its result, with every doubt about it."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Final

from domain.job.documents import ParsedPage
from parsegate_local.pdf.bookmarks import Bookmark
from parsegate_local.pdf.doubts import LINE_NUMBER_DOUBTS, Doubt
from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.ink.examine import Evidence
from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.ink.typed_notes import NoteLine
from parsegate_local.pdf.layout import right_to_left
from parsegate_local.pdf.layout.arrange import Arrangement, arrange
from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.layout.drawn_signs import with_drawn_signs
from parsegate_local.pdf.layout.grids import Grid, find_grids
from parsegate_local.pdf.layout.headings.outline import Outline
from parsegate_local.pdf.layout.line_numbers import continued_numbers
from parsegate_local.pdf.layout.lines import Line, build_lines
from parsegate_local.pdf.layout.note_words import note_texts, note_words
from parsegate_local.pdf.layout.numbered_margins import find_margin_numbers
from parsegate_local.pdf.layout.rough_words import steady_words
from parsegate_local.pdf.layout.running import find_bodies
from parsegate_local.pdf.layout.tex_ligatures import repair_ligatures
from parsegate_local.pdf.layout.underlines import mark_underlined
from parsegate_local.pdf.layout.vertical_lines import has_misread_vertical_lines
from parsegate_local.pdf.layout.words import Word, build_words
from parsegate_local.pdf.output.breaks import has_unsure_break
from parsegate_local.pdf.output.habits import Habits
from parsegate_local.pdf.output.hyphens import Vocabulary
from parsegate_local.pdf.output.line_ends import Joiner
from parsegate_local.pdf.output.page import write_page
from parsegate_local.pdf.tables.regions import with_aligned_text
from parsegate_local.pdf.writing_systems import KANA, RIGHT_TO_LEFT
from parsegate_local.writing.clean_text import clean

_RIGHT_TO_LEFT: Final = re.compile(f"[{RIGHT_TO_LEFT}]")
_MAX_RIGHT_TO_LEFT_SHARE: Final = 0.02
"""With fewer such letters, a page only quotes a word or two, and is arranged from left to right."""
_KANA: Final = re.compile(f"[{KANA}]+")
_MAX_RUBY_RATIO: Final = 0.65
"""A reading is half the size of its word."""
_TURNED_LINE_WIDTH_EM: Final = 3.0
"""Sideways text that is further apart is at another edge of the page."""
_MAX_EDGE_NOTES: Final = 3
"""A stamp along the edge has no more changes of style."""
_LAYOUT_DOUBTS: Final = frozenset({Doubt.TABLE, Doubt.READING_ORDER})


@dataclass(slots=True)
class Draft:
    """A page that is arranged, but not yet written, since other pages help to judge its hyphens.

    Args:
        words: those outside `tables`.
        notes: texts that follow the page's own, such as one along its edge.
        watermark: its words, which come last.
        is_typeset: its words are printed from fonts, and were not recognized in a picture.
        body: the part of the page between its running header and footer, once other pages have shown those.
        grids: the ruled tables, which are in `tables` too.
        bookmarks: those that lead to this page.
        line_numbers: those of `words` that count its lines, once other pages have shown that.
        arrangement_doubts: those of `doubts` that have no other cause than the arrangement of the words.
        may_have_running_table: its running header or footer may have a table without rules, which raises no doubt.
    """

    page: Box
    words: list[Word] = field(default_factory=list)
    tables: list[Table] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    doubts: set[Doubt] = field(default_factory=set)
    parts: list[Block | Table] = field(default_factory=list)
    watermark: str = ""
    is_typeset: bool = False
    body: Box | None = None
    grids: list[Grid] = field(default_factory=list)
    arrangement: Arrangement = field(default_factory=Arrangement)
    bookmarks: Sequence[Bookmark] = ()
    line_numbers: set[Word] = field(default_factory=set)
    arrangement_doubts: set[Doubt] = field(default_factory=set)
    may_have_running_table: bool = False

    @property
    def lines(self) -> list[Line]:
        """Every line, in reading order."""
        return [line for part in self.parts for line in part.lines]

    @property
    def may_have_unruled_table(self) -> bool:
        return bool(self.doubts & _LAYOUT_DOUBTS)

    def all_lines(self) -> list[Line]:
        """Return every word in lines that end at wide gaps, also the numbers that may only count the lines."""
        words = [*self.words, *(word for table in self.tables for line in table.lines for word in line.words)]
        return build_lines(sorted(words, key=lambda word: word.order))

    def blocks(self, kind: Kind) -> list[Block]:
        return [part for part in self.parts if isinstance(part, Block) and part.kind is kind]

    def arrange(self, more_tables: Sequence[Table] = ()) -> None:
        """Set `parts`. The words of `more_tables` are taken out of the running text first."""
        self.tables += more_tables
        taken = {word for table in self.tables for line in table.lines for word in line.words}
        self.words = [word for word in self.words if word not in taken]
        body = self.body or self.page
        self.arrangement = arrange(self.words, self.page, self.tables, body, self.bookmarks, self.line_numbers)
        self.parts = self.arrangement.parts
        self.doubts -= LINE_NUMBER_DOUBTS  # a new table may have taken the numbers
        self.arrangement_doubts = self.arrangement.doubts - self.doubts
        self.doubts |= self.arrangement.doubts

    def set_line_numbers(self, numbers: Iterable[Word]) -> None:
        """Leave out these words, which raise no doubt."""
        self.line_numbers = set(numbers)
        found = self.arrangement.line_numbers
        if self.line_numbers <= found.left_out and not found.doubts:
            return
        self.doubts -= self.arrangement_doubts
        self.arrange()

    def set_body(self, body: Box) -> None:
        """Take what lies above and below `body` for a running header and footer, which raise no doubt."""
        self.body = body
        verified = {grid.table for grid in self.grids if grid.is_verified}
        unverified = [line for table in self.tables if table not in verified for line in table.lines]
        misread = [*self.arrangement.body, *unverified, *(heading.lines[0] for heading in self.blocks(Kind.HEADING))]
        if all(map(body.holds, misread)):
            return
        self.may_have_running_table = self.may_have_unruled_table
        self.doubts -= self.arrangement.doubts | {Doubt.TABLE}
        if any(map(body.holds, unverified)):
            self.doubts.add(Doubt.TABLE)
        self.arrange()

    def add_to(self, outline: Outline) -> None:
        """Count the page's headings. OCR does not give the same sizes twice, so its pages are left out."""
        if self.is_typeset and self.arrangement.cut_page:
            outline.learn(self.arrangement.cut_page, self.parts)

    def write(self, number: int, vocabulary: Vocabulary, outline: Outline | None = None) -> ParsedPage:
        """Return the page of the result. This may add a doubt.

        The doubts are those of the page without the headings that `outline` adds, so these never change its price.
        """
        parts = self.parts
        if outline and self.is_typeset and self.arrangement.cut_page:
            parts = outline.complete(self.arrangement.cut_page, self.parts)
        if self.is_typeset and Doubt.TABLE in self.doubts:
            verified = [grid.table for grid in self.grids if grid.is_verified]
            parts = with_aligned_text(parts, verified, self.body or self.page)
        joiner = Joiner(vocabulary, Habits(self.parts))
        notes = list(filter(None, [*self.notes, self.watermark]))
        page = write_page(number, self.parts, self.page, joiner, notes)
        self._add_writing_doubts(joiner)
        if parts is self.parts:
            return page
        return write_page(number, parts, self.page, joiner, notes)

    def _add_writing_doubts(self, joiner: Joiner) -> None:
        if joiner.has_guessed or has_unsure_break(self.parts, self.body or self.page):
            self.doubts.add(Doubt.LINE_END)
        code = [line for block in self.blocks(Kind.CODE) for line in block.lines]
        if any(word.is_struck for line in code for word in line.words):
            self.doubts.add(Doubt.STRUCK_CODE)


def draft_page(evidence: Evidence, bookmarks: Sequence[Bookmark] = ()) -> Draft:
    """Arrange what a reader sees on a page."""
    draft = Draft(evidence.page, doubts=set(evidence.doubts), watermark=clean(evidence.watermark), bookmarks=bookmarks)
    draft.is_typeset = not evidence.is_ocr_layer
    glyphs = evidence.glyphs
    right_to_left_count = len(_RIGHT_TO_LEFT.findall("".join([glyph.text for glyph in glyphs])))
    if right_to_left_count:
        draft.doubts.add(Doubt.TURNED_TEXT)
    if right_to_left_count > _MAX_RIGHT_TO_LEFT_SHARE * len(glyphs):
        draft.notes.append(right_to_left.read_lines(glyphs))
        draft.notes += note_texts(evidence.typed_notes)
        return draft

    upright = [glyph for glyph in glyphs if not glyph.style.angle]
    _add_words(draft, upright, evidence)
    if len(upright) < len(glyphs):
        _add_turned_text(draft, [glyph for glyph in glyphs if glyph.style.angle])
    draft.words, has_stray_stroke = with_drawn_signs(draft.words, evidence.marks)
    if has_stray_stroke:
        draft.doubts.add(Doubt.UNCLEAR_TEXT)
    _add_typed_notes(draft, evidence.typed_notes)
    draft.grids = find_grids(evidence.marks, draft.words)
    if not all(grid.is_verified for grid in draft.grids):
        draft.doubts.add(Doubt.TABLE)
    draft.arrange([grid.table for grid in draft.grids])
    if has_misread_vertical_lines(draft.parts):
        draft.doubts.add(Doubt.VERTICAL_TEXT)
    return draft


def compare_pages(drafts: Mapping[int, Draft]) -> None:
    """Leave out the line numbers of some pages, and set their running headers and footers apart.

    The keys are the pages' numbers. OCR does not give the same places and sizes twice, so its pages take no part.
    """
    typeset = {number: draft for number, draft in drafts.items() if draft.is_typeset}
    proofs = {number: (draft.words, draft.arrangement.line_numbers.proofs) for number, draft in typeset.items()}
    for number, line_numbers in find_margin_numbers(proofs).items():
        typeset[number].set_line_numbers(line_numbers)
    for number, draft in sorted(typeset.items()):
        if number - 1 not in typeset:
            continue
        previous = typeset[number - 1].arrangement.line_numbers
        if continued := continued_numbers(draft.arrangement.line_numbers, previous):
            draft.set_line_numbers([*draft.line_numbers, *continued])
    lines = {number: (draft.page, draft.arrangement.lines) for number, draft in typeset.items()}
    for number, body in find_bodies(lines).items():
        typeset[number].set_body(body)


def _add_words(draft: Draft, upright: list[Glyph], evidence: Evidence) -> None:
    """Add the words of the upright glyphs to the draft, with the doubts about them."""
    draft.words = build_words(upright)
    has_only_known_words = repair_ligatures(draft.words, upright)
    if not has_only_known_words:
        draft.doubts.add(Doubt.WRONG_CHARACTERS)
    for word in draft.words:
        word.colour = evidence.colours.get(word.source)
        word.heading_tag = evidence.heading_tags.get(word.source)
    mark_underlined(draft.words, evidence.marks)
    if evidence.is_ocr_layer:
        draft.words = steady_words(draft.words)
    elif any(word.is_unsure for word in draft.words):
        draft.doubts.add(Doubt.SPACING)
    if _has_ruby(draft.words):
        draft.doubts.add(Doubt.READING_ORDER)


def _add_typed_notes(draft: Draft, lines: list[NoteLine]) -> None:
    """Add the words of notes. Text that reads from right to left cannot be arranged, and follows the page's own."""
    turned = [line for line in lines if _RIGHT_TO_LEFT.search(line.text)]
    draft.notes += note_texts(turned)
    if upright := [line for line in lines if line not in turned]:
        last_order = max((word.order for word in draft.words), default=0)
        draft.words += note_words(upright, last_order + 1)


def _has_ruby(words: list[Word]) -> bool:
    """Whether Japanese words have their readings printed above them, which would be taken for lines or superscripts."""
    readings = [word for word in words if _KANA.fullmatch(word.text)]
    if not readings:
        return False
    smallest = min(readings, key=lambda word: word.size)
    return any(
        smallest.size <= _MAX_RUBY_RATIO * word.size
        and word.shares_column(smallest)
        and 0 < word.top - smallest.top < word.size
        for word in words
    )


def _turned_line(glyph: Glyph) -> tuple[int, int]:
    """Return a key that the glyphs of one sideways line share."""
    return glyph.style.angle, round(glyph.start / (_TURNED_LINE_WIDTH_EM * glyph.style.size))


def _add_turned_text(draft: Draft, glyphs: list[Glyph]) -> None:
    """Add rotated text to the draft.

    A line along the edge, like a library's stamp, has no place in the order. Any other turned text may have one.
    """
    body = around(draft.words or [draft.page])
    for _, group in groupby(glyphs, key=_turned_line):
        line = list(group)
        box = around(line)
        if line[0].style.angle not in {90, 270} or box.shares_column(body):
            draft.doubts.add(Doubt.TURNED_TEXT)
            break
    for _, group in groupby(glyphs, key=lambda glyph: glyph.style):
        text = "".join(" " * glyph.follows_space + glyph.text for glyph in group)
        draft.notes.append(clean(text).strip())
    if len(draft.notes) > _MAX_EDGE_NOTES:
        draft.doubts.add(Doubt.TURNED_TEXT)
    draft.notes = list(filter(None, draft.notes))
