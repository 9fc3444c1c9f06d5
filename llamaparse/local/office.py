"""Parse Word, Excel and PowerPoint documents with the libraries of the ``office`` extra.

A Word document is one page, because it has no pages until it is laid out. Each sheet or slide is one page. Hidden
sheets and slides are skipped, as the provider does by default.
"""

from __future__ import annotations

import datetime
import re
import warnings
from collections.abc import Callable, Iterator
from typing import Any, BinaryIO, Final

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from llamaparse.local.archives import ARCHIVE_ERRORS, broken_archive_error, check_safe_to_unpack, open_archive
from llamaparse.local.clean_text import clean, escape_markdown_line, markdown_table, plain_table
from llamaparse.local.file_kind import FileKind

try:
    import docx
    import openpyxl
    import pptx
    from docx.opc.exceptions import OpcError
    from openpyxl.utils.exceptions import CellCoordinatesException, InvalidFileException
    from pptx.exc import PythonPptxError
    from pptx.shapes.group import GroupShape
    from pptx.shapes.picture import Picture
except ImportError:
    OFFICE_INSTALLED = False
    _LIBRARY_ERRORS: tuple[type[Exception], ...] = ()
else:
    OFFICE_INSTALLED = True
    _LIBRARY_ERRORS = (OpcError, PythonPptxError, InvalidFileException, CellCoordinatesException)

UNSUPPORTED: Final = "UNSUPPORTED_FILE_TYPE"
MAX_CELLS: Final = 2_000_000
"""Per workbook. Empty cells count too, up to the last cell of each row."""
MAX_ROWS: Final = 1_048_576
"""Excel's own limit. A file can declare any row number."""

_READ_ERRORS: Final[tuple[type[Exception], ...]] = (
    *(ArithmeticError, AssertionError, AttributeError, LookupError, SyntaxError, TypeError, ValueError),
    *ARCHIVE_ERRORS,
    *_LIBRARY_ERRORS,
)
"""Raised by the libraries for missing or malformed parts. Bad XML is a SyntaxError."""

_W: Final = "{http://schemas.openxmlformats.org/wordprocessingml/2006/main}"
_SKIPPED: Final = {
    # Repeats the same text for older programs.
    "{http://schemas.openxmlformats.org/markup-compatibility/2006}Fallback",
    _W + "moveFrom",
    _W + "del",
    _W + "pPr",  # its tabs are tab stops, not characters
}
_INLINE: Final = {_W + "tab": "\t", _W + "br": "\n", _W + "cr": "\n", _W + "noBreakHyphen": "-", _W + "p": "\n"}
_CONTAINERS: Final = {_W + name for name in ("sdt", "sdtContent", "ins", "moveTo", "customXml", "smartTag")}
_HEADING: Final = re.compile(r"heading ([1-6])", re.I)
_LIST: Final = re.compile(r"list (?:bullet|number|paragraph)", re.I)
_MAX_SPAN: Final = 63
"""Word's own column limit."""

PageSelector = Callable[[int], list[int]]
"""Takes the page count and returns the 1-based page numbers to read."""


def read_office(content: BinaryIO, kind: FileKind, select_pages: PageSelector) -> list[ParsedPage]:
    """Read a Word, Excel or PowerPoint document.

    Raises:
        DocumentRefused: UNSUPPORTED_FILE_TYPE (broken, or the extra isn't installed) or DOCUMENT_TOO_LARGE.
    """
    if not OFFICE_INSTALLED:
        raise DocumentRefused(
            "The local parser needs the 'office' extra to read Office documents. Install it on the workers.",
            reason=UNSUPPORTED,
        )
    with open_archive(content) as archive:
        check_safe_to_unpack(archive)
    content.seek(0)
    readers: dict[str, Callable[[BinaryIO, PageSelector], list[ParsedPage]]]
    readers = {"docx": _read_docx, "xlsx": _read_xlsx, "pptx": _read_pptx}
    try:
        with warnings.catch_warnings():  # not thread-safe, but at worst this one filter stays installed
            warnings.filterwarnings("ignore", module=r"openpyxl\.")  # warnings about what a save would lose
            return readers[kind](content, select_pages)
    except _READ_ERRORS as error:
        raise broken_archive_error() from error
    except OSError as error:
        if error.errno is not None:
            raise
        raise broken_archive_error() from error  # openpyxl raises this if the workbook part is missing


def _read_docx(content: BinaryIO, select_pages: PageSelector) -> list[ParsedPage]:
    if not select_pages(1):
        return []
    try:
        document = docx.Document(content)
    except ValueError as error:  # python-docx cannot read templates or files with macros
        raise DocumentRefused(
            "The local parser cannot read this Word format. Save the file as .docx.", reason=UNSUPPORTED
        ) from error
    style_names = {style.style_id: str(style.name) for style in document.styles}
    markdown, text = [], []
    for element in _blocks(document.element.body):
        if element.tag == _W + "tbl":
            rows = [_table_cells(row) for row in element.iter(_W + "tr") if _ancestor(row, "tbl") is element]
            markdown.append(markdown_table(rows))
            text.append(plain_table(rows))
        elif content_text := _element_text(element):
            markdown.append(
                _paragraph_prefix(element, style_names) + "\n".join(map(escape_markdown_line, content_text.split("\n")))
            )
            text.append(content_text)
    return [ParsedPage(1, markdown=_join_blocks(markdown), text="\n".join(text))]


def _blocks(body: Any) -> Iterator[Any]:
    """Yield paragraphs and tables in order, including those in content controls and tracked insertions."""
    stack = list(reversed(body))
    while stack:
        element = stack.pop()
        if element.tag in {_W + "p", _W + "tbl"}:
            yield element
        elif element.tag in _CONTAINERS:
            stack.extend(reversed(element))


def _table_cells(row: Any) -> list[str]:
    cells = []
    for cell in row.iter(_W + "tc"):
        if _ancestor(cell, "tr") is not row:
            continue  # belongs to a nested table, whose text is part of the outer cell
        span = cell.find(f"{_W}tcPr/{_W}gridSpan")
        width = int(span.get(_W + "val", "1")) if span is not None else 1
        cells += [_element_text(cell)] + [""] * (min(width, _MAX_SPAN) - 1)
    return cells


def _ancestor(element: Any, name: str) -> Any:
    """Return the nearest ancestor with this name. Content controls may lie in between."""
    return next(element.iterancestors(_W + name), None)


def _element_text(element: Any) -> str:
    """Return all text in an element, except deleted and moved text. Avoids recursion."""
    parts = []
    stack = [element]
    while stack:
        node = stack.pop()
        if node.tag in _SKIPPED:
            continue
        parts.append((node.text or "") if node.tag == _W + "t" else _INLINE.get(node.tag, ""))
        stack.extend(reversed(node))
    return clean("".join(parts)).strip()


def _paragraph_prefix(paragraph: Any, style_names: dict[str, str]) -> str:
    properties = paragraph.find(_W + "pPr")
    if properties is None:
        return ""
    style = properties.find(_W + "pStyle")
    name = style_names.get(style.get(_W + "val", ""), "") if style is not None else ""
    if heading := _HEADING.fullmatch(name):
        return "#" * int(heading[1]) + " "
    if name == "Title":
        return "# "
    level = properties.find(f"{_W}numPr/{_W}ilvl")
    if level is None and not _LIST.match(name):
        return ""
    depth = int(level.get(_W + "val", "0")) if level is not None else 0
    return "  " * max(0, min(depth, 8)) + "- "


def _join_blocks(blocks: list[str]) -> str:
    """Join blocks with blank lines, except between list items."""
    parts: list[str] = []
    previous_is_item = False
    for block in blocks:
        is_item = block.lstrip(" ").startswith("- ")
        parts += ["" if not parts else "\n" if is_item and previous_is_item else "\n\n", block]
        previous_is_item = is_item
    return "".join(parts)


def _read_xlsx(content: BinaryIO, select_pages: PageSelector) -> list[ParsedPage]:
    workbook = openpyxl.load_workbook(content, read_only=True, data_only=True)
    try:
        budget = MAX_CELLS
        pages = []
        sheets = [sheet for sheet in workbook.worksheets if sheet.sheet_state == "visible"]
        for number in select_pages(len(sheets)):
            sheet = sheets[number - 1]
            rows, used = _sheet_rows(sheet, budget)
            budget -= used
            name = clean(str(sheet.title))
            if rows:
                pages.append(ParsedPage(number, f"## {name}\n\n{markdown_table(rows)}", f"{name}\n{plain_table(rows)}"))
            else:
                pages.append(ParsedPage(number))
        return pages
    finally:
        workbook.close()


def _sheet_rows(sheet: Any, budget: int) -> tuple[list[list[str]], int]:
    """Return the non-empty rows without leading empty columns, and the number of cells read."""
    sheet.reset_dimensions()  # the declared dimensions cannot be trusted
    rows: list[list[str]] = []
    used = 0
    for index, values in enumerate(sheet.iter_rows(values_only=True)):
        used += len(values)
        if used > budget or index >= MAX_ROWS:
            raise DocumentRefused(
                f"The workbook exceeds the local parser's limit of {MAX_CELLS:,} cells. Split it into smaller files.",
                reason="DOCUMENT_TOO_LARGE",
            )
        row = [_cell_text(value) for value in values]
        while row and not row[-1]:
            row.pop()
        if row:
            rows.append(row)
    margin = min((next(index for index, cell in enumerate(row) if cell) for row in rows), default=0)
    return [row[margin:] for row in rows], used


def _cell_text(value: object) -> str:
    match value:
        case None:
            return ""
        case bool():
            return "TRUE" if value else "FALSE"
        case float():
            return f"{value:.15g}"
        case datetime.datetime():
            return value.isoformat(sep=" ").removesuffix(" 00:00:00")
        case datetime.date() | datetime.time():
            return value.isoformat()
    return clean(str(value)).strip()


def _read_pptx(content: BinaryIO, select_pages: PageSelector) -> list[ParsedPage]:
    slides = [slide for slide in pptx.Presentation(content).slides if slide.element.get("show") not in {"0", "false"}]
    return [_read_slide(slides[number - 1], number) for number in select_pages(len(slides))]


def _read_slide(slide: Any, number: int) -> ParsedPage:
    title = slide.shapes.title
    markdown, text = [], []
    has_images = False
    stack = [shape for shape in reversed(slide.shapes) if title is None or shape.element is not title.element]
    stack += [title] if title is not None else []
    while stack:
        shape = stack.pop()
        if isinstance(shape, GroupShape):
            stack.extend(reversed(shape.shapes))
        elif shape.has_table if hasattr(shape, "has_table") else False:
            rows = [[clean(cell.text) for cell in row.cells] for row in shape.table.rows]
            markdown.append(markdown_table(rows))
            text.append(plain_table(rows))
        elif shape.has_text_frame:
            lines = [clean(paragraph.text).strip() for paragraph in shape.text_frame.paragraphs]
            if any(lines):
                markdown.append(_slide_text(shape, lines, is_title=shape is title))
                text.append("\n".join(lines).strip())
        has_images = has_images or isinstance(shape, Picture)
    if has_images and not text:
        return ParsedPage(
            number, success=False, error=f"Slide {number} contains only images, and the local parser has no OCR."
        )
    return ParsedPage(number, markdown="\n\n".join(markdown), text="\n".join(text))


def _slide_text(shape: Any, lines: list[str], *, is_title: bool) -> str:
    """Render a title as a heading, a body of several paragraphs as a list, and anything else line by line.

    Args:
        lines: the text of each paragraph, passed in because reading it from the shape is slow.
    """
    flat = [(index, line.replace("\n", " ")) for index, line in enumerate(lines) if line]
    if is_title:
        return "# " + " ".join(line for _, line in flat)
    if shape.is_placeholder and len(flat) > 1:
        paragraphs = shape.text_frame.paragraphs
        return "\n".join("  " * paragraphs[index].level + "- " + line for index, line in flat)
    return "\n\n".join(escape_markdown_line(line) for _, line in flat)
