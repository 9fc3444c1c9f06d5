"""Divides a sheet or a CSV file into its tables and the titles around them, so that each table has its own header.

An empty row may end a table, or only set off a total or a group of rows. The kinds of values after it decide.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import chain, groupby, islice
from operator import itemgetter
from typing import Final, Literal

from parsegate_local.caveats import Caveat, note_caveat

Row = list[str]
Rows = list[Row]
_Kind = Literal["", "text", "year", "number"]

_HEAD_ROWS: Final = 1000
"""Of a group of rows. The others only pass through, because a CSV file's rows may not fit into memory together."""
_SAMPLE_ROWS: Final = 10
_MAX_LABEL_WORDS: Final = 2
_NO_TABLE: Final = 0
_NUMBER: Final = re.compile(r"[\W_]*+(?:[A-Z]{3} ?)?\d")
"""Also an amount, a date or a measure."""
_YEAR: Final = re.compile(r"(?:19|20)\d\d")
_YEAR_AND_WORD: Final = re.compile(rf"{_YEAR.pattern} [^\W\d]{{4,}}")
"""A title such as "2026 Budget". A unit, as in "2000 kg", is shorter."""
_NO_VALUE: Final = re.compile(
    r"\W*|#.+[!?]|#?n[/.]?a\.?|tb[acd]|poa|none|null|nil|unknown|pending|free|included|sold out|discontinued"
    r"|(?:price )?(?:up)?on request|(?:ask|call)(?: us| for \w+)?|out of stock|(?:un|not )available",
    re.I,
)
"""What stands in for a missing number, such as a dash or a spreadsheet's error."""
_TOTAL: Final = re.compile(
    r"\b(?:(?:sub|zwischen|end)?(?:totaa?l[est]?|sum(?:a|ma|me)?)|(?:ins)?gesamt\w*|som[am]e?|razem|celkem|toplam"
    r"|yhteensä|i alt|итого|всего|average|balance|net|tax|vat|mwst|tva|iva)\b|[合小总總][计計]|합계|소계",
    re.I,
)
"""The label of a row that sums up a table. Tables on any subject share these."""
_UNCLEAR_WARNING: Final = "It is unclear which rows are the headers of tables, so a table may have a wrong one."


def split_sheet(rows: Iterable[Row]) -> Iterator[str | Iterator[Row]]:
    """Yield the texts and tables of a sheet, from top to bottom. Read each table before taking the next part.

    A table without a header begins with an empty row.
    """
    for number, runs in groupby(_runs_by_table(rows), key=itemgetter(0)):
        part = chain.from_iterable(map(itemgetter(1), runs))
        if number == _NO_TABLE:
            yield from map("".join, part)
        else:
            yield part


def _runs_by_table(rows: Iterable[Row]) -> Iterator[tuple[int, Iterable[Row]]]:
    """Yield runs of filled rows, each with the number of its table."""
    number = _NO_TABLE
    table: Rows = []  # its header and its latest rows
    single: Rows = []  # rows with one text, which are titles unless the table goes on after them
    for is_filled, rest in groupby(rows, lambda row: any(map(str.strip, row))):
        if not is_filled:
            continue
        group = [list(map(str.strip, row)) for row in islice(rest, _HEAD_ROWS)]
        start = _count_titles(group)
        single += group[:start]
        group = group[start:]
        if not group:
            continue
        if table and not _begins_table(group, table):
            group = single + group
        else:
            if max(map(_count_cells, group)) == 1:
                group = single + group
            elif single:
                yield _NO_TABLE, single
                group = [[], *group] if _begins_with_data(group) else group
            number += 1
            table = []
        yield number, chain(group, rest)
        table += group
        del table[1:-_SAMPLE_ROWS]
        single = []
    if single:
        is_one_column = not table
        yield (1 if is_one_column else _NO_TABLE), single


def _count_titles(group: Rows) -> int:
    """Return how many rows at the start of a group have a single text that is no part of a header."""
    count = next((index for index, row in enumerate(group) if not _is_single_text(row)), len(group))
    if count == _HEAD_ROWS:
        return 0  # a list
    is_last_a_header = 0 < count < len(group) and _names_column(group[count - 1], group[count])
    return count - 1 if is_last_a_header else count


def _is_single_text(row: Row) -> bool:
    text = "".join(row)
    if _count_cells(row) != 1:
        return False
    return _kind(text) == "text" or len(text.split()) > _MAX_LABEL_WORDS or _YEAR_AND_WORD.fullmatch(text) is not None


def _names_column(row: Row, below: Row) -> bool:
    """Whether a single text belongs to its column, unlike a title, which is at the left or has several words."""
    (column,) = _columns([row])
    is_label = len(row[column].split()) <= _MAX_LABEL_WORDS or _kind(_cell(below, column)) == "number"
    return is_label and column > min(_columns([below]))


def _begins_with_data(group: Rows) -> bool:
    pairs = zip(*group[:2], strict=False)
    return any(_kind(cell) == "number" and all(_kind(other) == "number" for other in below) for cell, *below in pairs)


def _begins_table(group: Rows, table: Rows) -> bool:
    """Whether rows that follow an empty one have a header of their own. Notes a caveat if that is unclear."""
    first, *below = group[:_SAMPLE_ROWS]
    header, *above = table
    if not below or max(map(_count_cells, group)) < 2:
        return False
    if first == header:
        return True
    kinds = list(map(_kind, first))
    if "number" in kinds and kinds == list(map(_kind, table[-1])):
        return False  # the usual case, which is cheap to see
    signs = Counter(_sign(first, column, table, below) for column in _columns([first]))
    names = signs["name"]
    if signs["number"] >= max(names, 1):
        return False
    values = signs["number"] + signs["value"]
    if names > values:
        could_be_first_row = not above and _columns([first]) <= _columns([header])
        shared = [text for _, text in _texts(above) & _texts(below) if not _TOTAL.search(text)]
        is_on_same_subject = shared and not _texts([header]) & _texts([first])
        could_be_odd_value = names == 1 and signs[""] > 1 and _columns([first]) == _columns([header])
        is_unclear = bool(values or could_be_first_row or is_on_same_subject or could_be_odd_value)
    else:
        is_unclear = names == values and bool(above)
    if is_unclear:
        note_caveat(Caveat.UNCERTAIN_LAYOUT, _UNCLEAR_WARNING)
    return names > values


def _sign(row: Row, column: int, table: Rows, below: Rows) -> Literal["name", "number", "value", ""]:
    """Tell whether a cell looks like the name of its column, or like a number or another value in it."""
    cell = row[column]
    kind = _kind(cell)
    name, *cells_above = (_cell(other, column) for other in table)
    cells_below = [_cell(other, column) for other in below]
    kinds_above = set(map(_kind, cells_above)) - {""}
    kinds_below = set(map(_kind, cells_below)) - {""}
    if kind == "number" or (kind == "year" and kind in kinds_above):
        return "number"
    if cell in cells_above or cell in cells_below:
        return "value"
    if cell == name:
        return "name"
    is_remark = cell[0].islower() and "".join(row)[0].isupper()  # as in "Lamp, to follow"
    is_mixed_column = kind in kinds_above and len(kinds_above) > 1
    if not kind or is_remark or is_mixed_column:
        return ""
    is_new_column = not name and not kinds_above
    is_unlike_column = any(kinds and kind not in kinds for kinds in (kinds_above, kinds_below))
    return "name" if is_new_column or is_unlike_column else ""


def _texts(rows: Rows) -> set[tuple[int, str]]:
    return {(column, cell) for row in rows for column, cell in enumerate(row) if _kind(cell) == "text"}


def _kind(cell: str) -> _Kind:
    if _YEAR.fullmatch(cell):
        return "year"
    if _NUMBER.match(cell):
        return "number"
    return "" if _NO_VALUE.fullmatch(cell) else "text"


def _cell(row: Row, column: int) -> str:
    return row[column] if column < len(row) else ""


def _columns(rows: Rows) -> set[int]:
    return {column for row in rows for column, cell in enumerate(row) if cell}


def _count_cells(row: Row) -> int:
    return len(row) - row.count("")
