"""No token keeps out those beside it, and no tenant the others."""

from __future__ import annotations

from contextlib import ExitStack
from uuid import UUID

import pytest

from gateway.http.concurrency_limit import ConcurrencyLimit
from gateway.http.problems import Problem
from models.admin.tokens import Bearer, Scope


def bearer(number: int, tenant: str) -> Bearer:
    return Bearer(UUID(int=number), f"token {number}", Scope.READ, tenant)


def taken(places: ConcurrencyLimit, held: ExitStack, who: Bearer) -> int:
    """How many places it gets."""
    for count in range(100):
        try:
            places.check(who)
        except Problem:
            return count
        held.enter_context(places.acquire(who))
    raise AssertionError


def test_the_tokens_of_a_tenant_leave_places_to_others() -> None:
    places = ConcurrencyLimit(16, 8, "too_many", "wait")
    with ExitStack() as held:
        assert [taken(places, held, bearer(number, "one")) for number in (1, 2, 3)] == [8, 4, 0]
        assert taken(places, held, bearer(4, "another")) == 4
    with ExitStack() as held:
        assert taken(places, held, bearer(1, "one")) == 8, "they were given back"


def test_a_place_that_is_held_twice_is_given_back_twice() -> None:
    places, one = ConcurrencyLimit(2, 1, "too_many", "wait"), bearer(1, "one")
    with places.acquire(one):
        with places.acquire(one), pytest.raises(Problem):
            places.check(one)
        with pytest.raises(Problem):
            places.check(one)
    places.check(one)
