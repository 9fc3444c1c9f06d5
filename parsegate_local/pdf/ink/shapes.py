"""Compare the printed shape of a glyph with the shapes of known characters.

The known shapes are those of the standard fonts that PDFium carries, measured once and stored beside this file.
"""

from dataclasses import dataclass
from functools import cache, lru_cache
from pathlib import Path
from typing import Final

from PIL import Image

from parsegate_local.pdf.ink.picture import above, levels

KNOWN_SHAPES_FILE: Final = Path(__file__).with_name("known_shapes.tsv")
"""A line for each character, with a field for each font: the ink in hexadecimal, the top, the bottom and the aspect."""
LIGATURES: Final = ("fi", "fl", "ff", "ffi", "ffl")
T_LIGATURES: Final = ("tt", "ti", "tti", "ft", "tf")
"""Calibri has these too. Unicode has no characters for them, so macOS gives each the code of some letter or sign."""
LATIN: Final = frozenset(bytes(range(0x21, 0x100)).decode("cp1252", "ignore")) - set("\x7f\xa0\xad")
_SYMBOL: Final = "Symbol "
_SIDE: Final = 16
"""In bits. Enough to tell letters apart, and too few to tell typefaces apart."""
_MIN_SIDE_EM: Final = 0.3
"""A narrower shape is not stretched to the whole square, where every stroke and dot would look alike."""
_ALL: Final = (1 << _SIDE * _SIDE) - 1
_FIRST_COLUMN: Final = sum(1 << row * _SIDE for row in range(_SIDE))
_LAST_COLUMN: Final = _FIRST_COLUMN << _SIDE - 1
_CENTRE: Final = 1 << (_SIDE + 1) * _SIDE // 2
_FREE_SHIFT_EM: Final = 0.15
"""Typefaces differ this much in the heights of their letters."""
_FREE_STRETCH: Final = 1.35
"""Typefaces differ by this factor in the proportions of their letters."""
_MIN_INNER_SHARE: Final = 0.25
"""Of a shape's ink. So much of a spot lies two bits from its edge, and less of a bold letter."""
_EDGE_SHARE: Final = 1 / 3
"""Of the strongest ink. Fainter pixels are the blur around a glyph, and do not widen its box."""
_INK_SHARE: Final = 0.4
"""Of the strongest ink. It is below half, so that a hairline survives the scaling."""
_MAX_CACHED_INKS: Final = 2048
_MAX_CACHED_PIXELS: Final = 2048
"""Together these bound the cache at about 4 MB."""


@dataclass(slots=True)
class Shape:
    """A glyph's ink on a small square of bits, and where it stands.

    Args:
        clear, far: the bits more than one step, and more than two steps, from the ink.
        top, bottom: above the baseline, in ems.
        aspect: width by height.
    """

    ink: int
    clear: int
    far: int
    count: int
    top: float
    bottom: float
    aspect: float

    @property
    def is_solid(self) -> bool:
        """Whether it is one thick spot without a hole, like a disc, a square or a triangle."""
        inner = ~_spread(_spread(~self.ink & _ALL)) & self.ink
        return inner.bit_count() > _MIN_INNER_SHARE * self.count and bool(inner & _CENTRE)

    def unlikeness(self, other: Shape) -> float:
        """Return how much of each one's ink the other lacks, whatever their sizes and places."""
        missing = (self.ink & other.clear).bit_count() + 2 * (self.ink & other.far).bit_count()
        extra = (other.ink & self.clear).bit_count() + 2 * (other.ink & self.far).bit_count()
        return missing / self.count + extra / other.count

    def distance(self, other: Shape) -> float:
        """Return 0 for the same shape in the same place. A letter in another typeface is mostly below 0.3."""
        distance = self.unlikeness(other)
        shift_em = max(abs(self.top - other.top), abs(self.bottom - other.bottom))
        if shift_em > _FREE_SHIFT_EM:
            distance += 2 * (shift_em - _FREE_SHIFT_EM)
        stretch = max(self.aspect / other.aspect, other.aspect / self.aspect)
        if stretch > _FREE_STRETCH:
            distance += (stretch - _FREE_STRETCH) / 2
        return distance


def shape_of(ink: Image.Image, *, em_px: float, baseline_px: float) -> Shape | None:
    """Return the shape of the light pixels in a grey picture, or None if it has none."""
    measure = _measure_cached if ink.width * ink.height <= _MAX_CACHED_PIXELS else _measure
    unplaced = measure(ink.size, ink.tobytes(), round(_MIN_SIDE_EM * em_px))
    if unplaced is None:
        return None
    return Shape(
        ink=unplaced.ink,
        clear=unplaced.clear,
        far=unplaced.far,
        count=unplaced.count,
        top=(baseline_px - unplaced.top) / em_px,
        bottom=(baseline_px - unplaced.bottom) / em_px,
        aspect=unplaced.aspect,
    )


def _measure(size: tuple[int, int], pixels: bytes, min_side_px: int) -> Shape | None:
    """Return a shape whose `top` and `bottom` are rows of the grey picture."""
    ink = Image.frombytes("L", size, pixels)
    strongest = levels(ink)[1]
    found = above(ink, max(int(_EDGE_SHARE * strongest), 1)).getbbox()
    if found is None:
        return None
    left, top, right, bottom = found
    width = max(right - left, min_side_px)
    height = max(bottom - top, min_side_px)
    padded = cropped = ink.crop(found)
    if cropped.size != (width, height):
        padded = Image.new("L", (width, height))
        padded.paste(cropped, ((width - right + left) // 2, (height - bottom + top) // 2))
    square = padded.resize((_SIDE, _SIDE), Image.Resampling.BILINEAR)
    level = max(int(_INK_SHARE * levels(square)[1]), 1)
    bits = int(square.tobytes().translate(b"0" * level + b"1" * (256 - level)), 2)
    return _shape(bits, top, bottom, width / height) if bits else None


def _shape(ink: int, top: float, bottom: float, aspect: float) -> Shape:
    near = _spread(ink)
    return Shape(ink, ~near & _ALL, ~_spread(near) & _ALL, ink.bit_count(), top, bottom, aspect)


_measure_cached: Final = lru_cache(maxsize=_MAX_CACHED_INKS)(_measure)
"""Documents in the same font print the same pixels. The key is the pixels, so no document vouches for another."""


def _spread(bits: int) -> int:
    bits |= (bits & ~_LAST_COLUMN) << 1 | (bits & ~_FIRST_COLUMN) >> 1
    return (bits | bits << _SIDE | bits >> _SIDE) & _ALL


@cache
def shapes_of(text: str) -> list[Shape]:
    """Return the shapes of a character or ligature in the standard fonts. Empty if they lack it."""
    shapes = []
    for field in _stored_shapes().get(text, ()):
        ink, top, bottom, aspect = field.split()
        shapes.append(_shape(int(ink, 16), float(top), float(bottom), float(aspect)))
    return shapes


@cache
def known_shapes() -> list[Shape]:
    """Return the shapes of the usual characters and ligatures in the standard fonts."""
    usual = (text for text in _stored_shapes() if text not in T_LIGATURES and not text.startswith(_SYMBOL))
    return [shape for text in usual for shape in shapes_of(text)]


def symbol_key(private: str) -> str:
    """Return the text under which the shape of a private character of the font Symbol is stored."""
    return f"{_SYMBOL}{ord(private):X}"


@cache
def _stored_shapes() -> dict[str, list[str]]:
    rows = (line.split("\t") for line in KNOWN_SHAPES_FILE.read_text(encoding="utf-8").splitlines())
    return {text: fields for text, *fields in rows}
