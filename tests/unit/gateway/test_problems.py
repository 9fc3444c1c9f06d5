"""Formatting of the `detail` field in problem responses."""

import pytest

from gateway.http.problems import capitalize_detail


@pytest.mark.parametrize(
    ("detail", "shown"),
    [
        ("the file is empty", "The file is empty"),
        ("source_url is missing: name the document by it", "source_url is missing: name the document by it"),
        ("user_id: input should be a valid UUID", "user_id: input should be a valid UUID"),
        ("priority: input should be at most 100", "priority: input should be at most 100"),
        ("tier 'gold' is not known", "tier 'gold' is not known"),
        ("pages must be a whole number", "pages must be a whole number"),
        ("", ""),
    ],
)
def test_detail_is_capitalized_unless_it_starts_with_a_field_name(detail: str, shown: str) -> None:
    assert capitalize_detail(detail) == shown
