"""Office Open XML and OpenDocument: text flows onto pages, and each sheet or slide is one page.

The local parser supplies the text. The pages are laid out here, independently of Parsegate's page estimates.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

import anydoc

from domain.errors import DocumentRefused
from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.formats.epub import CONTAINER, read_epub
from llamaparse.simulator.formats.page_breaks import MARKER, mark_opendocument_breaks, mark_word_breaks
from llamaparse.simulator.formats.pages import (
    PAGE_BREAK,
    Block,
    Content,
    Page,
    UnreadableDocument,
    flow_pages,
    table_blocks,
    workbook_content,
)
from parsegate_local.file_types.file_kind import file_kind
from parsegate_local.office.markdown import plain_text, render_page, table_rows
from parsegate_local.office.opendocument.document import convert_odp, convert_odt
from parsegate_local.office.package import Package
from parsegate_local.office.reader import detect_format, load_package, translated_errors
from parsegate_local.office.sheets.workbook import read_rows, sheets_in, visible_sheets
from parsegate_local.office.slides.presentation import convert_slides, split_slides, visible_slides
from parsegate_local.office.word.document import convert_word
from parsegate_local.writing.inline_marks import marks_to_plain


def read_package(path: Path, name: str, params: ParseParams) -> Content:
    """Read a zip-based format. Raises `UnreadableDocument` if it is unknown, damaged or too large."""
    try:
        with path.open("rb") as file, translated_errors():
            kind = file_kind(file, name)
            # The provider documents no limit on how well a file compresses.
            package = load_package(file, kind, allow_any_ratio=True)
            if CONTAINER in package.parts:
                return read_epub(package)
            return _read_office(package, detect_format(package, kind), params)
    except DocumentRefused as error:
        raise UnreadableDocument(error.reason) from error


def _read_office(package: Package, format_name: anydoc.Format, params: ParseParams) -> Content:
    options = params.input_options
    max_rows = params.output_options.max_rows_per_table
    main = package.main_part()
    hidden_slides = bool(options.presentation.include_hidden_slides)
    match format_name:
        case "docx":
            return Content("document", _word_pages(package, main))
        case "odt":
            mark_opendocument_breaks(package)
            return Content("document", _flow(convert_odt(package, with_margins=False).blocks))
        case "pptx":
            slides = visible_slides(package, main, include_hidden=hidden_slides)
            return Content("document", _slide_pages(convert_slides(package, main, slides)) if slides else [])
        case "odp":
            presentation, _ = convert_odp(package, include_hidden=hidden_slides)
            return Content("document", _slide_pages(presentation))
        case "xlsx" if not main.endswith(".bin"):
            sheets = visible_sheets(package, main, include_hidden=bool(options.spreadsheet.include_hidden_sheets))
            all_rows = read_rows(package, main, [part for _, part in sheets])
            return _workbook(zip([name for name, _ in sheets], all_rows, strict=True), max_rows)
        case "xlsx" | "ods":
            return _workbook(sheets_in(anydoc.to_document(package.pack(), format_name)), max_rows)
    raise UnreadableDocument("UNSUPPORTED_FILE_TYPE")


def _word_pages(package: Package, main: str) -> list[Page]:
    mark_word_breaks(package, main)
    content = convert_word(package, main)
    header = plain_text(content.headers) or None
    footer = plain_text(content.footers) or None
    return [replace(page, header=header, footer=footer) for page in _flow(content.body.blocks)]


def _flow(body: Sequence[anydoc.Block]) -> list[Page]:
    return flow_pages(block for converted in body for block in _blocks(converted))


def _blocks(converted: anydoc.Block) -> Iterator[Block]:
    """Split a paragraph, list or table into the pieces that are kept together on a page."""
    if table := converted.table:
        rows = _plain_rows(table_rows(table))
        yield from table_blocks([[cell.replace(MARKER, "").replace("\n", " ") for cell in row] for row in rows])
        return
    rendered = render_page(1, [converted])
    if MARKER in rendered.text:
        yield from _split_at_breaks(rendered.text, heading_level=converted.level or 0)
    elif converted.kind == "list" and rendered.text.count("\n") == rendered.markdown.count("\n"):
        yield from map(Block, rendered.text.split("\n"), rendered.markdown.split("\n"), strict=False)
    elif rendered.text:
        yield Block(rendered.text, rendered.markdown)


def _split_at_breaks(text: str, heading_level: int) -> Iterator[Block]:
    """The pieces lose their emphasis, which may span a break."""
    for index, piece in enumerate(text.split(MARKER)):
        if index:
            yield PAGE_BREAK
        if line := piece.strip():
            yield Block(line, f"{'#' * heading_level} {line}".lstrip())


def _slide_pages(presentation: anydoc.Document) -> list[Page]:
    pages = []
    for number, blocks in enumerate(split_slides(presentation), 1):
        # Speaker notes are converted to a quotation.
        notes = plain_text([block for block in blocks if block.kind == "block_quote"])
        text = plain_text([block for block in blocks if block.kind != "block_quote"])
        pages.append(Page(number, text=text, markdown=text.replace("\n", "\n\n"), speaker_notes=notes or None))
    return pages


def _workbook(sheets: Iterable[tuple[str, list[list[str]]]], max_rows: int | None) -> Content:
    return workbook_content(((name, _plain_rows(rows)) for name, rows in sheets), max_rows)


def _plain_rows(rows: list[list[str]]) -> list[list[str]]:
    return [[marks_to_plain(cell) for cell in row] for row in rows if any(row)]
