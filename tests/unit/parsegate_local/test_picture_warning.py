"""A page says that its large picture was not read. Logos, letterheads and backgrounds are no such pictures."""

import pytest
from PIL import Image, ImageDraw

from domain.result.page_warnings import PICTURE_WARNING
from parsegate_local.pdf.ink import examine
from tests.support.samples.drawn_pages import LEASE, RENT, box, kept, paragraph, pdf, reasons, text
from tests.support.samples.expensive_pdfs import stream
from tests.support.samples.local_parsing import parse

PROSE = paragraph(60, 200, f"{LEASE} {RENT}")
FOOTER = paragraph(60, 750, f"{LEASE} {RENT}", width=140, size=7)
LARGE_FOOTER = paragraph(60, 760, f"{LEASE} {RENT}"[:280], width=100)
"""A scan with several lines, or with only small print in its margin, is read with OCR instead."""


def sheet(*line_tops, paper=255):
    picture = Image.new("L", (150, 200), paper)
    for top in line_tops:
        ImageDraw.Draw(picture).text((20, top), "The total is 4750", fill=0)
    return picture


PICTURES = {
    "Words": sheet(80, 100, 120),
    "Line": sheet(100),
    "Head": sheet(5),
    "Pale": sheet(paper=235),
    "Dark": sheet(paper=130),
    "Stripes": Image.frombytes("L", (20, 1), bytes([130, 220] * 10)),
}


def image(name, left=0, top=0, width=600, height=800):
    return b"q %g 0 0 %g %g %g cm /%b Do Q\n" % (width, height, left, 800 - top - height, name.encode())


def tiles(name, width, height):
    corners = [(left, top) for top in range(0, 800, height) for left in range(0, 600, width)]
    return b"".join(image(name, left, top, width, height) for left, top in corners)


def with_pictures(*pages):
    entries = b"/Subtype/Image/Width %d/Height %d/ColorSpace/DeviceGray/BitsPerComponent 8"
    objects = [stream(entries % picture.size, picture.tobytes()) for picture in PICTURES.values()]
    names = b"".join(b"/%b %d 0 R" % (name.encode(), number) for number, name in enumerate(PICTURES, 3))
    return pdf(*pages, resources=b"/XObject<<%b>>" % names, objects=objects)


FIGURE = image("Words", 100, 350, 250, 200)
UNREAD = {
    "figure": PROSE + FIGURE,
    "two smaller figures": PROSE + image("Words", 60, 350, 200, 150) + image("Words", 300, 350, 200, 150),
    "figure in thin strips": PROSE + b"".join(image("Stripes", 100, top, 300, 2) for top in range(350, 550, 2)),
    "figure with a typed label": PROSE + FIGURE + text(150, 400, "Sales by region"),
    "figure on a background": image("Pale") + PROSE + FIGURE,
    "scan with a footer": image("Line") + LARGE_FOOTER,
    "scan with a header": image("Line") + paragraph(60, 70, f"{LEASE} {RENT}"),
    "scan with a footer and a stamp": image("Line") + FOOTER + text(200, 250, "Received on 12 March"),
    "scan of one line with a footer": image("Head") + LARGE_FOOTER,
    "scan in strips with a footer": tiles("Words", 600, 200) + LARGE_FOOTER,
}
HARMLESS = {
    "logo": image("Words", 60, 20, 120, 60) + PROSE,
    "small figure": PROSE + image("Words", 100, 350, 220, 200),
    "banners": image("Words", height=130) + PROSE + image("Words", top=700, height=100),
    "side band": image("Stripes", left=530, width=70) + PROSE,
    "sheet with a letterhead": image("Head") + PROSE,
    "short note under a letterhead": image("Head") + text(80, 130, "With our compliments") + FOOTER,
    "pale background": image("Pale") + FOOTER,
    "dark background": image("Dark") + FOOTER,
    "patterned background": image("Stripes") + PROSE,
    "tiled background": tiles("Stripes", 100, 100) + PROSE,
    "panel": PROSE + image("Stripes", 60, 400, 400, 130) + paragraph(70, 440, RENT[:130], width=45, size=16) + FOOTER,
    "picture that is mostly off the page": PROSE + image("Words", 500, 600),
    "coloured box": PROSE + box(100, 350, 400, 300, grey=0.75),
    "scan with a text layer": image("Words") + b"3 Tr " + text(80, 360, "The total is 4750", size=40),
    "scan of an empty sheet": image("Pale"),
}


@pytest.mark.parametrize("name", UNREAD)
def test_a_page_with_a_large_picture_has_a_warning_and_the_document_has_none(name):
    document = parse(with_pictures(UNREAD[name]), "a.pdf")

    assert (document.pages[0].warnings, document.warnings) == ((PICTURE_WARNING,), ())


@pytest.mark.parametrize("name", HARMLESS)
def test_other_artwork_gives_no_warning_about_a_picture(name):
    page = parse(with_pictures(HARMLESS[name], text(60, 200, "The end")), "a.pdf").pages[0]

    assert PICTURE_WARNING not in page.warnings


@pytest.mark.tier("full")
def test_a_photo_in_which_ocr_finds_no_text_counts_as_unread():
    content = with_pictures(image("Dark", 50, 100, 500, 500) + text(60, 650, "The harbour"))

    assert parse(content, "a.pdf").pages[0].warnings == (PICTURE_WARNING,)


def test_a_figure_is_told_from_a_background_without_verification():
    document = parse(with_pictures(UNREAD["figure"], HARMLESS["pale background"]), "a.pdf", verify=False)

    assert [page.warnings for page in document.pages] == [(PICTURE_WARNING,), None]


def test_routing_keeps_pages_with_a_running_background_without_a_warning():
    assert kept(with_pictures(image("Pale") + PROSE, image("Pale") + PROSE)).warnings == ()


@pytest.mark.parametrize("scan", [image("Words"), tiles("Words", 600, 100)], ids=["whole", "strips"])
def test_routing_does_not_draw_a_searchable_scan(monkeypatch, scan):
    content = with_pictures(scan + text(60, 780, "Page 1") + b"3 Tr " + text(80, 360, "The total is 4750", size=40))
    monkeypatch.setattr(examine, "PagePicture", lambda *_, **__: pytest.fail("The page was drawn."))
    assert reasons(content) == ["scan"]


@pytest.mark.parametrize(
    "invisible",
    [paragraph(700, 200, LEASE * 9), b"".join(text(560, 20 + 14 * row, " " * 20) for row in range(50))],
    ids=["off the page", "spaces"],
)
def test_printed_text_on_a_background_is_no_searchable_scan(invisible):
    page = image("Pale") + PROSE + b"3 Tr " + invisible
    assert reasons(with_pictures(page, page)) == ["plain_text"] * 2
