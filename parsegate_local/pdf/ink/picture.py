"""Draw a page with and without its text. The difference is the text that a reader can see."""

from collections.abc import Collection, Iterator, Mapping
from contextlib import closing, contextmanager
from functools import cache, cached_property
from math import ceil, sqrt
from typing import Final, cast

import pypdfium2 as pdfium
from PIL import Image, ImageChops

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink import bulk

MIN_CONTRAST: Final = 40
"""How many of 256 grey levels ink must differ from what is around it to be plainly visible."""
MAX_UNSEEN_CONTRAST: Final = 4
"""In grey levels. A reader does not notice so small a difference."""
_MAX_PLAIN_STROKES: Final = 3
"""A row of pixels through a word crosses more strokes than this, and one through a simple emblem does not."""
_PIXELS_PER_EM: Final = 24
"""Enough for a letter to fill the 16 by 16 bits of a `Shape`."""
_MAX_SCALE: Final = 4.0
"""Pixels to the point. It gives text of 6 points its full resolution."""
_MIN_SCALE: Final = 1.5
"""Pixels to the point. A page of large type may also have a small note."""
_MAX_PIXELS: Final = 6_000_000
"""Bounds the memory for a poster. Several pictures of this size exist at once."""
_MAX_SIDE_PX: Final = 60_000
"""Bounds the length of a page that is only a thin strip."""

Pixels = tuple[int, int, int, int]


class PagePicture:
    """Grey pictures of one page.

    Attributes:
        backdrop: everything but the text.
        text_ink: how much the text changes each pixel.
    """

    def __init__(
        self,
        page: pdfium.PdfPage,
        text_objects: Collection[int],
        text_size: float,
        *,
        has_graphics: bool,
        copies: Mapping[int, int],
    ) -> None:
        width, height = page.get_size()
        wanted = min(max(_PIXELS_PER_EM / text_size, _MIN_SCALE), _MAX_SCALE)
        self._page = page
        self._text_objects = text_objects
        self._copies = copies
        self.scale = min(wanted, sqrt(_MAX_PIXELS / (width * height)), _MAX_SIDE_PX / max(width, height))
        self._whole = self._draw()
        self._across = self._whole.width / width
        self._down = self._whole.height / height
        self._has_graphics = has_graphics
        self.backdrop = self._draw(without=text_objects) if has_graphics else Image.new("L", self._whole.size, 255)
        self.text_ink = ImageChops.difference(self._whole, self.backdrop)

    @cached_property
    def paper_level(self) -> int:
        """The most common grey level of the backdrop."""
        counts = self.backdrop.resize((50, 50), Image.Resampling.NEAREST).histogram()
        return counts.index(max(counts))

    def add_colour(self) -> None:
        """Count text that differs from its background only in hue. This takes longer, so it is not done at first."""
        with_text = self._draw(is_grey=False)
        for channel in ImageChops.difference(with_text, self._draw(self._text_objects, is_grey=False)).split():
            self.text_ink = ImageChops.lighter(self.text_ink, channel)

    def clear_backdrop_of(self, objects: Collection[int]) -> bool:
        """Take a watermark out of `backdrop`, so that text on it counts as plain. Return whether it could be seen."""
        with_watermark = self.backdrop
        self.backdrop = self._draw(without=[*self._text_objects, *objects])
        return levels(ImageChops.difference(with_watermark, self.backdrop))[1] > MAX_UNSEEN_CONTRAST

    def ink_of(self, text_objects: Collection[int]) -> Image.Image:
        """Return how much just these objects change each pixel, together with their copies."""
        copies = [copy for copy, original in self._copies.items() if original in text_objects]
        return ImageChops.difference(self._whole, self._draw(without=[*text_objects, *copies]))

    def pixels(self, box: Box) -> Pixels:
        """Return the pixels that a box touches. They may lie outside the picture."""
        left = int(box.left * self._across)
        top = int(box.top * self._down)
        right = max(ceil(box.right * self._across), left + 1)
        bottom = max(ceil(box.bottom * self._down), top + 1)
        return left, top, right, bottom

    def not_inked[B: Box](self, ink: Image.Image, strip: Box, boxes: list[B]) -> list[B]:
        """Return the boxes that have no ink within a level strip, apart from their edges, which neighbours touch."""
        left, top, right, bottom = self.pixels(strip)
        if left < 0 or top < 0 or right > ink.width or bottom > ink.height or right <= left:
            return boxes
        across = self._across
        width = right - left
        pixels = ink.crop((left, top, right, bottom)).tobytes().translate(_threshold(MIN_CONTRAST))
        # As integers, the rows can be laid over each other in one operation each.
        columns = 0
        for start in range(0, len(pixels), width):
            columns |= int.from_bytes(pixels[start : start + width])
        find = columns.to_bytes(right).find
        return [box for box in boxes if find(255, int(box.left * across) + 1, int(box.right * across)) < 0]

    def is_inked(self, ink: Image.Image, box: Box) -> bool:
        """Whether a box has ink, apart from its left and right edges."""
        left, top, _, bottom = self.pixels(box)
        right = int(box.right * self._across)
        return left + 1 < right and levels(ink.crop((left + 1, top, right, bottom)))[1] >= MIN_CONTRAST

    def is_plain(self, box: Box) -> bool:
        """Whether nothing but text is plainly visible in a box."""
        return not self._has_graphics or contrast(self.crop(self.backdrop, box)) < MIN_CONTRAST

    def crop(self, image: Image.Image, box: Box) -> Image.Image:
        """Return the part of one of the pictures under a box, or the nearest pixels if it is outside."""
        left, top, right, bottom = self.pixels(box)
        width, height = image.size
        if left >= 0 and top >= 0 and right <= width and bottom <= height:
            return image.crop((left, top, right, bottom))
        left = min(max(left, 0), width - 1)
        top = min(max(top, 0), height - 1)
        return image.crop((left, top, min(max(right, left + 1), width), min(max(bottom, top + 1), height)))

    def _draw(self, without: Collection[int] = (), *, is_grey: bool = True) -> Image.Image:
        return draw(self._page, self.scale, without=without, is_grey=is_grey)


def draw(page: pdfium.PdfPage, scale: float, *, without: Collection[int] = (), is_grey: bool = True) -> Image.Image:
    """Return a picture of a page, with `scale` pixels to the point, and without some of its objects."""
    with left_out(without), closing(page.render(scale=scale, grayscale=is_grey)) as bitmap:
        image: Image.Image = bitmap.to_pil()  # its pixels belong to Python, so they outlive the bitmap
        return image


@contextmanager
def left_out(objects: Collection[int]) -> Iterator[None]:
    """Keep PDFium from drawing some objects of a page."""
    for handle in objects:
        bulk.set_active(handle, False)
    try:
        yield
    finally:
        for handle in objects:
            bulk.set_active(handle, True)


def levels(image: Image.Image) -> tuple[int, int]:
    """Return the lowest and the highest grey level."""
    return cast(tuple[int, int], image.getextrema())


def contrast(image: Image.Image) -> int:
    """Return the difference between the lightest and the darkest pixel."""
    low, high = levels(image)
    return high - low


def above(image: Image.Image, level: int) -> Image.Image:
    """Return an image in which the pixels of at least this level are white, and the others black."""
    return Image.frombytes("L", image.size, image.tobytes().translate(_threshold(level)))


def busy_rows(image: Image.Image, level: int) -> Iterator[bool]:
    """Yield for every second row of pixels whether it crosses a grey level as often as a row through a word does."""
    pixels = image.tobytes().translate(_threshold(level))
    for start in range(0, len(pixels), 2 * image.width):
        yield pixels.count(b"\x00\xff", start, start + image.width) > _MAX_PLAIN_STROKES


@cache
def _threshold(level: int) -> bytes:
    return bytes(level) + b"\xff" * (256 - level)
