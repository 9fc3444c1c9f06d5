"""Cut a block wherever a heading may begin or end, and describe the pieces."""

import re
from collections.abc import Collection
from dataclasses import dataclass
from functools import reduce
from operator import and_
from typing import Final

from parsegate_local.pdf.grouping import group_neighbours
from parsegate_local.pdf.layout.blocks import Block, Kind, Table
from parsegate_local.pdf.layout.contents import page_number
from parsegate_local.pdf.layout.headings.looks import Look, MainText, tag_of
from parsegate_local.pdf.layout.headings.numbers import Numbering, is_dotted, numbering_of
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.markers import is_number
from parsegate_local.pdf.layout.paragraphs import ends_sentence, list_marker, would_have_fitted

MAX_NAMED_LINES: Final = 5
"""In a narrow column, for a title that has a tag or a number such as "2.1"."""
MAX_SENTENCE_WORDS: Final = 8
"""A longer bold text that ends in a full stop is a sentence."""
_MAX_MINOR_WORD_LETTERS: Final = 4
"""Title case leaves words such as "and" or "with" in small letters."""
_OPEN_END: Final = re.compile(r" (?:that|follows|following|are|is|if|to|shall|must|will|may|includes?|including):$")
"""An English sentence that the list below it completes."""
_INNER_STOP: Final = re.compile(r"[a-z]{4} ?\. ")
_REMARK: Final = re.compile(
    r"\b(?:page|seite|p[aá]gina)\b|(?:left|intentionally) blank|^continued\b"
    r"|^(?:photo|picture|image|illustration|map) \d",
    re.I,
)
"""A notice such as "Blank page" or "Continued overleaf", or the caption of a picture."""
_MAX_REMARK_CHARACTERS: Final = 100
"""A longer text may only happen to mention a page."""
_OPENING_MARKS: Final = '"“„‘«(（¿'


@dataclass(slots=True, eq=False)
class Piece:
    """Lines of a block that may be a heading, or the lines between such.

    Args:
        look: what all its lines have in common.
        tag_level: None unless the file calls all its lines a heading.
    """

    block: Block
    lines: list[Line]
    text: str
    look: Look
    tag_level: int | None
    numbering: int
    is_heading: bool = False

    @property
    def is_numbered(self) -> bool:
        return self.numbering != Numbering.NONE

    @property
    def is_tagged(self) -> bool:
        return self.tag_level is not None

    @property
    def is_tagged_or_numbered(self) -> bool:
        return self.is_tagged or self.is_numbered

    @property
    def is_named(self) -> bool:
        """Whether a tag or a number such as "2.1" suggests a heading."""
        return self.is_tagged or (is_dotted(self.numbering) and self.has_capital)

    @property
    def title(self) -> str:
        """The text after its number."""
        return self.text.removeprefix(list_marker(self.lines[0])).lstrip()

    @property
    def has_capital(self) -> bool:
        """Whether the word after its number begins with a capital. "2.5 million" and "Section 4.1 applies" do not."""
        words = self.text.split()
        return next((word[0].isupper() for word in words[1:] if word[0].isalpha()), not is_dotted(self.numbering))

    @property
    def runs_in(self) -> bool:
        """Whether a bold title goes on as plain text in the same line."""
        words = [word for word in self.lines[0].words if word.text[0].isalpha() and not is_number(word.text)]
        is_bold = [word.style.is_bold for word in words]
        return Look.BOLD not in self.look and is_bold[:1] == [True] and not is_bold[-1]

    @property
    def is_contents_entry(self) -> bool:
        return page_number(self.lines[-1]) is not None

    @property
    def is_remark(self) -> bool:
        """Whether it speaks of a page or a picture, or begins with a sign as "[Seal]" and "* Estimated" do."""
        begins_with_sign = not self.title.lstrip(_OPENING_MARKS)[:1].isalnum()
        is_short = len(self.text) <= _MAX_REMARK_CHARACTERS
        return begins_with_sign or (is_short and _REMARK.search(self.text) is not None)

    @property
    def leads_in(self) -> bool:
        """Whether the words before a colon are a sentence that goes on below, and no label."""
        words = self.text.split()
        is_long = len(words) > MAX_SENTENCE_WORDS and words[-1][0].islower()
        return (is_long and not self.is_numbered) or _OPEN_END.search(self.text) is not None

    @property
    def is_in_title_case(self) -> bool:
        """Whether all its longer words begin with a capital. A warning in capitals does not count."""
        words = [word for word in self.title.split() if len(word) > _MAX_MINOR_WORD_LETTERS and word[0].isalpha()]
        if not words or not all(word[0].isupper() for word in words) or _INNER_STOP.search(self.title):
            return False
        return not self.text.isupper() or len(self.text.split()) <= MAX_SENTENCE_WORDS


Neighbour = Piece | Block | Table | None


def cut_blocks(
    parts: list[Piece | Block | Table], candidates: Collection[Block], main: MainText
) -> list[Piece | Block | Table]:
    """Return the parts of a page, with the pieces of each candidate in its place."""
    row: list[Piece | Block | Table] = []
    for part in parts:
        if isinstance(part, Block) and part in candidates and part.kind is not Kind.CODE:
            row += _cut_block(part, main)
        else:
            row.append(part)
    return row


def with_neighbours(row: list[Piece | Block | Table]) -> list[tuple[Neighbour, Piece, Neighbour]]:
    """Return each piece between what comes before it and what comes after it."""
    padded: list[Neighbour] = [None, *row, None]
    return [(padded[index], piece, padded[index + 2]) for index, piece in enumerate(row) if isinstance(piece, Piece)]


def _cut_block(block: Block, main: MainText) -> list[Piece]:
    """Return the pieces of a block, which is mostly one."""
    right = max(line.right for line in block.lines)
    groups = group_neighbours(block.lines, lambda upper, lower: not _may_part(upper, lower, right, main))
    return [_piece(block, lines, main) for lines in groups]


def _piece(block: Block, lines: list[Line], main: MainText) -> Piece:
    first_lines = lines[: MAX_NAMED_LINES + 1]
    look = main.look_of(lines[0])
    if look:
        look = reduce(and_, map(main.look_of, first_lines[1:]), look)
    tag = tag_of(lines[0])
    tag_level = tag.level if tag and all(map(tag_of, first_lines)) else None
    text = " ".join(line.text for line in first_lines)
    return Piece(block, lines, text, look, tag_level, numbering_of(text))


def _may_part(upper: Line, lower: Line, right: float, main: MainText) -> bool:
    """Whether a heading may end or begin between two lines of a block."""
    if lower.text[0].islower():
        return False
    is_ended = would_have_fitted(upper, lower, right)
    are_both_tagged = tag_of(upper) and tag_of(lower)
    if tag_of(upper) is not tag_of(lower) and (is_ended or not are_both_tagged):
        return True
    if not is_ended and not ends_sentence(upper):
        return False
    upper_look = main.look_of(upper)
    lower_look = main.look_of(lower)
    if upper_look & lower_look & (Look.BOLD | Look.LARGER):
        return Look.CAPITALS in upper_look & ~lower_look and not _is_centred(upper, lower)
    is_numbered_title = is_ended and numbering_of(upper.text) != Numbering.NONE
    return upper_look != lower_look or is_numbered_title


def _is_centred(upper: Line, lower: Line) -> bool:
    return abs(upper.centre - lower.centre) < upper.size < abs(upper.left - lower.left)
