"""A `PageSet` behaves like a set of numbers."""

from hypothesis import given
from hypothesis import strategies as st

from domain.job.page_sets import PageSet

NUMBERS = st.sets(st.integers(1, 30))


@given(NUMBERS, NUMBERS, st.integers(0, 31))
def test_operations_agree_with_plain_sets(one, other, count):
    left, right = PageSet.of(one), PageSet.of(other)
    assert [set(left | right), set(left - right), set(left & right)] == [one | other, one - other, one & other]
    assert list(left.first(count)) == sorted(one)[:count]
    assert list(left.up_to(count)) == [number for number in sorted(one) if number <= count]
    assert (count in left, len(left), PageSet.parse(str(left))) == (count in one, len(one), left)


def test_an_open_end_is_described_in_words():
    assert (PageSet.selected_by({}) - PageSet.parse("1,3-4")).describe() == "2, 5 to the end"


def test_ranges_may_be_given_in_any_order():
    assert PageSet.parse("7-9,1,3-4") == PageSet.of([1, 3, 4, 7, 8, 9])
