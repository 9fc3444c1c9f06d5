"""The labels of a drawing, and a number and its copy for screen readers, never read as one number."""

import pytest

from tests.support.samples.local_parsing import one_page


def text_of(markup):
    return one_page(f"<html><p>{markup}</p></html>", "a.html").text


@pytest.mark.parametrize(
    ("markup", "expected"),
    [
        ("<svg><text>30</text><g><text><tspan>60</tspan></text></g><text>.5</text></svg>", "30 60 .5"),
        ("<svg><desc>Chart 2</desc><text>30</text></svg><svg><text>60</text></svg>", "Chart 2 30 60"),
        ("<svg><text>3<tspan>0</tspan><tspan>0</tspan></text></svg>", "300"),
        ("<svg><text>T</text></svg>he", "The"),
        ("<text>3</text><text>0</text>", "30"),
    ],
)
def test_only_separate_labels_of_an_svg_get_a_space(markup, expected):
    assert text_of(markup) == expected


@pytest.mark.parametrize("style", ["clip: rect(0 0 0 0)", "clip-path: inset(50%)", "width: 1px"])
def test_a_copy_for_screen_readers_is_set_apart(style):
    sheet = f"<style>span {{ position: absolute; {style} }}</style>"
    assert text_of(f"{sheet}<span>8</span>8 or 9<span>9</span>.") == "8 8 or 9 9."


@pytest.mark.parametrize(
    "style",
    ["position: absolute; width: 10px", "position: absolute; clip: auto", "position: relative; clip-path: inset(1px)"],
)
def test_other_positioned_text_gets_no_space(style):
    assert text_of(f"1<span style='{style}'>2</span>3") == "123"


def test_a_sign_for_screen_readers_stays_part_of_its_number():
    sheet = "<style>span { position: absolute; width: 1px }</style>"
    assert text_of(f"{sheet}<span>-</span>12<span>.</span>99") == "-12.99"


@pytest.mark.parametrize(("style", "expected"), [("", "123"), ("width: 3em", "1 2 3"), ("min-width: 3em", "1 2 3")])
def test_an_inline_block_is_set_apart_only_if_it_has_a_width(style, expected):
    assert text_of(f"1<span style='display: inline-block; {style}'>2</span>3") == expected


@pytest.mark.parametrize(
    ("markup", "expected"),
    [
        ("3 Feb<span>ruary</span>.", "3 February."),
        ("<b>Sept</b><span>ember 2026</span>", "September 2026"),
        ("MON<span>DAY</span>3", "MONDAY 3"),
        ("Mon<span>tag</span>, Mi<span>ttwoch</span>", "Montag, Mittwoch"),
        ("Feb<span>February</span>", "Feb February"),
        ("févr<span>février</span>", "févr février"),
        ("Edit<span>profile</span>", "Edit profile"),
        ("Read more<span>on the fees</span>", "Read more on the fees"),
        ("Delete<span>row</span>", "Delete row"),
        ("Toggle<span>dropdown</span>", "Toggle dropdown"),
        ("Menü<span>öffnen</span>", "Menü öffnen"),
        ("5<span>stars</span>", "5 stars"),
        ("Inbox<span>12</span>", "Inbox 12"),
        ("IV<span>IV</span>", "IV IV"),
        ("Edit<span>or delete</span>", "Edit or delete"),
        ("Edit<span>or <b>delete</b></span>", "Edit or delete"),
        ("No<span>table found</span>", "No table found"),
        ("Pass<span>word</span>", "Password"),
        ("Pro<span>duct</span>", "Product"),
        ("Tot<span>al points</span>", "Total points"),
        ("<span>Edit</span>or delete", "Edit or delete"),
        ("<span>No</span>table<span>found</span>", "No table found"),
        ("Sun<span>day morning</span>", "Sunday morning"),
        ("5 min<span>utes ago</span>", "5 minutes ago"),
        ("Load<span>ing the fees</span>", "Loading the fees"),
        ("Comment<span>s on this post</span>", "Comments on this post"),
        ("Prof<span>essor of law</span>", "Professor of law"),
        ("W<span>on</span>", "Won"),
    ],
)
def test_text_for_screen_readers_joins_only_the_word_that_it_ends(markup, expected):
    assert text_of("<style>span { position: absolute; width: 1px }</style>" + markup) == expected


@pytest.mark.parametrize(
    ("language", "stem", "ending", "expected"),
    [
        ("fr-CA", "févr", "ier", "février"),
        ("en", "Add", "tag", "Add tag"),
        ("sv", "mån", "dag", "måndag"),
        ("de", "Frei", "tag, 6. März", "Freitag, 6. März"),
        ("de", "Frei", "tag um neun", "Freitag um neun"),
        ("es", "Ver", "de nuevo", "Ver de nuevo"),
    ],
)
def test_the_language_of_a_page_decides_which_words_are_completed(language, stem, ending, expected):
    markup = f"<html lang={language}><p>{stem}<span style='position: absolute; width: 1px'>{ending}</span>"
    assert one_page(markup, "a.html").text == expected
