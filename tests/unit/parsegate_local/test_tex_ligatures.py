"""A ligature that a TeX font maps to a sign is repaired or doubted. The symbol of a key is left alone."""

import pytest

from tests.support.samples import expensive_pdfs
from tests.support.samples.drawn_pages import LEASE, kept, line, lines, paragraph, pdf, reasons, shown
from tests.support.samples.local_parsing import parse

BODY = paragraph(60, 200, LEASE)
FRENCH = "Les clés des chambres sont rendues dans une enveloppe pour les gardiens du soir et pour les"


def mapped(*texts, sign="↵", body=BODY):
    """Lines in which `sign` is printed as a ligature. The standard fonts have no "ff", so "fl" stands in."""
    mapping = b"begincmap 1 beginbfchar <A2> <%04x> endbfchar endcmap" % ord(sign)
    font = b"/Subtype/Type1/BaseFont/Times-Roman/Encoding<</BaseEncoding/WinAnsiEncoding/Differences[162/fl]>>"
    drawing = lines(60, 300, [text.replace(sign, "¢") for text in texts], font="X")
    return pdf(body + drawing, font=font + b"/ToUnicode 3 0 R", objects=[expensive_pdfs.stream(b"", mapping)])


@pytest.mark.parametrize("word", ["e↵ective", "O↵er", "sta↵", "(o↵).", "trade-o↵s", "e↵ort/e↵ect"])
def test_an_arrow_is_repaired_in_a_known_word(word):
    assert kept(mapped(f"We call it {word} here")).text.endswith(f"We call it {word.replace('↵', 'ff')} here")


def test_a_pencil_is_repaired_in_a_known_word():
    assert kept(mapped("We shu✏e the cards", sign="✏")).text.endswith("We shuffle the cards")


@pytest.mark.parametrize(("first", "second"), [("e↵ec", "tive"), ("ine", "↵able"), ("in", "e↵ectual")])
def test_a_word_is_repaired_across_the_end_of_a_line(first, second):
    content = mapped(f"The owner may enter the rooms on any working day, which is {first}-", f"{second} at once.")
    assert f"{first}{second}".replace("↵", "ff") in parse(content, "a.pdf").markdown


def test_the_language_of_the_page_is_known():
    assert kept(mapped(f"{FRENCH} di↵érents agents.", body=b"")).text.endswith("différents agents.")


@pytest.mark.parametrize("word", ["Zwy↵el", "Zwiedor↵"])
def test_an_arrow_in_an_unknown_word_is_a_doubt(word):
    content = mapped(f"We asked {word} about it")
    parsed = parse(content, "a.pdf")
    assert (word in parsed.markdown, len(parsed.warnings)) == (True, 1)
    assert reasons(content) == ["garbled"]


@pytest.mark.parametrize("before", ["Press ", "Press Ctrl+", "Type ls", "Type du"])
def test_the_symbol_of_a_key_stays(before):
    drawing = line(60, 300, shown(before), shown(b"\xbf", font="X"), shown(" to go on"))
    page = kept(pdf(BODY + drawing, font=b"/Subtype/Type1/BaseFont/Symbol"))
    assert page.text.endswith(f"{before}↵ to go on")
