"""Watermarks, repeated artwork and unseen annotations cost nothing, and no word of a watermark is lost."""

import io
from math import cos, radians, sin

import pytest
from PIL import Image, ImageDraw, ImageFont

from parsegate_local.classifier.pages import classify_pdf
from parsegate_local.pdf.ocr.reading import Reading
from parsegate_local.pdf.ocr.scanner import Scanner
from parsegate_local.process import steps
from tests.support.samples import expensive_pdfs
from tests.support.samples.drawn_pages import LEASE, RENT, box, kept, paragraph, pdf, reasons, text
from tests.support.samples.local_parsing import parse

FIRST = b"".join(paragraph(60, top, LEASE) for top in range(200, 620, 60))
SECOND = b"".join(paragraph(60, top, RENT) for top in range(200, 620, 60))
PLAIN = kept(pdf(FIRST)).markdown


def typed(words, *, degrees=45, grey=0.8):
    turn = radians(degrees)
    matrix = b"%f %f %f %f 130 260 Tm" % (cos(turn), sin(turn), -sin(turn), cos(turn))
    return b"q %g g BT /B 60 Tf %b (%b) Tj ET Q\n" % (grey, matrix, words.encode())


def lettered(words, *, degrees=45, level=200):
    picture = Image.new("L", (600, 800), 255)
    ImageDraw.Draw(picture).text((300, 400), words, fill=level, font=ImageFont.load_default(70), anchor="mm")
    return picture.rotate(degrees, Image.Resampling.BICUBIC, fillcolor=255)


def disc(level=225):
    picture = Image.new("L", (600, 800), 255)
    ImageDraw.Draw(picture).ellipse((150, 250, 450, 550), fill=level)
    return picture


def stamp(words, *, style="plain", degrees=0):
    picture = Image.new("L", (600, 150), 255)
    pen = ImageDraw.Draw(picture)
    font = ImageFont.load_default(60)
    left, top, right, bottom = pen.textbbox((300, 75), words, font=font, anchor="mm")
    if style != "plain":
        fill = 50 if style == "panel" else None
        pen.rounded_rectangle((left - 20, top - 16, right + 20, bottom + 16), 10, fill=fill, outline=50, width=5)
    pen.text((300, 75), words, fill=255 if style == "panel" else 50, font=font, anchor="mm")
    return picture.rotate(degrees, Image.Resampling.BICUBIC, fillcolor=255)


def logo(name):
    picture = stamp(name)
    ImageDraw.Draw(picture).ellipse((40, 10, 170, 140), fill=0)
    return picture


def with_images(pages, *pictures):
    """The pictures are named I0, I1 and so on."""
    entries = b"/Subtype/Image/Width %d/Height %d/BitsPerComponent 8/ColorSpace/DeviceGray"
    objects = [expensive_pdfs.stream(entries % picture.size, picture.tobytes()) for picture in pictures]
    names = b"".join(b"/I%d %d 0 R" % (index, index + 3) for index in range(len(pictures)))
    return pdf(*pages, resources=b"/XObject<<%b>>" % names, objects=objects)


def placed(index=0, top=0, height=800):
    return b"q 600 0 0 %d 0 %d cm /I%d Do Q\n" % (height, 800 - top - height, index)


@pytest.mark.parametrize("degrees", [0, 45])
@pytest.mark.parametrize("is_on_top", [False, True])
def test_a_typed_watermark_follows_the_text(degrees, is_on_top):
    watermark = typed("DRAFT COPY", degrees=degrees)
    transparent = b"q /G gs %b Q" % watermark
    content = pdf(FIRST + transparent if is_on_top else watermark + FIRST, resources=b"/ExtGState<</G<</ca 0.5>>>>")
    assert kept(content).markdown == f"{PLAIN}\n\nDRAFT COPY"
    assert parse(content, "a.pdf").pages[0].markdown == kept(content).markdown


def test_a_small_slanted_watermark_follows_the_text():
    assert kept(pdf(typed("DRAFT COPY").replace(b"60 Tf", b"20 Tf") + FIRST)).markdown == f"{PLAIN}\n\nDRAFT COPY"


def test_a_typed_watermark_whose_words_are_uncertain_is_paid_for():
    font = b"/Subtype/Type1/BaseFont/Helvetica/Encoding/WinAnsiEncoding/ToUnicode 3 0 R"
    mapping = b"1 begincodespacerange <00> <ff> endcodespacerange 1 beginbfchar <56> <004f> endbfchar"
    misnamed = typed("VOID").replace(b"/B", b"/X")
    assert reasons(pdf(misnamed + FIRST, font=font, objects=[expensive_pdfs.stream(b"", mapping)])) != ["plain_text"]
    assert reasons(pdf(typed("D R A F T") + FIRST)) != ["plain_text"]


def test_a_pale_shape_beside_the_text_is_a_figure_although_it_is_repeated():
    page = paragraph(60, 200, LEASE) + b"q 0.85 g 200 300 m 400 300 l 300 450 l f Q\n"
    assert reasons(pdf(page, page)) == ["picture"] * 2


def test_a_dark_stamp_across_the_text_is_paid_for():
    assert reasons(pdf(typed("VOID", grey=0.1) + FIRST)) == ["layout"]


def test_a_watermark_under_a_white_box_is_left_out():
    assert kept(pdf(typed("DRAFT") + box(0, 0, 600, 800, grey=1) + FIRST)).markdown == PLAIN


@pytest.mark.parametrize(("words", "degrees"), [("DRAFT", 45), ("Confidential", -30), ("DO NOT COPY", 0)])
def test_the_words_of_a_drawn_watermark_are_read(words, degrees):
    content = with_images([placed() + FIRST], lettered(words, degrees=degrees))
    assert kept(content).markdown == f"{PLAIN}\n\n{words}"


@pytest.mark.parametrize("words", ["UTKAST", "DRAFT 2", "COPY 17/4", "VOLT", "Rev. B"])
def test_a_drawn_watermark_that_cannot_be_read_is_paid_for_on_every_page(words):
    assert "plain_text" not in reasons(with_images([placed() + FIRST, placed() + SECOND], lettered(words)))


def at_the_foot(words, height):
    picture = lettered(words, degrees=0).crop((0, 350, 600, 450))
    drawing = b"q %d 0 0 %d 100 40 cm /I0 Do Q\n" % (6 * height, height)
    return with_images([drawing + FIRST, drawing + SECOND], picture)


@pytest.mark.parametrize("height", [45, 80], ids=["as small as a logo", "as large as a letterhead"])
def test_a_watermark_at_the_foot_of_every_page_is_read_or_paid_for(height):
    assert kept(at_the_foot("DRAFT", height)).markdown == f"{PLAIN}\n\nDRAFT"
    assert "plain_text" not in reasons(at_the_foot("UTKAST 2", height))


IN_MARGIN = b"q 200 0 0 50 350 735 cm /I0 Do Q\n"
STAMPED = [IN_MARGIN + FIRST, IN_MARGIN + SECOND, IN_MARGIN + FIRST]


@pytest.mark.parametrize("degrees", [0, 6])
@pytest.mark.parametrize("style", ["plain", "framed", "panel"])
def test_a_dark_stamp_in_a_margin_is_read_or_paid_for_on_every_page(style, degrees):
    content = with_images(STAMPED, stamp("CANCELLED", style=style, degrees=degrees))
    pages = classify_pdf(io.BytesIO(content)).pages
    assert [page.markdown.split()[-1] for page in pages] == ["CANCELLED"] * 2
    assert reasons(with_images(STAMPED, stamp("UTKAST 24", style=style, degrees=degrees))) == ["picture"] * 3


@pytest.mark.parametrize("batch_pages", [2, 25])
def test_the_provider_reads_a_running_logo_on_one_page(monkeypatch, batch_pages):
    monkeypatch.setattr(steps, "BATCH_PAGES", batch_pages)
    assert reasons(with_images([*STAMPED, STAMPED[1]], logo("North"))) == ["picture", *["plain_text"] * 3]


def test_a_logo_costs_nothing_if_it_is_also_on_a_hard_page():
    hard = STAMPED[1] + text(60, 680, "Name: ________ Date: ________")
    assert reasons(with_images([STAMPED[0], hard], logo("North"))) == ["plain_text", "form"]


def test_a_sample_from_the_middle_of_a_document_does_not_pay_for_its_logo_again():
    content = io.BytesIO(with_images(STAMPED, logo("North")))
    assert len(classify_pdf(content, [2, 3]).pages) == 1
    assert len(classify_pdf(content, [2, 3], is_later_sample=True).pages) == 2


def test_the_provider_reads_the_dark_letterhead_of_a_pale_background_once():
    picture = disc()
    picture.paste(logo("North"))
    assert reasons(with_images([placed() + FIRST, placed() + SECOND], picture)) == ["scan", "plain_text"]


def test_a_watermark_is_read_although_two_letters_touch():
    picture = Image.new("L", (600, 800), 255)
    font = ImageFont.load_default(120)
    ImageDraw.Draw(picture).text((300, 400), "DR", fill=200, font=font, anchor="rs")
    ImageDraw.Draw(picture).text((290, 400), "AFT", fill=200, font=font, anchor="ls")
    assert kept(with_images([placed() + FIRST], picture)).markdown == f"{PLAIN}\n\nDRAFT"


def test_unread_words_at_the_foot_of_a_pale_background_are_paid_for():
    picture = disc()
    ImageDraw.Draw(picture).text((300, 730), "UTKAST 2", fill=200, font=ImageFont.load_default(50), anchor="mm")
    assert "plain_text" not in reasons(with_images([placed() + FIRST, placed() + SECOND], picture))


def test_faint_words_inside_a_pale_shape_are_paid_for():
    picture = disc(level=200)
    ImageDraw.Draw(picture).text((300, 400), "SAMPLE", fill=180, font=ImageFont.load_default(40), anchor="mm")
    assert "plain_text" not in reasons(with_images([placed() + FIRST, placed() + SECOND], picture))


def test_a_pale_background_is_decoration_only_if_it_is_repeated():
    assert reasons(with_images([placed() + FIRST, placed() + SECOND], disc())) == ["plain_text"] * 2
    assert reasons(with_images([placed() + FIRST, SECOND], disc())) == ["scan", "plain_text"]
    assert reasons(with_images([placed() + FIRST, placed() + SECOND], disc(level=60))) == ["scan"] * 2


def test_a_pale_image_still_hides_the_text_under_it():
    page = text(200, 424, "Offer 4100") + placed()
    assert kept(with_images([page + FIRST, page + SECOND], disc())).markdown == PLAIN


def test_a_banner_is_decoration_only_if_the_same_image_is_on_most_pages():
    banners = (logo("North"), logo("South"))
    same = [placed(0, 10, 130) + FIRST, placed(0, 10, 130) + SECOND]
    assert reasons(with_images(same, *banners)) == ["picture", "plain_text"]
    assert reasons(with_images([same[0], placed(1, 10, 130) + SECOND], *banners)) == ["picture"] * 2
    assert reasons(with_images([*same, *[FIRST] * 4], *banners))[:2] == ["picture"] * 2


def test_a_picture_between_paragraphs_is_paid_for_although_it_is_repeated():
    page = paragraph(60, 200, LEASE) + placed(0, 300, 130) + paragraph(60, 500, RENT)
    assert reasons(with_images([page, page], disc(level=0))) == ["picture"] * 2


HIGHLIGHT = b"/Subtype/Highlight/Rect[60 596 200 610]/QuadPoints[60 610 200 610 60 596 200 596]/C[1 1 0]"


@pytest.mark.parametrize(
    ("annotation", "reason"),
    [
        (HIGHLIGHT + b"/CA 0", "plain_text"),
        (HIGHLIGHT + b"/F 2", "plain_text"),
        (b"/Subtype/Widget/FT/Sig/Rect[0 0 0 0]", "plain_text"),
        (HIGHLIGHT, "form"),
        (HIGHLIGHT + b"/CA 0/Contents(Not agreed)", "form"),
        (b"/Subtype/Widget/FT/Tx/Rect[60 50 200 70]", "form"),
    ],
    ids=["transparent", "hidden", "unseen signature", "visible", "with a comment", "empty field"],
)
def test_an_annotation_counts_only_if_it_shows_or_says_something(annotation, reason):
    assert reasons(pdf(FIRST, page=b"/Annots[<</Type/Annot%b>>]" % annotation)) == [reason]


def test_a_photo_with_a_caption_is_not_read_again_and_again(monkeypatch):
    runs = []
    monkeypatch.setattr(Scanner, "_read", lambda _, picture, languages, **__: runs.append(1) or Reading([], languages))
    content = with_images([placed(0, 100, 500) + text(60, 640, "The old mill")], disc(level=60))
    assert parse(content, "a.pdf").markdown == "The old mill"
    assert len(runs) == 2
