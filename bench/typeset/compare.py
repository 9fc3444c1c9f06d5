"""Compare a page's Markdown, as a reader sees it once it is rendered, with the page's source."""

from dataclasses import dataclass
from difflib import SequenceMatcher
from itertools import accumulate
from typing import Final

from bs4 import BeautifulSoup
from markdown_it import MarkdownIt

from bench.typeset.pages import BULLET, Grid, Listing, Page, Paragraph

_MARKDOWN: Final = MarkdownIt("commonmark").enable(["table", "strikethrough"])
_BREAK: Final = "\ue000"
_LINE_END: Final = "⏎"
_CODE_SPACE: Final = "␣"
"""In a cell and in a listing, line ends count as characters. So does each space of a listing."""
_CONTEXT_CHARACTERS: Final = 14
_SAME_CHARACTERS: Final = str.maketrans("\u2010", "-")
"""Chromium prints its own hyphens as U+2010."""


@dataclass(frozen=True)
class Comparison:
    """How a result differs from its source.

    Args:
        differences: every character or space that is wrong, with its context.
        has_wrong_breaks: a break between paragraphs, list items or cells was lost or added.
    """

    differences: list[str]
    has_wrong_breaks: bool
    has_wrong_headings: bool


def compare(page: Page, markdown: str) -> Comparison:
    """Compare exactly, apart from emphasis and the kind of white space."""
    expected = _source_blocks(page)
    rendered = BeautifulSoup(_MARKDOWN.render(markdown), "html.parser")
    headings = [(int(tag.name[1]), tag.get_text()) for tag in rendered.select("h1, h2, h3, h4, h5, h6")]
    true_headings = [(block.level, block.text) for block in page.blocks if isinstance(block, Paragraph) and block.level]
    found = _rendered_blocks(rendered)
    differences = _differences(expected, found, has_spaces=page.language.code not in {"zh", "ja"})
    return Comparison(
        differences,
        has_wrong_breaks=not differences and found != expected,
        has_wrong_headings=_ranked(headings) != _ranked(true_headings),
    )


def _ranked(headings: list[tuple[int, str]]) -> list[tuple[int, str]]:
    """Only the order of the levels counts: a page does not show how many levels its document has."""
    levels = sorted({level for level, _ in headings})
    return [(levels.index(level), text) for level, text in headings]


def _source_blocks(page: Page) -> list[str]:
    blocks: list[str] = []
    for block in page.blocks:
        if isinstance(block, Grid):
            blocks += (cell.replace("\n", _LINE_END) for row in block.rows for cell in row)
        elif isinstance(block, Listing):
            blocks.append(_with_visible_spaces(block.text))
        else:
            blocks.append(f"{block.marker} {block.text}".strip().replace("\n", " "))
    return blocks


def _with_visible_spaces(code: str) -> str:
    return code.strip("\n").replace("\n", _LINE_END).replace(" ", _CODE_SPACE)


def _rendered_blocks(rendered: BeautifulSoup) -> list[str]:
    """List items get the numbers that a renderer gives them, whatever numbers the Markdown has."""
    for listing in rendered.select("ol, ul"):
        for number, item in enumerate(listing.find_all("li", recursive=False), int(str(listing.get("start", 1)))):
            start = item.p if item.p is not None and item.p.parent is item else item
            start.insert(0, f"{number}. " if listing.name == "ol" else f"{BULLET} ")
    for tag in rendered.select("sup, sub, s"):
        tag.insert(0, f"<{tag.name}>")
    for tag in rendered.select("br"):
        tag.replace_with(_LINE_END if tag.find_parent("table") else " ")
    for tag in rendered.select("pre"):
        tag.string = _with_visible_spaces(tag.get_text())
    for tag in rendered.select("p, li, td, th, pre, h1, h2, h3, h4, h5, h6"):
        tag.insert(0, _BREAK)
    blocks = rendered.get_text().translate(_SAME_CHARACTERS).split(_BREAK)
    return [" ".join(block.split()) for block in blocks if block.strip()]


def _differences(true_blocks: list[str], blocks: list[str], *, has_spaces: bool) -> list[str]:
    """A break between blocks counts as a space.

    In a language without spaces, a lost break, or one that was added after a sentence, is only a wrong break, as it is
    in the others. One that was added within a sentence is a difference.
    """
    expected = " ".join(true_blocks)
    found = " ".join(blocks)
    if expected == found:
        return []
    differences = []
    for kind, start, end, found_start, found_end in SequenceMatcher(None, expected, found, False).get_opcodes():
        is_lost_break = kind == "delete" and (start, end) in _breaks(true_blocks)
        is_added_break = kind == "insert" and (found_start, found_end) in _breaks(blocks)
        is_only_break = is_lost_break or (is_added_break and found[found_start - 1] in "。？")
        if kind != "equal" and (has_spaces or not is_only_break):
            differences.append(f"{_excerpt(expected, start, end)!r} became {_excerpt(found, found_start, found_end)!r}")
    return differences


def _breaks(blocks: list[str]) -> set[tuple[int, int]]:
    """Return the spans of the spaces that join the blocks."""
    return {(end - 1, end) for end in accumulate(len(block) + 1 for block in blocks)}


def _excerpt(text: str, start: int, end: int) -> str:
    return text[max(start - _CONTEXT_CHARACTERS, 0) : end + _CONTEXT_CHARACTERS]
