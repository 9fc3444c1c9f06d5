"""A note that was typed onto a page and has no stored appearance is read from its own text, if it can be seen."""

import pytest

from domain.result.page_warnings import may_be_wrong
from parsegate_local.pdf.doubts import Doubt
from tests.support.samples.drawn_pages import LEASE, RENT, box, paragraph, pdf, reasons, text
from tests.support.samples.local_parsing import one_page

BODY = paragraph(60, 200, LEASE) + paragraph(60, 400, RENT)
NOTE = "Zapłacono część: 500 zł"
FORM = b"/AcroForm<</Fields[]/DR<</Font<</Helv<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>>>>>>>"
WITH_AND_WITHOUT_FONT = pytest.mark.parametrize("catalog", [b"", FORM], ids=["no font", "PDFium can draw it"])


def note(words=NOTE, *, colour=b"0 g", rect=b"60 480 300 500", more=b""):
    contents = words.encode("utf-16-be").hex().encode()
    entries = b"/Subtype/FreeText/F 4/Border[0 0 0]/DA(/Helv 10 Tf %b)/Rect[%b]" % (colour, rect)
    return b"<<%b/Contents<feff%b>%b>>" % (entries, contents, more)


def annotated(*annotations, drawing=BODY, page=b"", catalog=b""):
    return pdf(drawing, page=b"/Annots[%b]%b" % (b"".join(annotations), page), catalog=catalog)


def read(*annotations, **entries):
    page = one_page(annotated(*annotations, **entries), "a.pdf")
    return " ".join(page.text.split()), page.warnings


@WITH_AND_WITHOUT_FONT
@pytest.mark.parametrize("words", [NOTE, "Оплачено", "已付款", "Paid in full", "Paid\rin full", f"{RENT[:90]}."])
def test_a_note_is_read_once_in_its_place(words, catalog):
    assert read(note(words), catalog=catalog) == (" ".join([LEASE, *words.split(), RENT]), ())


def test_a_note_from_right_to_left_keeps_its_order():
    assert read(note("שולם במלואו"))[0].endswith("שולם במלואו")


def test_an_answer_follows_its_label():
    assert "Name: Wałęsa" in read(note("Wałęsa", rect=b"96 490 200 509"), drawing=BODY + text(60, 300, "Name:"))[0]


@pytest.mark.parametrize("angle", [90, 180, 270])
def test_a_note_on_a_turned_page_is_read(angle):
    assert NOTE in read(note(), page=b"/Rotate %d" % angle)[0]


def test_a_note_on_an_empty_page_is_read():
    assert read(note(), drawing=b"") == (NOTE, ())


def test_a_white_note_on_a_dark_box_is_read():
    assert NOTE in read(note(colour=b"1 g"), drawing=BODY + box(50, 290, 300, 40))[0]


@WITH_AND_WITHOUT_FONT
@pytest.mark.parametrize(
    "annotations",
    [
        pytest.param([note(colour=b"1 g")], id="white"),
        pytest.param([note(colour=b"1 1 1 rg")], id="white in RGB"),
        pytest.param([note(colour=b"0 0 0 0 k")], id="white in CMYK"),
        pytest.param([note(more=b"/CA 0")], id="transparent"),
        pytest.param([note().replace(b"/F 4", b"/F 2")], id="hidden"),
        pytest.param([note(rect=b"700 480 900 500")], id="off the page"),
        pytest.param([note(), b"<</Subtype/Square/IC[0 0 0]/Rect[50 470 310 510]>>"], id="under a black box"),
        pytest.param([note(), b"<</Subtype/Square/IC[1 1 1]/C[1 1 1]/Rect[50 470 310 510]>>"], id="under a white box"),
    ],
)
def test_a_note_that_cannot_be_seen_stays_out(annotations, catalog):
    assert read(*annotations, catalog=catalog) == (f"{LEASE} {RENT}", ())


def test_a_note_that_is_partly_covered_stays_out_with_a_warning():
    cover = b"<</Subtype/Square/IC[0 0 0]/Rect[130 470 310 510]>>"
    assert read(note(), cover) == (f"{LEASE} {RENT}", (may_be_wrong(f"{Doubt.ANNOTATION.value}."),))


def test_routing_pays_for_a_page_with_a_note():
    assert reasons(annotated(note())) == ["form"]
