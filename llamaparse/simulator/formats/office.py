"""DOCX, XLSX and PPTX, read from their XML: text flows onto pages, and each sheet or slide is one page.

Minimal on purpose: text, headings and tables. Source: ECMA-376 (Office Open XML), part 1.
"""

from __future__ import annotations

import posixpath
import re
import zipfile
from collections.abc import Iterator
from dataclasses import replace
from typing import Final
from xml.etree import ElementTree

from llamaparse.simulator.api.parse_request import InputOptions
from llamaparse.simulator.formats.packages import MAX_COLUMNS, parse_part
from llamaparse.simulator.formats.pages import PAGE_BREAK, Block, Content, Page, flow_pages, sheet_page, table_blocks

WORD: Final = "{http://schemas.openxmlformats.org/wordprocessingml/2006/main}"
DRAWING: Final = "{http://schemas.openxmlformats.org/drawingml/2006/main}"
SHEET: Final = "{http://schemas.openxmlformats.org/spreadsheetml/2006/main}"
SLIDE: Final = "{http://schemas.openxmlformats.org/presentationml/2006/main}"
RELATION: Final = "{http://schemas.openxmlformats.org/officeDocument/2006/relationships}id"
RUN_CONTENT: Final = {f"{WORD}tab": "\t", f"{WORD}br": "\n"}


def main_part(archive: zipfile.ZipFile) -> str | None:
    """The name of the document, workbook or presentation; None if the archive is no Office file."""
    usual = ("word/document.xml", "xl/workbook.xml", "ppt/presentation.xml")
    names = [*_relations(archive, "", "officeDocument").values(), *usual]
    return next((name for name in names if name in archive.namelist()), None)


def read_office(archive: zipfile.ZipFile, name: str, options: InputOptions) -> Content:
    """Read the pages of the main part `name`."""
    root = parse_part(archive, name)
    if root.tag == f"{SHEET}workbook":
        hidden_sheets = bool(options.spreadsheet.include_hidden_sheets)
        return Content("spreadsheet", list(_workbook(archive, name, root, hidden_sheets)))
    if root.tag == f"{SLIDE}presentation":
        hidden_slides = bool(options.presentation.include_hidden_slides)
        return Content("document", list(_presentation(archive, name, root, hidden_slides)))
    header, footer = (_margin_text(archive, name, kind) for kind in ("header", "footer"))
    return Content("document", [replace(page, header=header, footer=footer) for page in flow_pages(_blocks(root))])


def _relations(archive: zipfile.ZipFile, source: str, kind: str = "") -> dict[str, str]:
    """Map a part's relationship ids to their target parts, optionally only those of one `kind`."""
    folder, name = posixpath.split(source)
    try:
        root = parse_part(archive, posixpath.join(folder, "_rels", f"{name}.rels"))
    except KeyError:
        return {}
    return {
        relation.get("Id", ""): posixpath.normpath(posixpath.join(folder, relation.get("Target", ""))).lstrip("/")
        for relation in root
        if relation.get("Type", "").endswith(kind)
    }


def _margin_text(archive: zipfile.ZipFile, document: str, kind: str) -> str | None:
    texts = (_word_text(parse_part(archive, name)) for name in _relations(archive, document, kind).values())
    return next(filter(None, texts), None)


def _blocks(parent: ElementTree.Element) -> Iterator[Block]:
    for element in parent:
        if element.tag == f"{WORD}p":
            yield from _paragraph(element)
        elif element.tag == f"{WORD}tbl":
            rows = [
                [" ".join(filter(None, map(_word_text, cell.iter(f"{WORD}p")))) for cell in row.iter(f"{WORD}tc")]
                for row in element.iter(f"{WORD}tr")
            ]
            yield from table_blocks(rows)
        else:
            yield from _blocks(element)


def _paragraph(paragraph: ElementTree.Element) -> Iterator[Block]:
    before = paragraph.find(f"{WORD}pPr/{WORD}pageBreakBefore")
    if before is not None and before.get(f"{WORD}val") not in ("0", "false"):
        yield PAGE_BREAK
    for index, piece in enumerate(_word_text(paragraph).split("\f")):
        if index:
            yield PAGE_BREAK
        if line := piece.strip():
            yield Block(line, _heading_marks(paragraph) + line)
    section = paragraph.find(f"{WORD}pPr/{WORD}sectPr")
    if section is not None and section.find(f"{WORD}type[@{WORD}val='continuous']") is None:
        yield PAGE_BREAK


def _word_text(parent: ElementTree.Element) -> str:
    """A page break becomes a form feed."""
    pieces = (
        "\f"
        if element.tag == f"{WORD}br" and element.get(f"{WORD}type") == "page"
        else element.text or ""
        if element.tag == f"{WORD}t"
        else RUN_CONTENT.get(element.tag, "")
        for element in parent.iter()
    )
    return "".join(pieces).strip(" \t\n")


def _heading_marks(paragraph: ElementTree.Element) -> str:
    style = paragraph.find(f"{WORD}pPr/{WORD}pStyle")
    match = re.fullmatch(r"Heading([1-6])", style.get(f"{WORD}val", "")) if style is not None else None
    return "#" * int(match[1]) + " " if match else ""


def _workbook(archive: zipfile.ZipFile, name: str, root: ElementTree.Element, include_hidden: bool) -> Iterator[Page]:
    relations = _relations(archive, name)
    strings: list[str] = []
    if "xl/sharedStrings.xml" in archive.namelist():
        strings = [_joined_text(item, SHEET) for item in parse_part(archive, "xl/sharedStrings.xml").iter(f"{SHEET}si")]
    number = 0
    for sheet in root.iter(f"{SHEET}sheet"):
        if sheet.get("state", "visible") != "visible" and not include_hidden:
            continue
        number += 1
        rows = list(_rows(parse_part(archive, relations[sheet.get(RELATION, "")]), strings))
        yield sheet_page(number, sheet.get("name", ""), rows)


def _rows(sheet: ElementTree.Element, strings: list[str]) -> Iterator[list[str]]:
    for row in sheet.iter(f"{SHEET}row"):
        cells: list[str] = []
        for cell in row.iter(f"{SHEET}c"):
            column = _column(cell.get("r", "")) or len(cells) + 1
            cells.extend([""] * (min(column, MAX_COLUMNS) - len(cells) - 1))
            cells.append(_cell_text(cell, strings))
        if any(cells):
            yield cells


def _column(reference: str) -> int:
    """``C7`` is in column 3; 0 where the reference is missing."""
    column = 0
    for letter in re.match(r"[A-Z]{0,3}", reference)[0]:  # type: ignore[index] # it matches the empty string too
        column = column * 26 + ord(letter) - ord("A") + 1
    return column


def _cell_text(cell: ElementTree.Element, strings: list[str]) -> str:
    if cell.get("t") == "inlineStr":
        return _joined_text(cell, SHEET)
    value = cell.findtext(f"{SHEET}v", "")
    if cell.get("t") == "s":
        return strings[int(value)] if value.isdigit() and int(value) < len(strings) else ""
    return value


def _presentation(
    archive: zipfile.ZipFile, name: str, root: ElementTree.Element, include_hidden: bool
) -> Iterator[Page]:
    relations = _relations(archive, name)
    number = 0
    for entry in root.iter(f"{SLIDE}sldId"):
        slide_name = relations[entry.get(RELATION, "")]
        slide = parse_part(archive, slide_name)
        if slide.get("show") == "0" and not include_hidden:
            continue
        number += 1
        lines = _slide_lines(slide)
        notes = [
            line
            for notes_name in _relations(archive, slide_name, "notesSlide").values()
            for line in _slide_lines(parse_part(archive, notes_name))
        ]
        yield Page(number, text="\n".join(lines), markdown="\n\n".join(lines), speaker_notes="\n".join(notes) or None)


def _slide_lines(slide: ElementTree.Element) -> list[str]:
    return [line for paragraph in slide.iter(f"{DRAWING}p") if (line := _joined_text(paragraph, DRAWING).strip())]


def _joined_text(element: ElementTree.Element, namespace: str) -> str:
    return "".join(piece.text or "" for piece in element.iter(f"{namespace}t"))
