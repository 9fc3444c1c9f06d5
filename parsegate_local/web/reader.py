"""Converts a web page to Markdown and plain text."""

import re
from collections.abc import Iterator
from typing import Final

from bs4 import BeautifulSoup
from bs4.element import PageElement, PreformattedString, Tag

from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.web.chapters import TEXT_LABEL, adapt_chapter
from parsegate_local.web.formulas.large_pages import without_drawings, without_formulas
from parsegate_local.web.formulas.page import Formulas
from parsegate_local.web.frames import expand_inner_pages, find_listed_sheets, note_missing_frames
from parsegate_local.web.large_pages import strip_tags, without_inline_files, without_scripts
from parsegate_local.web.linked_files import LinkedFiles
from parsegate_local.web.lists import number_lists
from parsegate_local.web.markdown import to_markdown
from parsegate_local.web.soup import BLOCK_TAGS, CELL_TAGS, DROPPED_TAGS, MAX_DEPTH, parse_html
from parsegate_local.web.tables import check_table_sizes, read_table
from parsegate_local.web.tasks import mark_tasks
from parsegate_local.web.visibility import apply_styles
from parsegate_local.writing import markdown_writer
from parsegate_local.writing.clean_text import clean, text_blocks
from parsegate_local.writing.inline_marks import marks_to_plain

SMALL_PAGE_CHARACTERS: Final = 4 * 1024 * 1024
"""Such a page is parsed into a tree as it is, which takes about fifty times its size in memory."""
MAX_TREE_CHARACTERS: Final = 16 * 1024 * 1024
MAX_TREE_TAGS: Final = 600_000
"""A larger page gets a tree within both of these, which take about half of the parser's time limit."""
MAX_CONVERSION_STEPS: Final = 15_000_000
"""A few seconds of markdownify, as `_estimate_steps` counts them. Costlier pages get plain text instead."""

_WHITESPACE: Final = re.compile(r"\s+")
_SPACES: Final = re.compile(" {2,}")
_UNSAFE_URL: Final = re.compile(r"\s*(?:javascript|vbscript|data):", re.I)


def html_page(
    markup: str,
    files: LinkedFiles | None = None,
    *,
    is_frame: bool = False,
    is_mail: bool = False,
    is_chapter: bool = False,
    is_xml: bool = False,
) -> ParsedPage:
    """Return what a browser shows of a page, without running its scripts.

    Args:
        files: those that were saved with the page.
        is_frame: it is shown within another page.
        is_mail: it is the body of an e-mail.
        is_chapter: it is a part of an e-book.
        is_xml: it is XHTML, even if it does not declare that.

    Raises:
        DocumentRefused: UNSUPPORTED_FILE_TYPE or DOCUMENT_TOO_LARGE.
    """
    if len(markup) > SMALL_PAGE_CHARACTERS:
        markup = without_drawings(without_inline_files(markup))
    if _is_too_large_for_tree(markup):
        markup = without_scripts(markup)
    if _is_too_large_for_tree(markup):
        note_caveat(
            Caveat.IGNORED_STYLES,
            "The page is too large for its styles to be applied, so it was read as plain text. "
            "Hidden text is included, form fields and frames are missing, and raised or struck-out text is not marked.",
        )
        return unstructured_page(strip_tags(without_formulas(markup)))
    soup = parse_html(markup, is_xml=is_xml)
    listed_sheets = [] if files is None else find_listed_sheets(markup)
    files = files or LinkedFiles()
    if bases := soup.find_all("base"):
        files = files.follow(str(bases[0].get("href", "")))
    expand_inner_pages(soup)
    formulas = Formulas(soup)
    has_formulas = formulas.take_out()
    apply_styles(soup, files, is_mail=is_mail, is_chapter=is_chapter)
    formulas.write()
    check_table_sizes(soup)
    _drop_unsafe_attributes(soup)
    mark_tasks(soup)
    number_lists(soup)
    if is_chapter:
        adapt_chapter(soup)
    text, depth, tags = _visible_text(soup)
    note_missing_frames(soup, text, files, listed_sheets=listed_sheets, is_frame=is_frame)
    # Indented MathML has many lines, which are gone by now.
    lines = (soup.get_text() if has_formulas else markup).count("\n")
    if depth > MAX_DEPTH or _estimate_steps(soup, depth, tags + lines) > MAX_CONVERSION_STEPS:
        return unstructured_page(text)
    try:
        markdown = to_markdown(soup, unwraps_lines=is_chapter)
    except ValueError:  # a heading level with thousands of digits
        return unstructured_page(text)
    return ParsedPage(1, markdown=_tidy(markdown).strip(), text=text)


def unstructured_page(text: str) -> ParsedPage:
    """Return a page that has only the text, without headings, lists or tables."""
    text = text.strip("\n")
    return ParsedPage(1, "\n".join(map(markdown_writer.paragraph, text_blocks(text, before="\n"))), text)


def _is_too_large_for_tree(markup: str) -> bool:
    if len(markup) <= SMALL_PAGE_CHARACTERS:
        return False
    tags = markup.count("<")
    if "srcdoc=" in markup:  # a frame's page, whose tags may be escaped
        tags += markup.count("&lt;")
    return len(markup) > MAX_TREE_CHARACTERS or tags > MAX_TREE_TAGS


def _drop_unsafe_attributes(soup: BeautifulSoup) -> None:
    """Remove inline images and script URLs.

    Only attributes are removed, because removing tags takes quadratic time.
    """
    for tag in soup.find_all(["a", "img", "source", "video"]):
        for name in ("href", "src", "poster"):
            if _UNSAFE_URL.match(clean(str(tag.get(name, "")))):
                del tag[name]


def _estimate_steps(soup: BeautifulSoup, depth: int, pieces: int) -> int:
    """Estimate markdownify's work. It rescans a whole table for each of certain children.

    Args:
        depth: the deepest tag nesting.
        pieces: the number of tags and lines.
    """
    steps = (50 + 4 * depth) * pieces
    for parent, child in (("thead", "tr"), ("table", "tbody")):
        for tag in soup.find_all(parent) if steps <= MAX_CONVERSION_STEPS else ():
            children = len(tag.find_all(child, recursive=False))
            if children > 100 and steps <= MAX_CONVERSION_STEPS:
                steps += children * len(tag.find_all(True))
    return steps


def _visible_text(soup: BeautifulSoup) -> tuple[str, int, int]:
    """Return the visible text, the deepest nesting and the number of tags, without recursion.

    The text has one line per block or table row, and a tab between cells.
    """
    parts: list[str] = []
    depth = tags = 0
    stack: list[tuple[PageElement | str, int, str]] = [(soup, 0, "")]
    while stack:
        element, level, within = stack.pop()
        depth = max(depth, level)
        if isinstance(element, Tag):
            if element.name not in DROPPED_TAGS:
                tags += 1
                stack.extend(reversed(list(_text_parts(element, level, within))))
        elif not isinstance(element, PageElement):
            parts.append(element)
        elif not isinstance(element, PreformattedString):  # no comments, no declarations
            parts.append(str(element) if within == "pre" else _WHITESPACE.sub(" ", str(element)))
    lines = marks_to_plain(clean("".join(parts))).split("\n")
    return _tidy("\n".join(map(_trim_cells, lines))), depth, tags


def _text_parts(tag: Tag, level: int, within: str) -> Iterator[tuple[PageElement | str, int, str]]:
    """Yield a tag's children and their separators, each with its depth, and whether it is in a "cell" or in "pre"."""
    separator = ""
    if tag.name in BLOCK_TAGS or tag.name in CELL_TAGS:
        separator = " " if within == "cell" else "\n"
    yield separator, level, within
    if TEXT_LABEL in tag.attrs:
        yield str(tag[TEXT_LABEL]), level, within
    table = read_table(tag) if tag.name == "table" else None
    if table is None or table.is_layout:
        inner = within or ("pre" if tag.name == "pre" else "")
        yield from ((child, level + 1, inner) for child in tag.contents)
    else:
        yield from ((child, level + 1, within) for child in table.outside)
        for row in table.rows:
            yield separator, level, within
            for column, cell in enumerate(row):
                if column:
                    yield " " if within == "cell" else "\t", level, within
                if cell is not None:
                    yield cell, level + 3, "cell"
    yield separator, level, within


def _trim_cells(line: str) -> str:
    return "\t".join(_SPACES.sub(" ", cell).strip() for cell in line.split("\t"))


def _tidy(text: str) -> str:
    """Collapse consecutive blank lines and strip the surrounding ones."""
    return re.sub(r"\n{3,}", "\n\n", "\n".join(line.rstrip(" \t") for line in text.split("\n"))).strip("\n")
