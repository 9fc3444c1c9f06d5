"""Whose data a caller may see."""

from uuid import UUID

import pytest

from domain.reach import EVERYTHING, Reach

ALICE, BOB = UUID(int=1), UUID(int=2)
OWNERS = [("acme", ALICE), ("acme", BOB), ("acme", None), ("globex", ALICE), (None, None)]


@pytest.mark.parametrize(
    ("reach", "covered"), [(EVERYTHING, OWNERS), (Reach("acme"), OWNERS[:3]), (Reach("acme", ALICE), OWNERS[:1])]
)
def test_a_reach_covers_only_its_tenant_and_its_user(reach, covered):
    assert [owner for owner in OWNERS if reach.covers(*owner)] == covered


def test_naming_a_tenant_never_widens_or_moves_a_reach():
    private = Reach("acme", ALICE, is_private=True)
    assert private.narrowed_to("globex") == private.narrowed_to(None) == private
    assert EVERYTHING.narrowed_to("globex") == Reach("globex")
