"""An end tag in a table closes nothing outside it, unless the page leaves a table open."""

import pytest

from tests.support.samples.local_parsing import one_page

HEADER = "<tr><th>Jam</th><th>Jars</th></tr>"
LAST_ROW = "<tr><td>Quince</td><td>3</td></tr>"
TABLE = "| Jam | Jars |\n| --- | --- |\n| Fig | 12 |\n| Quince | 3 |"


@pytest.mark.parametrize("name", ["center", "div", "font", "form", "span", "body"])
@pytest.mark.parametrize(
    "row",
    [
        "<tr><td>Fig{}</td><td>12</td></tr>",
        "<tr><td>Fig</td>{}<td>12</td></tr>",
        "<tr><td>Fig</td><td>12</td></tr>{}",
    ],
)
def test_rows_after_a_stray_end_tag_stay_in_their_table(name, row):
    markup = f"<{name}><table>{HEADER}{row.format(f'</{name}>')}{LAST_ROW}</table></{name}><p>Sold out"
    assert one_page(markup, "a.html").markdown == f"{TABLE}\n\nSold out"


def test_an_element_that_was_opened_between_rows_does_not_close_a_cell():
    markup = f"<table>{HEADER}<form><tr><td>Fig</form></td><td>12</td></tr>{LAST_ROW}</table>"
    assert one_page(markup, "a.html").markdown == TABLE


def test_a_table_without_its_end_tag_ends_with_the_element_around_it():
    markup = f"<div><table>{HEADER}<tr><td>Fig<td>12<tr><td>Quince<td>3</div><h1>Sold out</h1>"
    assert one_page(markup, "a.html").markdown == f"{TABLE}\n\n# Sold out"


def test_an_element_within_a_cell_still_ends():
    markup = "<s><table><tr><td>a</table></s><table><tr><td><s>old</s> new</table>"
    assert "~~old~~ new" in one_page(markup, "a.html").text
