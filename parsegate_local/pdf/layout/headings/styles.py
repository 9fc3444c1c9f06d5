"""Find the headings that a page does not show by itself, because they are set like those of its document."""

from collections import Counter
from collections.abc import Sequence
from enum import IntEnum, auto
from typing import Any, Final, NamedTuple

from parsegate_local.pdf.layout.blocks import Block, Kind, Table, blocks_of
from parsegate_local.pdf.layout.headings.looks import Look, font_name, worded
from parsegate_local.pdf.layout.headings.margins import MIN_FOOTER_SHARE
from parsegate_local.pdf.layout.headings.numbers import is_dotted
from parsegate_local.pdf.layout.headings.page import CutPage
from parsegate_local.pdf.layout.headings.pieces import (
    MAX_NAMED_LINES,
    MAX_SENTENCE_WORDS,
    Neighbour,
    Piece,
    with_neighbours,
)
from parsegate_local.pdf.layout.headings.rules import are_alike, has_title_words, introduces, is_data
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.paragraphs import ends_clause, ends_sentence

_MIN_HEADING_SHARE: Final = 0.25
"""Of the titles in one style. With fewer, those that were taken for headings are the exceptions."""
_MIN_DOUBTFUL_HEADINGS: Final = 2
"""A single sentence may be a warning, and a single line in regular type may be text among code or notes."""
_MAX_PITCH_EM: Final = 5.0
"""From baseline to baseline. A table or a lower heading stands further off than a paragraph."""
_MIN_FULL_PAGE_SHARE: Final = 0.8
"""Of the page's height. A last line that is higher up had room for its text, so it heads none."""
_OWN_LOOKS: Final = Look.BOLD | Look.ITALIC | Look.UNDERLINED | Look.CAPITALS
"""The other looks depend on the main text of a page."""


class _Wording(IntEnum):
    """Bold titles are no reason to take a bold sentence or label for a heading."""

    TITLE = auto()
    LABEL = auto()
    SENTENCE = auto()


class _Style(NamedTuple):
    """How a piece is set and worded, in terms that are the same on every page."""

    font: str
    half_points: int
    colour: str
    look: int
    numbering: int
    wording: int


class HeadingStyles:
    """How often each style of one document is that of a heading, and how often that of other text."""

    def __init__(self) -> None:
        self._uses: Counter[tuple[_Style, bool]] = Counter()

    def learn(self, page: CutPage, parts: Sequence[Block | Table]) -> None:
        """Count the styles of a page. `parts` show which of its pieces remained headings."""
        heading_lines = {line for block in blocks_of(parts) if block.kind is Kind.HEADING for line in block.lines}
        for piece in page.pieces:
            style = _style(piece)
            if style and page.body.holds(piece.lines[0]):
                self._uses[style, piece.lines[0] in heading_lines] += 1

    def export(self) -> list[Any]:
        """Return what was learned, in a form that survives JSON."""
        return [[list(style), is_heading, count] for (style, is_heading), count in self._uses.items()]

    def merge(self, exported: list[Any]) -> None:
        """Add what was learned from other pages."""
        for style, is_heading, count in exported:
            self._uses[_Style(*style), is_heading] += count

    def missed_headings(self, page: CutPage) -> set[Piece]:
        """Return the pieces of a page that are not marked as headings, but have the style and the place of one."""
        missed = set()
        for before, piece, after in with_neighbours(page.row):
            if piece.is_heading or not self._has_heading_style(piece):
                continue
            is_in_run = self._continues(piece, before) or self._continues(piece, after)
            if not is_in_run and _has_place_of_heading(piece, before, after, page):
                missed.add(piece)
        return missed

    def _continues(self, piece: Piece, other: Neighbour) -> bool:
        """Whether a neighbour is more of the same, as in a list or a bold passage, and no heading of another rank."""
        if not isinstance(other, Piece) or not are_alike(piece, other):
            return False
        return _style(other) == _style(piece) or not self._has_heading_style(other)

    def _has_heading_style(self, piece: Piece) -> bool:
        style = _style(piece)
        if style is None:
            return False
        heading_count = self._uses[style, True]
        total = heading_count + self._uses[style, False]
        is_doubtful = style.wording == _Wording.SENTENCE or not style.look
        min_count = _MIN_DOUBTFUL_HEADINGS if is_doubtful else 1
        return heading_count >= max(min_count, _MIN_HEADING_SHARE * total)


def _style(piece: Piece) -> _Style | None:
    """Return the style of a piece, or None if it is no heading in any style."""
    if not _is_set_apart(piece) or not _reads_as_heading(piece):
        return None
    line = piece.lines[0]
    word = (worded(line) or line.words)[0]
    return _Style(
        font=font_name(word),
        half_points=round(2 * max(line.size, line.words[0].size)),  # in small capitals, the number has the full size
        colour=str(word.colour),
        look=(piece.look & _OWN_LOOKS).value,
        numbering=piece.numbering,
        wording=_wording(piece),
    )


def _is_set_apart(piece: Piece) -> bool:
    """Whether its type differs from the main text's, or it is a numbered title such as "2.1 Payment Terms"."""
    if piece.look:
        return True
    return len(piece.lines) == 1 and is_dotted(piece.numbering) and piece.is_in_title_case


def _reads_as_heading(piece: Piece) -> bool:
    """Whether its words may be a heading's, even if they are many."""
    if len(piece.lines) > MAX_NAMED_LINES or not has_title_words(piece):
        return False
    has_many_words = len(piece.text.split()) > MAX_SENTENCE_WORDS
    is_lead_in = piece.text.endswith(":") and (has_many_words or piece.leads_in)
    if piece.is_remark or is_lead_in or piece.runs_in:
        return False
    has_cells = any(line.parts for line in piece.lines[1:])
    is_stack = not piece.block.breaks.isdisjoint(piece.lines[:-1])  # such as an address
    return not (has_cells or is_stack or piece.is_contents_entry or is_data(piece))


def _wording(piece: Piece) -> _Wording:
    if piece.text.endswith(":"):
        return _Wording.LABEL
    has_stop = ends_clause(piece.lines[-1]) and not piece.text.endswith("?")
    if has_stop and not piece.is_in_title_case:
        return _Wording.SENTENCE
    return _Wording.TITLE


def _has_place_of_heading(piece: Piece, before: Neighbour, after: Neighbour, page: CutPage) -> bool:
    is_footer = piece.lines[0].top > MIN_FOOTER_SHARE * page.box.height and not piece.is_tagged_or_numbered
    if is_footer or not page.body.holds(piece.lines[-1]):
        return False
    if after is not None and after.lines and page.body.holds(after.lines[0]):
        return _heads(piece, after)
    return _heads_next_page(piece, before, page)


def _heads_next_page(piece: Piece, before: Neighbour, page: CutPage) -> bool:
    """Whether a page's last piece begins a section. A signature stands further off, to the right or under a closing."""
    line = piece.lines[0]
    if line.bottom <= _MIN_FULL_PAGE_SHARE * page.box.height:
        return False
    if len(piece.lines) > 1 or _wording(piece) is not _Wording.TITLE:
        return False  # it may be the beginning of a stressed paragraph
    if piece.is_tagged_or_numbered:
        return True
    if before is None or not before.lines:
        return False
    above = before.lines[-1]
    is_indented = line.left > above.left + line.size
    return ends_sentence(above) and _are_close(above, line) and not is_indented


def _heads(piece: Piece, after: Piece | Block | Table) -> bool:
    """Whether text, a table or a lower heading follows. None follows a signature."""
    if introduces(piece, after):
        return True
    last = piece.lines[-1]
    following = after.lines[0]
    if not _are_close(last, following) or _wording(piece) is _Wording.SENTENCE:
        return False
    if isinstance(after, Piece) and after.is_heading:
        return round(following.size) <= round(last.size)
    return isinstance(after, Table) or _wording(piece) is _Wording.LABEL or ends_clause(after.lines[-1])


def _are_close(upper: Line, lower: Line) -> bool:
    return 0 < lower.baseline - upper.baseline < _MAX_PITCH_EM * upper.size
