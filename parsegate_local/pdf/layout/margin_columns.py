"""Put the lines of a header or a footer in reading order. They raise no doubt."""

import re
from itertools import chain, groupby, pairwise
from typing import Final

from parsegate_local.pdf.geometry import around
from parsegate_local.pdf.layout.lines import Line, are_level, level_groups, line_of, rows_of, strips

_MIN_COLUMN_GAP_EM: Final = 2.0
"""The left, middle and right parts of a header stand further apart than the words of one part."""
_MAX_VALUE_GAP_EM: Final = 20.0
"""A value stands closer to its label. Texts that are further apart are at opposite sides of the page."""
_MAX_PAGE_DIGITS: Final = 3
"""A longer number on a line of its own is more likely a postcode or a year."""
_MAX_LABEL_WORDS: Final = 4
_LABEL: Final = re.compile(r"[^\d,/@|]+")
"""The lines of an address have numbers, commas or slashes."""
_PAGE_NUMBER: Final = re.compile(r"\W*(?:[^\W\d]{1,7}\.? )?\d{1,4}(?: ?(?:/|[^\W\d]{1,3}) ?\d{1,4})?\W*(?:Page)?")
"""Such as "3", "- 3 -", "3/9" and "Page 3 of 9"."""
_MAX_PAGE_NUMBER_WORDS: Final = 4
_WRAPPED_PAGE_NUMBER: Final = re.compile(r"(?:[^\W\d]{1,7}\.? )?\d{1,4} ?(?:/|[^\W\d]{1,3})")
"""Such as "Page 3 of", whose total is in the next line."""
_PAGE_WORDS: Final = frozenset({"Page", "Seite", "Página", "Pagina"})
_OPEN_WORD: Final = re.compile(r"[^\W\d][-/_]$")
"""The end of a line in which a word or an address wraps."""
_MIN_WIDE_SPACE_RATIO: Final = 1.4
"""The spaces of one line differ by less, also in another font."""

Column = list[Line]


def margin_columns(lines: list[Line]) -> list[Column]:
    """Return the parts of a header or a footer, each with one line for each baseline.

    Texts side by side are read one after the other, since either may wrap. Only labels are read across.
    """
    pieces = [piece for line in lines for piece in _split_off_page_number(line, lines)]
    sections = _sections(_with_page_number_apart(pieces))
    columns = [rows_of(part) for section in sections for part in _with_labels_joined(_columns(section))]
    if len(pieces) > len(lines):
        for row in chain.from_iterable(columns):
            row.is_beside_page_number = True
    return columns


def _split_off_page_number(line: Line, lines: list[Line]) -> list[Line]:
    """Free a page number that was taken for the end of a line, although that line's text goes on in the next."""
    has_digit = any(map(str.isdecimal, line.text))
    if line.marker or not has_digit or len(lines) == 1:
        return [line]
    for index in range(max(len(line.words) - _MAX_PAGE_NUMBER_WORDS, 1), len(line.words)):
        number = line_of(line.words[index:])
        if _PAGE_NUMBER.fullmatch(number.text) or _WRAPPED_PAGE_NUMBER.fullmatch(number.text):
            text = line_of(line.words[:index])
            if _is_separate(text, number) and _wraps_beside(text, number, lines):
                return [text, number]
    return [line]


def _wraps_beside(text: Line, number: Line, lines: list[Line]) -> bool:
    """Whether a text has more lines, and none of them reaches below the number."""
    below = [line for line in lines if line.top > text.middle and not _PAGE_NUMBER.fullmatch(line.text)]
    return any(map(text.shares_column, below)) and not any(map(number.shares_column, below))


def _is_separate(text: Line, number: Line) -> bool:
    """Whether a number is no part of the text before it. It takes two signs, as a date or a field may show one."""
    if number.words[0].is_attached or text.words[-1].text in _PAGE_WORDS:
        return False
    widest_space = max((word.left - last.right for last, word in pairwise(text.words)), default=0.0)
    stands_apart = number.left - text.right > _MIN_WIDE_SPACE_RATIO * widest_space
    is_drawn_apart = number.first_drawn != text.last_drawn + 1
    is_named = number.words[0].text in _PAGE_WORDS
    interrupts_word = _OPEN_WORD.search(text.text) is not None
    return sum([stands_apart, is_drawn_apart, is_named, interrupts_word]) >= 2


def _with_page_number_apart(lines: list[Line]) -> list[Line]:
    """Free a page number that was taken for a list's marker, although it stands beside a later line of a text."""
    numbered = [line for line in lines if line.marker.isdecimal()]
    if len(numbered) != 1:
        return lines
    (line,) = numbered
    number = line_of(word for word in line.words if word.left < line.text_left)
    text = line_of(word for word in line.words if word.left >= line.text_left)
    others = [other for other in lines if other is not line]
    is_later_line = any(other.top < text.top and other.shares_column(text) for other in others)
    if not is_later_line or any(other.shares_column(number) for other in others):
        return lines
    return [*others, number, text]


def _sections(lines: list[Line]) -> list[list[Line]]:
    """Cut above and below each row that runs across the gap between two columns."""
    sections: list[list[Line]] = []
    for row in level_groups(lines):
        if sections and _continues_columns(sections[-1], row):
            sections[-1] += row
        else:
            sections.append(row)
    return sections


def _continues_columns(above: list[Line], row: list[Line]) -> bool:
    # A line with tabs may be too long, so that the page number at its end wraps to below its first part.
    is_lone_number = len(row) == 1 and row[0].text.isdecimal() and len(row[0].text) <= _MAX_PAGE_DIGITS
    if is_lone_number and all(line.last_drawn < row[0].first_drawn for line in above):
        return False
    return not _bridges(row, above) and not _bridges(above, row)


def _bridges(lines: list[Line], others: list[Line]) -> bool:
    columns = [around(column) for column in _columns(others)]
    return any(sum(map(line.shares_column, columns)) > 1 for line in lines)


def _columns(lines: list[Line]) -> list[Column]:
    """Divide lines at the gaps that run through all rows. A narrow gap divides only a text of several lines."""
    columns: list[Column] = []
    for stack in strips(lines):
        if columns and _is_one_text(columns[-1], stack):
            columns[-1] += stack
        else:
            columns.append(stack)
    return columns


def _is_one_text(left: Column, right: Column) -> bool:
    if around(right).left - around(left).right >= _MIN_COLUMN_GAP_EM * right[0].size:
        return False
    fewer, more = sorted((left, right), key=lambda column: len(level_groups(column)))
    if len(level_groups(more)) == 1:
        return True
    return len(level_groups(fewer)) == 1 and not any(_PAGE_NUMBER.fullmatch(line.text) for line in fewer)


def _with_labels_joined(columns: list[Column]) -> list[list[Line]]:
    """Join each column of labels with the columns of their values."""
    groups: list[list[Column]] = []
    for column in columns:
        if groups and _is_near(groups[-1][-1], column) and _has_values_of(groups[-1][0], column):
            groups[-1].append(column)
        else:
            groups.append([column])
    return [[line for column in group for line in column] for group in groups]


def _is_near(left: Column, right: Column) -> bool:
    return around(right).left - around(left).right < _MAX_VALUE_GAP_EM * right[0].size


def _has_values_of(labels: Column, values: Column) -> bool:
    """Whether each line of `values` belongs to the label on its left. Without colons, it takes the look of a table."""
    if min(len(labels), len(values)) < 2:
        return False
    if 2 * sum(label.text.endswith(":") for label in labels) > len(labels):
        return True
    if not all(_LABEL.fullmatch(label.text) and len(label.words) <= _MAX_LABEL_WORDS for label in labels):
        return False
    level_count = sum(any(are_level(label, value) for value in values) for label in labels)
    return level_count >= min(len(labels), len(values)) and _is_drawn_across(labels, values)


def _is_drawn_across(left: Column, right: Column) -> bool:
    """Whether the file draws the lines row by row, and not one column after the other."""
    drawn = sorted([*left, *right], key=lambda line: line.first_drawn)
    return len(list(groupby(drawn, key=left.__contains__))) > 2
