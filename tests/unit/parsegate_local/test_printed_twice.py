"""Text that is printed twice in one place is read once. Anything less than an exact copy stays."""

import pytest

from tests.support.samples.drawn_pages import LEASE, box, kept, lines, paragraph, pdf, reasons, text
from tests.support.samples.local_parsing import one_page, parse

ROWS = ["Harbour Stores", "11 Mill Lane", "Gate 7", "Floor 2", "Room 100", "Desk 44", "Shelf 9"]
ADDRESS = lines(60, 100, ROWS)
BODY = paragraph(60, 300, LEASE)
ONCE = " ".join([*ROWS, LEASE])


@pytest.mark.parametrize("verify", [True, False])
@pytest.mark.parametrize("prints", [2, 3])
def test_exact_copies_are_read_once(prints, verify):
    [page] = parse(pdf(ADDRESS * prints + BODY), "a.pdf", verify=verify).pages
    assert " ".join(page.text.split()) == ONCE
    assert not page.warnings


@pytest.mark.parametrize(
    "drawing",
    [
        ADDRESS + box(50, 80, 200, 120, grey=1) + ADDRESS,
        b"q 1 g %b Q " % ADDRESS + ADDRESS,
        b"q 3 Tr %b Q " % ADDRESS + ADDRESS,
    ],
    ids=["covered", "white", "invisible"],
)
def test_text_stays_if_only_its_copy_can_be_seen(drawing):
    assert " ".join(one_page(pdf(drawing + BODY), "a.pdf").text.split()) == ONCE


def test_a_page_with_copies_may_be_kept():
    assert " ".join(kept(pdf(ADDRESS * 2 + BODY)).text.split()) == ONCE


def test_a_box_hides_both_prints():
    assert "Mill" not in one_page(pdf(ADDRESS * 2 + box(50, 104, 200, 13) + BODY), "a.pdf").text


def test_another_text_in_the_same_place_keeps_all_its_letters():
    content = pdf(ADDRESS + BODY + text(60, 156, "Room 180"))
    assert sorted("".join(one_page(content, "a.pdf").text.split())) == sorted(f"{ONCE}Room180".replace(" ", ""))
    assert reasons(content) == ["layout"]


def test_doubled_text_is_not_lost_under_another_text():
    content = pdf(ADDRESS * 2 + BODY + text(62, 114, "XXXXXXXXX"))
    assert one_page(content, "a.pdf").text.count("1") == ONCE.count("1")
