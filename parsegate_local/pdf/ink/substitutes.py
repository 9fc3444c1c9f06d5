"""Keep earlier documents from changing how PDFium measures a font that is not embedded.

PDFium replaces an unknown font with one of two variable fonts, which the whole process shares. It sets their weight and
width for each glyph that it draws, but measures a glyph with whatever setting was left.
"""

from contextlib import closing
from typing import Final

import pypdfium2 as pdfium

_FONT: Final = (
    b"<</Subtype/Type1/BaseFont/Unknown/FirstChar 110/LastChar 110/Widths[%d]"
    b"/FontDescriptor<</Flags %d/StemV 80/ItalicAngle 0/Ascent 700/Descent -200/CapHeight 700>>>>"
)
_SANS_SERIF: Final = _FONT % (556, 32)
_SERIF: Final = _FONT % (500, 34)
"""Each has an "n" of regular weight, as wide as that of Helvetica or Times."""
_DRAWING: Final = b"BT /A 4 Tf (n) Tj /B 4 Tf (n) Tj ET"
_DOCUMENT: Final = b"""%%PDF-1.4
1 0 obj <</Type/Catalog/Pages 2 0 R>> endobj
2 0 obj <</Type/Pages/Count 1/Kids[3 0 R]>> endobj
3 0 obj <</Type/Page/Parent 2 0 R/MediaBox[0 0 8 8]/Resources<</Font<</A%b/B%b>>>>/Contents 4 0 R>> endobj
4 0 obj <</Length %d>> stream
%b
endstream endobj
trailer <</Root 1 0 R>>
""" % (_SANS_SERIF, _SERIF, len(_DRAWING), _DRAWING)


def reset_substitute_fonts() -> None:
    """Set both fonts to a regular weight and width, by drawing a letter in each. Hold `PDFIUM_LOCK`."""
    with closing(pdfium.PdfDocument(_DOCUMENT)) as document, closing(document[0]) as page:
        page.render(grayscale=True).close()
