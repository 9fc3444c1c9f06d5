"""A scanned form with typed answers has both texts. A photo or a letterhead behind typed text costs no OCR."""

import zlib

import pytest
from PIL import Image, ImageDraw, ImageFilter, ImageFont

from domain.result.page_warnings import OCR_WARNING
from parsegate_local.pdf.ocr.scanner import Scanner
from tests.support.samples.drawn_pages import LEASE, RENT, lines, paragraph, pdf
from tests.support.samples.expensive_pdfs import stream
from tests.support.samples.local_parsing import one_page, parse

LABELS = ["Name of the tenant:", "Number of the contract:", "Address of the rooms:", "Reason for the request:"]
ANSWERS = ["Ilse Oyelaran", "Il1-O0S5-8B", "14 Mill Lane", "a broken window"]
REMARKS = paragraph(60, 500, f"{LEASE} {RENT}")
FILLED = lines(196, 198, ANSWERS, pitch=30) + REMARKS


def sheet(rows, *, top=200, pitch=30):
    picture = Image.new("L", (1200, 1600), 255)
    for index, row in enumerate(rows):
        place = (120, 2 * (top + pitch * index))
        ImageDraw.Draw(picture).text(place, row, font=ImageFont.load_default(24), fill=0, anchor="ls")
    return picture


def on(picture, typed, **entries):
    kind = b"/Subtype/Image/Width 1200/Height 1600/ColorSpace/DeviceGray/BitsPerComponent 8/Filter/FlateDecode"
    image = stream(kind, zlib.compress(picture.tobytes(), 1))
    drawing = b"q 600 0 0 800 0 0 cm /Scan Do Q " + typed
    return pdf(drawing, resources=b"/XObject<</Scan 3 0 R>>", objects=[image], **entries)


def words_of(page):
    return " ".join(page.text.split())


@pytest.mark.parametrize(("tilt", "verify"), [(0, True), (0, False), (1, True), (-1, True)])
def test_each_typed_answer_is_exact_and_follows_its_scanned_label(tilt, verify):
    picture = sheet(LABELS).rotate(tilt, Image.Resampling.BICUBIC, center=(400, 480), fillcolor=255)
    [page] = parse(on(picture, FILLED), "a.pdf", verify=verify).pages
    rows = [f"{label} {answer}" for label, answer in zip(LABELS, ANSWERS, strict=True)]
    assert words_of(page) == " ".join([*rows, LEASE, RENT])
    assert page.warnings == (OCR_WARNING,)


def test_a_line_that_is_typed_across_scanned_words_stays_whole():
    words = words_of(one_page(on(sheet(LABELS), lines(70, 233, ["See the letter of 4 May"]) + REMARKS), "a.pdf"))
    assert [part for part in (*LABELS, "See the letter of 4 May") if part not in words] == []


def test_a_scan_that_is_upside_down_keeps_both_texts():
    words = words_of(
        one_page(on(sheet(LABELS).rotate(180), lines(60, 100, ANSWERS) + paragraph(60, 200, RENT + LEASE)), "a.pdf")
    )
    assert [part for part in (*LABELS, *ANSWERS) if part not in words] == []


def test_a_scan_with_only_a_typed_note_keeps_both_texts():
    note = (
        b"/Annots[<</Subtype/FreeText/DA(/Helv 10 Tf 0 g)/Border[0 0 0]/Contents(Seen by Ilse)/Rect[60 200 300 220]>>]"
    )
    assert words_of(one_page(on(sheet(LABELS), b"", page=note), "a.pdf")) == " ".join([*LABELS, "Seen by Ilse"])


def test_without_ocr_the_typed_text_comes_with_a_warning(monkeypatch, tmp_path):
    monkeypatch.setenv("TESSDATA_PREFIX", str(tmp_path))
    parsed = parse(on(sheet(LABELS), FILLED), "a.pdf")
    assert words_of(parsed.pages[0]) == " ".join([*ANSWERS, LEASE, RENT])
    assert any("OCR" in warning for warning in parsed.warnings)


def photo():
    return Image.effect_mandelbrot((1200, 1600), (-2, -1.5, 1, 1.5), 60).point(lambda level: 255 - level // 2)


def texture():
    return Image.effect_noise((1200, 1600), 90).filter(ImageFilter.GaussianBlur(1)).point(lambda level: level + 90)


def letterhead():
    return sheet(["Harbour Stores Limited", "11 Mill Lane, Eastfield", "Telephone 555 0100"], top=40, pitch=16)


@pytest.mark.parametrize("background", [photo, texture, letterhead])
def test_a_background_costs_no_ocr(background, monkeypatch):
    monkeypatch.delattr(Scanner, "scan")
    assert OCR_WARNING not in one_page(on(background(), REMARKS), "a.pdf").warnings
