"""Which options switch routing off."""

import pytest

from domain.job.routing import provider_option


@pytest.mark.parametrize(
    "path",
    [
        "agentic_options.custom_prompt",
        "crop_box.top",
        "input_options.pdf.added_next_year",
        "output_options.images_to_save",
        "output_options.markdown.tables.merge_continued_tables",
        "processing_options.confidence_score_effort",
    ],
)
def test_an_option_outside_the_allow_list_is_named(path):
    options = "set"
    for name in reversed(path.split(".")):
        options = {name: options}
    assert provider_option({"version": "latest", **options}) == path


@pytest.mark.parametrize(
    "options",
    [
        {"page_ranges": {"max_pages": 3}},
        {"input_options": {"spreadsheet": {"include_hidden_sheets": True}}},
        {"output_options": {"tables_as_spreadsheet": {"enable": True}}},
        {"output_options": {"markdown": {"tables": {"output_tables_as_markdown": False}}}},
    ],
)
def test_some_options_work_with_routing_only_in_a_pdf(options):
    assert provider_option(options, kind="pdf") is None
    assert provider_option(options, kind="office").startswith(*options)


def test_the_defaults_of_llamaindex_work_with_a_whole_file():
    outputs = {"images_to_save": ["embedded"], "markdown": {"tables": {"output_tables_as_markdown": True}}}
    assert provider_option({"output_options": outputs, "page_ranges": {"max_pages": None}}, kind="office") is None


def test_options_that_leave_easy_pages_alone_are_allowed():
    options = {
        "page_ranges": {"max_pages": 3},
        "agentic_options": {"custom_prompt": ""},
        "output_options": {"images_to_save": ["embedded"], "save_output_pdf": False},
        "processing_options": {"cost_optimizer": {"enable": True}, "forms": "default"},
    }
    assert provider_option(options, {"page_separator": "\n"}) is None
    assert provider_option(options, {"hide_headers": True}) == "hide_headers"
