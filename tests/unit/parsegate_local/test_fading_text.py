"""A page warns of hidden text that may fade in, but not of its menus and tooltips, or of a mail's preview."""

import pytest

from tests.support.samples.local_parsing import parse
from tests.support.samples.web_files import saved_page
from tests.support.samples.web_parsing import routing_reason, text_of

SCRIPT = "<script src=site.js></script>"
MISSING_SHEET = "<link rel=stylesheet href=site.css>"
FEES = "<p>A locker costs 12 euros a month.</p>" * 10


def warns(markup):
    """Whether a page that shows only the word "Open" gets a warning."""
    document = parse(f"<p>Open</p>{markup}".encode(), "a.html")
    assert document.pages[0].text == "Open"
    return bool(document.warnings)


@pytest.mark.parametrize("style", ["opacity: 0", "visibility: hidden", "opacity: 0; position: relative; top: 2em"])
@pytest.mark.parametrize(
    "cause",
    [
        SCRIPT,
        MISSING_SHEET,
        "<link rel=stylesheet href=site.css media=print onload=\"this.media='all'\">",
        "<style>@import 'site.css';</style>",
        "<style>b { animation: show 1s forwards } @keyframes show { to { visibility: visible } }</style>",
        "<style>@keyframes show { to { opacity: 1 } }</style><style>p { margin: 0 }</style>",
    ],
)
def test_text_that_may_fade_in_gets_a_warning_and_is_not_kept_by_routing(style, cause):
    markup = f"{cause}<div style='{style}'><b>Fee</b></div>"
    assert warns(markup)
    assert routing_reason(f"<p>Open</p>{markup}") != "plain_text"


def test_a_page_that_was_saved_without_its_scripts_gets_the_warning():
    sheet = "div { opacity: 0; transition: opacity 1s } .seen { opacity: 1 }"
    assert saved_page(f"{MISSING_SHEET}<p>Open</p><div>Fee</div>", {"site.css": sheet}).warnings


@pytest.mark.parametrize("style", ["opacity: 0; position: absolute", "display: none"])
def test_text_without_room_of_its_own_gets_the_warning_if_it_is_most_of_the_page(style):
    markup = f"{SCRIPT}<div style='{style}'>{FEES}</div>"
    assert warns(markup)
    assert parse((markup + FEES * 5).encode(), "a.html").warnings == ()


@pytest.mark.parametrize(
    "attributes",
    ["style='opacity: 0; position: absolute'", "style='display: none'", "class=has-tooltip style='opacity: 0'"],
)
def test_hidden_text_that_is_a_third_of_the_page_gets_the_warning(attributes):
    markup = f"{SCRIPT}{FEES * 2}<div {attributes}>{FEES}</div>"
    assert parse(markup.encode(), "a.html").warnings


@pytest.mark.parametrize("head", ["", "<script type=application/ld+json>{}</script>"])
def test_text_that_nothing_can_show_gets_no_warning(head):
    assert not warns(f"{head}<div style='opacity: 0'>{FEES}</div>")


@pytest.mark.parametrize(
    "markup",
    [
        f"<nav><div style='opacity: 0'>{FEES}</div></nav>",
        "<ul style='visibility: hidden; position: absolute'><li>Home</ul>",
        f"<div style='display: none'><nav>{FEES}</nav></div>",
        "<div style='opacity: 0'><p><button>Copy</button></p></div>",
        "<span role=tooltip style='opacity: 0'>Copy</span>",
        "<a href=#top style='visibility: hidden'>#</a>",
        "<div style='opacity: 0'><img src=a.png><script>start()</script></div>",
        "<div style='opacity: 0; display: none'>Preview</div>",
        "<div style='opacity: 0; max-height: 0; overflow: hidden'>Preview</div>",
        "<span style='opacity: 0; font-size: 1px'>Preview</span>",
        "<span class=preheader style='opacity: 0'>Preview</span>",
    ],
)
def test_menus_tooltips_and_a_saved_mails_preview_get_no_warning(markup):
    assert not warns(SCRIPT + MISSING_SHEET + markup)


def test_hidden_text_in_a_mail_gets_no_warning():
    assert text_of(f"{SCRIPT}{MISSING_SHEET}<div style='opacity: 0'>Preview</div><p>Open", "a.eml") == "Open"


@pytest.mark.parametrize("style", ["", "opacity: 0; animation: show 1s forwards"])
def test_routing_keeps_a_page_whose_result_lacks_nothing(style):
    assert routing_reason(f"{MISSING_SHEET}<hr style='opacity: 0'><p style='{style}'>Open") == "plain_text"
