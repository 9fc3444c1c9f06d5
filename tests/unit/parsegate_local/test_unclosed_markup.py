"""A quote or an element that a page leaves open does not swallow the text after it."""

import pytest

from tests.support.samples.local_parsing import parse
from tests.support.samples.web_files import WEB_FILES
from tests.support.samples.web_parsing import routing_reason, text_of

RENT = "<p>Rent 900</p>"
DEPOSIT = "<p>Deposit 2700</p>"


@pytest.mark.parametrize("name", ["a.html", "a.eml"])
@pytest.mark.parametrize("tag", ['<a href="terms.html>', "<a href='terms.html>", '<a id=a title = "Our terms>'])
@pytest.mark.parametrize(
    ("later", "words"),
    [
        ("", ""),
        ("<p class=\"last\" id='end'>Notice</p>", " Notice"),
        ("<a href=\"/notice\" rel='next'>Notice</a>", " Notice"),
        ('<p>It\'s "due"</p>', ' It\'s "due"'),
    ],
)
def test_an_unclosed_quote_ends_with_its_tag(name, tag, later, words):
    assert text_of(f"{RENT}<p>{tag}Terms</a></p>{DEPOSIT}{later}", name) == f"Rent 900 Terms Deposit 2700{words}"


def test_a_link_with_an_unclosed_quote_keeps_its_address():
    assert parse('<a href="https://example.org/a>Terms</a>', "a.html").markdown == "[Terms](https://example.org/a)"


@pytest.mark.parametrize(
    "attributes",
    [
        'title="a > b"',
        'title="a > b""',
        'title="a > b <i>c</i>"id="d"',
        "onclick=\"if (a > b) show('<p>')\" id=a",
        'onclick="if (a > b && c < d) show()";',
        'title="a > b <i>c</i>", id=a',
        "title='<b>Say \"a\"</b>'",
    ],
)
def test_a_quoted_value_may_hold_tags(attributes):
    assert text_of(f"<p {attributes}>Rent 900</p>{DEPOSIT}") == "Rent 900 Deposit 2700"


@pytest.mark.parametrize("tag", ["title", "textarea", "iframe", "noframes", "noembed", "xmp"])
@pytest.mark.parametrize("later", ["", "<{0}></{0}>"])
@pytest.mark.parametrize("attributes", ["", " name=a/"])
def test_an_unclosed_element_leaves_the_rest_of_the_page_as_it_is(tag, later, attributes):
    assert text_of(f"{RENT}<{tag}{attributes}>{DEPOSIT}{later.format(tag)}") == "Rent 900 Deposit 2700"


def test_a_title_may_name_its_own_tag():
    assert text_of("<title>The <title> tag</title>") == "The <title> tag"


def test_the_end_tag_of_a_style_sheet_may_have_a_space():
    assert text_of(f"{RENT}<style>p {{ margin: 0 }}</ style>{DEPOSIT}") == "Rent 900 Deposit 2700"


@pytest.mark.parametrize(
    "rest",
    [
        f"<style>p {{ margin: 0 }}{DEPOSIT}",
        f"<style>p {{ margin: 0 }}{DEPOSIT}<style></style>",
        f"<script>start(){DEPOSIT}",
        f"<script src=a.js>{DEPOSIT}<script>start()</script>",
    ],
)
def test_unclosed_code_gets_a_warning_and_is_never_routed(rest):
    for name in ("a.html", "a.eml"):
        document = parse(WEB_FILES[name](RENT + rest), name)
        assert document.text.endswith("Rent 900")
        assert ["is not closed" in warning for warning in document.warnings] == [True]
    assert routing_reason(RENT + rest) != "plain_text"


def test_an_unclosed_script_in_a_large_page_gets_a_warning(monkeypatch):
    monkeypatch.setattr("parsegate_local.web.reader.SMALL_PAGE_CHARACTERS", 0)
    monkeypatch.setattr("parsegate_local.web.reader.MAX_TREE_TAGS", 10)
    (warning,) = parse(f"{RENT}<script>{DEPOSIT * 10}", "a.html").warnings
    assert "is not closed" in warning


@pytest.mark.parametrize(
    "code", ["<style><style>p { margin: 0 }</style>", r"<script>write('<p></p><script src=a><\/script>')</script>"]
)
def test_code_that_swallows_no_text_gets_no_warning(code):
    assert text_of(RENT + code + DEPOSIT) == "Rent 900 Deposit 2700"
