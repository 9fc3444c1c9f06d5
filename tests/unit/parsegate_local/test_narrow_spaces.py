"""A space character parts two words even if it is squeezed, unless it stands inside a word or a number."""

import pytest

from tests.support.samples.drawn_pages import LEASE, kept, line, paragraph, pdf, shown
from tests.support.samples.local_parsing import parse

SPACE_EM = 0.278
"""In Helvetica."""


def squeezed(words, width_em=0.06, *, is_drawn_apart=True):
    """Operators that draw each "|" as a space of that width."""
    back = 1000 * (SPACE_EM - width_em)
    space = f")] TJ ( ) Tj [{back:g} (" if is_drawn_apart else f" ) {back:g} ("
    return f"/R 11 Tf [({words.replace('|', space)})] TJ ".encode("cp1252")


def page_with(*pieces):
    return pdf(line(60, 200, *pieces))


@pytest.mark.parametrize("is_drawn_apart", [True, False])
@pytest.mark.parametrize("width_em", [0.04, 0.06, 0.09])
@pytest.mark.parametrize(
    "words",
    [
        "See ARTICLE|8 of the lease.",
        "It was signed by|Okonkwo in person.",
        "The rent,|once due, is|$500 for 12|months.",
        "It ends on May|1,|2030 at noon.",
        "The|TABLE|OF|FEES applies.",
    ],
)
def test_a_squeezed_space_is_written(words, width_em, is_drawn_apart):
    (page,) = parse(page_with(squeezed(words, width_em, is_drawn_apart=is_drawn_apart)), "a.pdf").pages
    assert page.text == words.replace("|", " ")


def test_a_squeezed_space_parts_a_bold_word_from_a_plain_one():
    content = page_with(shown("Warning", font="B"), squeezed("|keep the door shut at night."))
    assert kept(content).markdown == "**Warning** keep the door shut at night."


@pytest.mark.parametrize(
    "words",
    [
        "The agree|ment is in|for|mal.",
        "Der Ver|trag ist nicht mit der Post gekommen.",
        "It costs 12|500 or 1,|200 or 3.|5 in all.",
        "It is well|-|known|, and the owner|'s too.",
        "The firm of K|O|R|V|A|X, signs it.",
    ],
)
def test_a_squeezed_space_inside_a_word_or_number_is_dropped(words):
    assert kept(page_with(squeezed(words))).text == words.replace("|", "")


@pytest.mark.parametrize("tracking_pt", [0, 0.2, 0.35])
def test_a_blank_without_width_does_not_divide_a_name(tracking_pt):
    content = page_with(b"%g Tc " % tracking_pt, squeezed("It was signed by Okon|kwo in person.", 0))
    assert kept(content).text == "It was signed by Okonkwo in person."


def test_squeezed_spaces_do_not_make_lines_look_like_a_table():
    dates = b"".join(line(60, 260 + 14 * day, squeezed(f"The rooms were seen on May|{day} 2030")) for day in (1, 2, 3))
    assert "May 2 2030" in kept(pdf(paragraph(60, 200, LEASE) + dates)).markdown
