"""A web page, an e-mail or a book keeps the text that a browser shows, or says what is missing."""

import pytest

from domain.errors import DocumentRefused
from parsegate_local.web.css import cascade, sheets
from tests.support.samples.local_parsing import one_page, parse
from tests.support.samples.web_files import WEB_FILES, epub, saved_page
from tests.support.samples.web_parsing import routing_reason, text_of

FEES = '<p>Open</p><div id="main"><p class="fee md:block">Fee</p></div>'
STEPS = '<div class="text"><ol><li>Open</li><li>Load</li></ol></div>'
ARTICLE = "<p>The depot opens at seven.</p>" * 20
RESET = "<style>ol { list-style: none }</style>"

SHOWING_STYLES = [
    "@media print { i { color: red } .fee { display: none } }",
    "@media handheld, (max-width: 700px) { .fee { display: none } }",
    "@media (min-width: 3000px) { .fee { display: none } }",
    "@media (orientation: portrait) { .fee { display: none } }",
    "@media (min-resolution: 2dppx) { .fee { display: none } }",
    "@supports not (display: grid) { .fee { display: none } }",
    ".fee { display: none } @supports (zoom: 2) { .fee { display: grid } }",
    ".fee { display: none } @media screen, print { .fee { display: block } }",
    ".fee { display: none } @media (max-width: 1500px) { .fee { display: block } }",
    r".fee { display: none } @media (min-width: 48em) { .md\:block { display: block } }",
    ".fee { display: none } .fee:not(.a, .b) { display: block }",
    ".fee { display: none } .fee:not(:state(shut)) { display: block }",
    ".fee { display: none } #main { color: red; .fee { display: block } }",
    ".fee { display: none } body .fee { display: block }",
    ".fee { display: none; all: revert }",
    ".fee { display: block !important; display: none }",
    ".fee { display: block } :where(#main) p { display: none }",
    "p { display: block } @layer base { .fee { display: none } }",
    "@layer a, b; @layer b { p { display: block } } @layer a { .fee { display: none } }",
    ".fee, p:no-such-state { display: none }",
    "i { color: red }; .fee { display: none }",
    'i { content: "} .fee { display: none }" }',
    ".fee { opacity: 0; animation: appear 1s forwards }",
    ".fee { height: 0; overflow: hidden; padding: 0 0 50% }",
    ".fee { position: static; left: -9999px }",
    ".fee { position: absolute; left: -9999px; right: -9999px; text-align: center }",
    ".fee { color: white; text-shadow: 0 0 2px black }",
    "body { background: black } p { color: white }",
]
HIDING_STYLES = [
    "@media only screen and (min-width: 600px) { .fee { display: none } }",
    ".fee { display: none } @media print, (max-width: 700px) { .fee { display: block } }",
    ".fee { display: none } .fee:hover, .fee::after { display: block }",
    "#main .fee { display: none } @supports (zoom: 2) { .fee { display: grid } }",
    ".fee, p::before, a:hover { display: none }",
    "@layer base { .fee { display: none } }",
    '@charset "utf-8"; /* it\'s off */ .fee { background: url(data:a;b); display: none }',
    ".fee { text-indent: -9999px }",
]


@pytest.mark.parametrize("name", WEB_FILES)
def test_the_text_after_a_conditional_comment_stays(name):
    markup = "<!--[if mso]><p>Old</p><![endif]--><p>Fee</p><!-- footer --><p>5 m<sup>2</sup></p>"
    assert text_of(markup, name) == "Fee 5 m²"


@pytest.mark.parametrize(
    ("markup", "expected"),
    [
        ("<!--[if !mso]><!-->Fee<!--<![endif]--> due", "Fee due"),
        ("<![if !supportLists]>1.<![endif]> Fee", "1. Fee"),
        ("<textarea><!-- <b>Fee</textarea> due<!-- -->", "<!-- <b>Fee due"),
        ("<p>a <<!-- -->b> c", "a <b> c"),
        ("<p>&#; &#; <b>Fee</b>", "&#; &#; Fee"),
        ("<p><svg><text><![CDATA[a < b]]></text></svg>", "a < b"),
        ("<style><![CDATA[ i{color:red} p{display:none} ]]></style><p>Fee", "Fee"),
        ("<h1 hidden>Menu</h2>Fee", "Fee"),
        ("<a hidden>Menu<a>Fee", "Fee"),
        ("<table><form hidden><tr><td>Fee</table>", "Fee"),
        ("<table color=white><tr><td>Fee <font color=white>secret</font></table>", "Fee"),
        ("<p face=Symbol>50 m <font face=Symbol>Dn &pound;</font>", "50 m Δν ≤"),
        ("<p style='font-size:0'>secret<font size=2>Fee</font>", "Fee"),
        ("<p><span style='height:0;overflow:hidden'>Fee</span>", "Fee"),
        ("<style>b{display:none} b+i{display:none} u{display:none} i+u{display:inline}</style><b></b><i></i><u>a", "a"),
        ("<div><template shadowrootmode=open><style>p{display:none}</style>Fee</template></div><p>due", "Fee due"),
        ("<iframe srcdoc='<p>Fee</p>'>No frames</iframe><p>due", "Fee due"),
    ],
)
def test_unusual_markup_is_read_as_by_a_browser(markup, expected):
    assert text_of(markup) == expected


@pytest.mark.parametrize("css", SHOWING_STYLES)
def test_text_stays_unless_a_style_surely_hides_it(css):
    assert [text_of(f"<style>{css}</style>{FEES}", name) for name in WEB_FILES] == ["Open Fee"] * len(WEB_FILES)
    assert one_page(epub(FEES, css), "a.epub").text.split() == ["Open", "Fee"]


@pytest.mark.parametrize("css", HIDING_STYLES)
def test_text_that_a_style_surely_hides_is_left_out(css):
    assert [text_of(f"<style>{css}</style>{FEES}", name) for name in WEB_FILES] == ["Open"] * len(WEB_FILES)
    assert one_page(epub(FEES, css), "a.epub").text == "Open"


@pytest.mark.parametrize(
    ("markup", "expected"),
    [
        ("<ol>\nHall 2\n<!-- items -->\n<li>Open<li>Load</ol>", "Hall 2\n1. Open\n2. Load"),
        ("<ol start=3>Hall 2<li>Open</ol>", "Hall 2\n\n3. Open"),
        ("<ul><li>Open</li><b>Hall 2</b><li>Load</ul>", "- Open\n**Hall 2**\n- Load"),
        ("<ul><li>Depot<ol>Hall 2 <span><li>Open</li></span></ol></ul>", "- Depot\n  Hall 2\n  1. Open"),
        ("<div>Hall 2<li>Open</div>", "Hall 2\n- Open"),
        ("<ul><li>Open<li></li><span><li>Load</li> </span> <span><li>Go</li></span></ul>", "- Open\n- Load\n- Go"),
    ],
)
def test_each_item_of_a_list_starts_a_line(markup, expected):
    assert one_page(markup.encode(), "a.html").markdown == expected


@pytest.mark.parametrize("condition", ["(display: grid)", "(display:flex)"])
def test_a_layout_that_every_browser_supports_keeps_words_apart(condition):
    style = "<style>@supports " + condition + " { p { display: flex } }</style>"
    assert text_of(style + "<p><span>Room 1</span><span>20</span></p>") == "Room 1 20"


def test_a_rule_that_is_nested_too_deeply_hides_nothing():
    assert text_of("<style>.fee {" + "&, & {" * 2000 + "display: none</style>" + FEES) == "Open Fee"


def test_text_stays_if_there_is_no_time_for_the_rule_that_shows_it(monkeypatch):
    monkeypatch.setattr(cascade, "MAX_MATCHES", 0)
    assert text_of("<style>.fee { display: none } #main .fee { display: block }</style>" + FEES) == "Open Fee"
    assert text_of("<style>.fee { display: none }</style><p style='display:none'>secret</p>" + FEES) == "Open"


@pytest.mark.parametrize(
    ("head", "is_shown"),
    [
        ("<link rel=stylesheet href=css/hide.css>", False),
        ("<base href=/css/><link rel=StyleSheet href=hide.css media=screen>", False),
        ("<link rel=stylesheet href=css/all.css>", False),
        ("<style>.fee { display: block }</style><link rel=stylesheet href=css/hide.css>", False),
        ("<link rel=stylesheet href=css/hide.css><style>.fee { display: block }</style>", True),
        ("<link rel=stylesheet href=css/hide.css media=print>", True),
        ("<link rel='alternate stylesheet' title=Short href=css/hide.css>", True),
        ("<style>@import url(css/hide.css) print;</style>", True),
        ("<iframe src=frame.html></iframe>", True),
    ],
)
def test_a_saved_page_gets_only_the_sheets_that_it_links_for_a_screen(head, is_shown):
    files = {
        "css/hide.css": ".fee { display: none }",
        "css/all.css": "@import 'all.css'; @import 'hide.css';",
        "frame.html": "<link rel=stylesheet href=css/hide.css><p class=fee>secret</p><iframe src=cid:ad></iframe>",
    }
    document = saved_page(head + FEES, files)
    assert document.pages[0].text.split() == (["Open", "Fee"] if is_shown else ["Open"])
    assert document.warnings == ()


@pytest.mark.parametrize(
    "later",
    [
        "<style>.text ol:not(.menu, .trail) { list-style-type: decimal }</style>",
        "<style>.text { & ol { list-style: decimal } }</style>",
        "<style>@supports (zoom: 2) { li { list-style: decimal } }</style>",
        "<link rel=stylesheet href=missing.css>",
    ],
)
def test_a_list_keeps_numbers_that_a_later_rule_may_restore(later):
    assert one_page(RESET + later + STEPS, "a.html").markdown == "1. Open\n2. Load"


def test_a_sheet_that_is_linked_too_often_counts_as_missing(monkeypatch):
    monkeypatch.setattr(sheets, "_MAX_REPEATED_CHARACTERS", 30)
    link, files = "<link rel=stylesheet href=a.css>", {"a.css": "ol { list-style: none }"}
    assert saved_page(link * 2 + STEPS, files).pages[0].markdown == "- Open\n- Load"
    assert saved_page(link * 9 + STEPS, files).pages[0].markdown == "1. Open\n2. Load"


def test_a_selector_that_is_too_long_hides_nothing():
    assert text_of("<style>" + "p " * 3000 + "{ display: none }</style>" + FEES) == "Open Fee"


def test_routing_keeps_a_list_only_if_its_numbers_are_certain():
    link = "<link rel=stylesheet href=missing.css>"
    assert one_page(RESET + STEPS, "a.html").markdown == "- Open\n- Load"
    assert routing_reason(RESET + STEPS) == routing_reason(link + STEPS) == "plain_text"
    assert routing_reason(RESET + link + STEPS) == "number_format"


@pytest.mark.parametrize("name", WEB_FILES)
def test_a_list_beside_an_item_reads_like_one_within_it(name):
    beside = WEB_FILES[name]("<ol><li>Open</li> <ol><li>Unlock</li></ol> <li>Load</li></ol>")
    within = WEB_FILES[name]("<ol><li>Open<ol><li>Unlock</li></ol></li><li>Load</li></ol>")
    assert one_page(beside, name).markdown == one_page(within, name).markdown


def test_a_book_keeps_what_stands_between_the_items_of_a_list():
    text = text_of("<ol>Steps<li>Open</li><p>slowly</p><div><li>Load</li></div></ol>", "a.epub")
    assert text == "Steps 1. Open slowly 2. Load"


@pytest.mark.parametrize("name", WEB_FILES)
def test_a_form_shows_its_ticks_and_values_but_no_secrets(name):
    form = (
        '<p><input type="radio" checked=""/>Yes<input type="checkbox" value="secret"/>No, room 1<input value="20"/>'
        '<input type="PASSWORD" value="secret"/><input type="hidden" value="secret"/>'
        '<input style="display:none" value="secret"/><input style="visibility:hidden" value="secret"/></p>'
        '<select><option>Van</option><option selected="">Bus</option></select>'
    )
    assert text_of(form, name) == "☒ Yes ☐ No, room 1 20 Van ☒ Bus"


def test_a_workbook_without_its_sheets_is_refused_with_their_names():
    links = "<link id=shLink href=files/sheet1.htm><link id=shLink href=files/sheet2.htm>"
    frames = "<frameset><frame src=files/sheet1.htm><noframes><body>No frames</body></noframes></frameset>"
    with pytest.raises(DocumentRefused, match=r"sheet1\.htm, files/sheet2\.htm"):
        parse(f"<html>{links}{frames}</html>", "a.xls")


@pytest.mark.parametrize(
    "markup",
    [
        "<title>Depot</title><frameset><frame src=fees.html></frameset>",
        ARTICLE + "<iframe src=fees.html></iframe>",
        "<h1>Depot</h1><iframe src='https://depot.example/fees.html?token=secret'></iframe>",
        "<h1>Depot</h1><iframe src=Depot_files/fees.html></iframe>",
    ],
    ids=["frameset", "file", "wrapper", "saved wrapper"],
)
def test_a_missing_frame_is_named_and_never_routed(markup):
    (warning,) = parse(markup, "a.html").warnings
    assert "fees.html" in warning
    assert "secret" not in warning
    assert routing_reason(markup) != "plain_text"


@pytest.mark.parametrize(
    "frame",
    [
        "src=https://videos.example/1",
        "src=about:blank",
        "hidden src=a",
        "width=0 src=a",
        "style='height:0px' src=a",
        "style='visibility:hidden' src=a",
        "src='./The depot_files/saved_resource.html'",
    ],
)
def test_an_article_with_a_video_or_an_unseen_frame_gets_no_warning(frame):
    assert text_of(f"{ARTICLE}<iframe {frame}></iframe>") == text_of(ARTICLE)


def test_the_tags_of_an_inline_frame_count_towards_the_limit(monkeypatch):
    monkeypatch.setattr("parsegate_local.web.reader.SMALL_PAGE_CHARACTERS", 0)
    monkeypatch.setattr("parsegate_local.web.reader.MAX_TREE_TAGS", 10)
    (warning,) = parse(f"<p>Fee<iframe srcdoc='{'&lt;p&gt;a' * 10}'></iframe>", "a.html").warnings
    assert "too large" in warning


@pytest.mark.parametrize(("saved", "missing"), [(["a.html", "b&c.html"], 0), (["a.html"], 1)])
def test_a_saved_workbook_gives_every_sheet_that_it_lists_or_a_warning(saved, missing):
    sheets = '<x:WorksheetSource HRef="a.html"/><x:WorksheetSource HRef="b&amp;c.html"/>'
    workbook = f"<!--[if gte mso 9]><xml>{sheets}</xml><![endif]--><frameset><frame src=a.html></frameset>"
    document = saved_page(workbook, dict.fromkeys(saved, "<table><tr><td>Fee</td><td>70</td></tr></table>"))
    assert document.text.count("Fee") == len(saved)
    assert ["b&c.html" in warning for warning in document.warnings] == [True] * missing


def test_frames_that_were_saved_with_their_page_are_read():
    document = saved_page("<frameset><frame src=a.html><noframes>No frames</noframes></frameset>", {"a.html": "Fee"})
    assert (document.pages[0].text, document.warnings) == ("Fee", ())


@pytest.mark.parametrize("tag", ["s", "strike"])
def test_a_link_after_an_unclosed_anchor_stays_struck_out(tag):
    page = f"<p><a name=fees>Fee <{tag}><a href=https://example.org/>90</a> EUR</{tag}> 70 EUR"
    assert parse(page, "a.html").pages[0].markdown == "Fee [~~90~~](https://example.org/) ~~EUR~~ 70 EUR"


@pytest.mark.parametrize("tags", ["</br>", "</BR >", "</br/>", "<br></br>"])
def test_the_end_tag_of_a_line_break_breaks_the_line(tags):
    assert parse(f"<p>Meet<br>in hall 2{tags}14<br/>seats", "a.html").markdown == "Meet\nin hall 2\n14\nseats"


@pytest.mark.parametrize("quote", ['"', "'", ""])
@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("&region=north&copy=2&timestamp", "&region=north&copy=2&timestamp"),
        ("&amp;region=north&#38;b", "&region=north&b"),
        ("&eacute;&reg", "é®"),
    ],
)
def test_only_whole_entities_are_decoded_in_an_address(quote, written, meant):
    markup = f"<a href={quote}https://example.org/?a=1{written}{quote}>List</a>"
    assert parse(markup, "a.html").markdown == f"[List](https://example.org/?a=1{meant})"


@pytest.mark.parametrize("state", ["in-range", "out-of-range"])
def test_a_selector_that_the_library_cannot_test_hides_nothing(state):
    assert text_of(f"<style>input:{state} + p {{ display: none }}</style><input min=1><p>Six jars") == "Six jars"
