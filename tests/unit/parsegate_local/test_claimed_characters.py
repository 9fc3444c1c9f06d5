"""A glyph for which the file names a private character, several characters or a wrong one reads as it is printed."""

import pytest
from fpdf import FPDF

from parsegate_local.pdf.ink import mapping
from tests.support.samples.drawn_pages import LEASE, kept, line, lines, paragraph, pdf, reasons, shown
from tests.support.samples.expensive_pdfs import stream
from tests.support.samples.local_parsing import one_page, parse

BODY = paragraph(60, 200, LEASE)
TIMES = b"/BaseFont/Times-Roman/Encoding/WinAnsiEncoding"


def mapped(drawing, font, claims):
    """A page whose font X claims a text for each of some codes."""
    pairs = " ".join(f"<{code:02x}> <{claim.encode('utf-16-be').hex()}>" for code, claim in claims.items())
    cmap = stream(b"", f"begincmap {len(claims)} beginbfchar {pairs} endbfchar endcmap".encode())
    return pdf(BODY + drawing, font=b"/Subtype/Type1%b/ToUnicode 3 0 R" % font, objects=[cmap])


def with_sign(code, font, claim):
    drawing = line(60, 300, shown("The limit is "), shown(bytes([code]), font="X"), shown(" 40 in every room."))
    return mapped(drawing, font, {code: claim})


@pytest.mark.parametrize("verify", [True, False])
@pytest.mark.parametrize(
    ("code", "sign"), [(0x6D, "μ"), (0xA3, "≤"), (0xAE, "→"), (0xB1, "±"), (0xB0, "°"), (0x57, "Ω")]
)
def test_a_private_character_of_symbol_is_decoded(code, sign, verify):
    [page] = parse(with_sign(code, b"/BaseFont/Symbol", chr(0xF000 + code)), "a.pdf", verify=verify).pages
    assert f"The limit is {sign} 40 in" in page.text
    assert not page.warnings


@pytest.mark.parametrize(
    ("code", "font", "claim"),
    [(0x34, b"/BaseFont/ZapfDingbats", "\uf034"), (0x6D, TIMES, "\uf06d"), (0xAE, b"/BaseFont/Symbol", "\uf06d")],
    ids=["dingbat", "letter", "another sign of Symbol"],
)
def test_a_private_character_with_another_shape_stays_in_doubt(code, font, claim):
    content = with_sign(code, font, claim)
    assert claim in one_page(content, "a.pdf").text
    assert reasons(content) == ["garbled"]


def test_the_hyphen_of_macos_is_one_hyphen():
    rows = [
        "The well-kept rooms are listed at www.rooms-to-let.example.org and are shown to every long-",
        "term tenant.",
    ]
    content = mapped(lines(60, 300, rows, font="X"), TIMES, {0x2D: "-\xad\u2010"})
    markdown = one_page(content, "a.pdf").markdown
    assert "well-kept rooms are listed at www.rooms-to-let.example.org" in markdown
    assert "\u2010" not in markdown


def test_a_fraction_that_is_spelled_out_does_not_join_its_number():
    content = mapped(lines(60, 300, ["The pipe measures 1½ inches across."], font="X"), TIMES, {0xBD: "1⁄2"})
    assert "measures 1½ inches" in kept(content).text


def with_ligature(words, ligature, claim):
    """A line in a font that draws its glyphs with Helvetica, and has one for `ligature`, which it calls `claim`."""
    prints = {letter: letter for letter in words} | {claim: ligature}
    measure = FPDF(unit="pt")
    measure.set_font("Helvetica", size=1000)
    widths = {name: measure.get_string_width(letters) for name, letters in prints.items()}
    objects = []
    names = procedures = b""
    for name, letters in prints.items():
        drawing = b"%d 0 d0 BT /R 1000 Tf (%b) Tj ET" % (widths[name], letters.encode())
        objects.append(stream(b"", drawing))
        names += b"%d/uni%04X " % (ord(name), ord(name))
        procedures += b"/uni%04X %d 0 R" % (ord(name), 2 + len(objects))
    font = b"/Subtype/Type3/FontMatrix[0.001 0 0 0.001 0 0]/FontBBox[0 -250 1000 800]/FirstChar 0/LastChar 127"
    font += b"/Widths[%b]" % b" ".join(b"%d" % widths.get(chr(code), 0) for code in range(128))
    font += b"/Encoding<</Differences[%b]>>/CharProcs<<%b>>" % (names, procedures)
    font += b"/Resources<</Font<</R<</Subtype/Type1/BaseFont/Helvetica>>>>>>"
    return pdf(BODY + lines(60, 300, [words.replace(ligature, claim)], font="X"), font=font, objects=objects)


@pytest.mark.parametrize("claim", ["K", "W", "8", "@"])
@pytest.mark.parametrize(
    ("words", "ligature"),
    [("a letter was written by the same hand", "tt"), ("the motion had a long duration", "ti")],
)
def test_a_ligature_that_macos_calls_a_capital_or_a_sign_is_repaired(words, ligature, claim):
    assert one_page(with_ligature(words, ligature, claim), "a.pdf").text.endswith(words)


def test_a_small_letter_is_never_taken_for_tt():
    assert one_page(with_ligature("a butter dish was sold", "tt", "n"), "a.pdf").text.endswith("a buner dish was sold")


def test_a_true_capital_within_a_word_stays():
    words = "The firms beHer, liUle and boKle have their offices here."
    assert kept(pdf(BODY + lines(60, 300, [words], font="T"))).text.endswith(words)


def test_a_ligature_that_makes_few_words_is_not_written():
    content = with_ligature("a letter from Xqttz and Zvttq and Qzttx", "tt", "K")
    assert one_page(content, "a.pdf").text.endswith("a leKer from XqKz and ZvKq and QzKx")


def test_fi_is_repaired_in_a_text_with_few_english_words():
    words = "das Profil befindet sich im Defizit der Grafik mit Profit"
    assert one_page(with_ligature(words, "fi", "W"), "a.pdf").text.endswith(words)


def test_a_lone_sign_is_not_made_a_ligature():
    content = with_ligature("the rooms are marked fl on the plan", "fl", "W")
    assert one_page(content, "a.pdf").text.endswith("marked W on the plan")


@pytest.mark.parametrize(("claim", "expected"), [(":", "a so: and a le:"), ("K", "a soft and a left")])
def test_punctuation_that_only_roughly_resembles_a_ligature_stays(monkeypatch, claim, expected):
    exact = mapping._distance

    def rough(shapes, text):
        return exact(shapes, text) + 0.15

    monkeypatch.setattr(mapping, "_distance", rough)
    assert expected in one_page(with_ligature("he has a soft and a left hand", "ft", claim), "a.pdf").text
