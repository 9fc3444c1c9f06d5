"""An underlined >, < or + before a number means ≥, ≤ or ±."""

import io
from html import escape

import pytest

from parsegate_local.classifier.files.verdict import classify_file
from tests.support.samples.drawn_pages import LEASE, box, kept, paragraph, pdf, text
from tests.support.samples.local_parsing import parse
from tests.support.samples.office_xml import word
from tests.support.samples.routed_files import run

UNDERLINE = '<w:u w:val="single"/>'
SIGN_RUN = run("&gt;", UNDERLINE)
LETTER_PT = 6.6
"""Of Courier at 11 points."""
MEANT = [
    ("aged ", ">", "65", "aged ≥65"),
    ("with p", " < ", ".05", "with p ≤ .05"),
    ("mean 12", "+", "3", "mean 12±3"),
    ("", ">", " $500", "≥ $500"),
    ("kept at ", "<", "-20", "kept at ≤-20"),
]
UNCHANGED = [("aged ", ">65", ""), ("", "aged >", "65"), ("aged ", ">6", "5"), ("Home ", ">", " News")]


def drawn_line(before, underlined, after):
    line = text(60, 200, f"{before}{underlined}{after} under these terms", font="M")
    return line + box(60 + LETTER_PT * len(before), 201.2, LETTER_PT * len(underlined), 0.6)


def kept_file_text(content, name):
    classified = classify_file(io.BytesIO(content), name)
    assert classified.file_reason == "plain_text"
    return classified.pages[0].text


def from_pdf(before, underlined, after):
    return kept(pdf(paragraph(60, 100, LEASE) + drawn_line(before, underlined, after))).text


def from_word(before, underlined, after):
    return kept_file_text(word(f"<w:p>{run(before)}{run(escape(underlined), UNDERLINE)}{run(after)}</w:p>"), "a.docx")


def from_html(before, underlined, after):
    return kept_file_text(f"<p>{before}<u>{escape(underlined)}</u>{after}</p>".encode(), "a.html")


@pytest.mark.parametrize("read", [from_pdf, from_word, from_html])
@pytest.mark.parametrize(("before", "underlined", "after", "meant"), MEANT)
def test_routing_keeps_the_meant_sign(read, before, underlined, after, meant):
    assert meant in read(before, underlined, after)


@pytest.mark.parametrize("read", [from_pdf, from_word, from_html])
@pytest.mark.parametrize("pieces", UNCHANGED)
def test_a_sign_stays_unless_it_alone_is_underlined_before_a_number(read, pieces):
    assert "".join(pieces) in read(*pieces)


@pytest.mark.parametrize(
    "markup",
    [
        "<u><</u>65",
        "<u>\n    &lt;\n  </u>65",
        "aged&nbsp;&nbsp;&nbsp;<u>&lt;</u>&nbsp;&nbsp;&nbsp;65",
        "<u>&nbsp;&nbsp;&nbsp;</u> <u>&lt;</u>65",
        "<s>men</s> aged <u>&lt;</u>65",
        "<u><b>&lt;</b></u><!-- note -->&nbsp;<i>65</i>",
        "<style>.c {text-decoration: underline}</style><span class=c>&lt;</span>65",
        "<h2><u>Ages</u></h2><a name=ages><u>&lt;</u>65</a>",
    ],
)
def test_the_meant_sign_is_found_in_any_markup(markup):
    assert "≤" in parse(f"<html>{markup}", "a.html").markdown


@pytest.mark.parametrize(
    "markup",
    [
        "<a href=next><u>&gt;</u></a> 2",
        "<u><a href=next>&gt;</a></u> 2",
        "<ins><u>&gt;</u></ins>65",
        "<u>&gt;</u> <u>65</u>",
        "<u>aged <b>&gt;</b></u>65",
        '<u style="text-decoration: none">&gt;</u>65',
        "<table><tr><td><u>&gt;</u><td>65</table>",
        "<p><u>&gt;</u></p>65",
        "9 <u>&nbsp;&nbsp;&nbsp;&gt;&nbsp;&nbsp;&nbsp;</u> 4",
        "9 <u>&nbsp; <b>&gt;</b></u><u>&nbsp; </u> 4",
        "9 <u>&emsp;&gt;</u> 4",
        "9 __<u>&gt;</u> 4",
        "<del>&lt;</del> <u>&gt;</u>65",
        '<u>&gt;</u><span style="text-decoration: line-through"><b>60</b></span>65',
    ],
)
def test_a_sign_in_a_web_page_stays(markup):
    assert ">" in parse(f"<html>{markup}", "a.html").text


@pytest.mark.parametrize(
    "sign",
    [
        run("&gt;", '<w:rStyle w:val="Lined"/>'),
        f'<w:r><w:rPr>{UNDERLINE}</w:rPr><w:sym w:font="Symbol" w:char="F03E"/></w:r>',
        SIGN_RUN + '<w:proofErr w:type="gramEnd"/>' + run(" ", UNDERLINE),
        run("aged", '<w:strike w:val="0"/>') + "<w:r><w:tab/></w:r>" + SIGN_RUN,
    ],
    ids=["style", "symbol", "underlined space", "plain tab"],
)
def test_the_meant_sign_is_found_in_any_run(sign):
    styles = f'<w:style w:type="character" w:styleId="Lined"><w:rPr>{UNDERLINE}</w:rPr></w:style>'
    assert "≥" in parse(word(f"<w:p>{sign}{run('65')}</w:p>", styles=styles), "a.docx").text


@pytest.mark.parametrize(
    "sign",
    [
        f'<w:hyperlink w:anchor="next">{SIGN_RUN}</w:hyperlink>',
        f'<w:fldSimple w:instr="HYPERLINK https://example.org">{SIGN_RUN}</w:fldSimple>',
        f"<w:ins>{SIGN_RUN}</w:ins>",
        run("&gt;", '<w:u w:val="none"/>'),
        SIGN_RUN + run("1", UNDERLINE),
        SIGN_RUN + "</w:p><w:p>",
    ],
    ids=["link", "link field", "insertion", "no underline", "underlined number", "next paragraph"],
)
def test_a_sign_in_a_word_file_stays(sign):
    assert ">" in parse(word(f"<w:p>{sign}{run('65')}</w:p>"), "a.docx").text


@pytest.mark.parametrize(
    "sign",
    [
        run("   &gt;   ", UNDERLINE),
        run("  ", UNDERLINE) + SIGN_RUN + run("  ", UNDERLINE),
        SIGN_RUN + f"<w:r><w:rPr>{UNDERLINE}</w:rPr><w:tab/></w:r>",
        run("&lt;", "<w:strike/>") + SIGN_RUN,
        SIGN_RUN + run("60", "<w:dstrike/>"),
    ],
    ids=["blank", "blank of three runs", "blank of a tab", "after struck text", "before struck text"],
)
def test_an_answer_or_a_correction_in_a_word_file_keeps_its_sign(sign):
    assert ">" in parse(word(f"<w:p>{run('90 ')}{sign}{run('65')}</w:p>"), "a.docx").text


SIGN = text(100, 200, ">")
RULE = box(100, 201.2, 6.4, 0.6)
WORDS = text(72, 200, "aged")
NUMBER = text(109, 200, "65")


@pytest.mark.parametrize(
    "drawing",
    [WORDS + SIGN + RULE + text(72, 214, "65"), WORDS + SIGN + RULE + NUMBER + box(60, 202.7, 200, 0.5)],
    ids=["wrapped", "above a border"],
)
def test_the_meant_sign_is_found_in_any_layout(drawing):
    assert "≥" in parse(pdf(drawing), "a.pdf").text


@pytest.mark.parametrize(
    ("drawing", "page"),
    [
        (SIGN + NUMBER + box(60, 202, 200, 0.5), b""),
        (SIGN + NUMBER + RULE + box(109, 201.2, 12, 0.6), b""),
        (SIGN + NUMBER + box(98, 202, 10, 0.5) + box(107.5, 190, 0.5, 12), b""),
        (SIGN + RULE + text(160, 200, "65"), b""),
        (b"q 1 0 0 rg %b Q " % SIGN + RULE + NUMBER, b""),
        (SIGN + RULE + NUMBER, b"/Annots[<</Subtype/Link/Rect[99 597 107 610]/Border[0 0 0]>>]"),
    ],
    ids=["border", "each word", "narrow cell", "next column", "insertion", "link"],
)
def test_a_sign_in_a_pdf_stays(drawing, page):
    assert ">" in parse(pdf(WORDS + drawing, page=page), "a.pdf").text
