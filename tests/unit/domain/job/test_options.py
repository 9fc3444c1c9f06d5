"""Options are checked against the provider's documented ranges, and paid ones are priced at their ceiling."""

from datetime import date
from typing import Any, get_args

import pytest
from llama_cloud.types import ParsingLanguages, parsing_create_params

from domain.errors import RequestRejected
from domain.job.options import LANGUAGES, UNPRICED, check_options, options_schema
from domain.money.prices import LATEST_PRICES, parse_prices, prices_at
from domain.money.pricing import has_mixed_prices, pricing_terms
from tests.support.pricing import price

RULES = "processing_options.auto_mode_configuration"


def nested(path: str, value: Any) -> dict[str, Any]:
    for name in reversed(path.split(".")):
        value = {name: value}
    return value


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("crop_box.top", 1.5),
        ("crop_box.left", -0.1),
        ("crop_box.right", float("nan")),
        ("crop_box", [0, 0, 1, 1]),
        ("disable_cache", "maybe"),
        ("version", 2),
        ("page_ranges", "1-3"),
        ("agentic_options.custom_prompt", 7),
        ("input_options.spreadsheet.include_hidden_sheets", "all"),
        ("output_options.images_to_save", ["screenshot", "thumbnail"]),
        ("output_options.images_to_save", "screenshot"),
        ("output_options.additional_outputs", ["audio"]),
        ("output_options.granular_bboxes", ["letter"]),
        ("output_options.watermark_handling", "keep"),
        ("processing_control.timeouts.base_in_seconds", 7201),
        ("processing_control.timeouts.base_in_seconds", -1),
        ("processing_control.timeouts.extra_time_per_page_in_seconds", 301),
        ("processing_control.job_failure_conditions.allowed_page_failure_ratio", 5),
        ("processing_options", []),
        ("processing_options.ocr_parameters.languages", ["en", "english"]),
        ("processing_options.forms", 0),
        ("processing_options.confidence_score_effort", "low"),
        ("processing_options.cost_optimizer", True),
        ("processing_options.specialized_chart_parsing", "agentic"),
        ("processing_options.extract_layout", True),
        (RULES, {}),
        (RULES, [None]),
        (RULES, [{}]),
        (RULES, [{"parsing_conf": 1}]),
        (RULES, [{"parsing_conf": {}}] * 51),
        (RULES, [{"parsing_conf": {"tier": "platinum"}}]),
        (RULES, [{"parsing_conf": {"crop_box": {"top": 2}}}]),
        (RULES, [{"parsing_conf": {}, "trigger_mode": 1}]),
    ],
)
def test_an_invalid_option_is_refused_by_name(path: str, value: Any) -> None:
    with pytest.raises(RequestRejected, match=path.rpartition(".")[2]):
        check_options("agentic", nested(path, value))


@pytest.mark.parametrize("name", [*UNPRICED, "forms"])
def test_a_rule_cannot_switch_on_a_feature_without_a_price(name: str) -> None:
    with pytest.raises(RequestRejected, match=name):
        check_options("agentic", nested(RULES, [{"parsing_conf": {name: True}}]))


@pytest.mark.parametrize(
    ("tier", "name", "value"),
    [("fast", "forms", "enrich"), ("cost_effective", "cost_optimizer", {"enable": True})],
)
def test_an_option_that_the_tier_does_not_offer_is_refused(tier: str, name: str, value: Any) -> None:
    with pytest.raises(RequestRejected, match=name):
        check_options(tier, {"processing_options": {name: value}})


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("crop_box", {"top": 0, "bottom": 1, "left": 0.1, "right": None}),
        ("output_options.images_to_save", ["embedded", "layout", "screenshot"]),
        ("output_options.additional_outputs", ["stripped_md", "concatenated_stripped_txt", "word_bbox"]),
        ("output_options.tables_as_spreadsheet.enable", True),
        ("output_options.markdown.a_new_format_switch", True),
        ("processing_control.timeouts", {"base_in_seconds": 7200.0, "extra_time_per_page_in_seconds": 300}),
        ("processing_options.ocr_parameters.languages", ["de", "ch_sim"]),
        ("processing_options.ignore.a_new_kind_of_text", True),
        ("processing_options.a_new_switch", True),
        ("processing_options.cost_optimizer.enable", False),
        # Release 0.1 accepted these, and the provider takes them or what Parsegate sends for them.
        ("processing_options.forms", False),
        ("version", False),
        ("disable_cache", "no"),
        ("output_options.markdown.annotate_links", 1),
        ("crop_box.top", "0.5"),
        ("processing_control.timeouts.base_in_seconds", "300"),
    ],
)
def test_a_free_option_is_accepted_at_the_tier_price(path: str, value: Any) -> None:
    assert price(1, "agentic", nested(path, value)).amount == 10_000
    assert not has_mixed_prices(nested(path, value))


@pytest.mark.parametrize(
    ("processing", "setting", "credits"),
    [
        ({"forms": "enrich"}, "fast=1", 20),
        ({"forms": "enrich", "confidence_score_effort": "high"}, "forms=4", 19),
        ({"cost_optimizer": {"enable": True}}, "fast=1", 10),
        ({"cost_optimizer": {"enable": True}}, "agentic=2", 3),
    ],
)
def test_a_mixed_bill_is_priced_at_its_ceiling(processing: dict[str, Any], setting: str, credits: int) -> None:
    options = {"processing_options": processing}
    assert price(1, "agentic", options, prices_at(date.min, parse_prices(setting))).amount == credits * 1000
    assert has_mixed_prices(options)


def test_a_rule_takes_any_text_where_the_sdk_does() -> None:
    rule = {"parsing_conf": {}, "trigger_mode": "OR", "full_page_image_in_page_threshold": "80%"}
    assert price(1, "agentic", nested(RULES, [rule])).amount == 10_000


def test_a_job_accepted_under_older_rules_still_has_a_price() -> None:
    assert pricing_terms("fast", {"crop_box": {"top": 7}}, LATEST_PRICES).quote(2).amount == 2000


def test_every_processing_option_and_language_of_the_sdk_is_known() -> None:
    processing = options_schema()["properties"]["processing_options"]["anyOf"][0]["properties"]
    rule = processing["auto_mode_configuration"]["anyOf"][0]["items"]["properties"]["parsing_conf"]["properties"]
    sdk = parsing_create_params
    assert set(sdk.ProcessingOptions.__annotations__) <= {*processing, *UNPRICED}
    assert set(sdk.ProcessingOptionsAutoModeConfigurationParsingConf.__annotations__) <= {*rule, *UNPRICED}
    assert set(LANGUAGES) == set(get_args(ParsingLanguages))


def test_every_output_option_of_the_sdk_is_known() -> None:
    outputs = options_schema()["properties"]["output_options"]["anyOf"][0]["properties"]
    assert set(parsing_create_params.OutputOptions.__annotations__) == set(outputs)
