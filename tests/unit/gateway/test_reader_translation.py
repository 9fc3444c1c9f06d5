"""The reader's v1 options as v2 requests."""

import json
import typing

import pytest
from llama_cloud.types.parsing_create_params import ParsingCreateParams

from domain.errors import RequestRejected
from domain.result.reader_format import ReaderFormat
from gateway.llamacloud.reader.options import OPTIONS, RULE_OPTIONS, Combined, Copied, Refused
from gateway.llamacloud.reader.translation import translate

DEFAULTS = {"from_python_package": "true", "language": "en", "save_images": "true", "line_level_bounding_box": "false"}


def translated(**fields):
    return translate({name: text if isinstance(text, list) else [text] for name, text in (DEFAULTS | fields).items()})


def at(request, path):
    for step in path.split("."):
        request = request.get(step) if request else None
    return request


def test_defaults_ask_for_what_v1_always_made():
    assert translated().request == {
        "tier": "cost_effective",
        "version": "latest",
        "output_options": {
            "images_to_save": ["embedded"],
            "markdown": {"tables": {"output_tables_as_markdown": True}},
            "tables_as_spreadsheet": {"enable": True},
        },
    }
    assert translated(fast_mode="true").request["output_options"] == {"images_to_save": ["embedded"]}


@pytest.mark.parametrize(
    ("fields", "path", "value"),
    [
        ({"premium_mode": "True"}, "tier", "agentic_plus"),
        ({"parse_mode": "ParsingMode.parse_page_with_agent", "model": "any"}, "tier", "agentic"),
        ({"tier": "fast", "premium_mode": "true"}, "tier", "fast"),
        ({"language": "de, fr"}, "processing_options.ocr_parameters.languages", ["de", "fr"]),
        ({"language": ["en", "ja", "en"]}, "processing_options.ocr_parameters.languages", ["en", "ja"]),
        ({"target_pages": "0"}, "page_ranges", {"target_pages": "1"}),
        ({"target_pages": "7, 0,2-4,3-5,0"}, "page_ranges", {"target_pages": "1,3-6,8"}),
        ({"target_pages": "1,4-9", "max_pages": "3"}, "page_ranges", {"target_pages": "2,5-6"}),
        ({"max_pages": "2"}, "page_ranges", {"max_pages": 2}),
        ({"max_pages": "0"}, "page_ranges", None),
        ({"do_not_cache": "true", "invalidate_cache": "false"}, "disable_cache", True),
        ({"parsing_instruction": "B", "system_prompt": "A"}, "agentic_options.custom_prompt", "A\n\nB"),
        (
            {"bounding_box": "0.1,0.2,0.3,0.4", "bbox_left": "0.0"},
            "crop_box",
            {"top": 0.1, "right": 0.2, "bottom": 0.3, "left": 0},
        ),
        ({"job_timeout_in_seconds": "120.5"}, "processing_control.timeouts.base_in_seconds", 121),
        ({"page_error_tolerance": "0"}, "processing_control.job_failure_conditions.allowed_page_failure_ratio", 0),
        ({"take_screenshot": "true"}, "output_options.images_to_save", ["embedded", "screenshot"]),
        ({"save_images": "false"}, "output_options.images_to_save", []),
        ({"disable_image_extraction": "true", "extract_charts": "true"}, "output_options.images_to_save", ["layout"]),
        ({"output_tables_as_HTML": "true"}, "output_options.markdown.tables.output_tables_as_markdown", False),
        ({"line_level_bounding_box": "true"}, "output_options.granular_bboxes", ["line"]),
        ({"disable_ocr": "true"}, "processing_options.ignore", {"ignore_text_in_image": True}),
        ({"auto_mode_trigger_on_table_in_page": "true"}, "processing_options", None),
    ],
)
def test_an_option_becomes_its_v2_counterpart(fields, path, value):
    assert at(translated(**fields).request, path) == value


def sdk_type_at(path):
    """Raises KeyError unless the SDK has a field at this path."""
    kind = ParsingCreateParams
    for step in path.split("."):
        while typing.get_args(kind):
            kind = typing.get_args(kind)[0]
        kind = typing.get_type_hints(kind)[step]
    return kind


def test_every_target_is_a_field_of_the_official_sdk():
    targets = [option.target for option in OPTIONS.values() if isinstance(option, Copied | Combined)]
    targets += [f"processing_options.auto_mode_configuration.parsing_conf.{path}" for path in RULE_OPTIONS.values()]
    assert all(map(sdk_type_at, targets))


def test_auto_mode_becomes_rules():
    own = [{"page_md_error": True, "parsing_conf": {"parse_mode": "parse_page_with_agent", "bbox_top": 0.1}}]
    own.append({"text_in_page": "Total", "parsing_conf": {"user_prompt": "Sum.", "language": "de", "model": "any"}})
    request = translated(
        auto_mode="true",
        auto_mode_trigger_on_table_in_page="true",
        auto_mode_trigger_on_regexp_in_page="a+",
        auto_mode_configuration_json=json.dumps(own),
    ).request
    assert request["processing_options"]["auto_mode_configuration"] == [
        {"page_md_error": True, "parsing_conf": {"tier": "agentic", "version": "latest", "crop_box": {"top": 0.1}}},
        {"text_in_page": "Total", "parsing_conf": {"custom_prompt": "Sum.", "language": "de"}},
        {
            "table_in_page": True,
            "regexp_in_page": "a+",
            "trigger_mode": "or",
            "parsing_conf": {"tier": "agentic_plus", "version": "latest"},
        },
    ]


def test_formatting_and_always_on_options_do_not_change_the_request():
    found = translated(page_separator="\n==\n", hide_headers="true", high_res_ocr="true", adaptive_long_table="true")
    assert found.request == translated().request
    assert found.format == ReaderFormat(page_separator="\n==\n", hide_headers=True)


def test_unset_options_of_older_readers_count_as_left_out():
    unset = {name: "" for name in OPTIONS if name != "page_separator"} | {"continuous_mode": "False"}
    assert translated(**unset) == translated()


@pytest.mark.parametrize("name", [name for name, option in OPTIONS.items() if isinstance(option, Refused)])
def test_a_refused_option_is_named(name):
    with pytest.raises(RequestRejected, match=name):
        translated(**{name: "true"})


def test_a_refusal_names_every_option_and_no_key():
    with pytest.raises(RequestRejected, match=r"http_proxy.*azure_openai_key") as refused:
        translated(azure_openai_key="hunter2", http_proxy="http://user:hunter2@proxy.example")
    assert "hunter2" not in str(refused.value)


@pytest.mark.parametrize(
    "fields",
    [
        {"target_pages": "3-1"},
        {"target_pages": ","},
        {"target_pages": "-1"},
        {"max_pages": "-1"},
        {"bbox_top": "nan"},
        {"bounding_box": "0.1,0.2"},
        {"job_timeout_in_seconds": "inf"},
        {"job_timeout_in_seconds": "7201"},
        {"language": "klingon"},
        {"disable_ocr": "maybe"},
        {"preset": "invoice"},
        {"tier": "none"},
        {"page_prefix": "x" * 1001},
        {"user_prompt": "Sum.", "fast_mode": "true"},
        {"auto_mode_configuration_json": "{"},
        {"auto_mode_configuration_json": '[{"parsing_conf": {"take_screenshot": true}}]'},
        {"auto_mode_configuration_json": '[{"parsing_conf": {"tier": "none"}}]'},
        {"no_such_option": "true"},
    ],
    ids=lambda fields: next(iter(fields)),
)
def test_a_bad_value_is_refused_under_its_v1_name(fields):
    with pytest.raises(RequestRejected, match=next(iter(fields))):
        translated(**fields)
