"""The rules of a result that is stored in parts."""

from domain.job.documents import ParsedPage
from domain.job.page_sets import PageSet
from domain.job.states import Provenance
from domain.result.parts import MAX_PARTS, overlay, pages_to_add, parts_to_keep


def test_a_page_is_written_only_a_few_times_however_many_parts_follow():
    sizes, written = [], 0
    for _ in range(1000):
        kept = parts_to_keep(sizes, 10)
        sizes[kept:] = [sum(sizes[kept:]) + 10]
        written += sizes[-1]
        assert len(sizes) <= MAX_PARTS
    assert written <= 5 * sum(sizes)


def test_a_page_has_the_provenance_of_the_last_part_that_has_it():
    layers = [
        {Provenance.STAND_IN: PageSet.parse("2"), Provenance.ROUTED: PageSet.parse("1,3")},
        {Provenance.REAL: PageSet.parse("2-4")},
    ]
    assert overlay(layers) == {Provenance.ROUTED: PageSet.parse("1"), Provenance.REAL: PageSet.parse("2-4")}


def test_only_a_needed_page_is_replaced_and_never_by_a_failure():
    new = [ParsedPage(1), ParsedPage(2), *(ParsedPage(number, success=False) for number in (3, 4, 5))]
    added = pages_to_add(new, stored=PageSet.parse("1-4"), failed=PageSet.parse("4"), needed=PageSet.parse("2-5"))
    assert [page.page_number for page in added] == [2, 4, 5]
