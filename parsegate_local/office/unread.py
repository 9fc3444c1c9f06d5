"""The warnings for content that the Office readers find, but cannot read."""

import re
from collections.abc import Iterable
from typing import Final

import olefile

from parsegate_local.caveats import Caveat, note_caveat

_ADVICE: Final = "Convert the file to PDF, or send it to the provider."
_EQUATION_PROGRAM: Final = re.compile(r"Equation\b|MathType|\w+\.MathDocument", re.I)
_DOCUMENT_PROGRAM: Final = re.compile(r"Excel\.Sheet|Word\.Document|\w+\.(?:Calc|Writer)Document", re.I)
_DOCUMENT_SUFFIX: Final = re.compile(r"\.(?:xls|doc)[xmb]?$", re.I)
_PRIVATE_CHARACTER: Final = re.compile("[\ue000-\uf8ff]")
_PROGRAM_ATTRIBUTE: Final = re.compile(rb"""rogI[Dd]=["']([^"'<>]*)""")
"""Word writes ``ProgID``, and the others write ``progId``. A pattern with a fixed start is much faster."""
_PROGRAM_NAME: Final = re.compile(rb"\0([A-Za-z]{4,12}\.[\w.]{1,26})")
"""In binary data, a name follows its length."""


def note_equation() -> None:
    """Note that an equation is missing from the result."""
    note_caveat(Caveat.UNREAD_EQUATION, f"Equations that are stored as objects or fields were left out. {_ADVICE}")


def note_embedded_document() -> None:
    """Note that a worksheet or document within the file is missing from the result."""
    note_caveat(Caveat.UNREAD_OBJECT, f"An embedded worksheet or document was left out. {_ADVICE}")


def note_object(program: str) -> None:
    """Note an embedded object by the name of its program, such as ``Equation.3``. Clip art and charts are pictures."""
    if _EQUATION_PROGRAM.match(program):
        note_equation()
    elif _DOCUMENT_PROGRAM.match(program):
        note_embedded_document()


def note_objects_in_xml(part: bytes) -> None:
    """Note the embedded objects in a part of a DOCX, XLSX or PPTX file."""
    for program in _PROGRAM_ATTRIBUTE.findall(part):
        note_object(program.decode("latin-1"))


def note_embedded_files(names: Iterable[str]) -> None:
    """Note embedded documents by the names of their parts. Excel names their programs in its user's language."""
    if any(map(_DOCUMENT_SUFFIX.search, names)):
        note_embedded_document()


def note_binary_object(description: bytes) -> None:
    """Note an embedded object by a record or stream that names its program."""
    for program in _PROGRAM_NAME.findall(description):
        note_object(program.decode("latin-1"))


def note_stored_objects(ole: olefile.OleFileIO, storage_prefix: str) -> None:
    """Note the embedded objects in those storages of a compound file whose names have this prefix."""
    for path in ole.listdir():
        if path[0].startswith(storage_prefix) and path[-1] == "\x01CompObj":
            note_binary_object(ole.openstream(path).read())


def note_text_box(better_format: str) -> None:
    """Note that the text of a text box is missing from the result, and name a format in which it is read."""
    note_caveat(Caveat.UNREAD_TEXT_BOX, f"The text in text boxes and shapes was left out. {_save_as(better_format)}")


def note_word_art() -> None:
    """Note that the words of WordArt are missing from the result."""
    note_caveat(Caveat.UNREAD_TEXT_BOX, f"The text of WordArt was left out. {_ADVICE}")


def note_controls() -> None:
    """Note that the labels and values of controls are missing from the result."""
    note_caveat(Caveat.UNREAD_CONTROL, f"Controls, such as check boxes, were left out with their labels. {_ADVICE}")


def note_computed_field() -> None:
    """Note that the text of a field without a stored result is missing from the result."""
    note_caveat(Caveat.UNREAD_FIELD, f"Fields that Word computes, such as automatic numbers, were left out. {_ADVICE}")


def note_rich_value() -> None:
    """Note that a cell has the error that Excel stores for programs that cannot read its content."""
    note_caveat(
        Caveat.UNREAD_CELL,
        "Cells with a picture or a linked data type, such as a stock or a place, read #VALUE!. "
        "Convert the file to PDF in Excel.",
    )


def note_private_characters(text: str) -> None:
    """Note a caveat if a result has characters that mean something only in their font."""
    if _PRIVATE_CHARACTER.search(text):
        note_caveat(Caveat.SYMBOL_FONT, "Some signs may be unreadable, because they exist only in the file's font.")


def note_filtered_rows() -> None:
    """Note that rows of a sheet with a filter are missing from the result."""
    note_caveat(Caveat.FILTERED_ROWS, f"The hidden rows of a sheet with a filter were left out. {_save_as('XLSX')}")


def note_misread_signs(font: str, better_format: str) -> None:
    """Note that text in a symbol font was not decoded, and name a format in which it is."""
    note_caveat(
        Caveat.SYMBOL_FONT,
        f"Signs in {_describe(font)} are missing, or appear as other characters. {_save_as(better_format)}",
    )


def note_missing_sign(font: str) -> None:
    """Note that an inserted symbol is missing from the result, because its sign is not known."""
    note_caveat(Caveat.SYMBOL_FONT, f"Some signs in {_describe(font)} were left out.")


def _describe(font: str) -> str:
    if font and font.isprintable():
        return f"the font {font[:40]}"
    return "a symbol font"


def _save_as(better_format: str) -> str:
    return f"Save the file as {better_format}, or send it to the provider."
