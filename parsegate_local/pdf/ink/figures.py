"""Tell whether a page has large pictures, as opposed to logos, letterheads and backgrounds."""

from dataclasses import replace
from math import isclose
from typing import Final

from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.ink.examine import Evidence
from parsegate_local.pdf.ink.glyphs import Glyph
from parsegate_local.pdf.ink.marks import Kind, Mark, image_share
from parsegate_local.pdf.ink.watermarks import centre_of

_MIN_LARGE_SHARE: Final = 0.1
"""Of the page's area. Most charts and screenshots are larger, and most logos and signatures are smaller."""
_EDGE_SHARE: Final = 0.12
"""Of a picture's width or height: about a page's margin, where a scan may get a typed header or stamp."""
_END_SHARE: Final = 0.2
"""Of a picture's height. A typed header, footer or caption may have several lines."""
_MIN_BODY_SHARE: Final = 0.25
"""Of the page's glyphs. Fewer in the middle of a picture are its labels, or a stamp."""
_MIN_PANEL_COVERAGE: Final = 0.1
"""Of the middle of a picture. The glyphs of a paragraph cover more, and those of a chart's labels cover less."""
_SEAM_PT: Final = 1.0
"""The pieces of one picture meet, apart from rounding to pixels."""


def has_large_picture(evidence: Evidence) -> bool:
    """Whether pictures fill much of a page, alone or together. Drawings of lines and shapes do not count."""
    page = evidence.page
    if evidence.is_ocr_layer or image_share(page, [*evidence.marks, *evidence.background]) < _MIN_LARGE_SHARE:
        return False
    pictures = [image for image in _images(page, evidence.marks) if not _is_behind_text(image, evidence.glyphs)]
    # A scan of a few lines looks like a sheet with a letterhead, except that nothing is typed in its middle.
    for sheet in _images(page, evidence.background):
        middle = _middle_of(sheet, top_share=_EDGE_SHARE)  # A short note stands just below its letterhead.
        if sheet.is_detailed and not any(map(middle.holds, evidence.glyphs)):
            pictures.append(sheet)
    return image_share(page, pictures) >= _MIN_LARGE_SHARE


def _images(page: Box, marks: list[Mark]) -> list[Mark]:
    """Return the images that reach out of the margins. One that is stored in strips or tiles is joined."""
    images: list[Mark] = []
    for mark in filter(_is_image, marks):
        image = _cut_to(page, mark)
        while images and _are_pieces(images[-1], image):
            image = _join(images.pop(), image)
        images.append(image)
    return list(filter(centre_of(page).overlaps, images))


def _is_image(mark: Mark) -> bool:
    """Whether a mark is an image, or a pattern that may hold one. A gradient is neither."""
    is_plain_fill = mark.checksum is None and not mark.is_detailed
    return mark.kind is Kind.IMAGE and not is_plain_fill


def _cut_to(page: Box, image: Mark) -> Mark:
    return replace(
        image,
        left=max(image.left, page.left),
        top=max(image.top, page.top),
        right=min(image.right, page.right),
        bottom=min(image.bottom, page.bottom),
    )


def _are_pieces(one: Box, other: Box) -> bool:
    """Whether two boxes share a whole side."""
    whole = around([one, other])
    is_stack = _has_size(whole, min(one.width, other.width), one.height + other.height)
    is_row = _has_size(whole, one.width + other.width, min(one.height, other.height))
    return is_stack or is_row


def _has_size(box: Box, width: float, height: float) -> bool:
    return isclose(box.width, width, abs_tol=_SEAM_PT) and isclose(box.height, height, abs_tol=_SEAM_PT)


def _join(one: Mark, other: Mark) -> Mark:
    whole = around([one, other])
    is_detailed = one.is_detailed or other.is_detailed
    return Mark(whole.left, whole.top, whole.right, whole.bottom, Kind.IMAGE, is_detailed=is_detailed)


def _is_behind_text(image: Mark, glyphs: list[Glyph]) -> bool:
    """Whether an image is a background. One that could hold words needs more text on it than a footer or labels."""
    if not image.is_detailed:
        return any(map(image.holds, glyphs))
    middle = _middle_of(image, top_share=_END_SHARE)
    held = list(filter(middle.holds, glyphs))
    is_behind_body = len(held) > _MIN_BODY_SHARE * len(glyphs)
    is_panel = sum(glyph.area for glyph in held) > _MIN_PANEL_COVERAGE * middle.area
    return is_behind_body or is_panel


def _middle_of(image: Box, *, top_share: float) -> Box:
    side = _EDGE_SHARE * image.width
    top = image.top + top_share * image.height
    bottom = image.bottom - _END_SHARE * image.height
    return Box(image.left + side, top, image.right - side, bottom)
