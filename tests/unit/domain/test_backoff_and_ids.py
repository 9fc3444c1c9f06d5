"""Exponential backoff and request ids."""

from random import Random
from uuid import RFC_4122, UUID

import pytest

from domain.backoff import backoff_s
from domain.ids import new_id


class FixedRandom(Random):
    """Always the same number."""

    def __init__(self, number: float) -> None:
        super().__init__()
        self._number = number

    def random(self) -> float:
        return self._number


@pytest.mark.parametrize(("tries", "most"), [(0, 2.0), (1, 4.0), (3, 16.0), (4, 20.0), (10**9, 20.0)])
def test_backoff_doubles_up_to_a_cap_with_jitter_in_the_upper_half(tries: int, most: float) -> None:
    waits = [backoff_s(tries, first_s=2.0, max_s=20.0, random=FixedRandom(number)) for number in (0.0, 0.5, 1.0)]
    assert waits == [most / 2, most * 0.75, most]


def test_an_id_is_a_random_uuid() -> None:
    made = [new_id() for _ in range(1000)]
    read = [UUID(text) for text in made]
    assert [str(one) for one in read] == made, "in its canonical form"
    assert {(one.version, one.variant) for one in read} == {(4, RFC_4122)}
    assert len(set(made)) == 1000
    assert len({text[19] for text in made}) == 4, "of the variant's bits only two are fixed"
    for place in {*range(36)} - {8, 13, 14, 18, 19, 23}:
        assert len({text[place] for text in made}) == 16, f"each digit is any: {place}"
