"""Find the lines that a page's bookmarks name."""

import re
import unicodedata
from collections.abc import Sequence
from typing import Final

from parsegate_local.pdf.bookmarks import Bookmark
from parsegate_local.pdf.layout.blocks import Block
from parsegate_local.pdf.layout.lines import Line
from parsegate_local.pdf.layout.paragraphs import ends_sentence
from parsegate_local.pdf.style import HeadingTag

_MAX_LINES: Final = 3
"""A longer title is a paragraph."""
_NUMBER: Final = re.compile(r"^\(?(?:[\d.]+|[A-Za-z][.)]|[IVXivx]+[.)])\)?\s+")
_NOT_ALPHANUMERIC: Final = re.compile(r"[\W_]+")


def tag_bookmarked(blocks: list[Block], bookmarks: Sequence[Bookmark]) -> None:
    """Tag the whole lines that spell a bookmark's title. Its level replaces a tag's, which is more often wrong."""
    levels = {_key(bookmark.title): bookmark.level for bookmark in bookmarks}
    levels.pop("", None)
    if not levels:
        return
    for block in blocks:
        keys = [_key(line.text) for line in block.lines]
        starts = [0, *(index for index, line in enumerate(block.lines[:-1], 1) if _may_end_text(line, block))]
        for start in starts:
            for end in range(start + 1, min(start + _MAX_LINES, len(keys)) + 1):
                if level := levels.get("".join(keys[start:end])):
                    tag = HeadingTag(level)
                    for word in (word for line in block.lines[start:end] for word in line.words):
                        word.heading_tag = tag


def _may_end_text(line: Line, block: Block) -> bool:
    """Whether the next line may be a title, and not the end of a sentence that happens to spell one."""
    return line in block.breaks or ends_sentence(line) or line.words[-1].style.is_bold


def _key(title: str) -> str:
    """Return a title without its case, its punctuation and its number, which a bookmark may leave out."""
    words = _NUMBER.sub("", unicodedata.normalize("NFKC", title).strip())
    return _NOT_ALPHANUMERIC.sub("", words).casefold()
