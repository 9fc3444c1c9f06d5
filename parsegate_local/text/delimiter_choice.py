"""Decides between the delimiters of a CSV file that has several, such as semicolons and decimal commas.

Counting cells is not enough. If rows omit their last empty cells, a comma in each price splits them more evenly
than their delimiter does.
"""

import re
from enum import IntEnum
from itertools import takewhile
from statistics import median_high
from typing import Final, NamedTuple

_NUMBER_WITH_COMMA: Final = re.compile(r"(?<![\d,.])\d+(?:(?:,\d{3})+(?:\.\d+)?|(?:\.\d{3})*,\d+)(?![,.]?\d)")
_KEY_AND_NUMBERS: Final = re.compile(r"[^,;|]+,\d+(?:[;|]\d+)+")
"""As in "1001,12;15;18", whose comma only looks like a decimal one."""


class Choice(NamedTuple):
    """A delimiter, and whether the file could as well be split at another."""

    delimiter: str
    is_ambiguous: bool = False


class _Use(IntEnum):
    """How a line uses a character. The higher, the more likely it separates cells."""

    NONE = 0
    IN_NUMBER = 1
    BEFORE_SPACE = 2
    BARE = 3


def choose_delimiter(lines: list[str], favourite: str, rival: str) -> Choice:
    """Return the header's delimiter, or else the more likely one.

    Args:
        lines: the start of the file, without the content of quoted cells.
        favourite: the delimiter that splits the rows most evenly. It wins if nothing speaks for the rival.
    """
    lines = [line for line in lines if favourite in line or rival in line]
    mixed = [line for line in lines if favourite in line and rival in line]
    if not mixed:
        return Choice(favourite, is_ambiguous=_may_be_first_cells(lines, favourite, rival))
    above = list(takewhile(lambda line: line != mixed[0], lines))
    header_delimiters = _header_delimiters(above, mixed, favourite, rival)
    is_rival_common = sum(rival not in line for line in lines) < len(mixed)
    # Above zero, the rows use the favourite more like punctuation than the rival.
    rival_lead = _usual_use(mixed, rival) - _usual_use(mixed, favourite)

    if not header_delimiters:
        if not is_rival_common:
            return Choice(favourite)
        return _choose_without_header(mixed, favourite, rival)
    if header_delimiters[-1] == favourite:
        has_other_header = rival in header_delimiters or _may_be_title(above[-1], mixed[0], rival)
        return Choice(favourite, is_ambiguous=has_other_header and rival_lead > 0)
    splits_every_row = all(rival in line for line in lines[len(above) :])
    if splits_every_row or rival_lead > 0:
        return Choice(rival)
    if rival_lead == 0 and is_rival_common:
        return Choice(rival, is_ambiguous=True)
    return Choice(favourite, is_ambiguous=rival_lead == 0)


def _header_delimiters(above: list[str], mixed: list[str], favourite: str, rival: str) -> list[str]:
    """Return the delimiter of each line that may be the header, among the first lines, which have only one of the two.

    A title has a space after its comma or semicolon. A header has one only if its rows do.
    """
    bare = []
    spaced = []
    for line in above:
        delimiter = favourite if favourite in line else rival
        use = _use(line, delimiter)
        if use is _Use.BARE:
            bare.append(delimiter)
        elif use is _Use.BEFORE_SPACE and _usual_use(mixed, delimiter) is use:
            is_title = _may_be_title(line, mixed[0], favourite) or not _is_wide_enough(line, mixed[0], favourite, rival)
            if delimiter == favourite or not is_title:
                spaced.append(delimiter)
    return bare or spaced


def _may_be_title(line: str, next_line: str, delimiter: str) -> bool:
    """Whether a line with commas may be a title such as "Monday, March 4", above a header that has the delimiter."""
    if _use(line, ",") is not _Use.BEFORE_SPACE or _use(next_line, delimiter) is not _Use.BARE:
        return False
    return next_line.count(delimiter) > next_line.count(",")


def _is_wide_enough(header: str, row: str, favourite: str, rival: str) -> bool:
    """Whether the rival gives a header three cells or more, and as many as either delimiter gives a row.

    Under a header of two cells, a short row has no delimiter at all.
    """
    return header.count(rival) >= max(2, row.count(rival), row.count(favourite))


def _choose_without_header(mixed: list[str], favourite: str, rival: str) -> Choice:
    """Decide for a table whose first row has both delimiters."""
    favourite_use = _usual_use(mixed, favourite)
    rival_use = _usual_use(mixed, rival)
    first = mixed[0]
    extra_cells = first.count(rival) - first.count(favourite)
    if rival_use < favourite_use or favourite == "\t":
        return Choice(favourite)
    # A list within a value stays in its column.
    cells_with_rival = [rival in cell for cell in first.split(favourite)]
    if rival_use == favourite_use and rival != "\t":
        return Choice(favourite, is_ambiguous=all(cells_with_rival))
    if all(_KEY_AND_NUMBERS.fullmatch(line) for line in mixed):
        return Choice(favourite, is_ambiguous=True)
    if favourite_use is _Use.IN_NUMBER or extra_cells > 0:
        return Choice(rival, is_ambiguous=True)
    return Choice(favourite, is_ambiguous=extra_cells == 0 or sum(cells_with_rival) > 1)


def _may_be_first_cells(lines: list[str], favourite: str, rival: str) -> bool:
    """Whether the lines with the favourite may be rows of one cell, such as "Smith, Ann", under the rival's header."""
    if not lines or _use(lines[0], rival) is not _Use.BARE:
        return False
    return max(_use(line, favourite) for line in lines) in {_Use.IN_NUMBER, _Use.BEFORE_SPACE}


def _usual_use(lines: list[str], delimiter: str) -> _Use:
    return median_high([_use(line, delimiter) for line in lines])


def _use(line: str, delimiter: str) -> _Use:
    if delimiter not in line:
        return _Use.NONE
    line = _NUMBER_WITH_COMMA.sub("0", line)
    if delimiter not in line:
        return _Use.IN_NUMBER
    if delimiter != "\t" and line.count(delimiter) == line.count(f"{delimiter} "):
        return _Use.BEFORE_SPACE
    return _Use.BARE
