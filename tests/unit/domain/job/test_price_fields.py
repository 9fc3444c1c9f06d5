"""A field that would have changed the price, or kept a document local, is never ignored."""

import pytest

from domain.errors import RequestRejected
from domain.job.price_fields import refuse_ignored

EFFECTIVE = {"tier": "cost_effective", "max_pages": 3, "tags": ["mine"]}


@pytest.mark.parametrize(
    "field",
    [("tier", "cost_effective"), ("tier", ""), ("max_pages", "3"), ("max_pages", "null"), ("tags", "a")],
    ids=str,
)
def test_a_field_that_is_empty_or_repeats_the_effective_value_is_harmless(field):
    assert refuse_ignored([field], EFFECTIVE, "Advice.") is None


@pytest.mark.parametrize("field", [("tier", "fast"), ("Max-Pages", "2"), ("tags", "a,local-only")], ids=str)
def test_a_field_that_would_have_made_a_difference_is_refused(field):
    with pytest.raises(RequestRejected) as refusal:
        refuse_ignored([field], EFFECTIVE, "Advice.")
    assert refusal.value.reason == "field_ignored"
