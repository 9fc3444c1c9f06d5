"""Which options make a result indivisible."""

import pytest

from domain.job.spanning_options import spanning_option


@pytest.mark.parametrize(
    ("options", "name"),
    [
        ({"agentic_options": {"custom_prompt": "Summarize."}}, "custom_prompt"),
        ({"output_options": {"markdown": {"tables": {"merge_continued_tables": True}}}}, "merge_continued_tables"),
        ({"output_options": {"tables_as_spreadsheet": {"enable": "true"}}}, "enable"),
        ({"output_options": {"additional_outputs": ["concatenated_stripped_txt"]}}, "additional_outputs"),
        ({"output_options": {"audio_summary": True}}, "audio_summary"),
        (
            {"processing_options": {"auto_mode_configuration": [{"parsing_conf": {"adaptive_long_table": True}}]}},
            "adaptive_long_table",
        ),
    ],
)
def test_the_spanning_option_is_named(options, name):
    assert spanning_option(options).endswith(f".{name}")


@pytest.mark.parametrize(
    "outputs",
    [
        None,
        {"save_output_pdf": "false", "tables_as_spreadsheet": {"guess_sheet_name": True}},
        {"images_to_save": ["screenshot"], "additional_outputs": ["word_bbox"], "granular_bboxes": ["cell"]},
    ],
)
def test_per_page_outputs_and_options_that_are_off_do_not_span(outputs):
    assert spanning_option({"output_options": outputs}) is None
