"""Compare the printed shape of a glyph with the shapes of known characters.

The known shapes are those of the standard fonts that PDFium carries, so no data or OCR program is needed.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import cache, lru_cache
from typing import Final

import pypdfium2 as pdfium
from PIL import Image, ImageChops

from parsegate_local.pdf.ink.picture import above, levels

LIGATURES: Final = ("fi", "fl", "ff", "ffi", "ffl")
LATIN: Final = frozenset(bytes(range(0x21, 0x100)).decode("cp1252", "ignore")) - set("\x7f\xa0\xad")
_SIDE: Final = 16
_MIN_SIDE_EM: Final = 0.3
"""A narrower shape is not stretched to the whole square, where every stroke and dot would look alike."""
_ALL: Final = (1 << _SIDE * _SIDE) - 1
_FIRST_COLUMN: Final = sum(1 << row * _SIDE for row in range(_SIDE))
_LAST_COLUMN: Final = _FIRST_COLUMN << _SIDE - 1
_CENTRE: Final = 1 << (_SIDE + 1) * _SIDE // 2
_FREE_SHIFT_EM: Final = 0.15
_FREE_STRETCH: Final = 1.35
_MAX_CACHED_INKS: Final = 2048
_MAX_CACHED_PIXELS: Final = 2048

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
_DINGBATS: Final = dict(zip("✓✔✗✘❏❑●■◆★➢", b"3478oqlnuH\xe2", strict=True))
_EM_PX: Final = 32
_CELL_PX: Final = 48
_BASELINE_PX: Final = 36
_ONE_PAGE: Final = (
    b"%%PDF-1.7\n1 0 obj<</Type/Catalog/Pages 2 0 R>>endobj\n2 0 obj<</Type/Pages/Count 1/Kids[3 0 R]>>endobj\n"
    b"3 0 obj<</Type/Page/Parent 2 0 R/MediaBox[0 0 %d %d]/Contents 4 0 R/Resources<</Font<<%b>>>>>>endobj\n"
    b"4 0 obj<</Length %d>>stream\n%b\nendstream endobj\ntrailer<</Size 5/Root 1 0 R>>\n"
)


@dataclass(frozen=True, slots=True)
class Shape:
    """A glyph's ink on a small square of bits, and where it stands.

    Args:
        near, around: the bits within one step, and within two steps, of the ink.
        top, bottom: above the baseline, in ems.
        aspect: width by height.
    """

    ink: int
    near: int
    around: int
    count: int
    top: float
    bottom: float
    aspect: float

    @property
    def is_solid(self) -> bool:
        """Whether it is one thick spot without a hole, like a disc, a square or a triangle."""
        inner = ~_spread(_spread(~self.ink & _ALL)) & self.ink
        return inner.bit_count() > 0.25 * self.count and bool(inner & _CENTRE)

    def unlikeness(self, other: Shape) -> float:
        """Return how much of each one's ink the other lacks, whatever their sizes and places."""
        missing = (self.ink & ~other.near).bit_count() + 2 * (self.ink & ~other.around).bit_count()
        extra = (other.ink & ~self.near).bit_count() + 2 * (other.ink & ~self.around).bit_count()
        return missing / self.count + extra / other.count

    def distance(self, other: Shape) -> float:
        """Return 0 for the same shape in the same place. A letter in another typeface is mostly below 0.3."""
        shift = max(abs(self.top - other.top), abs(self.bottom - other.bottom))
        stretch = max(self.aspect / other.aspect, other.aspect / self.aspect)
        return self.unlikeness(other) + 2 * max(shift - _FREE_SHIFT_EM, 0) + max(stretch - _FREE_STRETCH, 0) / 2


def shape_of(ink: Image.Image, *, em_px: float, baseline_px: float) -> Shape | None:
    """Return the shape of the light pixels in a grey picture, or None if it has none."""
    measure = _measure_cached if ink.width * ink.height <= _MAX_CACHED_PIXELS else _measure
    unplaced = measure(ink.size, ink.tobytes(), round(_MIN_SIDE_EM * em_px))
    if unplaced is None:
        return None
    return Shape(
        ink=unplaced.ink,
        near=unplaced.near,
        around=unplaced.around,
        count=unplaced.count,
        top=(baseline_px - unplaced.top) / em_px,
        bottom=(baseline_px - unplaced.bottom) / em_px,
        aspect=unplaced.aspect,
    )


def _measure(size: tuple[int, int], pixels: bytes, min_side_px: int) -> Shape | None:
    """Return a shape whose `top` and `bottom` are rows of the grey picture."""
    ink = Image.frombytes("L", size, pixels)
    strongest = levels(ink)[1]
    found = above(ink, max(strongest // 3, 1)).getbbox()
    if found is None:
        return None
    left, top, right, bottom = found
    width = max(right - left, min_side_px)
    height = max(bottom - top, min_side_px)
    padded = Image.new("L", (width, height))
    padded.paste(ink.crop(found), ((width - right + left) // 2, (height - bottom + top) // 2))
    square = padded.resize((_SIDE, _SIDE), Image.Resampling.BILINEAR)
    level = max(levels(square)[1] * 2 // 5, 1)
    bits = int(square.tobytes().translate(b"0" * level + b"1" * (256 - level)), 2)
    if not bits:
        return None
    near = _spread(bits)
    return Shape(
        ink=bits,
        near=near,
        around=_spread(near),
        count=bits.bit_count(),
        top=top,
        bottom=bottom,
        aspect=width / height,
    )


_measure_cached: Final = lru_cache(maxsize=_MAX_CACHED_INKS)(_measure)
"""Documents in the same font print the same pixels. The key is the pixels, so no document vouches for another."""


def _spread(bits: int) -> int:
    bits |= (bits & ~_LAST_COLUMN) << 1 | (bits & ~_FIRST_COLUMN) >> 1
    return (bits | bits << _SIDE | bits >> _SIDE) & _ALL


@cache
def shapes_of(text: str) -> list[Shape]:
    """Return the shapes of a character or ligature in the standard fonts. Empty if they lack it."""
    if text in LATIN or text in LIGATURES:
        code = text.encode("cp1252")
        return list(_draw([(font, code) for font in _TEXT_FONTS]))
    if text in _SYMBOLS:
        return list(_draw([("Symbol", bytes([_SYMBOLS[text]]))]))
    if text in _DINGBATS:
        return list(_draw([("ZapfDingbats", bytes([_DINGBATS[text]]))]))
    return []


@cache
def known_shapes() -> list[Shape]:
    """Return the shapes of every character in the standard fonts."""
    return [shape for text in (*LATIN, *LIGATURES, *_SYMBOLS, *_DINGBATS) for shape in shapes_of(text)]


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
