"""A result has what a reader sees on the page: no hidden text, no wrong letters, and every mark that changes a word."""

import pytest

from tests.support.samples import expensive_pdfs
from tests.support.samples.drawn_pages import LEASE, RENT, box, kept, line, lines, paragraph, pdf, reasons, shown, text
from tests.support.samples.local_parsing import parse

BODY = paragraph(60, 200, LEASE)
SECRET = text(60, 300, "Offer 4100")
LAYERS = {
    "catalog": b"/OCProperties<</OCGs[3 0 R]/D<</OFF[3 0 R]>>>>",
    "resources": b"/Properties<</L 3 0 R>>",
    "objects": [b"<</Type/OCG/Name(Draft)>>"],
}
HIDDEN = {
    "white on white": b"q 1 g %b Q" % SECRET,
    "invisible": b"q 3 Tr %b Q" % SECRET,
    "under a white box": SECRET + box(55, 288, 90, 16, grey=1),
    "clipped away": b"q 0 0 10 10 re W n %b Q" % SECRET,
    "in a hidden layer": b"/OC /L BDC %b EMC" % SECRET,
    "beyond the edge": text(700, 300, "Offer 4100"),
    "in a hidden layer under other text": b"/OC /L BDC %b EMC" % text(60, 200, "Offer 4100"),
}


def remapped(glyph, claimed, *, base=b"Helvetica"):
    """A font that prints `glyph` for code 162, and claims that it is another character."""
    mapping = b"begincmap 1 beginbfchar <A2> <%04x> endbfchar endcmap" % ord(claimed)
    return {
        "font": b"/Subtype/Type1/BaseFont/%b/Encoding<</Differences[162/%b]>>/ToUnicode 3 0 R" % (base, glyph),
        "objects": [expensive_pdfs.stream(b"", mapping)],
    }


@pytest.mark.parametrize("how", HIDDEN)
def test_hidden_text_is_left_out(how):
    content = pdf(BODY + HIDDEN[how], **LAYERS)
    assert kept(content).markdown == LEASE
    (page,) = parse(content, "a.pdf").pages
    assert "4100" not in page.markdown + page.text + page.items_json


@pytest.mark.parametrize("is_box_on_top", [True, False])
def test_a_blacked_out_number_leaves_a_mark_of_fixed_length(is_box_on_top):
    sentence = text(60, 300, "The code is 73150 for now.", font="M", size=10)
    cover = box(131, 290, 32, 13)
    page = kept(pdf(BODY + (sentence + cover if is_box_on_top else cover + sentence)))
    assert page.markdown.endswith("The code is ███ for now.")


def test_a_value_that_was_painted_over_and_replaced_is_left_out():
    corrected = text(60, 300, "Pay 4100 today") + box(55, 288, 200, 16, grey=1) + text(60, 300, "Pay 2750 today")
    assert kept(pdf(BODY + corrected)).markdown.endswith("\n\nPay 2750 today")


def test_text_that_differs_from_its_background_only_in_hue_is_read():
    panel = b"q 0 0.51 0 rg 55 480 300 40 re f Q q 1 0 0 rg %b Q" % text(60, 300, "Red words on a green panel")
    assert kept(pdf(BODY + panel)).markdown.endswith("Red words on a green panel")


@pytest.mark.parametrize(
    "drawing",
    [
        b"q 0.93 g %b Q" % SECRET,
        SECRET + text(62, 301, "Other words here"),
        text(520, 300, "This line runs off the edge of the page"),
    ],
    ids=["faint", "overprinted", "cut off"],
)
def test_unclear_text_is_paid_for_and_warned_about(drawing):
    content = pdf(BODY + drawing)
    assert reasons(content) == ["layout"]
    assert len(parse(content, "a.pdf").warnings) >= 1


def test_struck_out_words_are_marked_and_underlined_ones_are_not():
    sentence = text(60, 300, "Pets are not allowed here", font="M", size=10)
    page = kept(pdf(BODY + sentence + box(114, 296.7, 18, 0.6) + box(138, 301.2, 42, 0.6)))
    assert page.markdown.endswith("Pets are ~~not~~ allowed here")
    assert page.text.endswith("Pets are ~~not~~ allowed here")


def test_raised_and_lowered_digits_stay_apart_from_their_numbers():
    pieces = [shown("Built in 1900"), shown("23", size=7, rise=4), shown(" for CO"), shown("2", size=7, rise=-2)]
    page = kept(pdf(BODY + line(60, 300, *pieces)))
    assert page.markdown.endswith("Built in 1900<sup>23</sup> for CO<sub>2</sub>")
    assert page.text.endswith("Built in 1900²³ for CO₂")


@pytest.mark.parametrize(
    ("glyph", "claimed", "base", "words"),
    [
        (b"fi", "W", b"Times-Roman", b"This is the speci\xa2c rule for all of the rooms"),
        (b"Euro", "e", b"Helvetica", b"The monthly rent for all rooms is \xa2950"),
        (b"degree", "8", b"Times-Roman", b"The water must always be kept at 60\xa2 or more"),
        (b"a20", "4", b"ZapfDingbats", b"\xa2"),
    ],
    ids=["ligature", "euro", "degree", "tick"],
)
def test_a_glyph_that_claims_to_be_another_character_is_garbled(glyph, claimed, base, words):
    content = pdf(BODY + text(60, 300, words, font="X"), **remapped(glyph, claimed, base=base))
    assert reasons(content) == ["garbled"]
    assert len(parse(content, "a.pdf").warnings) == 1


def test_local_mode_reads_a_wrongly_mapped_ligature_as_it_is_printed():
    words = b"The \xa2oor of the \xa2at must be kept dry by the tenant"
    content = pdf(BODY + text(60, 300, words, font="X"), **remapped(b"fl", "&"))
    assert parse(content, "a.pdf").markdown.endswith("The floor of the flat must be kept dry by the tenant")


def test_a_loose_accent_joins_its_letter():
    drawing = b"BT /T 12 Tf 60 500 Td [(The caf) -55 <B4> 388 (e is closed)] TJ ET"
    assert kept(pdf(BODY + drawing)).markdown.endswith("The café is closed")


def test_an_underscore_that_is_drawn_as_a_rule_is_read_and_any_other_stroke_is_paid_for():
    words = BODY + text(60, 300, "call open", font="M", size=10) + text(119, 300, "file now", font="M", size=10)
    assert kept(pdf(words + box(114.5, 299.6, 4, 0.4))).text.endswith("call open_file now")
    assert reasons(pdf(words + box(114.5, 297, 4, 0.4))) == ["layout"]


def test_the_second_of_two_overlapping_letters_is_not_lost():
    italic = b"/Subtype/Type1/BaseFont/Times-BoldItalic"
    letters = zip("Offer", (60, 68.7, 72.2, 76.2, 81.5), strict=True)
    drawing = b"".join(text(left, 300, letter, font="X", size=12) for letter, left in letters)
    assert kept(pdf(BODY + drawing, font=italic)).text.endswith("Offer")


def test_a_rule_with_slanted_ends_and_invisible_spaces_are_no_reason_to_pay():
    rule = b"60 400 m 540 400 l 539 399 l 61 399 l f "
    spaces = b"q 3 Tr %b Q" % b"".join(text(500, 200 + 14 * index, " ") for index in range(4))
    assert kept(pdf(BODY + rule + spaces)).markdown == LEASE


def test_a_logo_that_may_have_words_is_paid_for_once():
    logo = b"".join(b"%d 770 m %d 782 l %d 770 l f " % (left, left + 4, left + 8) for left in range(480, 540, 10))
    assert reasons(pdf(BODY + logo, paragraph(60, 200, RENT))) == ["picture", "plain_text"]
    assert reasons(pdf(BODY + logo, paragraph(60, 200, RENT) + logo)) == ["picture", "plain_text"]


def test_a_warning_names_the_pages_that_failed_verification():
    faint = BODY + b"q 0.93 g %b Q" % SECRET
    (warning,) = parse(pdf(BODY, faint, BODY, faint), "a.pdf").warnings
    assert "2, 4" in warning


OVER_SECRET = b"/Rect[58 496 120 511]/QuadPoints[58 511 120 511 58 496 120 496]"


def annotated(drawing, *annotations, **entries):
    """Parse a page whose annotations are numbered from 3."""
    references = b" ".join(b"%d 0 R" % (3 + index) for index in range(len(annotations)))
    objects = [b"<</Type/Annot%b>>" % annotation for annotation in annotations] + entries.pop("objects", [])
    return parse(pdf(drawing, page=b"/Annots[%b]" % references, objects=objects, **entries), "a.pdf")


@pytest.mark.parametrize(
    ("annotation", "expected"),
    [
        (b"/Subtype/Square/IC[0 0 0]", "███"),
        (b"/Subtype/Highlight/C[0 0 0]", "███"),
        (b"/Subtype/Highlight/C[1 1 0]", "Offer 4100"),
        (b"/Subtype/StrikeOut/C[1 0 0]", "~~Offer 4100~~"),
    ],
)
def test_an_annotation_that_the_viewer_draws_itself_counts(annotation, expected):
    assert annotated(BODY + SECRET, annotation + OVER_SECRET).markdown == f"{LEASE}\n\n{expected}"


@pytest.mark.parametrize("annotation", [b"/Subtype/Redact", b"/Subtype/FreeText/RC(<p>Void</p>)"])
def test_an_annotation_that_cannot_be_drawn_gives_a_warning(annotation):
    assert len(annotated(BODY + SECRET, annotation + OVER_SECRET).warnings) == 1


@pytest.mark.parametrize(
    "annotations",
    [
        [b"/Subtype/FreeText/F 32"],
        [b"/Subtype/Widget/FT/Tx/T(bid)/V(Offer 4100)/F 2"],
        [b"/Subtype/Widget/FT/Tx/T(bid)/V(Offer 4100)/F 4", b"/Subtype/Square/IC[0 0 0]" + OVER_SECRET],
    ],
    ids=["not for viewing", "hidden field", "covered field"],
)
def test_hidden_annotations_and_fields_are_left_out(annotations):
    first, *others = annotations
    appearance = expensive_pdfs.stream(
        b"/Subtype/Form/BBox[0 0 62 15]/Resources<</Font<</R<</Subtype/Type1/BaseFont/Helvetica>>>>>>",
        b"BT /R 11 Tf 2 4 Td (Offer 4100) Tj ET",
    )
    first += OVER_SECRET + b"/AP<</N %d 0 R>>" % (3 + len(annotations))
    parsed = annotated(BODY, first, *others, objects=[appearance], catalog=b"/AcroForm<</Fields[3 0 R]>>")
    assert parsed.markdown.rstrip("█\n") == LEASE


def test_text_under_a_gradient_is_left_out():
    colours = b"/Function<</FunctionType 2/Domain[0 1]/N 1/C0[0.4]/C1[0.5]>>"
    pattern = b"/Pattern<</P<</PatternType 2/Shading<</ShadingType 2/ColorSpace/DeviceGray/Coords[0 0 600 0]%b>>>>>>"
    content = pdf(BODY + SECRET + b"/Pattern cs /P scn 55 496 90 16 re f", resources=pattern % colours)
    assert parse(content, "a.pdf").markdown == LEASE


@pytest.mark.parametrize(
    "drawing",
    [
        box(60, 296, 200, 0.6) + b"q 3 Tr %b Q" % SECRET,
        text(60, 300, "Offer 4100", size=0.6),
    ],
    ids=["invisible on a rule", "microscopic"],
)
def test_unreadable_text_is_not_taken_for_a_scan_or_for_small_print(drawing):
    assert parse(pdf(BODY + drawing), "a.pdf").markdown == LEASE


def test_the_last_letter_of_a_replaced_word_stays_hidden():
    old = text(60, 300, "SECRE") + text(97.5, 300, "M")
    new = box(58, 288, 60, 16, grey=1) + text(60, 300, "900 MM")
    assert parse(pdf(BODY + old + new), "a.pdf").markdown == f"{LEASE}\n\n900 MM"


@pytest.mark.parametrize(
    ("reason", "drawing"),
    [
        ("garbled", b"/Span<</ActualText(Withdrawn)>>BDC %b EMC" % SECRET),
        ("layout", SECRET + text(60, 300, "-" * 14)),
        ("form", b"60 500 6 6 re 60 486 6 6 re S " + box(61.5, 295.5, 3, 3) + lines(70, 300, ["Agreed", "Refused"])),
    ],
    ids=["replacement text", "typed strike-out", "small ticked box"],
)
def test_text_that_may_mean_something_else_is_paid_for(reason, drawing):
    assert reasons(pdf(BODY + drawing)) == [reason]


def in_unknown_font(*, flags, stem, width):
    """PDFium replaces a font that is neither embedded nor installed with a variable one."""
    font = b"/Subtype/Type1/BaseFont/Unheard/Encoding/WinAnsiEncoding/FirstChar 32/LastChar 126/Widths[%b]"
    font += b"/FontDescriptor<</Flags %d/StemV %d/ItalicAngle 0/Ascent 700/Descent -200/CapHeight 700>>"
    return pdf(paragraph(60, 100, LEASE, font="X", width=40), font=font % (b"%d " % width * 95, flags, stem))


@pytest.mark.parametrize("flags", [32, 34], ids=["sans serif", "serif"])
@pytest.mark.parametrize(("stem", "width"), [(20, 250), (200, 1000)], ids=["thin and narrow", "bold and wide"])
def test_a_verdict_does_not_depend_on_the_fonts_of_an_earlier_document(flags, stem, width):
    reasons(in_unknown_font(flags=flags, stem=stem, width=width))
    assert reasons(in_unknown_font(flags=flags, stem=80, width=550)) == ["plain_text"]
