"""Recognize a scan that carries some typed text, so that its picture is read with OCR too."""

from typing import Final

from parsegate_local.pdf.geometry import Box
from parsegate_local.pdf.ink.examine import Evidence
from parsegate_local.pdf.ink.marks import MIN_SCAN_SHARE, image_share

_MAX_STAMP_CHARACTERS: Final = 200
"""A scan may carry a little real text, such as a page number or the name of the scanning app."""
_MIN_STAMPED_SHARE: Final = 0.4
"""Of the page's area. A scanned receipt or half sheet fills less than the page."""
_MAX_SMALL_PRINT_PT: Final = 10.5
"""Notices and sheet numbers are typed in up to 10 points. Most body text is larger, and so is a slide's title."""
_MARGIN_SHARE: Final = 0.2
"""Of the page's width and height. It is the same on each side, because a page is turned if its notice runs sideways."""


def is_stamped_scan(evidence: Evidence) -> bool:
    """Whether a page is mostly picture, with a short stamp or a longer notice that did not come from an earlier OCR."""
    if evidence.is_ocr_layer:
        return False
    if not evidence.glyphs:
        return bool(evidence.typed_notes and evidence.marks)
    picture_share = image_share(evidence.page, [*evidence.marks, *evidence.background])
    if len(evidence.glyphs) <= _MAX_STAMP_CHARACTERS:
        return picture_share >= _MIN_STAMPED_SHARE
    return picture_share >= MIN_SCAN_SHARE and _has_only_a_notice(evidence)


def is_filled_scan(evidence: Evidence) -> bool:
    """Whether a page is a scan with more typed text than a stamp or a notice, like a form with its answers."""
    return evidence.has_scanned_lines and not is_stamped_scan(evidence)


def _has_only_a_notice(evidence: Evidence) -> bool:
    """Whether all typed text is small print in the margins, like the signature notice of a court or registry."""
    page = evidence.page
    across = _MARGIN_SHARE * page.width
    down = _MARGIN_SHARE * page.height
    middle = Box(across, down, page.right - across, page.bottom - down)
    has_text_in_middle = any(map(middle.holds, evidence.glyphs))
    is_small_print = all(glyph.style.size <= _MAX_SMALL_PRINT_PT for glyph in evidence.glyphs)
    return is_small_print and not has_text_in_middle
