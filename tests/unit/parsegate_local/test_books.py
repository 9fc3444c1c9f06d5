"""An e-book's chapters are read in their order, as web pages are."""

import pytest

from tests.support.samples.local_parsing import one_page, parse, refused
from tests.support.samples.office import archive
from tests.support.samples.web_files import epub

XHTML = "application/xhtml+xml"


def book(chapters, files=None, title="Soups", start=""):
    """`chapters` maps each listed name to its media type. By default, each chapter's text is its name."""
    items = "".join(f'<item id="{name}" href="{name}" media-type="{kind}"/>' for name, kind in chapters.items())
    spine = "".join(f'<itemref idref="{name}"/>' for name in chapters)
    if files is None:
        files = {name: f"<html><head><title>Unseen</title></head><body>{name}</body></html>" for name in chapters}
    return archive(
        {
            "mimetype": "application/epub+zip",
            "META-INF/container.xml": '<container><rootfiles><rootfile full-path="a.pdf" media-type="application/pdf"/>'
            '<rootfile full-path="a.opf"/></rootfiles></container>',
            "a.opf": f'{start}<package xmlns:dc="http://purl.org/dc/elements/1.1/"><metadata>'
            f"<dc:title>{title}</dc:title></metadata><manifest>{items}</manifest><spine>{spine}</spine></package>",
            **files,
        }
    )


def read(body, css=""):
    document = parse(epub(body, css), "a.epub")
    assert document.warnings == ()
    return document.pages[0]


def test_a_book_has_its_title_and_its_chapters_in_reading_order():
    document = parse(book({"b": XHTML, "cover.jpg": "image/jpeg", "a": XHTML}), "a.epub")
    assert (document.markdown, document.warnings) == ("# Soups\n\nb\n\na", ())


@pytest.mark.parametrize(
    "body",
    [
        "<dl><dt>2025</dt><dd>40</dd><dt>2026</dt><dd>45</dd></dl>",
        "<div>2025</div><div>40</div><section>2026</section><aside>45</aside>",
    ],
)
def test_neighbouring_blocks_get_lines_of_their_own(body):
    assert list(filter(None, read(body).text.split("\n"))) == ["2025", "40", "2026", "45"]


@pytest.mark.parametrize("body", ["<p>Salt & pepper</p>", "<p>Salt <b>&amp; pepper</p>", "<p>Salt<br>&amp; pepper"])
def test_a_chapter_that_is_not_well_formed_is_read(body):
    assert read(body).text.split() == ["Salt", "&", "pepper"]


@pytest.mark.parametrize(
    ("start", "title"),
    [
        ('\n<?xml version="1.0"?>', "Salt &amp; pepper"),
        ('<?xml version="1.0" encoding="GBK"?>', "<![CDATA[Salt & pepper]]>"),
        ("", "Salt&nbsp;&amp; pepper"),
        ("", "Salt & pepper"),
    ],
)
def test_a_list_of_chapters_that_is_not_well_formed_is_read(start, title):
    assert parse(book({"a": XHTML}, title=title, start=start), "a.epub").text == "Salt & pepper\n\na"


def test_named_characters_are_decoded():
    assert read("<p>Ma&ntilde;ana in &Ouml;sterreich: 5 &le; 7.</p>").text == "Mañana in Österreich: 5 ≤ 7."


def test_a_missing_chapter_is_named_in_a_warning():
    document = parse(book({"Stew.xhtml": XHTML, "bread.xhtml": XHTML}, {"stew.xhtml": "<p>Stir</p>"}), "a.epub")
    assert document.text == "Soups\n\nStir"
    assert ["bread.xhtml" in warning for warning in document.warnings] == [True]


def test_a_frame_gets_a_warning_although_the_book_has_its_file():
    files = {"a": '<p>Stir</p><iframe src="b"/>', "b": "<p>Timer</p>"}
    assert ["frames" in warning for warning in parse(book({"a": XHTML}, files), "a.epub").warnings] == [True]


def test_a_book_without_chapters_or_text_is_refused():
    assert refused(book({"a": XHTML}, {}), "a.epub") == "UNSUPPORTED_FILE_TYPE"
    assert refused(book({"a": XHTML}, {"a": '<img src="a.jpg"/>'}, title=""), "a.epub") == "NO_DATA_FOUND_IN_FILE"


def test_only_addresses_outside_the_book_are_kept():
    body = '<p><a href="b.xhtml#c">Stew</a>, <img src="a.jpg" alt="Pot"/>,\n<a href="https://example.org/">Shop</a></p>'
    assert read(body).markdown == "Stew, Pot, [Shop](https://example.org/)"


def test_the_numbers_of_a_list_are_in_the_text():
    page = read('<ol start="3"><li>Stir</li><li><p>Serve</p></li></ol>')
    assert page.text.split() == page.markdown.split() == ["3.", "Stir", "4.", "Serve"]


def test_emphasis_from_a_style_sheet_is_kept():
    body = '<h2 class="b">Stew</h2><p class="i">Stir <span class="n">it</span> <span class="b n"><b>now</b></span></p>'
    css = ".b { font-weight: 700 } .i { font-style: italic } .n { font-style: normal }"
    assert one_page(epub(body, css), "a.epub").markdown == "## Stew\n\n*Stir* it **now**"
