"""A line is judged by the styles of its whole document, and that changes no page's price."""

import io
import re

import pytest

from parsegate_local.classifier.pages import classify_pdf
from parsegate_local.process.steps import Steps
from tests.support.samples.drawn_pages import LEASE, RENT, lines, paragraph, pdf, text
from tests.support.samples.local_parsing import parse

OBLIQUE = b"/Subtype/Type1/BaseFont/Helvetica-Oblique/Encoding/WinAnsiEncoding"
WIDE = b"/CropBox[0 400 600 800]"
RISKS = ["We may not be able to manage our growth.", "We may lose the largest of our present customers."]
LONG_RISK = (
    "We buy from a small number of suppliers, and a long interruption of their deliveries for any reason could raise "
    "our costs, delay our own deliveries to customers and harm our reputation and the results of our operations."
)


def headings(content):
    """Those of each page. Routing must keep every page, and read it as local mode does."""
    pages = classify_pdf(io.BytesIO(content)).pages
    assert pages == parse(content, "a.pdf").pages
    return [re.findall(r"^#+ .*", page.markdown, re.M) for page in pages]


def section(top, title, font="B"):
    return text(60, top, title, font=font) + paragraph(60, top + 22, LEASE)


def sections(first, second, font="B"):
    return paragraph(60, 260, RENT) + section(330, first, font) + section(420, second, font)


def bold_passage(words):
    return paragraph(60, 300, words, font="B") + paragraph(60, 352, f"{RENT} {LEASE}")


def headings_beside_italic_ones(drawing):
    first, second = headings(pdf(sections("Repairs", "Access", "X"), drawing, font=OBLIQUE))
    assert first == ["### Repairs", "### Access"]
    return second


def test_a_long_sentence_is_a_heading_if_sentences_in_its_style_are():
    assert headings(pdf(bold_passage(LONG_RISK), sections(*RISKS)))[0] == [f"### {LONG_RISK}"]


def test_a_bold_sentence_stays_text_if_the_headings_are_titles():
    assert headings(pdf(bold_passage(LONG_RISK), sections("Repairs", "Access")))[0] == []


@pytest.mark.parametrize(
    "drawing",
    [
        pytest.param(section(45, "Late payment", "X"), id="first"),
        pytest.param(paragraph(60, 620, RENT) + text(60, 680, "Late payment", font="X"), id="last"),
        pytest.param(paragraph(60, 660, RENT) + text(60, 725, "Late payment", font="X"), id="in the bottom margin"),
    ],
)
def test_a_heading_may_be_first_or_last_on_its_page(drawing):
    assert headings_beside_italic_ones(drawing) == ["### Late payment"]


@pytest.mark.parametrize(
    "drawing",
    [
        pytest.param(text(60, 40, "Harbour Homes", font="X"), id="header"),
        pytest.param(text(60, 770, "Harbour Homes", font="X"), id="footer"),
        pytest.param(text(60, 200, "Ann Miller", font="X") + text(60, 214, "Director"), id="signature"),
        pytest.param(text(60, 200, "End of the lease", font="X"), id="last line of a short page"),
        pytest.param(section(200, "Table 2: Monthly rents", "X"), id="caption"),
        pytest.param(section(200, "Repairs ................ 4", "X"), id="contents entry"),
        pytest.param(paragraph(60, 680, LONG_RISK.removesuffix("."), font="X"), id="unfinished paragraph"),
        pytest.param(
            lines(60, 200, ["Harbour Homes", "Old Mill", "Dover"], font="X") + paragraph(60, 255, LEASE), id="address"
        ),
    ],
)
def test_other_lines_in_the_type_of_the_headings_stay_text(drawing):
    assert headings_beside_italic_ones(paragraph(60, 110, f"{RENT} {LEASE}") + drawing) == []


@pytest.mark.parametrize(
    "drawing",
    [
        pytest.param(text(60, 700, "Ann Miller", font="X"), id="name below room to sign"),
        pytest.param(text(60, 655, "Kind regards") + text(60, 685, "Ann Miller", font="X"), id="name below a closing"),
        pytest.param(text(400, 660, "Ann Miller", font="X"), id="name on the right"),
        pytest.param(text(60, 660, "Continued overleaf", font="X"), id="continued"),
        pytest.param(text(60, 660, "Signature page follows", font="X"), id="remark about a page"),
        pytest.param(text(60, 660, "Photo 2: The old mill", font="X"), id="caption"),
        pytest.param(text(60, 735, "Harbour Homes", font="X"), id="footer"),
        pytest.param(
            text(60, 755, "Harbour Homes", font="X") + text(60, 770, RENT[:60], size=8), id="footer above small print"
        ),
    ],
)
def test_what_closes_a_full_page_stays_text(drawing):
    assert headings_beside_italic_ones(paragraph(60, 600, RENT) + drawing) == []


@pytest.mark.parametrize(("title", "font", "size"), [("Annual Review", "R", 28), ("Annex B", "B", 12)])
def test_a_title_that_is_alone_on_its_page_is_a_heading(title, font, size):
    assert headings(pdf(text(60, 300, title, font=font, size=size))) == [[f"# {title}"]]


@pytest.mark.parametrize(
    ("words", "size"),
    [
        ("Ann Miller", 11),
        ("This page is intentionally blank", 18),
        ("We close at noon.", 24),
        ("BLANK PAGE", 16),
        ("Diese Seite bleibt leer", 16),
        ("[Signatures follow]", 16),
    ],
)
def test_a_remark_that_is_alone_on_its_page_stays_text(words, size):
    assert headings(pdf(text(60, 300, words, font="B", size=size))) == [[]]


@pytest.mark.parametrize(
    ("size", "marker", "page", "expected"),
    [
        pytest.param(24, "", WIDE, ["# Harbour Homes"], id="wide slides"),
        pytest.param(24, "• ", b"", ["# Harbour Homes"], id="upright slides"),
        pytest.param(12, "• ", WIDE, [], id="running header"),
        pytest.param(24, "", b"", [], id="letterhead"),
        pytest.param(16, "", WIDE, [], id="header of a wide report"),
        pytest.param(16, "• ", b"", [], id="letterhead above bullets"),
    ],
)
def test_a_repeated_line_is_a_heading_only_as_the_large_title_of_slides(size, marker, page, expected):
    title = text(60, 60, "Harbour Homes", font="B", size=size)
    pages = [title + paragraph(60, 130, marker + words) for words in (RENT, LEASE, LONG_RISK)]
    assert headings(pdf(*pages, page=page)) == [expected] * 3


def test_a_long_numbered_lead_in_stays_text_beside_headings_with_a_colon():
    lead_in = f"3. {LONG_RISK.removesuffix('.')}:"
    assert headings(pdf(bold_passage(lead_in), sections("1. Repairs:", "2. Access:")))[0] == []


def test_a_page_is_kept_although_an_added_heading_joins_its_lines_otherwise():
    """As a paragraph, the title keeps its line break. As a heading, it takes a guess whether the dash is a sign."""
    title = lines(60, 300, ["Budget -", "2031 and the years after it"], size=28, pitch=34)
    ((heading,),) = headings(pdf(title))
    assert heading.startswith("# Budget")


def test_a_second_process_finds_the_headings_that_one_alone_does():
    content = pdf(sections(*RISKS), *[paragraph(60, 300, RENT)] * 24, bold_passage(LONG_RISK))
    findings = []

    def read_batch(index):
        claims = iter([index, None])

        def ask(question, *arguments):
            if question == "exchange":
                findings.append(arguments[1])
                return findings[:index]
            return next(claims, None)

        return classify_pdf(io.BytesIO(content), steps=Steps(ask=ask)).pages

    shared = read_batch(0) + read_batch(1)

    assert shared == classify_pdf(io.BytesIO(content)).pages
    assert shared[-1].markdown.startswith(f"### {LONG_RISK}")
