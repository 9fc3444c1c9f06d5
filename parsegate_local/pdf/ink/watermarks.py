"""Find what lies faintly behind or over the text of a page. Its words are content, so they must be read."""

from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from functools import lru_cache
from itertools import groupby
from typing import Final

import pypdfium2 as pdfium
from PIL import Image, ImageChops

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.ink.lettering import read_lettering
from parsegate_local.pdf.ink.mapping import has_claimed_outline
from parsegate_local.pdf.ink.marks import Kind, Mark, PageObjects
from parsegate_local.pdf.ink.picture import MAX_UNSEEN_CONTRAST, busy_rows, draw, levels
from parsegate_local.pdf.ink.stamps import Artwork

_MAX_CONTRAST: Final = 110
"""In grey levels. Word's silver has 63, and its red, half transparent, has 90."""
_MIN_SIZE_RATIO: Final = 2.5
"""Upright letters count only if they are this much larger than the text that they lie on."""
_MAX_GLYPHS: Final = 400
"""A phrase has fewer, even if it is repeated all over the page."""
_MAX_LONE_LETTERS: Final = 2
"""With more words of one letter, the spaces are PDFium's guesses."""
_MIN_SIDE_PT: Final = 20.0
"""A smaller shape on the text is a bullet, an icon or a correction."""
_MIN_COVERED_GLYPHS: Final = 10
"""A picture that only grazes the text is a figure."""
_PICTURE_PX: Final = 1000
"""The longer side of the page, as the watermark is drawn. Letters of 8 points keep their strokes."""
_SIDE_MARGIN_SHARE: Final = 0.12
_END_MARGIN_SHARE: Final = 0.2
"""Of the page's width and height. A background may have a dark letterhead there, which counts as a running logo."""
_LEVEL_STEP: Final = 12
"""In grey levels. Words are looked for at every such step, since they may be fainter than the shape around them."""
_WORD_ROWS: Final = bytes([True] * 3)
"""This many busy rows in succession are 5 points high. One or two may run along a jagged edge."""
_DIRECTIONS_DEGREES: Final = (0, 30, 45, 60, 90, 120, 135, 150)


@dataclass(frozen=True, slots=True)
class Watermark:
    """A pale text, shape or background.

    Args:
        objects: PDFium's handles of the objects that draw it.
        text: its words. Without any, it may be a pale diagram, so it is decoration only if other pages have it too.
        has_dark_margins: it is a background with a letterhead, whose words were not looked for.
    """

    objects: frozenset[int] = frozenset()
    text: str = ""
    has_dark_margins: bool = False


def find_watermark(page: pdfium.PdfPage, glyphs: list[Glyph], objects: PageObjects, text_size: float) -> Watermark:
    """Return the page's watermark, which has no objects if there is none."""
    return _typed_watermark(page, glyphs, objects, text_size) or _drawn_watermark(page, glyphs, objects) or Watermark()


def centre_of(page: Box) -> Box:
    """Return the part of a page in which no artwork is taken for a running logo."""
    across = _SIDE_MARGIN_SHARE * page.width
    down = _END_MARGIN_SHARE * page.height
    return Box(across, down, page.right - across, page.bottom - down)


def margin_artwork(page: Box, marks: list[Mark]) -> list[list[Mark]]:
    """Return each image, and each group of shapes, that is in the margins and large enough for a word."""
    centre = centre_of(page)
    # An image stands alone. Letters that are drawn as outlines share a tone and an end of the page.
    groups: defaultdict[object, list[Mark]] = defaultdict(list)
    for mark in marks:
        if not mark.is_rule and not mark.overlaps(centre):
            groups[mark if mark.kind is Kind.IMAGE else (mark.tone, mark.middle < page.middle)].append(mark)
    places = [(around(group), group) for group in groups.values()]
    large = [group for place, group in places if max(place.width, place.height) >= _MIN_SIDE_PT]
    return [group for group in large if any(mark.kind is not Kind.RECTANGLE for mark in group)]


def is_pale(picture: Image.Image) -> bool:
    """Whether a grey picture shows something, but nothing darker than a watermark."""
    return MAX_UNSEEN_CONTRAST < 255 - levels(picture)[0] <= _MAX_CONTRAST


@lru_cache(maxsize=8)
def read_pale(artwork: Artwork) -> str | None:
    """Return the words in a pale picture, which may be none. None if it may have unread words."""
    picture = Image.frombytes("L", artwork.size, artwork.pixels)
    return read_lettering(ImageChops.invert(picture)) or (None if _may_have_words(picture) else "")


def _typed_watermark(
    page: pdfium.PdfPage, glyphs: list[Glyph], objects: PageObjects, text_size: float
) -> Watermark | None:
    min_size = _MIN_SIZE_RATIO * text_size
    letters = [glyph for glyph in glyphs if glyph.style.size >= min_size or glyph.style.angle % 90]
    if not 0 < len(letters) <= _MAX_GLYPHS:
        return None
    # A title may be as large, but is neither slanted nor printed on other text.
    styles = {glyph.style for glyph in letters if glyph.style.angle % 90 or _count_under(glyph, glyphs) > 1}
    letters = [glyph for glyph in letters if glyph.style in styles]
    whole = Box(0, 0, *page.get_size())
    if not 1 < len(letters) < len(glyphs) or not all(map(whole.holds, letters)):
        return None
    sources = frozenset(glyph.source for glyph in letters)
    text = _phrase(letters)
    is_faint = is_pale(_draw_alone(page, sources, objects))
    has_words = sum(len(word) == 1 for word in text.split()) <= _MAX_LONE_LETTERS
    distinct = {(glyph.style, glyph.text): glyph for glyph in letters if glyph.text != " "}.values()
    return Watermark(sources, text) if is_faint and has_words and all(map(has_claimed_outline, distinct)) else None


def _phrase(letters: list[Glyph]) -> str:
    """Return the text, and only once if it is repeated."""
    pieces = {_text(piece) for _, piece in groupby(letters, key=lambda glyph: glyph.source)}
    return pieces.pop() if len(pieces) == 1 else _text(letters)


def _text(letters: Iterable[Glyph]) -> str:
    """Join a watermark's letters, with single spaces.

    A turned space has a box with some area, so it is listed as a glyph.
    """
    return " ".join("".join(" " * glyph.follows_space + glyph.text for glyph in letters).split())


def _drawn_watermark(page: pdfium.PdfPage, glyphs: list[Glyph], objects: PageObjects) -> Watermark | None:
    centre = centre_of(Box(0, 0, *page.get_size()))
    large = [mark for mark in objects.marks if not mark.is_rule and max(mark.width, mark.height) >= _MIN_SIDE_PT]
    marks = [mark for mark in large if mark.kind is not Kind.RECTANGLE and mark.overlaps(centre)]
    has_printed_text = bool(glyphs) and not any(glyph.style.is_invisible for glyph in glyphs)
    if not marks or not has_printed_text or not all(map(_may_be_pale, marks)):
        return None
    # Some letters are rectangles, and some reach into the margins.
    tones = {mark.tone for mark in marks} - {None}
    marks += [mark for mark in large if mark.tone in tones]
    is_on_text = _count_under(around(marks), glyphs) >= _MIN_COVERED_GLYPHS
    if not is_on_text and any(mark.tone is None for mark in marks):
        return None  # most such images are figures, and they take long to draw
    sources = frozenset(mark.source for mark in marks)
    picture = _draw_alone(page, sources, objects)
    text = _words_in(picture.size, picture.tobytes())
    # A shape without words that touches no text is a figure, however pale.
    if text or (text == "" and is_on_text):
        return Watermark(sources, text, has_dark_margins=not is_pale(picture))
    return None


def _may_be_pale(mark: Mark) -> bool:
    return mark.tone is None or 255 - mark.tone <= _MAX_CONTRAST


def _count_under(box: Box, glyphs: list[Glyph]) -> int:
    return sum(1 for glyph in glyphs if box.top < glyph.baseline < box.bottom and box.left < glyph.start < box.right)


def _draw_alone(page: pdfium.PdfPage, sources: Collection[int], objects: PageObjects) -> Image.Image:
    others = [handle for handle in (*objects.texts, *objects.drawings) if handle not in sources]
    return draw(page, _PICTURE_PX / max(page.get_size()), without=others)


@lru_cache(maxsize=2)
def _words_in(size: tuple[int, int], pixels: bytes) -> str | None:
    """Return the words in a picture of a page, which may be none. None if it is not pale, or may have unread words.

    Most pages of a document have the same watermark, so the answer is remembered.
    """
    picture = Image.frombytes("L", size, pixels)
    across = round(_SIDE_MARGIN_SHARE * picture.width)
    down = round(_END_MARGIN_SHARE * picture.height)
    centre = picture.crop((across, down, picture.width - across, picture.height - down))
    if 255 - levels(centre)[0] > _MAX_CONTRAST:
        return None
    if text := read_lettering(ImageChops.invert(picture)):
        return text
    return None if _may_have_words(picture if is_pale(picture) else centre) else ""


def _may_have_words(picture: Image.Image) -> bool:
    darkest, lightest = levels(picture)
    steps = range(darkest + MAX_UNSEEN_CONTRAST, lightest, _LEVEL_STEP)
    turned = (
        picture.rotate(degrees, Image.Resampling.BILINEAR, True, fillcolor=lightest) for degrees in _DIRECTIONS_DEGREES
    )
    return any(_WORD_ROWS in bytes(busy_rows(image, level)) for image in turned for level in steps)
