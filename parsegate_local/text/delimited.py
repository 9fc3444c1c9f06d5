"""Splits CSV and TSV into rows, and renders them as a table.

Python's reader takes every quote at the start of a cell as an opening one, and then reads on to the next quote,
however many rows away. Here a quote that does not enclose a whole cell is an ordinary character.
Spaces around a quoted cell are not part of it.
"""

import re
from collections import Counter
from collections.abc import Iterator
from itertools import batched, chain, islice
from typing import Final

from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.text.delimiter_choice import Choice, choose_delimiter
from parsegate_local.writing import markdown_writer
from parsegate_local.writing.clean_text import plain_table
from parsegate_local.writing.sheet_tables import Row, split_sheet

MAX_LINES: Final = 4_000_000
"""A row takes a few microseconds however short it is, so more would exceed the parser's time limit."""
MAX_CELL_CHARACTERS: Final = 128 * 1024
"""Excel's cells hold a quarter of this. A file with a longer one is no table."""
MAX_LINE_CHARACTERS: Final = 4 * 1024 * 1024
"""Bounds the memory for the cells of one row."""

_DELIMITERS: Final = ",;\t|"
_TAB_SUFFIXES: Final = frozenset({".tsv", ".tab"})
_SEPARATOR_LINE: Final = re.compile(r'"?sep=([^"\n])"?[,;\t ]*\n', re.I)
"""Excel reads this first line as the delimiter."""
_SEPARATING_COMMA: Final = re.compile(r"(?<!\d),|,(?!\d)")
"""A comma that cannot be a decimal separator."""
_QUOTED_CELL: Final = re.compile(r'(?<![^,;\t|\n]) *+"(?:[^"]++|"")*+" *+(?![^,;\t|\n])')
_ALIGNING_TABS: Final = re.compile(r"(?<=[,;|]) *+\t++|(?<!\t)\t++(?= *+[,;|])")
"""Tabs beside another delimiter only line up its columns."""
_LONG_LINE: Final = re.compile(rf"^[^\n]{{{MAX_LINE_CHARACTERS}}}", re.M)
_BATCH_ROWS: Final = 1000
_SAMPLE_ROWS: Final = 50
_SAMPLE_CHARS: Final = 64 * 1024


def table_page(text: str, suffix: str) -> ParsedPage | None:
    """Render a text whose lines end in a line feed as tables and their titles. Return None if it exceeds a limit.

    Args:
        suffix: of the file's name, which suggests a delimiter.
    """
    if text.count("\n") > MAX_LINES or _LONG_LINE.search(text):
        return None
    blocks: list[str] = []
    plain: list[str] = []
    for part in split_sheet(read_rows(text, suffix)):
        written = (markdown_writer.paragraph(part), plain_table([[part]])) if isinstance(part, str) else _table(part)
        if written is None:
            return None
        blocks.append(written[0])
        plain.append(written[1])
    return ParsedPage(1, markdown="\n\n".join(blocks), text="\n".join(plain))


def _table(rows: Iterator[Row]) -> tuple[str, str] | None:
    """Return a table's Markdown and its text, or None if a cell is too long."""
    header = next(rows)
    first = header or next(rows)
    # A delimiter may be part of a value, like the comma of 1,5 or one without its quotes.
    has_cut_value = not header and "".join(first).lstrip("-").isdecimal()
    width = len(first)
    markdown: list[str] = []
    plain: list[str] = []
    for batch in batched(chain([first], rows), _BATCH_ROWS, strict=False):
        if max(map(len, chain.from_iterable(batch))) > MAX_CELL_CHARACTERS:
            return None
        width = max(width, *map(len, batch))
        if width > len(first):
            has_cut_value |= any(cell.strip() for row in batch for cell in row[len(first) :])
        body = batch[1:] if header and not plain else batch
        markdown.append("\n".join(map(markdown_writer.table_row, body)))
        plain.append(plain_table(batch))
    if has_cut_value:
        note_caveat(Caveat.UNCERTAIN_COLUMNS, "A row has more cells than its header, so a value may have been split.")
    head = markdown_writer.table([header + [""] * (width - len(header))])
    return "\n".join(filter(None, [head, *markdown])), "\n".join(plain)


def read_rows(text: str, suffix: str) -> Iterator[list[str]]:
    """Yield the rows of a text whose lines end in a line feed. The delimiter is declared in it, or detected."""
    if declared := _SEPARATOR_LINE.match(text):
        return _rows(text[declared.end() :], declared[1])
    sample = text[:_SAMPLE_CHARS]
    if suffix in _TAB_SUFFIXES and _has_tabbed_rows(sample):
        return _rows(text, "\t")
    default = "," if suffix == ".csv" else "\t"
    return _rows(text, _detect_delimiter(sample, default))


def _has_tabbed_rows(sample: str) -> bool:
    """Whether tabs separate the cells of the first row or of most rows. A misnamed CSV file may have a stray one."""
    lines = _QUOTED_CELL.sub("x", sample).split("\n")
    rows = [line for line in lines if any(delimiter in line for delimiter in _DELIMITERS)]
    are_tabbed = ["\t" in row.rstrip() for row in rows]
    if not are_tabbed:
        return False
    return are_tabbed[0] or 2 * sum(are_tabbed) > len(rows)


def _detect_delimiter(sample: str, default: str) -> str:
    """Return the delimiter of a file that starts with `sample`. Notes a caveat if it is ambiguous."""
    favourite = _most_even_delimiter(sample, default)
    lines = _bare_lines(sample, favourite)
    best = Choice(favourite)
    for rival in _DELIMITERS.replace(favourite, ""):
        choice = choose_delimiter(lines, best.delimiter, rival)
        if choice.delimiter == rival or choice.is_ambiguous:
            best = choice
    if best.is_ambiguous:
        note_caveat(
            Caveat.UNCERTAIN_COLUMNS,
            f"The delimiter is ambiguous, and was assumed to be {best.delimiter!r}. "
            "If the columns are wrong, name it in a first line such as 'sep=;'.",
        )
    return best.delimiter


def _bare_lines(sample: str, favourite: str) -> list[str]:
    """Return the first lines, with a letter for each quoted cell, and without padding.

    A line of one cell that is padded with the favourite is left out, because a spreadsheet saves a title that way.
    """
    lines = []
    for line in _QUOTED_CELL.sub("x", sample).split("\n")[:_SAMPLE_ROWS]:
        bare = _ALIGNING_TABS.sub("", line).rstrip(f"{_DELIMITERS} ")
        is_padded_title = line.endswith(favourite) and favourite not in bare
        if not is_padded_title:
            lines.append(bare)
    return lines


def _most_even_delimiter(sample: str, default: str) -> str:
    """Return the delimiter that splits the most rows into the same number of fields, or `default` if none does."""
    best, best_score = default, (0.0, False, 0)
    is_decimal = _SEPARATING_COMMA.search(sample) is None
    unquoted = _QUOTED_CELL.sub("", sample)
    if not any(delimiter in unquoted for delimiter in _DELIMITERS):  # two stray quotes may enclose all the rows
        unquoted = _QUOTED_CELL.sub(lambda cell: cell[0] if "\n" in cell[0] else "", sample)
    for delimiter in sorted(_DELIMITERS, key=lambda candidate: candidate != default):
        if delimiter not in unquoted:
            continue
        widths = Counter(len(row) for row in islice(_rows(sample, delimiter), _SAMPLE_ROWS))
        width, rows = max(((w, n) for w, n in widths.items() if w > 1), key=lambda item: item[1], default=(0, 0))
        score = (rows / max(1, widths.total()), is_decimal and delimiter != ",", width)
        if score > best_score:
            best, best_score = delimiter, score
    return best


def _rows(text: str, delimiter: str) -> Iterator[list[str]]:
    escaped = re.escape(delimiter)
    cell = re.compile(rf' *+"((?:[^"]++|"")*+)" *?(?={escaped}|\n|\Z)|([^{escaped}\n]*)')
    position = width = 0
    while position < len(text):
        line_end = text.find("\n", position)
        if line_end < 0:
            line_end = len(text)
        line = text[position:line_end]
        row, end = _record(cell, text, position) if '"' in line else (line.split(delimiter), line_end)
        if end > line_end:
            lines = [_record(cell, each, 0)[0] for each in text[position:end].split("\n") if each]
            if _are_rows(lines, row, width, delimiter):
                row, end = lines[0], line_end
        width = max(width, len(row))
        position = end + 1
        yield row


def _record(cell: re.Pattern[str], text: str, position: int) -> tuple[list[str], int]:
    """Return the cells of the record that starts at a position, and where it ends."""
    row = []
    while match := cell.match(text, position):
        row.append(match[2] if match[1] is None else match[1].replace('""', '"'))
        position = match.end()
        if position == len(text) or text[position] == "\n":
            break
        position += 1
    return row, position


def _are_rows(lines: list[list[str]], record: list[str], width: int, delimiter: str) -> bool:
    """Whether the lines between two quotes are rows of their own, and the quotes are stray, such as an inch mark.

    Each line must have the table's width. A real cell with line breaks can have as many commas by chance, so with
    commas the one record must not fit the table, or there must be three lines or more that do not read like prose.
    """
    if width < 2 or any(len(line) != width for line in lines):
        return False
    if delimiter == "\t" or len(record) != width:
        return True
    return len(lines) > 2 and not any(cell.startswith(" ") for line in lines for cell in line)
