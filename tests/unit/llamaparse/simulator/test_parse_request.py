"""Simulator parse requests: page selection, fingerprints, auto mode rules and seeded faults."""

from typing import Any, get_args

import pytest
from hypothesis import given
from hypothesis import strategies as st
from llama_cloud.types import ParsingListVersionsResponse
from llama_cloud.types.parsing_create_params import ParsingCreateParams, ProcessingOptions

from llamaparse.simulator.api.parse_request import PageSelection, ParseParams
from llamaparse.simulator.api.parse_request import ProcessingOptions as OurProcessingOptions
from llamaparse.simulator.faults import FAULTS, Faults
from llamaparse.simulator.formats.pages import Page
from llamaparse.simulator.provider.auto_mode import page_tier
from llamaparse.simulator.provider.prices import VERSIONS


def parse_params(**fields: Any) -> ParseParams:
    return ParseParams.model_validate({"tier": "agentic", "version": "latest", **fields})


@given(pages=st.sets(st.integers(1, 30), min_size=1), total=st.integers(1, 30), data=st.data())
def test_a_selection_gives_the_pages_that_it_names_in_order(pages: set[int], total: int, data: st.DataObject) -> None:
    spelled = data.draw(st.permutations(sorted(pages)))
    selection = PageSelection.parse(",".join(map(str, spelled)))
    expected = [page for page in sorted(pages) if page <= total]
    assert list(selection.page_numbers(total)) == expected
    assert selection.count(total) == len(expected)


@pytest.mark.parametrize("text", ["1-5,5", "2,1-3", "7,7", "1-3,2-4"])
def test_a_page_named_twice_is_an_error(text: str) -> None:
    with pytest.raises(ValueError, match="duplicate"):
        PageSelection.parse(text)


def test_a_huge_range_costs_no_memory() -> None:
    selection = PageSelection.parse("1-999999999")
    assert list(selection.page_numbers(3)) == [1, 2, 3]


def test_parse_params_have_the_sdk_fields() -> None:
    in_the_query = {"organization_id", "project_id"}
    assert set(ParseParams.model_fields) == set(ParsingCreateParams.__annotations__) - in_the_query
    assert set(OurProcessingOptions.model_fields) == set(ProcessingOptions.__annotations__)


def test_the_versions_are_those_of_the_sdk() -> None:
    fields = ParsingListVersionsResponse.model_fields
    for tier, versions in VERSIONS.items():
        (dates,) = get_args(fields[tier].annotation)
        assert versions == get_args(dates)


@pytest.mark.parametrize(
    "fields",
    [
        {"user_metadata": {"a": "b"}},
        {"webhook_configurations": [{"webhook_url": "https://example.com"}]},
        {"disable_cache": False},
        {"client_name": "me"},
        {"file_id": "dfl-1"},
        {"version": "2026-12-01"},
    ],
)
def test_fingerprint_ignores_fields_that_do_not_affect_the_result(fields: dict[str, Any]) -> None:
    assert parse_params(**fields).fingerprint() == parse_params().fingerprint()


@pytest.mark.parametrize(
    "fields",
    [
        {"tier": "fast"},
        {"version": "2026-10-15"},
        {"page_ranges": {"max_pages": 1}},
        {"processing_options": {"confidence_score_effort": "high"}},
        {"output_options": {"markdown": {"annotate_links": True}}},
        {"agentic_options": {"custom_prompt": "Be brief."}},
    ],
)
def test_fingerprint_covers_fields_that_affect_the_result(fields: dict[str, Any]) -> None:
    assert parse_params(**fields).fingerprint() != parse_params().fingerprint()


@pytest.mark.parametrize(
    ("triggers", "holds"),
    [
        ({"text_in_page": "apple"}, True),
        ({"text_in_page": "pear"}, False),
        ({"page_longer_than_n_chars": "5"}, True),
        ({"page_shorter_than_n_chars": 5}, False),
        ({"page_contains_at_least_n_words": 2, "page_contains_at_most_n_words": 2}, True),
        ({"text_in_page": "pear", "page_longer_than_n_chars": 5}, False),
        ({"text_in_page": "pear", "page_longer_than_n_chars": 5, "trigger_mode": "or"}, True),
        ({"filename_match_glob": "*.pdf"}, True),
        ({"filename_match_glob_list": ["*.doc", "a.*"]}, True),
        ({"page_longer_than_n_chars": "many"}, False),
        ({"text_in_page": "apple", "table_in_page": True}, False),
        ({}, False),
    ],
)
def test_auto_mode_rules(triggers: dict[str, Any], holds: bool) -> None:
    rule = {**triggers, "parsing_conf": {"tier": "agentic_plus", "version": "latest"}}
    found = parse_params(processing_options={"auto_mode_configuration": [rule]})
    assert page_tier(found, "a.pdf", Page(1, text="an apple")) == ("agentic_plus" if holds else "agentic")


def test_faults_repeat_with_their_seed_and_do_not_disturb_each_other() -> None:
    def strikes(seed: int, **rates: float) -> list[bool]:
        faults = Faults(seed, rates)
        return [faults.fires("slow") for _ in range(200) if faults.fires("reset") in (True, False)]

    alone = strikes(1, slow=0.3)
    assert alone == strikes(1, slow=0.3, reset=0.5)
    assert alone != strikes(2, slow=0.3)
    assert 40 <= sum(alone) <= 80


def test_a_fault_that_is_off_never_strikes_and_one_at_rate_1_always_does() -> None:
    faults = Faults(0, {"reset": 1.0})
    assert [faults.fires(name) for name in FAULTS] == [name == "reset" for name in FAULTS]
    faults.update({"reset": 0})
    assert not faults.fires("reset")
    assert faults.fired == {"reset": 1}


@pytest.mark.parametrize("tier", VERSIONS)
def test_a_version_later_than_the_known_ones_is_accepted(tier: str) -> None:
    assert parse_params(tier=tier, version="2026-11-09").fingerprint() != parse_params(tier=tier).fingerprint()


@pytest.mark.parametrize("version", ["2026-10-14", "2026-13-01", "20271109", "2027-W01-1", "newest"])
def test_an_unknown_version_that_is_no_later_date_is_refused(version: str) -> None:
    with pytest.raises(ValueError, match="parse_version"):
        parse_params(version=version)
