"""A typed dash, the sign of an amount and a small fraction keep their meaning."""

import json

import pytest

from tests.support.samples.drawn_pages import LEASE, kept, line, lines, paragraph, pdf, shown, text
from tests.support.samples.local_parsing import one_page

BODY = paragraph(60, 200, LEASE)


@pytest.mark.parametrize(("end", "joined"), [("the van --", "the van -- well,"), ("the lorry--", "the lorry--well,")])
def test_a_typed_dash_at_the_end_of_a_line_is_spaced_alike_on_both_sides(end, joined):
    rows = [
        f"I saw him leave the yard at about six and get into {end}",
        "well, it may have been a little later than that, I suppose.",
    ]
    assert joined in kept(pdf(lines(60, 200, rows, font="M"))).markdown


@pytest.mark.parametrize(
    "amount", ["1,204.50 EUR", "$75", "EUR 12.00", "3.5 %", "1 200", "18.20 carried over", "40 kg"]
)
def test_a_dash_before_an_amount_stays(amount):
    page = kept(pdf(BODY + text(60, 300, f"– {amount}")))
    assert page.markdown.endswith(f"\n– {amount}")
    last = json.loads(page.items_json)["items"][-1]
    assert (last["type"], last["value"]) == ("text", f"– {amount}")


def test_a_hyphen_before_an_amount_is_escaped():
    assert kept(pdf(BODY + text(60, 300, "- 17.25 GBP"))).markdown.endswith("\n\\- 17.25 GBP")


@pytest.mark.parametrize(
    "items",
    [["3 keys to the door", "2 keys to the shed"], ["a deposit", "120.00 EUR for the keys"], ["2019: the roof"]],
)
def test_a_list_with_numbers_stays_a_list(items):
    page = kept(pdf(BODY + lines(60, 300, [f"– {item}" for item in items])))
    assert page.markdown.endswith("\n".join(f"- {item}" for item in items))


def sentence(*pieces):
    return one_page(pdf(BODY + line(60, 300, shown("The pipe measures 1"), *pieces, shown(" inches across."))), "a.pdf")


@pytest.mark.parametrize(
    "pieces",
    [
        [shown("1/2", size=8)],
        [shown("1", size=7, rise=3), shown("/"), shown("2", size=7)],
        [shown("1", size=7, rise=4), shown("/"), shown("2", size=7, rise=-1.5)],
    ],
    ids=["small", "raised numerator", "lowered denominator"],
)
def test_a_small_fraction_does_not_join_its_whole_number(pieces):
    page = sentence(*pieces)
    assert "measures 1 1/2 inches" in page.markdown
    assert "measures 1 1/2 inches" in page.text


@pytest.mark.parametrize(
    ("pieces", "expected"),
    [
        ([shown("1/2", size=7, rise=4)], "1<sup>1/2</sup>"),
        ([shown("1/2", size=7, rise=-2)], "1<sub>1/2</sub>"),
        ([shown("2", size=7, rise=4), shown("/3")], "1<sup>2</sup>/3"),
        ([shown("1/12", font="B")], "11/12"),
    ],
    ids=["exponent", "index", "divided power", "date"],
)
def test_other_digits_around_a_slash_are_no_fraction(pieces, expected):
    assert expected in sentence(*pieces).markdown
