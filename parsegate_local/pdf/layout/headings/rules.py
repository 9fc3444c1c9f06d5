"""Find the headings among a page's blocks.

Large or bold type is enough. Any other look, and the file's own tags, count only for a title that heads some text.
"""

import re
from collections.abc import Collection
from itertools import pairwise
from typing import Final

from parsegate_local.pdf.layout.blocks import Block, Table
from parsegate_local.pdf.layout.headings.levels import MAX_LEVEL
from parsegate_local.pdf.layout.headings.looks import Look, MainText
from parsegate_local.pdf.layout.headings.numbers import Numbering, is_dotted
from parsegate_local.pdf.layout.headings.pieces import (
    MAX_NAMED_LINES,
    MAX_SENTENCE_WORDS,
    Neighbour,
    Piece,
    with_neighbours,
)
from parsegate_local.pdf.layout.markers import is_number
from parsegate_local.pdf.layout.paragraphs import ends_clause, ends_sentence, have_one_size, list_marker

MIN_SIZE_RATIO: Final = 1.15
"""To the main text. Type this much larger is a heading even if it is not bold: 14 points on 12."""
_MIN_TITLE_RATIO: Final = 1.6
"""To the main text. Type this much larger starts at the first level."""
_MIN_BOLD_RATIO: Final = 0.93
"""To the main text. Smaller bold type may be a label or a caption."""
_MIN_SMALL_RATIO: Final = 0.88
"""To the main text: 10 points of a sans-serif font on 11. Smaller type is a note, whatever its look."""
_MAX_LINES: Final = 3
"""A longer block in large or bold type is a quotation or a warning."""
_MAX_CHARACTERS: Final = 200
"""The same, for wide lines."""
_MAX_SAME_SIZE_CHARACTERS: Final = 110
"""About one line. Weight alone is a weaker sign than size."""
_MAX_FAINT_CHARACTERS: Final = 80
"""A longer line that is only italic or in capitals is more often a remark."""
_MIN_TEXT_WIDTH_EM: Final = 15.0
"""The text under a heading is wider than the lines of an address or a signature."""
_MAX_GAP_EM: Final = 3.0
"""Between a heading and its text: two empty lines."""
_STOPS: Final = (".", "!", "。", "！")
_CLEAR_LOOKS: Final = Look.BOLD | Look.UNDERLINED | Look.COLOURED
_LINK_LOOK: Final = Look.UNDERLINED | Look.COLOURED
_NO_TITLE: Final = re.compile(
    r"^(?:(?:fig(?:ure|\.)?|table|chart|diagram|graph|abb\.|tabelle) ?(?-i:[A-Z]*[.-]?)[\d:]|source:)"
    r"|___|^\([^()]*\)$|[,;]\Z",
    re.I,
)
"""A caption, a blank to fill in, a remark in brackets, or a part of a sentence."""
_PLAIN_TITLE: Final = re.compile(r"(?!Dear )[^\d.:]+")
"""No salutation, date, sentence or label."""
_ADDRESS_OR_VALUE: Final = re.compile(r"://|www\.|\w@\w|^[^:]+: .*\d")
"""A web or email address, or a label with its figure."""


def mark_headings(row: list[Piece | Block | Table], main: MainText, *, in_margin: Collection[Block]) -> None:
    """Set `is_heading` of a page's pieces. Those of the blocks `in_margin` may be running headers instead."""
    # From the end, because a heading may head a lower one.
    for before, piece, after in reversed(with_neighbours(row)):
        if may_be_title(piece):
            is_in_text = piece.block not in in_margin
            piece.is_heading = _stands_out(piece, main) or _heads(piece, before, after, main, is_in_text=is_in_text)
    theses = [piece for piece, after in pairwise(row) if isinstance(piece, Piece) and _is_thesis(piece, after)]
    for piece in theses:
        # One alone may be a warning, or a clause that is stressed.
        piece.is_heading |= len(theses) > 1 or piece.numbering < Numbering.ARABIC


def may_be_title(piece: Piece) -> bool:
    """Whether its length and its words are those of a title."""
    max_lines = MAX_NAMED_LINES if piece.is_named else _MAX_LINES
    is_short = len(piece.lines) <= max_lines and len(piece.text) <= _MAX_CHARACTERS
    return is_short and has_title_words(piece)


def has_title_words(piece: Piece) -> bool:
    """Whether it is no caption, bulleted item or part of a paragraph."""
    text = piece.text
    if sum(map(str.isalpha, text)) < 2:
        return False
    marker = list_marker(piece.lines[0])
    has_bullet = marker and not is_number(marker)
    if has_bullet or _NO_TITLE.search(text) or _is_stressed_sentence(piece):
        return False
    is_tagged_name = piece.is_tagged and bool(piece.look) and not ends_clause(piece.lines[-1])
    return is_tagged_name or not (text[0].islower() and piece.title.split()[0].islower())


def _is_stressed_sentence(piece: Piece) -> bool:
    """Whether it is a sentence of a longer paragraph, which only its type sets apart."""
    is_cut = len(piece.lines) < len(piece.block.lines)
    return is_cut and piece.text.endswith(_STOPS) and not piece.is_tagged_or_numbered


def _stands_out(piece: Piece, main: MainText) -> bool:
    """Whether its type makes it a heading, whatever is around it."""
    first = piece.lines[0]
    text = piece.text.rstrip('"”’')
    is_short = len(text) <= _MAX_SAME_SIZE_CHARACTERS
    has_few_words = len(text.split()) <= MAX_SENTENCE_WORDS
    is_bold = Look.BOLD in piece.look
    if first.size >= MIN_SIZE_RATIO * main.size:
        # Where notes or a table fill the page, its own sentences are larger than the main text.
        is_display = is_short and (is_bold or first.size >= _MIN_TITLE_RATIO * main.size)
        is_sentence = text.endswith((".", ":")) and not has_few_words
        return not is_sentence or is_display or piece.is_in_title_case
    if len(first.parts) > 2 or piece.is_contents_entry or piece.runs_in:
        return False
    if is_bold and first.size >= _MIN_BOLD_RATIO * main.size:
        if text.endswith(":"):
            return is_short and not piece.leads_in
        if text.endswith("."):
            return is_short and (has_few_words or piece.is_in_title_case)
        is_worded_as_title = text.endswith("?") or piece.is_in_title_case
        return is_short or piece.is_tagged or is_worded_as_title
    is_set_apart = is_bold or (is_short and bool(piece.look & ~Look.OTHER_FONT))
    return piece.is_named and is_set_apart and not ends_clause(piece.lines[-1])


def _heads(piece: Piece, before: Neighbour, after: Neighbour, main: MainText, *, is_in_text: bool) -> bool:
    """Whether a title that does not stand out is a heading, because it differs from the text that it introduces."""
    is_unlike_neighbours = not are_alike(piece, before) and not are_alike(piece, after)
    if not is_unlike_neighbours or not introduces(piece, after):
        return False
    if len(piece.text) > _MAX_SAME_SIZE_CHARACTERS or piece.is_contents_entry or _is_clause(piece):
        return False
    if piece.is_tagged:
        return True
    is_note = piece.lines[0].size < _MIN_SMALL_RATIO * main.size
    return not is_note and not piece.runs_in and _looks_like_heading(piece, before, after, is_in_text=is_in_text)


def _looks_like_heading(piece: Piece, before: Neighbour, after: Neighbour, *, is_in_text: bool) -> bool:
    """Whether the look or the number of an untagged title is that of a heading. A fainter one takes more signs."""
    if is_data(piece):
        return False
    if piece.look & _CLEAR_LOOKS:
        return is_in_text or Look.UNDERLINED in piece.look or piece.is_numbered
    if len(piece.lines) > 1 or len(piece.text) > _MAX_FAINT_CHARACTERS:
        return False
    has_faint_sign = bool(piece.look) or _is_plain_title(piece, after)
    if piece.is_numbered:
        return piece.has_capital and (has_faint_sign or is_dotted(piece.numbering))
    # Under a title, such a line is its subtitle, author or date.
    is_after_text = is_in_text and (not isinstance(before, Piece) or ends_sentence(before.lines[-1]))
    return has_faint_sign and is_after_text and piece.text[0].isupper()


def is_data(piece: Piece) -> bool:
    """Whether it is a row of cells, a link, an address, or a label with its figure."""
    first = piece.lines[0]
    is_row = len(first.parts) > 1 + piece.is_numbered
    is_link = _LINK_LOOK in piece.look and not (piece.is_named or list_marker(first))
    return is_row or is_link or _ADDRESS_OR_VALUE.search(piece.text) is not None


def _is_thesis(piece: Piece, after: Neighbour) -> bool:
    """Whether a bold sentence heads the paragraph that explains it, as in a court's opinion or a list of risks."""
    if Look.BOLD not in piece.look or Look.CAPITALS in piece.look:
        return False
    has_inner_stop = ":" in piece.text or ". " in piece.title
    is_one_sentence = piece.text.endswith(".") and not has_inner_stop and len(piece.lines) == len(piece.block.lines)
    heads_prose = _is_prose(after) and introduces(piece, after)
    return is_one_sentence and heads_prose and may_be_title(piece)


def _is_plain_title(piece: Piece, after: Neighbour) -> bool:
    """Whether a line in the type of the text is a title, and no item of a list, date or salutation."""
    if not piece.is_in_title_case:
        return False
    if list_marker(piece.lines[0]):
        return _is_prose(after)
    if piece.is_numbered:
        return not piece.text[0].isdecimal()  # such as "Article 3"
    return _is_prose(after) and len(piece.block.lines) == 1 and _PLAIN_TITLE.fullmatch(piece.text) is not None


def _is_prose(part: Neighbour) -> bool:
    return isinstance(part, Piece) and len(part.lines) > 1 and not part.look and not list_marker(part.lines[0])


def _is_clause(piece: Piece) -> bool:
    """Whether it ends like a sentence, an item of a list or the words that lead into one."""
    if not ends_clause(piece.lines[-1]):
        return False
    is_marked = bool(piece.look & _CLEAR_LOOKS)
    if piece.text.endswith("?"):
        is_item = piece.is_numbered and not is_marked
        return not piece.is_tagged and (is_item or not piece.look)
    if piece.text.endswith(":") and is_marked:
        return piece.leads_in
    has_section_number = piece.is_numbered and (is_marked or is_dotted(piece.numbering))
    return not (piece.is_in_title_case and (piece.is_tagged or has_section_number))


def are_alike(piece: Piece, other: Neighbour) -> bool:
    """Whether two neighbours are set alike, as the items of a list or a run of clauses are."""
    if not isinstance(other, Piece) or (piece.look, piece.tag_level) != (other.look, other.tag_level):
        return False
    if not piece.look and not piece.is_tagged_or_numbered:
        return False  # any text is like it
    return piece.numbering == other.numbering and have_one_size(piece.lines[0], other.lines[0])


def introduces(piece: Piece, after: Neighbour) -> bool:
    """Whether text, a list, a table or a lower heading follows closely."""
    if after is None or not after.lines:
        return False
    last = piece.lines[-1]
    following = after.lines[0]
    if not 0 < following.baseline - last.baseline < (_MAX_GAP_EM + 1) * last.size:
        return False
    if not isinstance(after, Piece):
        return piece.is_tagged_or_numbered
    if after.is_heading:
        may_rank_higher = following.size <= last.size and (piece.is_numbered or Look.CAPITALS in piece.look)
        return piece.is_tagged or may_rank_higher
    if list_marker(following):
        return True
    is_text = following.width > _MIN_TEXT_WIDTH_EM * following.size or piece.is_tagged
    return is_text and not following.text[0].islower()


def highest_level(piece: Piece, main: MainText) -> int:
    """Return the highest level that a heading can have. `Levels` may lower it."""
    if piece.tag_level:
        return min(piece.tag_level, MAX_LEVEL)
    size_ratio = piece.lines[0].size / main.size
    if size_ratio >= _MIN_TITLE_RATIO:
        return 1
    return 2 if size_ratio >= MIN_SIZE_RATIO else 3
