"""PDFs with a compressed page that a test can damage, and the envelope of a signature."""

import zlib

from tests.support.samples.drawn_pages import LEASE, paragraph, pdf
from tests.support.samples.expensive_pdfs import stream

PROSE = paragraph(60, 200, LEASE)
PACKED = zlib.compress(PROSE)
BROKEN = PACKED[:2] + b"\xff" * 40
FLATE = b"/Filter/FlateDecode"
FORM = b"/Subtype/Form/BBox[0 0 600 800]"


def with_stream(data: bytes, entries: bytes = FORM + FLATE) -> bytes:
    """An intact page of prose, and a second page that draws this stream, which is object 3."""
    return pdf(PROSE, b"/S Do", resources=b"/XObject<</S 3 0 R>>", objects=[stream(entries, data)])


def signed(content: bytes, *cuts: int) -> bytes:
    """The envelope that a streaming signer writes, without its signature. A new piece starts at each cut."""
    envelope = bytes.fromhex("3080 06092a864886f70d010702 a080 3080 020101 3100 3080 06092a864886f70d010701 a080 2480")
    for start, end in zip([0, *cuts], [*cuts, len(content)], strict=True):
        envelope += b"\x04\x82" + (end - start).to_bytes(2) + content[start:end]
    return envelope + bytes.fromhex("0000 0000 0000 3100 0000 0000 0000")
