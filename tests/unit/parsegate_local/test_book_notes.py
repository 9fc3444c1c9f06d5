"""A book's notes are read even if they are hidden until they are tapped, and selectors with a namespace apply."""

import pytest

from tests.support.samples.local_parsing import parse
from tests.support.samples.web_files import epub

OPS = "http://www.idpf.org/2007/ops"
NAMESPACE = f'@namespace epub "{OPS}";'
SENTENCE = f'<p xmlns:epub="{OPS}">Opened in 1907<a epub:type="noteref" xml:lang="en-GB" href="#n">3</a>.</p>'


def read(body, css):
    document = parse(epub(body, css), "a.epub")
    assert document.warnings == ()
    return document.markdown


@pytest.mark.parametrize(
    "rule",
    [
        f'{NAMESPACE} a[epub|type~="noteref"]',
        f"@namespace ops url({OPS}); p > [ops|type=noteref]",
        f"@namespace ops url('{OPS}'); :is(b, [ ops|type ])",
        'a[*|type~="noteref"]',
        "a[*|href]",
        '@namespace h "http://www.w3.org/1999/xhtml"; h|p h|a',
        '@namespace x "http://www.w3.org/XML/1998/namespace"; [x|lang|=en]',
        f'@namespace "http://www.w3.org/1999/xhtml"; {NAMESPACE} a:not([epub|type~="backlink"])',
    ],
)
def test_a_selector_with_a_namespace_raises_the_mark_of_a_note(rule):
    assert read(SENTENCE, rule + "{vertical-align: super}") == "Opened in 1907<sup>3</sup>."


def test_a_chapter_may_forget_to_declare_its_prefix():
    css = NAMESPACE + "[epub|type] {vertical-align: super}"
    assert read('<p>1907<a epub:type="noteref">3</a></p>', css) == "1907<sup>3</sup>"


@pytest.mark.parametrize(
    "rule",
    [
        "[epub|type]",
        '@namespace epub "http://example.org/other"; [epub|type]',
        '@namespace svg "http://www.w3.org/2000/svg"; svg|a',
        f'{NAMESPACE} [epub|type~="pagebreak"]',
        f'{NAMESPACE} [title="[epub|type]"]',
    ],
)
def test_a_selector_for_something_else_hides_nothing(rule):
    assert read(SENTENCE, rule + "{display: none}") == "Opened in 19073."


@pytest.mark.parametrize(
    ("note", "css"),
    [
        ('<aside epub:type="footnote"><p>Or later.</p></aside>', "aside {display: none}"),
        ('<aside epub:type="footnote">Or later.</aside>', NAMESPACE + "[epub|type~=footnote] {display: none}"),
        ('<div role="doc-endnote" hidden="">Or later.</div>', ""),
        ('<div epub:type="rearnote">Or later.</div>', "div {visibility: hidden; font-size: 0}"),
        ('<div id="n">Or later.</div>', "div {display: none} div:target {display: block}"),
        ('<div hidden=""><p><a id="n"/>Or later.</p></div>', ""),
        ('<div hidden="">Draft<h2>Draft</h2><div>Draft<aside id="n">Or later.</aside></div></div>', ""),
        ('<aside id="n">Or later.<span>Draft</span></aside><aside>Draft</aside>', "aside, span {display: none}"),
    ],
)
def test_a_hidden_note_is_read_without_other_hidden_text(note, css):
    assert read(SENTENCE + note, css + "a {vertical-align: super}") == "Opened in 1907<sup>3</sup>.\n\nOr later."


def test_a_hidden_note_within_a_line_stays_apart_from_its_neighbours():
    assert read('<p>In 1907<span epub:type="footnote" hidden="">3 Or later</span></p>', "") == "In 1907 3 Or later"


def test_hidden_notes_keep_the_numbers_of_their_list():
    notes = '<ol start="3" hidden=""><li epub:type="endnote">Or later.</li><li epub:type="endnote">Rebuilt.</li></ol>'
    assert read(notes, "") == "3. Or later.\n4. Rebuilt."


def test_a_link_to_a_hidden_note_may_name_the_chapter():
    body = '<p>Opened <a href="one.xhtml#n">then</a></p><aside id="n" hidden="">Or later.</aside>'
    assert read(body, "").endswith("\n\nOr later.")


def test_a_title_page_and_headings_are_read_although_they_lie_off_the_screen():
    body = (
        '<section epub:type="titlepage"><h1>Bridges</h1><p>By Ada Lind</p><p hidden="">Draft</p></section>'
        '<section epub:type="imprint"><h2>Imprint</h2><p>Draft</p><div>Printed in 1907</div></section>'
    )
    css = NAMESPACE + "section[epub|type] :is(h1, h2, p) {position: absolute; left: -999em}"
    assert read(body, css) == "# Bridges\n\nBy Ada Lind\n\n## Imprint\n\nPrinted in 1907"


@pytest.mark.parametrize(("display", "is_two_lines"), [("block", True), ("inline", False)])
def test_verse_keeps_its_lines_if_a_style_replaces_its_line_breaks(display, is_two_lines):
    body = '<p epub:type="z3998:verse"><span>Over the bridge</span>\n<br/>\n<span>and home</span></p>'
    css = f"{NAMESPACE} [epub|type] > span {{display: {display}}} [epub|type] > span + br {{display: none}}"
    assert (read(body, css) == "Over the bridge\nand home") == is_two_lines


def test_a_web_page_does_not_show_a_hidden_note():
    assert parse('<p>Opened</p><aside role="doc-footnote" hidden>Or later.</aside>', "a.html").text == "Opened"
