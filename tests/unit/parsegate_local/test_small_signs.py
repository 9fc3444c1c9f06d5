"""No printed sign vanishes from a page that routing keeps."""

import pytest

from tests.support.samples.drawn_pages import LEASE, box, paragraph, pdf, reasons, text
from tests.support.samples.expensive_pdfs import stream
from tests.support.samples.local_parsing import parse


def test_a_decimal_point_that_is_thinner_than_a_pixel_is_kept():
    font = (
        b"/Subtype/Type3/FontBBox[0 0 1000 1000]/FontMatrix[.001 0 0 .001 0 0]/FirstChar 46/LastChar 46/Widths[280]"
        b"/Encoding<</Differences[46/period]>>/CharProcs<</period 3 0 R>>"
    )
    dot = stream(b"", b"280 0 120 0 155 45 d1 120 0 35 45 re f")
    drawing = paragraph(60, 100, LEASE)
    for row in range(12):
        left = 60 + row / 23
        top = 200 + 30.07 * row
        drawing += text(left, top, "2") + text(left + 6.1, top, ".", font="X") + text(left + 9.2, top, "75 metres")
    assert parse(pdf(drawing, font=font, objects=[dot]), "a.pdf").text.count("2.75 metres") == 12


def test_a_number_whose_point_is_covered_is_paid_for():
    drawing = paragraph(60, 100, LEASE) + text(60, 200, "2.75 metres") + box(66, 197, 3.2, 4, grey=1)
    assert reasons(pdf(drawing)) == ["layout"]


@pytest.mark.parametrize("size", [8, 11, 14])
@pytest.mark.parametrize("words", ["The ages are 10-25 years.", "It was -3 degrees.", "It was - 3.", "It was cold -"])
def test_a_dash_that_its_font_calls_a_space_is_paid_for(words, size):
    font = b"/Subtype/Type1/BaseFont/Helvetica/Encoding/WinAnsiEncoding/ToUnicode 3 0 R"
    mapping = stream(b"", b"1 begincodespacerange <00> <ff> endcodespacerange 1 beginbfchar <2d> <0020> endbfchar")
    drawing = paragraph(60, 100, LEASE) + text(60, 200, words, font="X", size=size)
    assert reasons(pdf(drawing, font=font, objects=[mapping])) == ["garbled"]


def type_3(character, drawing, *, unit=b".001"):
    """Return the font and the objects for one glyph in a box of 1,000 units."""
    font = b"/Subtype/Type3/FontBBox[0 0 1000 1000]/FontMatrix[%b 0 0 %b 0 0]" % (unit, unit)
    font += b"/FirstChar %d/LastChar %d/Widths[1000]" % (ord(character), ord(character))
    font += b"/Encoding<</Differences[%d/%b]>>/CharProcs<</%b 3 0 R>>" % (ord(character), *[character.encode()] * 2)
    return {"font": font, "objects": [stream(b"", b"1000 0 d0 %b re f" % drawing)]}


@pytest.mark.parametrize("drawing", [b"0 200 900 400", b"0 -100 350 350"], ids=["a bar", "a low spot"])
def test_only_a_round_spot_at_the_height_of_the_letters_becomes_a_bullet(drawing):
    page = paragraph(60, 100, LEASE) + text(60, 200, "x", font="X") + text(80, 200, "Keys")
    assert reasons(pdf(page, **type_3("x", drawing))) == ["garbled"]


def test_a_font_with_a_unit_of_its_own_is_measured_so_that_its_words_stay_whole():
    page = paragraph(60, 100, LEASE) + text(60, 200, "Part")
    page += text(84, 200, "I", font="X", size=0.11) + text(95.2, 200, "I", font="X", size=0.11)
    assert parse(pdf(page, **type_3("I", b"0 0 100 700", unit=b".1")), "a.pdf").markdown.endswith("Part II")


def test_a_letter_that_its_font_calls_a_rare_latin_one_is_paid_for():
    font = b"/Subtype/Type1/BaseFont/Helvetica/Encoding/WinAnsiEncoding/ToUnicode 3 0 R"
    mapping = stream(b"", b"1 begincodespacerange <00> <ff> endcodespacerange 1 beginbfchar <6b> <019f> endbfchar")
    assert reasons(pdf(paragraph(60, 100, LEASE, font="X"), font=font, objects=[mapping])) == ["garbled"]
