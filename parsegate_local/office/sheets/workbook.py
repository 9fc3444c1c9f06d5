"""Read an Excel workbook, one page per visible sheet.

The cells are streamed here, and anydoc only formats their numbers. Its own reader drops filtered rows and formulas
without a result, and refuses sheets of more than about 600,000 cells.
"""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from anydoc import Document

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from parsegate_local.file_types.archives import xml_parser
from parsegate_local.office.escapes import unescape
from parsegate_local.office.graphics.warnings import note_graphic_on_sheet
from parsegate_local.office.markdown import plain_text, table_rows
from parsegate_local.office.number_formats import NumberFormats
from parsegate_local.office.package import Package, attribute, child, descendants, local_name
from parsegate_local.office.sheets.formats import LostFormats
from parsegate_local.office.sheets.links import SheetLinks
from parsegate_local.office.sheets.text_boxes import text_boxes
from parsegate_local.office.sheets.visibility import SheetVisibility, column_number
from parsegate_local.office.unread import note_controls, note_embedded_files, note_objects_in_xml, note_rich_value
from parsegate_local.writing import markdown_writer
from parsegate_local.writing.clean_text import clean, plain_table
from parsegate_local.writing.inline_marks import Marks, Script, marks_to_plain
from parsegate_local.writing.sheet_tables import split_sheet
from parsegate_local.writing.symbol_fonts import decode_symbols, is_symbol_font

MAX_CELLS: Final = 2_000_000
"""Per workbook. Empty cells count too, up to the last value of each row."""
MAX_CHARACTERS: Final = 32_000_000
"""Per workbook. Any number of cells can refer to one long text."""

_TRUE: Final = frozenset({"1", "true"})

_SCRIPTS: Final[dict[str, Script]] = {"superscript": "sup", "subscript": "sub"}
_RANGE: Final = re.compile(r"([A-Z]{1,3})([0-9]{1,7}):([A-Z]{1,3})([0-9]{1,7})")
_FORM_CONTROL: Final = re.compile(rb"""ObjectType=["'](?:Checkbox|Radio|Drop|List|Edit|Label)""")
"""These show a label or a value. The same part also has the buttons for macros, and the boxes of comments."""


class _Font(NamedTuple):
    """What a font does to a text. `symbols` is its name if it is a symbol font."""

    marks: Marks = Marks()
    symbols: str = ""

    def apply(self, text: str) -> str:
        """Return the text as it is shown, with its inline marks."""
        if self.symbols:
            text = decode_symbols(self.symbols, text)
        return self.marks.wrap(text)


_PLAIN: Final = _Font()

Cell = str | tuple[int, str]
"""Text, or a style and a number that is not formatted yet."""
_Runs = list[tuple[_Font | None, str]]
"""Rich text. A run without a font of its own has that of its cell."""


def visible_sheets(
    package: Package, main: str, *, include_hidden: bool = False, kind: str = "worksheet"
) -> list[tuple[str, str]]:
    """Return the name and part of each sheet of a kind that is shown."""
    links = {link.id: link for link in package.relationships(main)}
    sheets = descendants(package.read(main), "sheet")
    if not include_hidden:
        sheets = [sheet for sheet in sheets if sheet.get("state", "visible") == "visible"]
    named = [(sheet.get("name", ""), links[attribute(sheet, "id")]) for sheet in sheets]
    package.check_repeats([link.part for _, link in named])
    return [(name, link.part) for name, link in named if link.kind == kind]


def read_sheets(package: Package, main: str, sheets: dict[int, tuple[str, str]]) -> list[ParsedPage]:
    """Read sheets from `visible_sheets`, given by page number."""
    links = SheetLinks()
    all_rows = read_rows(package, main, [part for _, part in sheets.values()], links)
    pages = []
    for (number, (name, part)), rows in zip(sheets.items(), all_rows, strict=True):
        note_objects_in_xml(package.parts[part])
        note_embedded_files(package.related(part, "oleObject", "package"))
        if _has_controls(package, part):
            note_controls()
        links.add_sheet(package, part)
        pages.append(sheet_page(number, name, rows, text_boxes(package, part)))
    links.note_missing(pages)
    if visible_sheets(package, main, kind="chartsheet"):
        note_graphic_on_sheet()
    return pages


def _has_controls(package: Package, sheet: str) -> bool:
    if package.related(sheet, "control"):  # ActiveX
        return True
    return any(_FORM_CONTROL.search(package.parts[name]) for name in package.related(sheet, "vmlDrawing"))


def read_rows(
    package: Package, main: str, parts: Iterable[str], links: SheetLinks | None = None
) -> Iterator[list[list[str]]]:
    """Yield the rows of each worksheet part: every cell as Excel shows it, with its inline marks.

    One empty row stands for any number of them. The links that formulas make are added to `links`.
    """
    workbook = package.read(main)
    styles = next(map(package.read, package.related(main, "styles")), Element("styleSheet"))
    formats = NumberFormats.of_styles(styles, date1904=_is_set(workbook, "workbookPr", "date1904"))
    fonts = _cell_fonts(styles)
    visibility = SheetVisibility(package, main, styles)
    is_stale = _is_set(workbook, "calcPr", "fullCalcOnLoad")
    reader = _CellReader(fonts, formats, visibility, LostFormats(styles), links or SheetLinks(), is_stale=is_stale)
    for part in package.related(main, "sharedStrings"):
        reader.read(package.parts[part])
    for part in parts:
        visibility.open_sheet(part)
        rows = reader.read(package.parts[part])
        shown = formats.apply({cell for row in rows for cell in row if isinstance(cell, tuple)})
        shown = {cell: fonts.get(cell[0], _PLAIN).marks.wrap(text) for cell, text in shown.items()}
        yield [[cell if isinstance(cell, str) else shown[cell] for cell in row] for row in rows]


def sheets_in(document: Document) -> Iterator[tuple[str, list[list[str]]]]:
    """Yield the name and rows of each sheet with content, from a workbook that anydoc converted whole."""
    name = ""
    for block in document.blocks:
        if table := block.table:
            yield name, table_rows(table)
        else:
            name = plain_text([block])


def sheet_page(number: int, name: str, rows: list[list[str]], boxes: Sequence[str] = ()) -> ParsedPage:
    """Render a sheet as its name, its tables with their titles, and the paragraphs of its text boxes.

    Empty rows and leading columns are left out.
    """
    filled = [row for row in rows if any(row)]
    if not filled and not boxes:
        return ParsedPage(number)
    name = clean(name)
    blocks = [markdown_writer.heading(name, 2)]
    for part in split_sheet(rows):
        if isinstance(part, str):
            blocks.append(markdown_writer.paragraph(part))
        else:
            blocks.append(markdown_writer.table(_trimmed(list(part))))
    blocks += map(markdown_writer.paragraph, boxes)
    cells = [plain_table(_trimmed(filled))] if filled else []
    text = marks_to_plain("\n".join([*cells, *boxes]))
    return ParsedPage(number, "\n\n".join(filter(None, blocks)), f"{name}\n{text}" if name else text)


def _trimmed(rows: list[list[str]]) -> list[list[str]]:
    margin = min(next(index for index, cell in enumerate(row) if cell) for row in rows if row)
    return [row[margin:] for row in rows]


def too_many_cells_error() -> DocumentRefused:
    """Return the error for a workbook with more than `MAX_CELLS`."""
    return DocumentRefused(
        f"The workbook exceeds the local parser's limit of {MAX_CELLS:,} cells. Split it into smaller files.",
        reason="DOCUMENT_TOO_LARGE",
    )


def _cell_fonts(styles: Element) -> dict[int, _Font]:
    """Return the font of each cell style."""
    fonts, cell_styles = child(styles, "fonts"), child(styles, "cellXfs")
    if fonts is None or cell_styles is None:
        return {}
    by_id: dict[str, _Font] = {}
    for index, properties in enumerate(descendants(fonts, "font")):
        font = _PLAIN
        for element in properties:
            font = _with_property(font, local_name(element), element.attrib)
        by_id[str(index)] = font
    font_ids = (style.get("fontId", "0") for style in descendants(cell_styles, "xf"))
    return {index: by_id.get(font_id, _PLAIN) for index, font_id in enumerate(font_ids)}


def _with_property(font: _Font, name: str, attributes: dict[str, str]) -> _Font:
    if name == "strike":
        return font._replace(marks=Marks(font.marks.script, attributes.get("val", "1") in _TRUE))
    if name == "vertAlign":
        return font._replace(marks=Marks(_SCRIPTS.get(attributes.get("val", ""), ""), font.marks.is_struck))
    if name in {"name", "rFont"} and is_symbol_font(attributes.get("val", "")):
        return font._replace(symbols=attributes["val"])
    return font


class _CellReader:
    """Reads the shared strings first, and then any number of sheets."""

    def __init__(
        self,
        fonts: dict[int, _Font],
        formats: NumberFormats,
        visibility: SheetVisibility,
        lost_formats: LostFormats,
        links: SheetLinks,
        *,
        is_stale: bool,
    ) -> None:
        self._fonts = fonts
        self._formats = formats
        self._visibility = visibility
        self._lost_formats = lost_formats
        self._links = links
        self._is_stale = is_stale
        self._cells_left = MAX_CELLS
        self._merged_left = MAX_CELLS
        self._characters_left = MAX_CHARACTERS
        self._strings: list[str | _Runs] = []
        self._runs: _Runs = []
        self._run_font: _Font | None = None
        self._row_numbers: list[int] = []
        self._rows: list[list[Cell]] = []
        self._column = 0
        self._attributes: dict[str, str] = {}
        self._value: list[str] = []
        self._formula: list[str] = []
        self._target: list[str] | None = None
        self._is_phonetic = False

    def read(self, xml: bytes) -> list[list[Cell]]:
        self._rows, self._row_numbers = [[]], [0]
        parser = xml_parser()
        parser.StartElementHandler, parser.EndElementHandler = self._start, self._end
        parser.CharacterDataHandler = self._text
        parser.Parse(xml, True)
        return self._rows

    def _start(self, tag: str, attributes: dict[str, str]) -> None:
        match name := tag.rpartition(":")[2]:
            case "c" | "si":
                self._attributes, self._value, self._formula = attributes, [], []
                self._runs = []
            case "v" | "t" if not self._is_phonetic:
                self._target = self._value
            case "f":
                self._target = self._formula
            case "rPh":
                self._is_phonetic = True
            case "row":
                self._start_row(attributes.get("r", ""))
            case "rPr" | "rFont" | "strike" | "vertAlign":
                self._run_font = _with_property(self._run_font or _PLAIN, name, attributes)
            case "r":
                self._run_font = None
            case "cfRule":
                self._lost_formats.check_rule(attributes.get("dxfId", ""))
            case "mergeCell":
                self._clear_covered(attributes.get("ref", ""))

    def _start_row(self, reference: str) -> None:
        number = int(reference) if reference.isdecimal() else self._row_numbers[-1] + 1
        self._column = 0
        if self._rows[-1] and number > self._row_numbers[-1] + 1:
            self._rows.append([])
            self._row_numbers.append(number - 1)
        if self._rows[-1] or len(self._rows) == 1 or self._rows[-2]:
            self._rows.append([])
            self._row_numbers.append(number)
        else:
            self._row_numbers[-1] = number

    def _clear_covered(self, reference: str) -> None:
        """Remove the values under a merged cell, which Excel does not show."""
        if not (corners := _RANGE.fullmatch(reference)):
            return
        left, right = column_number(corners[1]), column_number(corners[3])
        top, bottom = int(corners[2]), int(corners[4])
        for index in range(bisect_left(self._row_numbers, top), bisect_right(self._row_numbers, bottom)):
            row = self._rows[index]
            first = left if self._row_numbers[index] == top else left - 1
            covered = len(row[first:right])
            self._merged_left -= max(covered, 1)
            if self._merged_left < 0:
                raise too_many_cells_error()
            row[first:right] = [""] * covered

    def _text(self, text: str) -> None:
        if self._target is not None:
            self._target.append(text)

    def _end(self, tag: str) -> None:
        self._target = None
        match tag.rpartition(":")[2]:
            case "c":
                letters = self._attributes.get("r", "").rstrip("0123456789")
                self._column = column_number(letters) if letters else self._column + 1
                if (cell := self._cell()) and self._is_shown():
                    self._note_losses(cell)
                    self._place(cell)
            case "si":
                self._strings.append(self._string())
            case "r":
                self._runs.append((self._run_font, "".join(self._value)))
                self._value = []
            case "rPh":
                self._is_phonetic = False

    def _string(self) -> str | _Runs:
        text = "".join(self._value)
        return [(None, text), *self._runs] if self._runs else unescape(text).strip()

    def _marked(self, string: str | _Runs) -> str:
        style = int(self._attributes.get("s", 0))
        font = self._fonts.get(style, _PLAIN)
        if self._attributes.get("t") == "e" and isinstance(string, str):  # no format applies to an error
            return font.apply(string)
        if isinstance(string, str):
            return font.apply(self._formats.with_words(style, string))
        marked = "".join((own or font).apply(unescape(text)) for own, text in string).strip()
        return self._formats.with_words(style, marked)

    def _cell(self) -> Cell:
        value, kind = "".join(self._value), self._attributes.get("t", "n")
        # Programs that cannot calculate store no result, or store 0 and ask Excel to recalculate.
        if self._formula and ((not value and kind != "str") or (value == "0" and self._is_stale)):
            return "=" + clean("".join(self._formula))
        if not value.strip() and not self._runs:
            return ""
        match kind:
            case "n":
                return int(self._attributes.get("s", 0)), value
            case "s":
                return self._marked(self._strings[int(value)])
            case "b":
                return "TRUE" if value in _TRUE else "FALSE"
            case "d":
                return value.removesuffix("Z").replace("T", " ").removesuffix(" 00:00:00").strip()
        return self._marked(self._string())

    def _note_losses(self, cell: Cell) -> None:
        """Note what Excel shows for the current cell beyond its value."""
        value = cell if isinstance(cell, str) else cell[1]
        if isinstance(cell, tuple):
            self._lost_formats.check_number(self._attributes.get("s", "0"), value)
        if "vm" in self._attributes and "#VALUE!" in value:  # newer errors, such as #SPILL!, have metadata too
            note_rich_value()
        is_formula_shown = value.startswith("=")
        if self._formula and not is_formula_shown:
            self._links.add_formula("".join(self._formula), value)

    def _is_shown(self) -> bool:
        if not self._visibility.may_hide:
            return True
        string = self._strings[int("".join(self._value))] if self._attributes.get("t") == "s" else self._string()
        has_own_font = not isinstance(string, str) and any(font is not None for font, _ in string)
        style = None if has_own_font else int(self._attributes.get("s", 0))
        return self._visibility.shows(self._row_numbers[-1], self._column, style)

    def _place(self, cell: Cell) -> None:
        row = self._rows[-1]
        added = max(0, self._column - len(row))
        self._cells_left -= added
        if self._cells_left < 0:
            raise too_many_cells_error()
        self._characters_left -= len(cell)
        if self._characters_left < 0:
            raise DocumentRefused(
                f"The workbook exceeds the local parser's limit of {MAX_CHARACTERS:,} characters. Split it.",
                reason="DOCUMENT_TOO_LARGE",
            )
        row += [""] * added
        row[self._column - 1] = cell


def _is_set(workbook: Element, element: str, name: str) -> bool:
    properties = child(workbook, element)
    return properties is not None and properties.get(name) in _TRUE
