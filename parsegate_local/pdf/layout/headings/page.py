"""Hold the judged pieces of a page, and make its blocks from them."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from itertools import groupby

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.layout.blocks import Block, Kind, Table, blocks_of
from parsegate_local.pdf.layout.headings.looks import MainText
from parsegate_local.pdf.layout.headings.margins import unmark_stationery
from parsegate_local.pdf.layout.headings.pieces import Piece
from parsegate_local.pdf.layout.headings.rules import highest_level
from parsegate_local.pdf.layout.headings.runs import settle_heading_runs
from parsegate_local.pdf.layout.list_depths import mark_list_depths
from parsegate_local.pdf.layout.paragraphs import list_marker


@dataclass(frozen=True, slots=True)
class CutPage:
    """A page whose blocks are cut into pieces, where they may have headings.

    Args:
        row: the pieces, and the other blocks and tables, in reading order.
        body: the part of `box` between the running header and footer.
    """

    row: list[Piece | Block | Table]
    main: MainText
    box: Box
    body: Box

    @property
    def pieces(self) -> list[Piece]:
        return [piece for piece in self.row if isinstance(piece, Piece)]

    def parts(self, more_headings: Collection[Piece] = (), title: Piece | None = None) -> list[Block | Table]:
        """Return the page's blocks and tables, with its headings marked. Each call makes new blocks.

        Args:
            more_headings: pieces that count as headings too, unless they turn out to be stationery or labels.
            title: a piece that is a heading even in the place of a running header.
        """
        levels = {
            piece: highest_level(piece, self.main)
            for piece in self.pieces
            if piece.is_heading or piece in more_headings
        }
        if title:
            levels[title] = 1
        parts: list[Block | Table] = []
        for part, group in groupby(self.row, key=_whole):
            pieces = [piece for piece in group if isinstance(piece, Piece)]
            if any(piece in levels for piece in pieces):
                parts += _divided(pieces, levels)
            else:
                parts.append(replace(part) if isinstance(part, Block) else part)
        unmark_stationery(blocks_of(parts), self.box, self.body, title_lines=title.lines if title else [])
        parts = settle_heading_runs(parts, whole_titles={piece.lines[0] for piece in more_headings})
        mark_list_depths(blocks_of(parts))
        return parts


def _whole(part: Piece | Block | Table) -> Block | Table:
    return part.block if isinstance(part, Piece) else part


def _divided(pieces: list[Piece], levels: dict[Piece, int]) -> Iterator[Block]:
    """Yield a block for each heading among the pieces of one block, and one for the text between them."""
    block = pieces[0].block
    for is_heading, group in groupby(pieces, key=lambda piece: piece in levels):
        if is_heading:
            yield from (Block(Kind.HEADING, piece.lines, levels[piece], block.breaks.copy()) for piece in group)
        else:
            lines = [line for piece in group for line in piece.lines]
            kind = Kind.LIST_ITEM if list_marker(lines[0]) else Kind.PARAGRAPH
            yield replace(block, kind=kind, lines=lines, breaks=block.breaks & set(lines[:-1]))
