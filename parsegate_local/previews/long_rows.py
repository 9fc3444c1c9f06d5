"""Keeps the cells of a table row that is longer than its header. GitHub's rule for tables drops them."""

from markdown_it import MarkdownIt
from markdown_it.rules_block import StateBlock
from markdown_it.rules_block.table import escapedSplit, getLine, table
from markdown_it.token import Token


def keep_long_rows(parser: MarkdownIt) -> None:
    """A plugin that replaces the parser's rule for tables."""
    parser.block.ruler.at("table", _whole_table, {"alt": ["paragraph", "reference"]})


def _whole_table(state: StateBlock, start_line: int, end_line: int, silent: bool) -> bool:
    first = len(state.tokens)
    if not table(state, start_line, end_line, silent):
        return False
    if not silent:
        state.tokens[first:] = _widened(state, state.tokens[first:])
    return True


def _widened(state: StateBlock, tokens: list[Token]) -> list[Token]:
    """Return a table's tokens with the dropped cells, and with an empty cell to fill each shorter row."""
    header_width = sum(token.type == "th_open" for token in tokens)
    lines = [getLine(state, token.map[0]) for token in tokens if token.type == "tr_open" and token.map]
    dropped = [_cells(line)[header_width:] for line in lines]
    added_width = max(map(len, dropped))
    remaining_rows = iter(dropped)
    widened: list[Token] = []
    for token in tokens:
        if token.type == "tr_close":
            cells = next(remaining_rows)
            for cell in cells:
                widened += _cell_tokens(cell)
            if len(cells) < added_width:
                widened += _cell_tokens("", columns=added_width - len(cells))
        widened.append(token)
    return widened


def _cells(line: str) -> list[str]:
    """Split a row, and leave out the empty cells at its end."""
    cells = [cell.strip() for cell in escapedSplit(line.strip().removeprefix("|"))]
    while cells and not cells[-1]:
        cells.pop()
    return cells


def _cell_tokens(markdown: str, columns: int = 1) -> list[Token]:
    return [
        Token("td_open", "td", 1, attrs={"colspan": columns} if columns > 1 else {}, block=True),
        Token("inline", "", 0, content=markdown, children=[], block=True),
        Token("td_close", "td", -1, block=True),
    ]
