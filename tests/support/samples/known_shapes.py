"""Draw the characters of the standard fonts that PDFium carries, for `parsegate_local/pdf/ink/known_shapes.tsv`.

After changing how shapes are measured, write that file again: ``python -m tests.support.samples.known_shapes``.
"""

from collections.abc import Iterator
from contextlib import closing
from typing import Final

import pypdfium2 as pdfium
from PIL import ImageChops

from parsegate_local.pdf.ink.shapes import KNOWN_SHAPES_FILE, LATIN, LIGATURES, T_LIGATURES, Shape, shape_of, symbol_key
from parsegate_local.pdf.ink.symbols import SIGNS

_TEXT_FONTS: Final = (
    "Times-Roman",
    "Times-Bold",
    "Times-Italic",
    "Times-BoldItalic",
    "Helvetica",
    "Helvetica-Bold",
    "Helvetica-Oblique",
    "Courier",
    "Courier-Oblique",
)
_SYMBOLS: Final = dict(
    zip("αβγδεφηκλμπθρστωχψΔΩΣΠ−≤≥≠≈∞→←√", b"abgdefhklmpqrstwcyDWSP-\xa3\xb3\xb9\xbb\xa5\xae\xac\xd6", strict=True)
)
_SYMBOLS.update({symbol_key(private): ord(private) & 0xFF for private in SIGNS})
_DINGBATS: Final = dict(zip("✓✔✗✘❏❑●■◆★➢", b"3478oqlnuH\xe2", strict=True))
_EM_PX: Final = 32
_CELL_PX: Final = 48
_BASELINE_PX: Final = 36
_ONE_PAGE: Final = (
    b"%%PDF-1.7\n1 0 obj<</Type/Catalog/Pages 2 0 R>>endobj\n2 0 obj<</Type/Pages/Count 1/Kids[3 0 R]>>endobj\n"
    b"3 0 obj<</Type/Page/Parent 2 0 R/MediaBox[0 0 %d %d]/Contents 4 0 R/Resources<</Font<<%b>>>>>>endobj\n"
    b"4 0 obj<</Length %d>>stream\n%b\nendstream endobj\ntrailer<</Size 5/Root 1 0 R>>\n"
)


def draw_shapes(text: str) -> list[Shape]:
    """Return the shapes of a character or ligature in the standard fonts."""
    if text in _SYMBOLS:
        return list(_draw([("Symbol", bytes([_SYMBOLS[text]]))]))
    if text in _DINGBATS:
        return list(_draw([("ZapfDingbats", bytes([_DINGBATS[text]]))]))
    return list(_draw([(font, text.encode("cp1252")) for font in _TEXT_FONTS]))


def _draw(samples: list[tuple[str, bytes]]) -> Iterator[Shape]:
    """Draw each font's text in a cell of its own. Letters are set tightly, so that those of a ligature touch."""
    height = _CELL_PX * len(samples)
    fonts = b""
    drawing = b"BT -1 Tc 8 %d Td" % (height - _BASELINE_PX)
    for index, (font, code) in enumerate(samples):
        encoding = b"/Encoding/WinAnsiEncoding" if font in _TEXT_FONTS else b""
        fonts += b"/F%d<</Type/Font/Subtype/Type1/BaseFont/%b%b>>" % (index, font.encode(), encoding)
        drawing += b" /F%d %d Tf <%b> Tj 0 -%d Td" % (index, _EM_PX, code.hex().encode(), _CELL_PX)
    content = _ONE_PAGE % (2 * _CELL_PX, height, fonts, len(drawing), drawing)
    with (
        closing(pdfium.PdfDocument(content)) as document,
        closing(document[0]) as page,
        closing(page.render(grayscale=True)) as bitmap,
    ):
        ink = ImageChops.invert(bitmap.to_pil())
    for top in range(0, height, _CELL_PX):
        if shape := shape_of(ink.crop((0, top, ink.width, top + _CELL_PX)), em_px=_EM_PX, baseline_px=_BASELINE_PX):
            yield shape


if __name__ == "__main__":
    with KNOWN_SHAPES_FILE.open("w", encoding="utf-8") as file:
        for known in (*sorted(LATIN), *LIGATURES, *T_LIGATURES, *_SYMBOLS, *_DINGBATS):
            shapes = (f"{shape.ink:x} {shape.top} {shape.bottom} {shape.aspect:.4f}" for shape in draw_shapes(known))
            print(known, *shapes, sep="\t", file=file)
