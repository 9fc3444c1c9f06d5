"""What counts as the tag `local-only`, and what it decides."""

from types import SimpleNamespace

import pytest

from domain.job.fallback import is_fallback
from domain.job.local_only import has_local_only_tag, own_mode, with_intended_local_only_tag, with_local_only_tag
from domain.job.states import Provenance
from domain.settings import Mode

TAG = "local-only"


@pytest.mark.parametrize("tag", [TAG, "LOCAL-ONLY", "local_only", "local only", "localOnly"])
def test_every_spelling_counts_among_other_tags_and_outranks_the_mode(tag):
    tags = ["first", tag, "last"]
    assert own_mode(SimpleNamespace(tags=tags, mode=Mode.REAL)) is Mode.LOCAL
    assert with_local_only_tag(tags) == tags


@pytest.mark.parametrize("tag", ["local", "not-local-only", "local-only-later"])
def test_a_similar_tag_decides_nothing(tag):
    assert own_mode(SimpleNamespace(tags=[tag], mode=Mode.REAL)) is Mode.REAL
    assert own_mode(SimpleNamespace(tags=[tag], mode=None)) is None
    assert with_local_only_tag([tag]) == [tag, TAG]


@pytest.mark.parametrize("text", ["a,local-only", "local-only , a", '["a", "local-only"]', "['local-only']"])
def test_the_tag_counts_in_a_list_that_was_sent_as_one_tag(text):
    assert has_local_only_tag(with_intended_local_only_tag(("first", text)))


@pytest.mark.parametrize("separator", [";", " ; ", "|", "\n", "\r\n", "\r"])
def test_the_tag_counts_in_a_list_with_another_separator(separator):
    text = separator.join(["hr", "Local only", "legal"])
    assert with_intended_local_only_tag((text,)) == (text, TAG)


@pytest.mark.parametrize("text", ["not local-only", "hr;not local-only", "hr|local-only later", "hr;legal"])
def test_a_list_without_the_tag_stays_as_it_is(text):
    assert with_intended_local_only_tag((text,)) == (text,)


@pytest.mark.parametrize(
    ("columns", "expected"),
    [
        ({}, True),
        ({"tags": [TAG]}, False),
        ({"in_local_mode": True}, False),
        ({"provenance": Provenance.MIXED}, False),
        ({"provenance": Provenance.MIXED, "fallback_pages": "2"}, True),
    ],
)
def test_local_pages_are_a_fallback_only_if_they_were_meant_for_the_provider(columns, expected):
    job = {"provenance": Provenance.STAND_IN, "fallback_pages": None, "tags": [], "mode": None, "in_local_mode": False}
    assert is_fallback(SimpleNamespace(**job | columns)) is expected
