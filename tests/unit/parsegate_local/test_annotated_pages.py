"""An annotation costs a page none of its own content, whatever the page inherits from the page tree."""

import io
import tracemalloc
import zlib
from unittest.mock import Mock

import pypdfium2.raw as pdfium_c
import pytest
from PIL import Image

from domain.result.page_warnings import may_be_wrong
from parsegate_local.pdf.document import open_pdf
from parsegate_local.pdf.doubts import Doubt
from parsegate_local.pdf.ink import bulk
from parsegate_local.pdf.ink.annotations import flatten
from parsegate_local.pdf.ink.examine import examine_page
from parsegate_local.pdf.ink.mapping import FontChecker
from parsegate_local.pdf.ink.marks import page_objects
from tests.support.samples.drawn_pages import reasons
from tests.support.samples.expensive_pdfs import pdf_of, stream
from tests.support.samples.local_parsing import SENTENCE, parse, scan

A4 = (595, 842)
LANDSCAPE = (842, 595)
# The codes 1 to 3 mean nothing without the font.
FONT = b"/Font<</F<</Subtype/Type1/BaseFont/Times-Roman/Encoding<</Differences[1/I/n/v]>>>>>>"
COMMENT = b"<</Subtype/Text/Contents(Paid)/Rect[300 200 320 220]>>"
BLACK_BOX = b"<</Subtype/Square/IC[0 0 0]/Rect[198 295 260 312]>>"
NAME = b"BT /F 12 Tf 200 300 Td (Okonkwo) Tj ET "
FORM = b"/Subtype/Form/BBox[0 0 595 842]/Resources<<%b>>" % FONT
OWN_ENTRIES = b"/MediaBox[0 0 595 842]/Resources<<%b>>" % FONT
NOT_DRAWN = may_be_wrong(f"{Doubt.ANNOTATION.value}.")
INVISIBLE = b"/F %d" % pdfium_c.FPDF_ANNOT_FLAG_INVISIBLE
HIGHLIGHT = b"/Subtype/Highlight/C[1 1 0]/QuadPoints[198 312 260 312 198 295 260 295]"
STORED = b"/AP<</N 4 0 R>>"


def document(*annotations, drawing, inherited, own=b"", objects=()):
    """A page for each list of annotations. All share one drawing, and `objects` are numbered from 4."""
    first = 4 + len(objects)
    kids = b" ".join(b"%d 0 R" % (first + index) for index in range(len(annotations)))
    return pdf_of(
        b"<</Type/Catalog/Pages 2 0 R>>",
        b"<</Type/Pages/Count %d/Kids[%b]%b>>" % (len(annotations), kids, inherited),
        stream(b"", drawing),
        *objects,
        *(b"<</Type/Page/Parent 2 0 R/Contents 3 0 R/Annots[%b]%b>>" % (listed, own) for listed in annotations),
    )


def invoice(*annotations, size=A4, inherits=("Resources",), origin=0, rotation=0):
    """Pages with words in two corners, a name in the middle, and a word that is cropped away."""
    width, height = size
    right = origin + width
    top = origin + height
    entries = {
        "MediaBox": b"[%d %d %d %d]" % (origin, origin, right, top),
        "CropBox": b"[%d %d %d %d]" % (origin, origin + 30, right + 50, top),
        "Rotate": b" %d" % rotation,
        "Resources": b" 4 0 R",
    }
    written = {key: b"/" + key.encode() + value for key, value in entries.items()}
    drawing = b"BT /F 12 Tf %d %d Td (\1\2\3oice) Tj ET " % (origin + 40, top - 30)
    drawing += NAME
    drawing += b"BT /F 12 Tf %d %d Td (Total) Tj ET " % (right - 60, origin + 120)
    drawing += b"BT /F 12 Tf %d %d Td (Cropped) Tj ET" % (origin + 40, origin + 10)
    return document(
        *annotations,
        drawing=drawing,
        inherited=b"".join(entry for key, entry in written.items() if key in inherits),
        own=b"".join(entry for key, entry in written.items() if key not in inherits),
        objects=[b"<<%b>>" % FONT],
    )


def words(content, **options):
    return [page.text.split() for page in parse(content, "a.pdf", **options).pages]


@pytest.mark.parametrize("size", [A4, LANDSCAPE], ids=["A4", "landscape"])
@pytest.mark.parametrize(("origin", "rotation"), [(0, 0), (-100, 0), (50, 90)])
@pytest.mark.parametrize(
    "inherits",
    ["", "MediaBox", "CropBox", "Rotate", "Resources", "MediaBox CropBox", "MediaBox CropBox Rotate Resources"],
)
def test_an_annotated_page_keeps_its_words_and_a_black_box_hides_what_is_under_it(size, origin, rotation, inherits):
    pages = [COMMENT, COMMENT + BLACK_BOX, COMMENT, b""]
    content = invoice(*pages, size=size, inherits=inherits.split(), origin=origin, rotation=rotation)
    shown = ["Invoice", "Okonkwo", "Total"]
    assert words(content) == [shown, ["Invoice", "███", "Total"], shown, shown]


def test_a_comment_on_a_page_with_inherited_fonts_gives_no_warning_and_is_paid_for():
    content = invoice(COMMENT, b"")
    assert parse(content, "a.pdf").warnings == ()
    assert reasons(content)[0] == "form"


@pytest.mark.parametrize(
    "annotation",
    [b"<</Subtype/Text/F 2>>", b"<</Subtype/Text/F 32>>", b"<</Subtype/Widget/FT/Sig/Rect[10 40 90 60]>>"],
    ids=["hidden", "not on screen", "empty field"],
)
def test_an_annotation_that_shows_nothing_leaves_the_page_as_it_is(annotation):
    (page,) = parse(invoice(annotation), "a.pdf").pages
    assert page.text.split() == ["Invoice", "Okonkwo", "Total"]
    assert page.warnings == ()


def test_a_page_keeps_its_inherited_form_object_and_gains_the_words_of_a_stamp():
    content = document(
        b"<</Subtype/Stamp/Rect[0 0 595 842]/AP<</N 5 0 R>>>>",
        drawing=b"/Body Do",
        inherited=b"/MediaBox[0 0 595 842]/Resources<</XObject<</Body 4 0 R>>>>",
        objects=[stream(FORM, NAME), stream(FORM, b"BT /F 12 Tf 200 200 Td (Approved) Tj ET")],
    )
    assert words(content) == [["Okonkwo", "Approved"]]


@pytest.mark.parametrize("stamp", ["", "Received"])
def test_a_scan_with_an_inherited_image_is_read_with_its_annotations(stamp):
    picture = Image.new("L", (1190, 1684), 255)
    picture.paste(scan(), (100, 300))
    picture.paste(scan("Okonkwo"), (100, 600))
    image = b"/Subtype/Image/Width 1190/Height 1684/ColorSpace/DeviceGray/BitsPerComponent 8/Filter/FlateDecode"
    content = document(
        COMMENT + b"<</Subtype/Square/IC[0 0 0]/Rect[55 475 165 515]>>",
        COMMENT,
        drawing=b"q 595 0 0 842 0 0 cm /Scan Do Q BT /F 9 Tf 60 820 Td (%b) Tj ET" % stamp.encode(),
        inherited=b"/MediaBox[0 0 595 842]/Resources<<%b/XObject<</Scan 4 0 R>>>>" % FONT,
        objects=[stream(image, zlib.compress(picture.tobytes()))],
    )
    covered, commented = (page.text for page in parse(content, "a.pdf").pages)
    assert SENTENCE in covered
    assert "Okonkwo" not in covered
    assert "Okonkwo" in commented
    assert covered.count("Received") == bool(stamp)


def test_a_page_whose_annotations_cannot_be_moved_stays_covered_and_has_a_doubt(monkeypatch):
    monkeypatch.setattr(pdfium_c, "FPDFPage_RemoveObject", lambda *_: False)
    with open_pdf(io.BytesIO(invoice(BLACK_BOX))) as opened:
        evidence = examine_page(opened, 1, FontChecker())
    assert Doubt.ANNOTATION in evidence.doubts
    assert "Okonkwo" not in "".join(glyph.text for glyph in evidence.glyphs)


def test_a_page_with_too_many_objects_to_compare_stays_covered_and_has_a_doubt(monkeypatch):
    monkeypatch.setattr("parsegate_local.pdf.ink.annotations._MAX_COMPARED_OBJECTS", 0)
    with open_pdf(io.BytesIO(document(BLACK_BOX, drawing=NAME, inherited=b"", own=OWN_ENTRIES))) as opened:
        evidence = examine_page(opened, 1, FontChecker())
    assert Doubt.ANNOTATION in evidence.doubts
    assert "Okonkwo" not in "".join(glyph.text for glyph in evidence.glyphs)


def test_a_page_whose_damaged_content_swallows_its_annotations_has_a_doubt():
    content = document(COMMENT, drawing=NAME + b"(never closed", inherited=b"", own=OWN_ENTRIES)
    with open_pdf(io.BytesIO(content)) as opened:
        assert Doubt.ANNOTATION in examine_page(opened, 1, FontChecker()).doubts


def test_an_annotated_page_with_an_empty_crop_box_keeps_its_size():
    corner = b"BT /F 12 Tf 780 560 Td (Total) Tj ET"
    own = b"/MediaBox[0 0 842 595]/CropBox[0 0 0 0]/Resources<<%b>>" % FONT
    content = document(COMMENT, b"", drawing=NAME + corner, inherited=b"", own=own)
    commented, plain = words(content)
    assert commented == plain
    assert "Total" in commented


def typed(note):
    """Text that was typed onto a page, as Firefox stores it."""
    contents = note.encode("utf-16-be").hex().encode()
    return b"/Subtype/FreeText/DA(/Helv 10 Tf 0 g)/Border[0 0 0]/Contents<feff%b>" % contents


def page_with(entries, *, beside=b""):
    """A page with one annotation, and those in `beside`. The appearance `STORED` shows the word "Approved"."""
    appearance = stream(
        b"/Subtype/Form/BBox[0 0 200 50]/Resources<<%b>>" % FONT, b"BT /F 12 Tf 2 5 Td (Approved) Tj ET"
    )
    listed = b"<<%b/Rect[100 500 300 550]>>%b" % (entries, beside)
    content = document(listed, drawing=NAME, inherited=b"", own=OWN_ENTRIES, objects=[appearance])
    (page,) = parse(content, "a.pdf").pages
    return page


@pytest.mark.parametrize("note", ["Wałęsa", "Zapłacono część: 500 zł"])
@pytest.mark.parametrize("appearance", [b"", b"/AP<<>>"], ids=["no entry", "empty entry"])
def test_typed_text_without_a_stored_appearance_is_read(note, appearance):
    page = page_with(typed(note) + appearance)
    assert page.warnings == ()
    assert note in page.text
    assert "Okonkwo" in page.text


def test_typed_text_with_a_stored_appearance_is_read_without_a_warning():
    page = page_with(typed("Approved") + STORED)
    assert page.warnings == ()
    assert "Approved" in page.text


@pytest.mark.parametrize("beside", [b"", COMMENT], ids=["alone", "beside a comment"])
@pytest.mark.parametrize(
    "note",
    [typed("Approved") + STORED, b"/Subtype/Stamp" + STORED, b"/Subtype/Text/Contents(Paid)"],
    ids=["typed text", "stamp", "sticky note"],
)
def test_a_note_with_the_flag_invisible_gives_a_warning(note, beside):
    assert page_with(note + INVISIBLE, beside=beside).warnings == (NOT_DRAWN,)


@pytest.mark.parametrize(
    "entries",
    [
        pytest.param(b"/Subtype/Text/Contents(Paid)", id="sticky note"),
        pytest.param(HIGHLIGHT, id="highlight"),
        pytest.param(HIGHLIGHT + b"/Contents(Paid)", id="highlight with a comment"),
        pytest.param(typed(""), id="empty text box"),
        pytest.param(typed("Wałęsa") + b"/F 2", id="hidden"),
        pytest.param(typed("Wałęsa") + b"/F 3", id="hidden and invisible"),
        pytest.param(typed("Wałęsa") + b"/F 32", id="not on screen"),
        pytest.param(typed("Wałęsa") + b"/F 33", id="not on screen and invisible"),
    ],
)
@pytest.mark.parametrize("beside", [b"", COMMENT], ids=["alone", "beside a comment"])
def test_an_annotation_that_loses_no_shown_text_needs_no_stored_appearance(entries, beside):
    assert page_with(entries, beside=beside).warnings == ()


@pytest.mark.parametrize("flags", [b"", INVISIBLE], ids=["no flags", "invisible"])
@pytest.mark.parametrize(
    "entries",
    [b"/Subtype/Link", b"/Subtype/Popup/Contents(Paid)", b"/Subtype/Widget/FT/Tx/T(bid)/V(4100)", HIGHLIGHT],
    ids=["link", "popup", "field", "highlight"],
)
def test_an_annotation_that_is_no_note_gives_no_warning(entries, flags):
    assert page_with(entries + flags, beside=COMMENT).warnings == ()


def commented_drawing(strokes, *, depth, calls=1, inherits=False):
    """A label, and forms inside one another. Each is drawn `calls` times, and the innermost has the strokes."""
    forms = [stream(FORM, b"50 50 m 90 90 l S " * strokes)]
    for number in range(4, 3 + depth):
        entries = b"/Subtype/Form/BBox[0 0 595 842]/Resources<</XObject<</X %d 0 R>>>>" % number
        forms.append(stream(entries, b"/X Do " * calls))
    entries = b"/MediaBox[0 0 595 842]/Resources<<%b/XObject<</X %d 0 R>>>>" % (FONT, 3 + depth)
    inherited, own = (entries, b"") if inherits else (b"", entries)
    drawing = b"/X Do " * calls + b"BT /F 12 Tf 200 300 Td (\1\2\3oice) Tj ET"
    return document(COMMENT, drawing=drawing, inherited=inherited, own=own, objects=forms)


@pytest.fixture
def low_limits(monkeypatch):
    """Allow 20 objects on the page itself, and 100 with those inside its forms."""
    monkeypatch.setattr("parsegate_local.pdf.ink.annotations._MAX_COMPARED_OBJECTS", 20)
    monkeypatch.setattr("parsegate_local.pdf.ink.annotations._MAX_NESTED_OBJECTS", 100, raising=False)


@pytest.mark.usefixtures("low_limits")
@pytest.mark.parametrize(
    ("strokes", "depth", "calls"), [(170, 1, 1), (170, 3, 1), (30, 2, 2)], ids=["one form", "nested", "in sum"]
)
def test_a_page_with_too_many_objects_in_forms_is_read_unchecked_with_a_warning(strokes, depth, calls):
    (page,) = parse(commented_drawing(strokes, depth=depth, calls=calls), "a.pdf").pages
    assert page.text == "Invoice"
    assert NOT_DRAWN in page.warnings


@pytest.mark.usefixtures("low_limits")
@pytest.mark.parametrize("depth", [1, 3])
def test_a_page_with_fewer_objects_in_forms_keeps_its_inherited_font(depth):
    (page,) = parse(commented_drawing(95, depth=depth, inherits=True), "a.pdf").pages
    assert page.text == "Invoice"
    assert NOT_DRAWN not in page.warnings


@pytest.mark.usefixtures("low_limits")
def test_the_count_of_objects_in_forms_stops_at_the_limit(monkeypatch):
    form_object = Mock(wraps=bulk.form_object)
    monkeypatch.setattr(bulk, "form_object", form_object)
    with open_pdf(io.BytesIO(commented_drawing(30, depth=3, calls=3))) as opened, opened.load_page(1) as page:
        assert flatten(opened, 1, page).has_undrawn
    assert 0 < form_object.call_count <= 100


def test_listing_the_strokes_of_a_large_drawing_takes_little_memory():
    strokes = 50_000
    with open_pdf(io.BytesIO(commented_drawing(strokes, depth=1))) as opened, opened.load_page(1) as page:
        tracemalloc.start()
        try:
            assert len(page_objects(page).drawings) == strokes
            _, peak_bytes = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert peak_bytes / strokes < 250
