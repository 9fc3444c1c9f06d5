"""A scan with a long notice in its margin is read with OCR, and so is one with any other typed text."""

import zlib

import pytest
from PIL import Image, ImageDraw, ImageFont

from domain.result.page_warnings import OCR_WARNING
from tests.support.samples.drawn_pages import LEASE, paragraph, pdf, reasons, text
from tests.support.samples.expensive_pdfs import stream
from tests.support.samples.local_parsing import parse

BODY = ("The court orders the tenant to leave", "the rooms by the end of March and", "to pay the costs of this action.")
NOTICE = (
    "This document is a copy of the original, which was signed electronically by A. Example, registrar, on 4 January "
    "at eight in the morning under the law on electronic records. To check the original, open the page of the "
    "registry and enter the number of the case and the code 9A7B3C1."
)
FOOTER = paragraph(40, 770, NOTICE, width=140, size=8)
LINES_AT_ORIGIN = paragraph(0, 800, NOTICE, width=140, size=8, pitch=10)
UP_THE_RIGHT_SIDE = b"q 0 1 -1 0 575 100 cm %b Q " % LINES_AT_ORIGIN
DOWN_THE_LEFT_SIDE = b"q 0 -1 1 0 25 700 cm %b Q " % LINES_AT_ORIGIN

CERTIFIED = {
    "footer": FOOTER,
    "header": paragraph(40, 20, NOTICE, width=110, size=10),
    "up the right side": UP_THE_RIGHT_SIDE,
    "down the left side": DOWN_THE_LEFT_SIDE,
    "side and sheet number": UP_THE_RIGHT_SIDE + text(540, 20, "Sheet 12", size=10),
    "side and footer": UP_THE_RIGHT_SIDE + FOOTER,
}
MORE_THAN_A_NOTICE = {
    "a title": FOOTER + text(60, 70, "Results of the year", size=28),
    "small text in the middle": FOOTER + text(250, 600, "Our new building", size=8),
    "text of ordinary size in the margin": paragraph(60, 70, f"{NOTICE} {LEASE}", size=11),
}


def on_scan(typed, *, scale=1.0):
    """A page with the picture of a ruling, and `typed` on top of it."""
    picture = Image.new("L", (1200, 1600), 255)
    ImageDraw.Draw(picture).text((200, 400), "\n".join(BODY), font=ImageFont.load_default(40), spacing=20, fill=0)
    entries = b"/Subtype/Image/Width 1200/Height 1600/ColorSpace/DeviceGray/BitsPerComponent 8/Filter/FlateDecode"
    image = stream(entries, zlib.compress(picture.tobytes()))
    drawing = b"q %g 0 0 %g 0 0 cm /Scan Do Q " % (600 * scale, 800 * scale)
    return pdf(drawing + typed, resources=b"/XObject<</Scan 3 0 R>>", objects=[image])


def assert_only_typed_text(content):
    [page] = parse(content, "a.pdf").pages
    assert "9A7B3C1" in page.text
    assert "tenant to leave" not in page.text
    assert OCR_WARNING not in page.warnings


@pytest.mark.parametrize("verify", [True, False])
@pytest.mark.parametrize("place", CERTIFIED)
def test_a_certified_scan_has_its_body_and_its_notice(place, verify):
    [page] = parse(on_scan(CERTIFIED[place]), "a.pdf", verify=verify).pages

    assert " ".join(BODY) in " ".join(page.text.split())
    assert "9A7B3C1" in page.text
    assert page.warnings == (OCR_WARNING,)


@pytest.mark.parametrize("place", CERTIFIED)
def test_routing_does_not_keep_a_certified_scan(place):
    assert reasons(on_scan(CERTIFIED[place])) == ["scan"]


@pytest.mark.parametrize("kind", MORE_THAN_A_NOTICE)
def test_a_scan_with_more_typed_text_has_both_texts(kind):
    [page] = parse(on_scan(MORE_THAN_A_NOTICE[kind]), "a.pdf").pages

    assert " ".join(BODY) in " ".join(page.text.split())
    assert "9A7B3C1" in page.text


def test_a_picture_on_part_of_a_page_with_a_long_footer_gets_no_ocr():
    assert_only_typed_text(on_scan(FOOTER, scale=0.8))


def test_a_short_stamp_may_be_large_and_in_the_middle_of_a_smaller_scan():
    [page] = parse(on_scan(text(200, 600, "Exhibit 7", size=20), scale=0.8), "a.pdf").pages

    assert "tenant to leave" in page.text
    assert "Exhibit 7" in page.text
