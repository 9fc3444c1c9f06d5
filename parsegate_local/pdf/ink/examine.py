"""Read what one page shows, and check its text against a picture of it."""

import re
from collections import Counter
from contextlib import closing
from dataclasses import dataclass, field
from math import inf
from statistics import median
from typing import Final

import pypdfium2 as pdfium
import pypdfium2.raw as pdfium_c

from parsegate_local.pdf.document import Document
from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.geometry import Box, around
from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.annotations import flatten, has_annotations
from parsegate_local.pdf.ink.blank_objects import mark_unlisted_spaces
from parsegate_local.pdf.ink.copies import find_copies, without_copies
from parsegate_local.pdf.ink.glyphs import UNKNOWN, Glyph, read_glyphs, to_viewport
from parsegate_local.pdf.ink.mapping import FontChecker
from parsegate_local.pdf.ink.marks import MAX_MARKS, MIN_SCAN_SHARE, Kind, Mark, PageObjects, image_share, page_objects
from parsegate_local.pdf.ink.picture import (
    MAX_UNSEEN_CONTRAST,
    MIN_CONTRAST,
    PagePicture,
    busy_rows,
    contrast,
    draw,
    left_out,
    levels,
)
from parsegate_local.pdf.ink.repeats import restore_repeats
from parsegate_local.pdf.ink.scanned_lines import has_scanned_lines
from parsegate_local.pdf.ink.stamps import Artwork
from parsegate_local.pdf.ink.substitutes import reset_substitute_fonts
from parsegate_local.pdf.ink.symbols import decode_unchecked
from parsegate_local.pdf.ink.tags import read_heading_tags
from parsegate_local.pdf.ink.typed_notes import NoteLine
from parsegate_local.pdf.ink.underlined_signs import restore_signs
from parsegate_local.pdf.ink.visibility import visible_text
from parsegate_local.pdf.ink.watermarks import centre_of, find_watermark, is_pale, margin_artwork, read_pale
from parsegate_local.pdf.style import Colour, HeadingTag
from parsegate_local.pdfium import PDFIUM_LOCK

_MIN_FIGURE_SHARE: Final = 0.03
"""Of the page's area. A smaller image is quick to draw, and may turn out to be a logo without words."""
_FIGURE_CLEARANCE_PT: Final = 2.0
"""Drawing rounds an image's edges to whole pixels, which are smaller than this."""
_SAMPLE_STEP: Final = 10
"""Every tenth glyph is enough to find the size and direction of the main text."""
_UNVERIFIED_SCALE: Final = 2.0
"""Pixels to the point. The strokes of small print stay apart."""
_REPLACEMENT_TEXT: Final = re.compile(r"\d\d|(?:[A-Za-z0-9].*?){4}")
"""More than a ligature holds. A file may name any text for what it prints, and no shape can be compared with that."""


@dataclass(slots=True)
class Evidence:
    """What a reader sees on a page.

    Args:
        glyphs: those that can be seen, or that an OCR program laid over a picture.
        marks: the graphics that can be seen.
        watermark: the words of a watermark, which is in neither `glyphs` nor `marks`.
        background: a watermark without words, or an image behind all the text. It is not in `marks`.
        read_marks: those of `marks` whose words are in `watermark`.
        dark_artwork: pictures of what may be logos or stamps in the margins.
        wrong_share: the share of the glyphs that may not be the characters that they claim to be.
        hidden_annotations: the indexes of those that a viewer does not show.
        typed_notes: the lines of those that can be seen, and that are not in `glyphs`.
        has_scanned_lines: behind its printed text, it has the picture of a sheet with text.
        colours, heading_tags: by the `source` of the glyphs.
    """

    page: Box
    glyphs: list[Glyph] = field(default_factory=list)
    marks: list[Mark] = field(default_factory=list)
    watermark: str = ""
    background: list[Mark] = field(default_factory=list)
    read_marks: set[Mark] = field(default_factory=set)
    dark_artwork: list[Artwork] = field(default_factory=list)
    doubts: set[Doubt] = field(default_factory=set)
    wrong_share: float = 0.0
    has_annotations: bool = False
    hidden_annotations: set[int] = field(default_factory=set)
    typed_notes: list[NoteLine] = field(default_factory=list)
    has_scanned_lines: bool = False
    has_too_many_marks: bool = False
    is_ocr_layer: bool = False
    is_blank: bool = False
    colours: dict[int, Colour] = field(default_factory=dict)
    heading_tags: dict[int, HeadingTag] = field(default_factory=dict)


def examine_page(document: Document, number: int, fonts: FontChecker | None, *, skips_scans: bool = False) -> Evidence:
    """Examine a page, counted from 1. A page whose text is mostly sideways is turned first.

    Args:
        fonts: None to draw no picture, and take the file's word for what the page shows.
        skips_scans: neither draw nor read a scan with an OCR layer. Its evidence has no glyphs, and unchecked marks.

    Raises:
        PAGE_ERRORS: the page is damaged, or its geometry is impossible.
    """
    with PDFIUM_LOCK:
        reset_substitute_fonts()
        with document.load_page(number) as page:
            if not has_annotations(page):
                return _examine(page, fonts, skips_scans=skips_scans)
            annotations = flatten(document, number, page)
        with document.load_page(number) as page:
            evidence = _examine(page, fonts, skips_scans=skips_scans)
            evidence.typed_notes = [line for note in annotations.typed for line in note.lines(to_viewport(page))]
    evidence.has_annotations = True
    evidence.hidden_annotations = annotations.hidden
    if annotations.has_undrawn:
        evidence.doubts.add(Doubt.ANNOTATION)
    return evidence


def _examine(page: pdfium.PdfPage, fonts: FontChecker | None, *, skips_scans: bool) -> Evidence:
    glyphs = _glyphs_of(page)
    objects = page_objects(page)
    area = Box(0, 0, *page.get_size())
    if skips_scans and _is_searchable_scan(area, glyphs, objects.marks):
        return Evidence(area, marks=objects.marks, doubts={Doubt.OCR_LAYER}, is_ocr_layer=True)
    angle = _main_angle(glyphs)
    if angle:
        page.set_rotation((page.get_rotation() - angle) % 360)
        glyphs = _glyphs_of(page)
        objects = page_objects(page)
    evidence = Evidence(Box(0, 0, *page.get_size()))
    marks = objects.marks
    glyphs = restore_repeats(glyphs, objects.texts)
    mark_unlisted_spaces(glyphs, objects.texts)
    # Some programs draw each letter apart, and the first of each word is enough.
    sources = list({glyph.source for index, glyph in enumerate(glyphs) if glyph.follows_space or not index})
    evidence.colours = dict(zip(sources, bulk.fill_colours(sources), strict=True))
    evidence.heading_tags = read_heading_tags(page, objects.texts)
    evidence.has_too_many_marks = len(marks) == MAX_MARKS
    if angle:
        evidence.doubts.add(Doubt.TURNED_TEXT)
    if fonts is None:
        evidence.glyphs = _on_page(without_copies(glyphs, find_copies(glyphs)), evidence.page)
        decode_unchecked(evidence.glyphs)
        evidence.marks = marks
        evidence.is_ocr_layer = _are_mostly_invisible(glyphs)
        evidence.wrong_share = sum(glyph.text == UNKNOWN for glyph in glyphs) / max(len(glyphs), 1)
        if _is_typed_on_picture(evidence, marks):
            backdrop = draw(page, _UNVERIFIED_SCALE, without=objects.texts)
            evidence.has_scanned_lines = has_scanned_lines(backdrop, _UNVERIFIED_SCALE)
    else:
        _compare_with_picture(evidence, page, glyphs, objects, fonts)
    restore_signs(page, evidence.glyphs, evidence.marks)
    return evidence


def _is_searchable_scan(page: Box, glyphs: list[Glyph], marks: list[Mark]) -> bool:
    """Whether images cover a page, and its text is an invisible layer."""
    return image_share(page, marks) >= MIN_SCAN_SHARE and _are_mostly_invisible(_on_page(glyphs, page))


def _is_typed_on_picture(evidence: Evidence, marks: list[Mark]) -> bool:
    """Whether images cover a page that has printed text too."""
    return bool(evidence.glyphs) and not evidence.is_ocr_layer and image_share(evidence.page, marks) >= MIN_SCAN_SHARE


def _are_mostly_invisible(glyphs: list[Glyph]) -> bool:
    """Whether most glyphs are not printed. Counting text objects would mislead: Word writes invisible spaces."""
    return 2 * sum(glyph.style.is_invisible for glyph in glyphs) > len(glyphs)


def _compare_with_picture(
    evidence: Evidence, page: pdfium.PdfPage, glyphs: list[Glyph], objects: PageObjects, fonts: FontChecker
) -> None:
    """Add the glyphs and marks that can be seen to `evidence`, with the doubts about them."""
    text_size = median([glyph.style.size for glyph in glyphs[::_SAMPLE_STEP]] or [inf])
    watermark = find_watermark(page, glyphs, objects, text_size)
    marks = objects.marks
    text_objects = objects.texts
    if watermark.objects:
        glyphs = [glyph for glyph in glyphs if glyph.source not in watermark.objects]
        text_objects = [handle for handle in text_objects if handle not in watermark.objects]
    copies = find_copies(glyphs)
    glyphs = without_copies(glyphs, copies)
    others = [mark for mark in marks if mark.source not in watermark.objects]
    figures = {mark for mark in others if _is_figure(mark, glyphs, evidence.page)}
    has_graphics = bool(objects.drawings or watermark.objects) or pdfium_c.FPDFPage_GetAnnotCount(page) > 0
    with left_out([mark.source for mark in figures]):
        picture = PagePicture(page, text_objects, text_size, has_graphics=has_graphics, copies=copies)
        if watermark.objects and picture.clear_backdrop_of(watermark.objects):
            evidence.watermark = watermark.text
            evidence.background = [] if watermark.text else [mark for mark in marks if mark.source in watermark.objects]
            for mark in evidence.background:
                mark.is_detailed = watermark.has_dark_margins
        text = visible_text(glyphs, evidence.page, picture, _artwork(evidence.page, marks))
    evidence.glyphs = text.glyphs
    evidence.doubts |= text.doubts
    evidence.is_ocr_layer = text.is_ocr_layer
    if _is_typed_on_picture(evidence, marks):
        evidence.has_scanned_lines = has_scanned_lines(picture.backdrop, picture.scale)
    evidence.marks = [mark for mark in others if mark in figures or _is_seen(mark, picture)]
    for mark in evidence.marks:
        if mark.kind is Kind.IMAGE and not mark.is_rule:
            mark.is_detailed = mark in figures or _is_detailed(mark, picture)
    if text.glyphs and not text.is_ocr_layer:
        _read_margins(evidence, picture)
    if not text.glyphs and not watermark.objects and all(mark.kind is Kind.RECTANGLE for mark in marks):
        evidence.is_blank = contrast(picture.backdrop) == contrast(picture.text_ink) == 0
    _check_characters(evidence, picture, fonts)


def _check_characters(evidence: Evidence, picture: PagePicture, fonts: FontChecker) -> None:
    """Correct the glyphs that show another text than they claim, or else add a doubt."""
    glyphs = evidence.glyphs
    if not evidence.is_ocr_layer and (wrong := fonts.find_wrong(glyphs, picture)):
        evidence.doubts.add(Doubt.WRONG_CHARACTERS)
        evidence.wrong_share = len(wrong) / len(glyphs)
    decode_unchecked([glyph for glyph in glyphs if glyph.style.angle])
    if any(map(_REPLACEMENT_TEXT.search, {glyph.text for glyph in glyphs})):
        evidence.doubts.add(Doubt.WRONG_CHARACTERS)


def _read_margins(evidence: Evidence, picture: PagePicture) -> None:
    """Add the words of pale artwork to the watermark, and set dark artwork aside."""
    for group in margin_artwork(evidence.page, evidence.marks):
        image = picture.crop(picture.backdrop, around(group))
        artwork = Artwork(image.size, image.tobytes())
        if not is_pale(image):
            evidence.dark_artwork.append(artwork)
        elif (words := read_pale(artwork)) is None:
            evidence.doubts.add(Doubt.UNCLEAR_TEXT)
        elif words:
            evidence.read_marks.update(group)
            if words not in evidence.watermark:
                evidence.watermark = f"{evidence.watermark} {words}".strip()


def _on_page(glyphs: list[Glyph], page: Box) -> list[Glyph]:
    """The same test as `Box.holds`, without three calls for each glyph."""
    return [
        glyph
        for glyph in glyphs
        if page.top <= (glyph.top + glyph.bottom) / 2 <= page.bottom
        and page.left <= (glyph.left + glyph.right) / 2 <= page.right
    ]


def _is_figure(mark: Mark, glyphs: list[Glyph], page: Box) -> bool:
    """Whether a mark is a large image that reaches out of the margins and touches no text.

    It cannot hide or show a glyph, and drawing it takes longer than all else, so it is taken to be visible unseen.
    """
    if mark.checksum is None or mark.is_rule or mark.area < _MIN_FIGURE_SHARE * page.area:
        return False
    near = mark.grown(_FIGURE_CLEARANCE_PT)
    return mark.overlaps(centre_of(page)) and not any(map(near.overlaps, glyphs))


def _artwork(page: Box, marks: list[Mark]) -> list[Box]:
    """The places that may show words without a font: images, and letters drawn as outlines."""
    if len(marks) == MAX_MARKS:
        return [page]
    return [mark for mark in marks if mark.kind is not Kind.RECTANGLE]


def _glyphs_of(page: pdfium.PdfPage) -> list[Glyph]:
    with closing(page.get_textpage()) as text:
        return read_glyphs(page, text)


def _main_angle(glyphs: list[Glyph]) -> int:
    angles = Counter(glyph.style.angle for glyph in glyphs[::_SAMPLE_STEP])
    return max((0, 90, 180, 270), key=angles.__getitem__)


def _is_seen(mark: Mark, picture: PagePicture) -> bool:
    """Whether a mark shows in the page's picture. It may be white on white, clipped away or in a hidden layer."""
    surroundings = mark.grown(1)
    # One row through the middle settles most marks, and a panel may have a million pixels.
    row = Box(surroundings.left, mark.middle, surroundings.right, mark.middle)
    return any(contrast(picture.crop(picture.backdrop, box)) > MAX_UNSEEN_CONTRAST for box in (row, surroundings))


def _is_detailed(mark: Mark, picture: PagePicture) -> bool:
    """Whether some row of pixels crosses as many strokes as a word has."""
    image = picture.crop(picture.backdrop, mark)
    darkest, lightest = levels(image)
    return lightest - darkest >= MIN_CONTRAST and any(busy_rows(image, (darkest + lightest) // 2))
