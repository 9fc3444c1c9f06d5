"""A hyphen that is repeated on the next line is written once. Other dashes at a line's start stay."""

import pytest

from tests.support.samples.drawn_pages import LEASE, box, kept, lines, paragraph, pdf, reasons, text
from tests.support.samples.local_parsing import one_page

PORTUGUESE = "A biblioteca não abre ao público em dias de festa e os livros são entregues com uma ficha"
POLISH = "Biblioteka osiedlowa jest otwarta w dni robocze, a wnioski o szafki przyjmuje sekretariat"
ENGLISH = "The tenant shall keep the rooms in good order and shall report any damage to the"


def wrapped(prose, before, after):
    return pdf(lines(60, 200, [f"{prose} {before}", f"{after} {prose.lower()}."]))


@pytest.mark.parametrize(
    ("prose", "before", "after"),
    [
        (PORTUGUESE, "segunda", "feira"),
        (PORTUGUESE, "apresentar", "se"),
        (POLISH, "naukowo", "techniczny"),
        (POLISH, "Kujawsko", "Pomorskie"),
        (POLISH, "100", "lecia"),
        (ENGLISH, "segunda", "feira"),
    ],
    ids=["noun", "pronoun", "adjective", "name", "number", "foreign word"],
)
def test_a_repeated_hyphen_is_written_once(prose, before, after):
    page = kept(wrapped(prose, f"{before}-", f"-{after}"))
    assert f" {before}-{after} " in page.markdown
    assert f" {before}-{after} " in page.text


def test_a_compound_goes_on_in_its_cell():
    rules = b"".join(box(60, top, 300, 0.5) for top in (300, 320, 360))
    rules += b"".join(box(left, 300, 0.5, 60) for left in (60, 200, 360))
    labels = text(65, 314, "Nazwa") + text(205, 314, "Rodzaj") + text(65, 335, "Parter")
    drawing = text(60, 200, f"{POLISH}.") + rules + labels + lines(205, 335, ["naukowo-", "-techniczny"])
    assert kept(pdf(drawing)).markdown.endswith("| Parter | naukowo-techniczny |")


def test_a_compound_goes_on_in_the_next_column():
    left = paragraph(60, 200, f"{POLISH} {POLISH.lower()} naukowo-", width=40)
    right = paragraph(320, 200, f"-techniczny {POLISH.lower()} {POLISH.lower()}.", width=40)
    assert " naukowo-techniczny " in kept(pdf(left + right)).markdown


@pytest.mark.parametrize(
    ("prose", "before", "after", "expected"),
    [
        (POLISH, "2020-", "-2021", "2020-2021"),
        (POLISH, "-10-", "-5", "-10--5"),
        (POLISH, "https://example.pl/xn-", "-abc", "xn--abc"),
        (ENGLISH, "owner-", "-feira", "owner--feira"),
    ],
    ids=["range", "minus", "address", "one foreign word"],
)
def test_two_hyphens_that_may_both_be_meant_are_paid_for(prose, before, after, expected):
    content = wrapped(prose, before, after)
    assert expected in one_page(content, "a.pdf").text
    assert reasons(content) == ["layout"]


def test_a_typed_dash_between_english_words_stays():
    assert " owner--who " in kept(wrapped(ENGLISH, "owner-", "-who")).markdown


@pytest.mark.parametrize(
    ("prose", "items"),
    [
        (ENGLISH, ["-Blood of type O-", "-Plasma of any type", "-Platelets"]),
        (PORTUGUESE, ["-Ninguém sabe -disse o João-", "-Pois eu sei.", "-Bom."]),
    ],
    ids=["list", "dialogue"],
)
def test_a_line_that_begins_and_ends_with_a_hyphen_is_not_joined_to_the_next(prose, items):
    page = kept(pdf(text(60, 200, f"{prose}.") + lines(60, 240, items)))
    assert page.text.splitlines()[-3:] == items


@pytest.mark.parametrize("after", ["-5", "-v", "--verbose"])
def test_a_minus_or_an_option_at_the_start_of_a_line_stays(after):
    assert f" sekretariat oraz {after} " in kept(wrapped(POLISH, "oraz", after)).markdown


def test_the_dashes_of_a_list_stay():
    items = ["- rent", "- heating", "- other costs"]
    assert kept(pdf(paragraph(60, 200, LEASE) + lines(60, 260, items))).markdown.endswith("\n".join(items))
