"""Read an RTF document with its headers and footers."""

from anydoc import Block, ConvertError, Document, to_document

from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.markdown import plain_text, render_page
from parsegate_local.office.numerals import use_stored_rtf_numbers
from parsegate_local.office.pictures import with_picture_warning
from parsegate_local.office.rtf.document import mark_rtf
from parsegate_local.office.rtf.envelope import rtf_document
from parsegate_local.office.rtf.margins import margin_documents
from parsegate_local.office.rtf.pictures import has_large_picture
from parsegate_local.office.word.ruby import restore_rtf_ruby


def read_rtf(data: bytes) -> ParsedPage:
    """Return one page: each distinct header, the body, each distinct footer, and the notes."""
    data = rtf_document(data)
    body = _convert(data)
    blocks = [*_margin_blocks(data, b"header"), *body.blocks, *_margin_blocks(data, b"footer")]
    return with_picture_warning(render_page(1, blocks, body.notes), has_large_picture=has_large_picture(data))


def _convert(data: bytes) -> Document:
    return to_document(mark_rtf(use_stored_rtf_numbers(restore_rtf_ruby(data))), "rtf")


def _margin_blocks(data: bytes, kind: bytes) -> list[Block]:
    by_text: dict[str, list[Block]] = {}
    for margin in margin_documents(data, kind):
        try:
            blocks = _convert(margin).blocks
        except ConvertError:
            note_caveat(Caveat.UNREAD_PART, "A header or footer was left out, because it is damaged.")
        else:
            by_text.setdefault(plain_text(blocks), blocks)
    return [block for blocks in by_text.values() for block in blocks]
