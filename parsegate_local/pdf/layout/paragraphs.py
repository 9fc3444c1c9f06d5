"""Divide a column's lines into paragraphs, list items and code."""

import re
from itertools import groupby, pairwise, starmap
from typing import Final

from parsegate_local.pdf.addresses import is_new_address, may_be_new_address, must_continue
from parsegate_local.pdf.grouping import group_neighbours
from parsegate_local.pdf.layout.blocks import Block, Kind
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.markers import is_bullet, is_number
from parsegate_local.pdf.layout.repeated_hyphens import is_split_compound
from parsegate_local.pdf.writing_systems import UNSPACED, is_east_asian, is_unspaced

_SENTENCE_END: Final = re.compile(r"[.!?:。．！？：][\"'”’)\]」』）]*[\d,*†–-]{0,7}$")
_CLAUSE_END: Final = re.compile(r"(?:[;,—；]|[;,] (?:and|or|und|oder|et|ou|y|o))$")
_END_CHARACTERS: Final = 12
"""The longest end of a sentence or clause. Searching only these keeps a long line cheap."""
_INITIAL: Final = re.compile(r"[A-Z]\.")
_LABEL: Final = re.compile(r"(?:[^\s.,;:]+ ){0,4}[^\s.,;:]+ ?:(?: |$)")
"""Up to five words, and a colon."""
_CODE: Final = re.compile(r"[;{}(\[]$|^[#$>}/<]|\w\(|[=_]|^\w+:$|\w\": ")
_FIRST_WORD: Final = re.compile(rf"(?:[{UNSPACED}].?)?[^ {UNSPACED}]*")
"""What has to fit on a line. Chinese and Japanese break anywhere, except before punctuation."""
_DASHES: Final = frozenset("-–−")
_SUPERSCRIPT_DIGITS: Final = "¹²³⁴⁵⁶⁷⁸⁹"
_SOLID_BULLETS: Final = "•●■▪◦"
_MAX_CODE_CHARACTERS: Final = 200
_MIN_CODE_SHARE: Final = 0.3
"""Of a typewritten page's lines that have the signs of code. Typed prose has them in far fewer."""
_MIN_LISTING_STEPS: Final = 2
"""In typed prose, a title above an indented paragraph looks like one step of a listing."""
_MIN_TYPED_WIDTH_EM: Final = 24.0
"""Forty letters. Typed prose has longer lines."""
_MIN_UNPUNCTUATED_LINES: Final = 4
"""So many lines of prose have the end of a sentence."""
_FULL_STOP: Final = re.compile(r"[\w)][.!?][\"'”’)]?(?: |$)")
_EMPTY_LINE_RATIO: Final = 1.6
"""An empty line doubles the distance between its neighbours."""
_MIN_CODE_PITCH_EM: Final = 1.5
"""A single line of code is set off from the paragraph above it."""
_USUAL_PITCH_EM: Final = 1.4
"""The distance between baselines in single-spaced text is at most this."""
_MAX_WRAP_PITCH_EM: Final = 2.9
"""That of double-spaced text."""
_MAX_EAST_ASIAN_PITCH_EM: Final = 2.1
"""That of a Chinese or Japanese letter. A running header is further from the text."""
_MAX_NUMBER_PITCH_EM: Final = 2.0
"""A number on a line of its own is this close to the text that it numbers."""
_PITCH_TOLERANCE: Final = 1.08
_PITCH_SLACK_EM: Final = 0.08
"""The pitch within a paragraph varies by this factor and this much more, as a tall glyph pushes its line down."""
_MIN_INDENT_EM: Final = 0.6
"""Lines that begin closer together are aligned: a quotation mark may hang out by half an em."""
_MAX_MISALIGNMENT_EM: Final = 0.3
"""Between the starts, or the centres, of lines that are meant to be aligned."""
_MAX_FLUSH_EM: Final = 0.03
"""Justified lines end at one place, up to rounding."""
_MAX_SIZE_CHANGE: Final = 0.07
"""As a share of the size. The step from 11 to 10 points is larger."""
_MIN_FULL_WIDTH_EM: Final = 12.0
"""A narrower line is a label or part of an address, and not a line of a column."""
_MIN_EAST_ASIAN_WIDTH_EM: Final = 8.0
"""The same where each letter is an em wide, and columns may be narrower."""
_MAX_FULL_SLACK_EM: Final = 2.0
"""A full line of East Asian text leaves no more room than a letter and its punctuation take."""
_FIT_MARGIN_EM: Final = 1.2
"""The space before a word, and the error of estimating its width from its length."""
_MIN_BREAK_SLACK: Final = 0.3
"""As a share of a line's width. Ragged text leaves less room, so a line that leaves more was ended on purpose."""
_MIN_ROW_GAP_EM: Final = 2.0
"""Wider than the space of any justified line."""
_MAX_INDENT_EM: Final = 4.0
"""That of a paragraph's first line: half an inch at 10 points is 3.6 em."""
_MIN_NOTE_RAISE_EM: Final = 0.2
"""A footnote begins with a raised number."""


def ends_sentence(line: Line) -> bool:
    """Whether the line ends a sentence. A footnote's mark may follow the full stop."""
    return _SENTENCE_END.search(line.text[-_END_CHARACTERS:]) is not None


def ends_clause(line: Line) -> bool:
    """Whether the line ends a sentence, or as the item of a list may end."""
    return ends_sentence(line) or _CLAUSE_END.search(line.text[-_END_CHARACTERS:]) is not None


def begins_in_lower_case(line: Line) -> bool:
    """Whether the line begins as the middle of a sentence does. An address has small letters anywhere."""
    return line.text[0].islower() and not may_be_new_address(line.text)


def list_marker(line: Line) -> str:
    """Return the bullet or number with which a line begins, if it has one."""
    first = line.marker or line.text.partition(" ")[0]
    if is_bullet(first) and line.text.endswith(first):
        return ""  # a page number between dashes
    if is_bullet(first) or is_number(first) or line.marker == "o":
        return first if first != line.text else ""
    return first[0] if first[0] in _SOLID_BULLETS and len(first) > 1 else ""


def column_blocks(rows: list[Line], *, is_typewritten: bool) -> list[Block]:
    """Return the blocks of one column.

    Args:
        is_typewritten: most of the page is in a monospaced font, which is then no sign of code.
    """
    for row in filter(_has_letter_as_bullet, rows):
        row.marker = "o"
        row.text_left = row.parts[1].left
    blocks: list[Block] = []
    for is_code, lines in _code_and_prose(rows, is_typewritten=is_typewritten):
        if is_code:
            blocks.append(Block(Kind.CODE, lines))
        else:
            for group in _spaced_groups(lines, rows):
                blocks += _divide_group(group, rows)
    return blocks


def _has_letter_as_bullet(row: Line) -> bool:
    """Whether a row begins with Word's "o" bullet, and is not a loose line that begins with the Spanish word.

    Before words it is a marker already. Before a figure it could be a table's cell, until the columns are known.
    """
    if not row.parts or row.parts[0].text != "o":
        return False
    has_own_font = row.words[0].style.font.name != row.words[1].style.font.name
    return has_own_font or len(row.parts) == 2


def _code_and_prose(rows: list[Line], *, is_typewritten: bool) -> list[tuple[bool, list[Line]]]:
    right = max(row.right for row in rows)
    code: set[Line] = set()
    before = None
    for is_monospaced, group in groupby(rows, key=lambda row: row.is_monospaced):
        run = list(group)
        if is_monospaced:
            code.update(_code_lines(run, before, right, is_typewritten=is_typewritten))
        before = run[-1]
    return [(is_code, list(lines)) for is_code, lines in groupby(rows, key=code.__contains__)]


def _code_lines(run: list[Line], before: Line | None, right: float, *, is_typewritten: bool) -> list[Line]:
    """Return the lines of code among successive lines in a monospaced font."""
    signs = sum(_CODE.search(line.text[:_MAX_CODE_CHARACTERS]) is not None for line in run)
    has_many_signs = len(run) > 1 and signs >= _MIN_CODE_SHARE * len(run)
    # Many East Asian fonts are monospaced, and so are no sign of code either.
    if any(is_east_asian(line.text[-1]) for line in run):
        return run if has_many_signs else []
    if is_typewritten:
        if has_many_signs or _is_listing(run, right) or _has_no_sentence(run, follows_prose=before is not None):
            return run
        return [line for passage in _passages(run) if _is_listing(passage, right) for line in passage]
    # One such line may be an address or a name that fills a line of its paragraph.
    is_set_off = before is None or run[0].baseline - before.baseline > _MIN_CODE_PITCH_EM * before.size
    return run if len(run) > 1 or (signs and is_set_off) else []


def _passages(lines: list[Line]) -> list[list[Line]]:
    """Divide lines at the empty lines between them."""
    tightest = min((_pitch_em(upper, lower) for upper, lower in pairwise(lines)), default=0.0)
    return group_neighbours(lines, lambda upper, lower: _pitch_em(upper, lower) <= _EMPTY_LINE_RATIO * tightest)


def _is_listing(lines: list[Line], right: float) -> bool:
    """Whether lines often end where prose would not: early, and before a small letter or another indent."""
    right = max(right, min(line.left + _MIN_TYPED_WIDTH_EM * line.size for line in lines))
    steps = sum(
        would_have_fitted(upper, lower, right)
        and right - upper.right > _MIN_BREAK_SLACK * upper.width
        and not (_FULL_STOP.search(upper.text) or is_number(list_marker(lower)) or _is_centred(upper, lower))
        and (begins_in_lower_case(lower) or abs(upper.left - lower.left) > _MIN_INDENT_EM * upper.size)
        for passage in _passages(lines)
        if not _is_wrapped_prose(passage)
        for upper, lower in pairwise(passage)
    )
    return steps >= max(_MIN_LISTING_STEPS, _MIN_CODE_SHARE * len(lines))


def _is_wrapped_prose(lines: list[Line]) -> bool:
    """Whether lines have sentences, and mostly fill one width, as a narrow quotation does."""
    right = max(line.right for line in lines)
    wraps = sum(
        abs(upper.left - lower.left) < _MIN_INDENT_EM * upper.size and not would_have_fitted(upper, lower, right)
        for upper, lower in pairwise(lines)
    )
    return 2 * wraps >= len(lines) - 1 and any(_FULL_STOP.search(line.text) for line in lines)


def _has_no_sentence(lines: list[Line], *, follows_prose: bool) -> bool:
    """Whether many lines have no full stop, like those of a log. The centred lines of a title page have none either."""
    min_lines = 2 if follows_prose else _MIN_UNPUNCTUATED_LINES
    if len(lines) < min_lines or 2 * sum(starmap(_is_centred, pairwise(lines))) >= len(lines) - 1:
        return False
    return not any(_FULL_STOP.search(line.text) for line in lines)


def _spaced_groups(lines: list[Line], rows: list[Line]) -> list[list[Line]]:
    """Divide lines where the size changes, or where they stand further apart than the lines of a paragraph."""
    right = right_edge(rows)
    wraps = [(upper, _pitch_em(upper, lower)) for upper, lower in pairwise(rows) if _wraps(upper, lower, right)]
    groups = [[lines[0]]]
    is_in_list = False
    for upper, lower in pairwise(lines):
        is_in_list |= bool(list_marker(upper))
        if _is_split_word(upper, lower):
            groups[-1].append(lower)
            continue
        usual = _usual_pitch(upper, lower, _surer_wraps(wraps, upper) if is_in_list else wraps)
        is_spaced = _pitch_em(upper, lower) > _PITCH_TOLERANCE * usual + _PITCH_SLACK_EM
        is_numbered_by_upper = is_number(upper.text) and _pitch_em(upper, lower) < _MAX_NUMBER_PITCH_EM
        if (is_spaced and not is_numbered_by_upper) or not have_one_size(upper, lower) or not _is_beneath(upper, lower):
            groups.append([])
            is_in_list = False
        groups[-1].append(lower)
    return groups


def _surer_wraps(wraps: list[tuple[Line, float]], item_line: Line) -> list[tuple[Line, float]]:
    """Leave out the gaps that may lie between a list and its closing words, which begin in lower case too."""
    surer = [(line, pitch) for line, pitch in wraps if line is not item_line and not ends_clause(line)]
    return surer if any(have_one_size(line, item_line) for line, _ in surer) else wraps


def _is_beneath(upper: Line, lower: Line) -> bool:
    """Whether two lines are in one column. A paragraph's last word may be shorter than the indent above it."""
    is_under_indent = upper.width > _MIN_FULL_WIDTH_EM * upper.size and lower.left < upper.left
    return upper.shares_column(lower) or (is_under_indent and upper.left - lower.left < _MAX_INDENT_EM * upper.size)


def _is_split_word(upper: Line, lower: Line) -> bool:
    """Whether an address goes on, or a word after a hyphen. Before a capital, as in "E-Mail", it takes a long line."""
    goes_on = lower.text[0].islower() or (lower.text[0].isalpha() and upper.width > _MIN_FULL_WIDTH_EM * upper.size)
    is_hyphenated = upper.text.endswith("-") and upper.text[-2:-1].isalpha() and goes_on and not list_marker(lower)
    is_hyphenated |= is_split_compound(upper.text, lower.text)
    is_split = is_hyphenated or must_continue(upper.text.rpartition(" ")[2], lower.text)
    return is_split and not lower.marker and _pitch_em(upper, lower) < _MAX_WRAP_PITCH_EM


def _pitch_em(upper: Line, lower: Line) -> float:
    return (lower.baseline - upper.baseline) / max(upper.size, lower.size)


def have_one_size(upper: Line, lower: Line) -> bool:
    """Whether two lines are in type of the same size."""
    if abs(upper.size - lower.size) <= _MAX_SIZE_CHANGE * upper.size:
        return True
    # A line may be mostly in small capitals or another font.
    shared = {word.size for word in upper.words if word.text.isalpha()}
    return _pitch_em(upper, lower) < _USUAL_PITCH_EM and lower.words[0].size in shared and lower.text[0].islower()


def right_edge(rows: list[Line]) -> float:
    """Where full lines end. One line that sticks out does not count."""
    rights = sorted((row.right for row in rows), reverse=True)
    return rights[len(rights) // 10]


def _wraps(upper: Line, lower: Line, right: float) -> bool:
    """Whether a sentence plainly runs from one line into the next."""
    if _pitch_em(upper, lower) > _MAX_WRAP_PITCH_EM or not have_one_size(upper, lower) or list_marker(lower):
        return False
    if ends_sentence(upper) or not _is_beneath(upper, lower):
        return False
    if _is_east_asian_wrap(upper, lower, right):
        return True
    if lower.text[0].islower():
        return upper.width > _MIN_FULL_WIDTH_EM * upper.size or _pitch_em(upper, lower) < _USUAL_PITCH_EM
    return upper.width > 2 * _MIN_FULL_WIDTH_EM * upper.size and right - upper.right < upper.size and not upper.parts


def _is_east_asian_wrap(upper: Line, lower: Line, right: float) -> bool:
    """Whether a sentence runs on in a script without capitals. There, only a full line shows it."""
    if not (is_east_asian(upper.text[-1]) or is_east_asian(lower.text[0])) or ends_sentence(upper):
        return False
    is_full = right - upper.right < _MAX_FULL_SLACK_EM * upper.size or not would_have_fitted(upper, lower, right)
    return is_full and upper.width > _MIN_EAST_ASIAN_WIDTH_EM * upper.size and not _is_row(upper)


def _usual_pitch(line: Line, following: Line, wraps: list[tuple[Line, float]]) -> float:
    """The pitch of the nearest wrapped lines above and below, since a quotation may be set tighter than its page."""
    alike = [(other, pitch) for other, pitch in wraps if abs(other.size - line.size) <= _MAX_SIZE_CHANGE * line.size]
    if not alike and following.text[0].islower() and not ends_sentence(line):
        # A heading that wraps has no other line in its size. It may be spaced as widely as the smaller text.
        return max([_USUAL_PITCH_EM, *(pitch for other, pitch in wraps if other.size < line.size)])
    above = [pitch for other, pitch in alike if other.baseline <= line.baseline][-1:]
    below = [pitch for other, pitch in alike if other.baseline >= line.baseline][:1]
    return max(above + below, default=_USUAL_PITCH_EM)


def _divide_group(group: list[Line], rows: list[Line]) -> list[Block]:
    """Divide evenly spaced lines by their markers, indents and lengths."""
    right = right_edge(group)
    if not any(begins_in_lower_case(lower) and not ends_sentence(upper) for upper, lower in pairwise(group)):
        # No line shows how wide this text may be, so it has the column's width.
        right = max(right, right_edge(rows))
    short = {
        upper
        for index, (upper, lower) in enumerate(pairwise(group))
        if would_have_fitted(upper, lower, right) and not _is_flush(upper, group[max(index - 1, 0) : index + 2])
    }
    blocks = [_begin(group[0])]
    for index, (upper, lower) in enumerate(pairwise(group), 2):
        following = group[index] if index < len(group) else None
        if _begins_block(blocks[-1], lower, following, is_short=upper in short):
            blocks.append(_begin(lower))
        else:
            blocks[-1].lines.append(lower)
    for block in blocks:
        block.breaks = _breaks(block.lines, short, right)
    return blocks


def _breaks(lines: list[Line], short: set[Line], right: float) -> set[Line]:
    """Return the lines that were ended on purpose. In a block of mostly such lines, the longest was too."""
    pairs = [
        (upper, lower)
        for upper, lower in pairwise(lines)
        if not begins_in_lower_case(lower) and upper.text[-1] not in _DASHES
    ]
    broken = {
        upper
        for upper, lower in pairs
        if _is_row(upper) or _is_row(lower) or (upper in short and right - upper.right > _MIN_BREAK_SLACK * upper.width)
    }
    broken |= {line for line in lines[:-1] if line in short and right - line.right > line.width}
    broken |= {upper for upper, lower in pairs if _is_only_address(upper) and _is_only_address(lower)}
    # Chinese and Japanese lines are joined without a space, so a break that was lost would leave no trace.
    broken |= {upper for upper, lower in pairs if upper in short and is_unspaced(upper.text[-1])}
    if len(pairs) == len(lines) - 1 and 2 * len(broken) >= len(pairs) > 1:
        return broken | {upper for upper, lower in pairs if not _is_east_asian_wrap(upper, lower, right)}
    return broken


def _is_only_address(line: Line) -> bool:
    return " " not in line.text and is_new_address(line.text)


def _is_row(line: Line) -> bool:
    """Whether a line has a gap that sets its parts against each other, like a label and an amount."""
    parts = line.parts[1:] if line.parts and list_marker(line) == line.parts[0].text else line.parts
    return any(right.left - left.right > _MIN_ROW_GAP_EM * line.size for left, right in pairwise(parts))


def _begin(line: Line) -> Block:
    return Block(Kind.LIST_ITEM if list_marker(line) else Kind.PARAGRAPH, [line])


def would_have_fitted(upper: Line, lower: Line, right: float) -> bool:
    """Whether the upper line had room for the lower one's first word, so that it was ended on purpose."""
    word = _FIRST_WORD.match(lower.text)
    length = len(word[0]) if word else 0
    width = length * (lower.size if is_east_asian(lower.text[0]) else lower.width / len(lower.text))
    return upper.right + width + _FIT_MARGIN_EM * upper.size < right


def _is_flush(line: Line, nearby: list[Line]) -> bool:
    """Whether a line ends exactly where its neighbour does, as justified text does beside a picture."""
    others = (other for other in nearby if other is not line and len(other.text) != len(line.text))
    return len(line.words) > 2 and any(abs(other.right - line.right) < _MAX_FLUSH_EM * line.size for other in others)


def _begins_block(block: Block, line: Line, following: Line | None, *, is_short: bool) -> bool:
    last = block.lines[-1]
    has_ended = ends_sentence(last)
    if _is_split_word(last, line):
        return False
    if line.text.isdecimal() and line.left - last.left > _MAX_INDENT_EM * line.size:
        return True  # a page number
    if is_number(last.text) and len(block.lines) == 1:
        return False  # a number on a line of its own
    if _is_dash_in_sentence(block, line, following):
        return False
    if _begins_item(block, line, is_short=is_short) or _closes_list(block, line, is_short=is_short):
        return True
    if last.is_bold != line.is_bold and _is_title_and_text(block, line, is_short=is_short):
        return True
    if line.text[0].islower() and not has_ended:
        return False
    if _is_centred(last, line):
        return has_ended and is_short
    return (has_ended and is_short) or _has_first_line_indent(block, line, is_short=is_short)


def _is_dash_in_sentence(block: Block, line: Line, following: Line | None) -> bool:
    """Whether a line begins with a dash, but stands flush with the prose above and below it."""
    last = block.lines[-1]
    if block.kind is Kind.LIST_ITEM or line.marker or list_marker(line) not in _DASHES or ends_clause(last):
        return False
    if following is None or list_marker(following) or last.width < _MIN_FULL_WIDTH_EM * last.size:
        return False
    return max(line.left - last.left, following.left - line.left) < _MAX_MISALIGNMENT_EM * line.size


def _begins_item(block: Block, line: Line, *, is_short: bool) -> bool:
    """Whether a line begins a list item or a note.

    A number or a dash can also begin a line in the middle of a sentence.
    """
    last = block.lines[-1]
    first = line.words[0]
    is_note = line.baseline - first.baseline > _MIN_NOTE_RAISE_EM * line.size and len(line.words) > 1
    is_note |= line.text[0] in _SUPERSCRIPT_DIGITS
    marker = list_marker(line)
    if line.marker or (marker and marker[0] in _SOLID_BULLETS):
        return True
    if not marker and not is_note:
        return False
    if _INITIAL.fullmatch(marker) and not is_short and not ends_clause(last):
        return False
    is_in_list = block.kind is Kind.LIST_ITEM
    if is_short or is_note or (ends_clause(last) and (is_in_list or last.text.endswith(":"))):
        return True
    is_level = abs(line.left - block.lines[0].left) < line.size
    hangs_out = len(block.lines) == 1 or line.left < last.left - _MAX_MISALIGNMENT_EM * line.size
    return is_in_list and is_level and hangs_out


def _closes_list(block: Block, line: Line, *, is_short: bool) -> bool:
    """Whether a line leaves a list's last item: as a label, or to end the sentence that the items are part of."""
    if block.kind is not Kind.LIST_ITEM:
        return False
    first, last = block.lines[0], block.lines[-1]
    indent = _MIN_INDENT_EM * line.size
    if line.left > first.left + indent or _is_centred(last, line):
        return False
    has_hanging_lines = last.left > first.left + indent
    if has_hanging_lines or _is_label_after_item(block, line):
        return True
    return is_short and (ends_clause(last) or line.left < first.left - indent)


def _is_label_after_item(item: Block, line: Line) -> bool:
    """Whether a line begins with a label like "Next steps:", and does not hang under the text of the item above.

    Some items wrap to below their marker, or to the margin, so the place alone does not show it.
    """
    first, last = item.lines[0], item.lines[-1]
    if len(item.lines) > 1 or not line.text[0].isupper() or is_unspaced(last.text[-1]):
        return False
    has_bullet = not is_number(list_marker(first))
    turns_bold = line.words[0].style.is_bold and not last.words[-1].style.is_bold
    is_outdented = first.left - line.left > _MAX_MISALIGNMENT_EM * line.size
    would_hang = has_bullet and (is_outdented or bool(first.marker))
    if _LABEL.match(line.text):
        return turns_bold or would_hang
    return would_hang and turns_bold and line.is_bold and not ends_sentence(line)


def _is_title_and_text(block: Block, line: Line, *, is_short: bool) -> bool:
    """Whether the weight changes between blocks, and not within a sentence."""
    if line.text[0].islower():
        return False
    if line.is_bold:
        return is_short and ends_sentence(block.lines[-1])
    is_begun_in_bold = line.words[0].style.is_bold
    return all(other.is_bold for other in block.lines) and (is_short or not is_begun_in_bold)


def _is_centred(upper: Line, lower: Line) -> bool:
    is_uneven = abs(upper.left - lower.left) > _MIN_INDENT_EM * upper.size
    return is_uneven and abs(upper.centre - lower.centre) < _MAX_MISALIGNMENT_EM * upper.size


def _has_first_line_indent(block: Block, line: Line, *, is_short: bool) -> bool:
    """Whether the line's indent marks a first line: deeper than its paragraph, or hanging out of it."""
    last = block.lines[-1]
    shift = (line.left - last.left) / line.size
    if abs(shift) < _MIN_INDENT_EM:
        return False
    is_over = is_short or ends_sentence(last)
    if len(block.lines) > 1:
        return is_over or shift < 0
    if shift < 0:
        # The second line of an indented paragraph, or the text after a short list item.
        return is_short
    is_hanging = block.kind is Kind.LIST_ITEM or abs(line.left - last.text_left) < _MAX_MISALIGNMENT_EM * line.size
    return is_short and not is_hanging


def continues(block: Block, following: Block) -> bool:
    """Whether a paragraph runs on from the foot of one column to the head of the next."""
    if block.kind not in {Kind.PARAGRAPH, Kind.LIST_ITEM} or following.kind is not Kind.PARAGRAPH:
        return False
    last, line = block.lines[-1], following.lines[0]
    if not have_one_size(last, line):
        return False
    if ends_sentence(last):
        return _continues_after_sentence(block, following)
    if line.text[0].islower() or is_split_compound(last.text, line.text):
        return len(last.words) > 2 or _is_split_word(last, line)
    if runs_into(last, line, max(other.right for other in (*block.lines[-2:], *following.lines))):
        return True
    # Without a small letter, it takes a full line, and nothing that sets the next one apart.
    is_next_column = line.top < last.top and line.left > last.right
    is_indented = any(line.left - other.left > _MIN_INDENT_EM * line.size for other in following.lines[1:2])
    if not is_next_column or is_indented or last.words[-1].style.is_bold != line.words[0].style.is_bold:
        return False
    if len(block.lines) == 1:
        return _is_east_asian_wrap(last, line, last.left + max(other.width for other in following.lines))
    right = max(other.right for other in block.lines[:-1])
    is_full = last.width > _MIN_FULL_WIDTH_EM * last.size and not would_have_fitted(last, line, right)
    return is_full or _is_east_asian_wrap(last, line, right)


def _continues_after_sentence(block: Block, following: Block) -> bool:
    """Whether a paragraph goes on in the next column although a sentence ends with its own.

    Its last line must be full. Then it goes on if that line is justified, or if a new paragraph would be indented.
    """
    last, line = block.lines[-1], following.lines[0]
    is_next_column = line.top < last.top and line.left > last.right
    if not is_next_column or min(len(block.lines), len(following.lines)) < 2 or last.is_bold != line.is_bold:
        return False
    if abs(line.left - following.lines[1].left) > _MIN_INDENT_EM * line.size:
        return False
    if would_have_fitted(last, line, max(other.right for other in block.lines)):
        return False
    is_indented = block.lines[0].left - block.lines[1].left > _MIN_INDENT_EM * last.size
    return is_indented or _is_flush(last, block.lines[-2:])


def runs_into(upper: Line, lower: Line, right: float) -> bool:
    """Whether East Asian text runs on into the next line. It is spaced so widely that it may look like a header."""
    is_close = 0 < _pitch_em(upper, lower) <= _MAX_EAST_ASIAN_PITCH_EM and have_one_size(upper, lower)
    return is_close and _is_beneath(upper, lower) and _is_east_asian_wrap(upper, lower, right)
