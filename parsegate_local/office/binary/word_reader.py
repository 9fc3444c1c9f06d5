"""Reads a Word 97-2003 file with its headers and footers, which anydoc leaves out."""

import io
import struct
from typing import Final

import olefile
from anydoc import Block, ConvertError, to_document

from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.binary.compound_file import compound_file
from parsegate_local.office.binary.prepare import prepare_old_format
from parsegate_local.office.binary.word_margins import shown_doc_margins
from parsegate_local.office.binary.word_text import table_name, with_body
from parsegate_local.office.markdown import render_page

_DOCUMENT: Final = "WordDocument"


def read_doc(data: bytes) -> ParsedPage:
    """Return one page: each distinct header, the body, each distinct footer, and the notes."""
    body = to_document(prepare_old_format(data, "doc"), "doc")
    try:
        headers, footers = _read_margins(data)
    except ConvertError, OSError, LookupError, ValueError, struct.error:
        note_caveat(Caveat.UNREAD_PART, "Any headers and footers were left out, because they could not be read.")
        headers, footers = [], []
    return render_page(1, [*headers, *body.blocks, *footers], body.notes)


def _read_margins(data: bytes) -> tuple[list[Block], list[Block]]:
    """Convert the headers, and then the footers, as the body of a document of their own."""
    with olefile.OleFileIO(io.BytesIO(data)) as ole:
        stream = ole.openstream(_DOCUMENT).read()
        name = table_name(stream)
        table = ole.openstream(name).read()
        streams = {"Data": ole.openstream("Data").read()} if ole.exists("Data") else {}
    margins = shown_doc_margins(stream, table)

    def convert(kind: str) -> list[Block]:
        pieces = [piece for margin in margins if margin.kind == kind for piece in margin.pieces]
        if not pieces:
            return []
        streams[_DOCUMENT], streams[name] = with_body(stream, table, pieces)
        return to_document(prepare_old_format(compound_file(streams), "doc"), "doc").blocks

    return convert("header"), convert("footer")
