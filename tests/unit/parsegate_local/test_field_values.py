"""A form's value is in the result once, whether or not the file has an appearance for it."""

import pytest

from tests.support.samples import expensive_pdfs
from tests.support.samples.drawn_pages import pdf, text
from tests.support.samples.local_parsing import one_page

HEADER = text(72, 100, "Application for a locker in the Northern hall, page 1 of 2")
LABEL = text(72, 200, "Your answer:")
FONT = b"/Resources<</Font<</R<</Subtype/Type1/BaseFont/Helvetica>>>>>>"


def form(drawing, value, *, appearance=None, page=b"", rect=b"200 595 300 615"):
    """The text of a page with one field, which is named "answer"."""
    field = b"/Type/Annot/Subtype/Widget/F 4/FT/Tx/T(answer)/Rect[%b]/V(%b)" % (rect, value.encode())
    if appearance:
        field += b"/AP<</N 4 0 R>>"
    stream = expensive_pdfs.stream(b"/Subtype/Form/BBox[0 0 100 20]" + FONT, appearance or b"")
    objects = [b"<<%b>>" % field, stream]
    content = pdf(drawing, objects=objects, catalog=b"/AcroForm<</Fields[3 0 R]>>", page=b"/Annots[3 0 R]" + page)
    return one_page(content, "a.pdf").text


def drawn(value):
    return b"BT /R 11 Tf 2 5 Td (%b) Tj ET" % value.encode()


@pytest.mark.parametrize("value", ["2", "Northern"])
@pytest.mark.parametrize(
    "label",
    [LABEL, LABEL + text(200, 200, "_" * 15), text(150, 200, "Answer:" + "_" * 15)],
    ids=["bare", "line", "both"],
)
def test_a_value_without_an_appearance_is_kept_although_the_page_prints_it_elsewhere(value, label):
    assert f"answer: {value}" in form(HEADER + label, value)


@pytest.mark.parametrize("value", ["2", "Northern"])
@pytest.mark.parametrize("page", [b"", b"/CropBox[40 60 560 760]", b"/Rotate 90", b"/Rotate 180"])
def test_a_value_that_is_drawn_is_not_repeated(value, page):
    assert form(HEADER + LABEL, value, appearance=drawn(value), page=page).count(value) == 2


def test_a_drawn_value_of_two_words_is_not_repeated():
    assert form(HEADER + LABEL, "Ada Okonkwo", appearance=drawn("Ada Okonkwo")).count("Ada Okonkwo") == 1


def test_a_value_that_is_drawn_sideways_at_the_edge_is_not_repeated():
    sideways = b"BT /R 11 Tf 0 1 -1 0 20 4 Tm (2) Tj ET"
    assert form(HEADER + LABEL, "2", appearance=sideways, rect=b"10 400 110 420").count("2") == 2


def test_a_hint_in_the_field_is_not_taken_for_its_value():
    assert "answer: 2" in form(HEADER + LABEL + text(240, 200, "(max 12)"), "2")


def test_a_field_without_a_place_does_not_repeat_a_printed_value():
    assert form(HEADER + LABEL, "Northern", rect=b"200 595 200 615").count("Northern") == 1
