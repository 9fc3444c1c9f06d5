"""Tell a dark stamp in a margin from a logo. A stamp is one line of letters, perhaps in a frame or on a panel."""

from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from PIL import Image, ImageChops

from parsegate_local.pdf.ink.lettering import is_lettering, level_line, read_lettering
from parsegate_local.pdf.ink.picture import above, levels

_MAX_LAYERS: Final = 5
"""Two frames, the paper inside each of them, and the letters."""
_INVERSE: Final = bytes(range(255, -1, -1))


@dataclass(frozen=True, slots=True)
class Artwork:
    """A grey picture of an image or of some shapes. It is read only if its page could be kept."""

    size: tuple[int, int]
    pixels: bytes


@lru_cache(maxsize=8)
def read_stamp(artwork: Artwork) -> str | None:
    """Return the words of a stamp, or nothing for other artwork. None stands for a stamp that cannot be read."""
    picture = Image.frombytes("L", artwork.size, artwork.pixels)
    darkest, lightest = levels(picture)
    ink = level_line(ImageChops.invert(above(picture, (darkest + lightest) // 2)))
    for _ in range(_MAX_LAYERS):
        if ink is None:
            break
        if not _is_unbroken(ink):
            return read_lettering(ink) or (None if is_lettering(ink) else "")
        ink = level_line(_inside(ink))
    return ""


def _is_unbroken(ink: Image.Image) -> bool:
    """Whether every column has ink. Letters have gaps between them, and a frame or a panel has none."""
    columns, _ = ink.getprojection()
    return all(columns)


def _inside(ink: Image.Image) -> Image.Image:
    """Return the paper that the outermost ink encloses, as ink."""
    flip = Image.Transpose.TRANSPOSE
    return ImageChops.darker(_between_ink(ink), _between_ink(ink.transpose(flip)).transpose(flip))


def _between_ink(ink: Image.Image) -> Image.Image:
    """Return the paper that has ink to its left and right, as ink."""
    pixels = ink.tobytes()
    inside = bytearray(len(pixels))
    for start in range(0, len(pixels), ink.width):
        first = pixels.find(255, start, start + ink.width)
        last = pixels.rfind(255, start, start + ink.width)
        inside[first:last] = pixels[first:last].translate(_INVERSE)
    return Image.frombytes("L", ink.size, bytes(inside))
