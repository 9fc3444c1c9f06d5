"""Clauses keep their numbers, in the Markdown and once it is rendered. Otherwise the result has a warning."""

import io
import re

import docx
import pytest
from bs4 import BeautifulSoup
from docx.oxml import parse_xml
from docx.oxml.ns import nsdecls
from markdown_it import MarkdownIt

from domain.result.rebuilt_parts import PART_BUILDERS
from parsegate_local.classifier.files.verdict import classify_file
from parsegate_local.parser import parse_locally
from tests.support.samples.web_files import WEB_FILES

LABEL = re.compile(r"(\S+)\. item")


def parse(content, name):
    return parse_locally(io.BytesIO(content), name)


def rendered_labels(markdown):
    soup = BeautifulSoup(MarkdownIt().render(markdown), "html.parser")
    for ordered in soup.find_all("ol"):
        for number, item in enumerate(ordered.find_all("li", recursive=False), int(ordered.get("start", 1))):
            item.insert(0, f" {number}. ")
    return LABEL.findall(" ".join(soup.get_text(" ").split()))


def assert_labels(parsed, expected):
    markdown = parsed.pages[0].markdown
    assert LABEL.findall(markdown.replace("\\", "")) == expected.split(), markdown
    assert rendered_labels(markdown) == expected.split(), markdown
    assert parsed.warnings == ()


ITEM = "<li>item</li>"


@pytest.mark.parametrize("name", WEB_FILES)
@pytest.mark.parametrize(
    ("markup", "expected"),
    [
        (f"<ol>{ITEM * 3}</ol>", "1 2 3"),
        (f'<ol><li>item<ol type="a">{ITEM * 2}</ol></li>{ITEM}</ol>', "1 a b 2"),
        (f'<ol type="I" start="4"><li><p>item</p></li>{ITEM}</ol>', "IV V"),
        (f'<ol type="a" start="26">{ITEM * 3}</ol>', "z aa ab"),
        (f'<ol>{ITEM}<li type="i">item</li></ol>', "1 ii"),
        (f'<ol type="i" style="list-style: upper-alpha inside">{ITEM * 2}</ol>', "A B"),
        (f'<ol>{ITEM}<li value="9">item</li>{ITEM}</ol>', "1 9 10"),
        (f'<ol reversed="">{ITEM * 3}</ol>', "3 2 1"),
        (f'<ol reversed="" start="1">{ITEM * 3}</ol>', "1 0 -1"),
        (f'<ol><li>item<ol><li value="4">item</li><li value="7">item</li></ol></li>{ITEM}</ol>', "1 4 7 2"),
        (f"<ol>{ITEM * 2}</ol><div><ol>{ITEM}</ol></div>", "1 2 1"),
        (f'<blockquote><ol>{ITEM}<li hidden="">item</li>{ITEM}<li value="5">item</li></ol></blockquote>', "1 2 5"),
        (f'<ol style="list-style: lower-alpha outside none">{ITEM * 2}</ol>', "a b"),
        (f'<ul style="list-style-type: lower-roman">{ITEM * 2}</ul>', "i ii"),
        (f'<ul style="list-style-type: decimal">{ITEM * 2}</ul>', "1 2"),
        (f'<ol style="list-style: none outside none">{ITEM * 2}</ol>', ""),
        (f'<ol>{ITEM}<li style="list-style-type: none">item</li>{ITEM}</ol>', "1 3"),
        (f'<ul type="a">{ITEM}</ul>', ""),
        (f"<ul style=\"list-style-type: '>'\">{ITEM}</ul>", ""),
    ],
)
def test_a_web_list_has_the_numbers_that_a_browser_shows(name, markup, expected):
    assert_labels(parse(WEB_FILES[name](markup), name), expected)


@pytest.mark.parametrize("name", WEB_FILES)
def test_unknown_numerals_of_a_web_list_get_a_warning(name):
    assert parse(WEB_FILES[name](f'<ol style="list-style-type: lower-greek">{ITEM}</ol>'), name).warnings


@pytest.mark.parametrize("name", WEB_FILES)
@pytest.mark.parametrize("selector", ["li:before", "ol > li::marker", "::marker", "h2::before"])
def test_numbers_from_css_counters_get_a_warning(name, selector):
    style = f'<style>ol {{ list-style: none }} {selector} {{ content: counters(item, ".") " " }}</style>'
    assert parse(WEB_FILES[name](f"{style}<h2>Terms</h2><ol>{ITEM}</ol>"), name).warnings


def test_a_list_with_css_counters_stays_numbered():
    style = "<style>ol { list-style: none } li::before { content: counter(item); display: none }</style>"
    assert parse(f"{style}<ol>{ITEM * 2}</ol>".encode(), "a.html").pages[0].markdown == "1. item\n2. item"


def test_a_css_counter_that_the_page_does_not_use_gets_no_warning():
    style = "<style>.steps > li::before, h2::before { content: counter(step) }</style>"
    assert_labels(parse(f"{style}<ol>{ITEM}</ol>".encode(), "a.html"), "1")


def test_numbers_in_a_listing_are_left_alone():
    assert parse(b"<pre>1. a\n5. b</pre>", "a.html").pages[0].markdown == "```\n1. a\n5. b\n```"


def test_the_comment_between_two_lists_is_no_item():
    (page,) = parse(b"<ol><li>a<li value=9>b</ol>", "a.html").pages
    result = PART_BUILDERS["items"]({"pages": [{"page_number": 1, "markdown": page.markdown}]})
    assert [item["value"] for item in result["pages"][0]["items"]] == ["1. a", "9. b"]


def word_file(paragraphs, *, has_other_lists=True):
    """Each paragraph is a list's id and a level. The styles use list 90, which 91 continues and the others restart."""
    document = docx.Document()
    numbering = document.part.numbering_part.element
    levels = "".join(
        f'<w:lvl w:ilvl="{level}"><w:start w:val="1"/><w:numFmt w:val="decimal"/>'
        f'<w:pStyle w:val="Clause{level}"/><w:lvlText w:val="{text}"/></w:lvl>'
        for level, text in enumerate(["%1.", "%1.%2."])
    )
    numbering.insert(0, parse_xml(f'<w:abstractNum {nsdecls("w")} w:abstractNumId="90">{levels}</w:abstractNum>'))
    restart = '<w:lvlOverride w:ilvl="{}"><w:startOverride w:val="1"/></w:lvlOverride>'.format
    for list_id, override in {90: "", 91: "", 92: restart(0), 93: restart(0), 94: restart(1)}.items():
        entry = f'<w:num {nsdecls("w")} w:numId="{list_id}"><w:abstractNumId w:val="90"/>{override}</w:num>'
        if has_other_lists or list_id == 90:
            numbering.append(parse_xml(entry))
    setting = f'<w:numPr {nsdecls("w")}><w:ilvl w:val="{{1}}"/><w:numId w:val="{{0}}"/></w:numPr>'.format
    for level in (0, 1):
        document.styles.add_style(f"Clause{level}", 1).element.get_or_add_pPr().append(parse_xml(setting(90, level)))
    for list_id, level in (paragraph.split("/") for paragraph in paragraphs.split()):
        paragraph = document.add_paragraph("item", f"Clause{level}")
        if list_id != "style":
            paragraph._p.pPr.append(parse_xml(setting(list_id, level)))
    saved = io.BytesIO()
    document.save(saved)
    return saved.getvalue()


@pytest.mark.parametrize(
    ("paragraphs", "expected"),
    [
        ("style/0 style/1 style/0", "1 1.1 2"),
        ("style/0 style/0 92/0 style/0 style/1 93/0 style/0", "1 2 1 2 2.1 1 2"),
        ("90/0 90/0 92/0 92/0", "1 2 1 2"),
        ("90/0 91/0 91/1 90/0", "1 2 2.1 3"),
    ],
)
def test_word_lists_that_share_a_definition_count_as_in_word(paragraphs, expected):
    content = word_file(paragraphs)
    assert_labels(parse(content, "a.docx"), expected)
    assert classify_file(io.BytesIO(content), "a.docx").pages


def test_a_word_restart_that_the_reader_cannot_follow_gets_a_warning_and_is_not_kept():
    content = word_file("style/0 style/0 style/1 style/1 94/1 style/1")
    assert parse(content, "a.docx").warnings
    assert not classify_file(io.BytesIO(content), "a.docx").pages


def test_a_single_word_list_that_the_reader_miscounts_gets_a_warning():
    """Word counts the skipped first level, so it shows 1.1, 2 and 2.1."""
    assert parse(word_file("style/1 style/0 style/1", has_other_lists=False), "a.docx").warnings


@pytest.mark.parametrize("label", ["Total", "Subtotal", "Grand total:", "Summe", "Gesamtbetrag", "合計"])
def test_two_tables_that_each_end_in_a_total_get_no_warning(label):
    first = f"Item,Price,Units\nLaptop,900,2\nDesk,150,2\n{label},1050,4\n"
    second = f"Role,Rate,Hours\nClerk,30,10\nDriver,35,20\n{label},65,30\n"
    parsed = parse(f"{first}\n{second}".encode(), "a.csv")
    assert (parsed.pages[0].markdown.count("| --- | --- | --- |"), parsed.warnings) == (2, ())
