"""Every option of the v1 upload form, and what Parsegate does with it. docs/compatibility.md lists them for users.

The mapping follows the provider's migration guide
(https://developers.llamaindex.ai/llamaparse/parse/guides/migration-v1-to-v2/).
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from domain.money.pricing import TIERS
from domain.result.reader_format import FAILED_PAGE_MODES
from gateway.llamacloud.reader import values

Converter = Callable[[str], Any]


@dataclass(frozen=True)
class Copied:
    """The value is copied to the v2 option at the dotted path `target`."""

    target: str
    convert: Converter = values.flag


@dataclass(frozen=True)
class Combined:
    """The value contributes to the v2 option at `target`, by a rule in `translation`."""

    target: str
    convert: Converter = values.flag


@dataclass(frozen=True)
class Formatting:
    """An option that Parsegate applies when serving the result: the `ReaderFormat` field of the same name."""

    convert: Converter = values.template


@dataclass(frozen=True)
class Accepted:
    """An option that needs no translation."""

    why: str
    convert: Converter = values.flag


@dataclass(frozen=True)
class Refused:
    """An option that is rejected with 422, unless it is empty or false."""

    why: str
    convert: Converter = str


Option = Copied | Combined | Formatting | Accepted | Refused

TIER: Final = "tier"
PROMPT: Final = "agentic_options.custom_prompt"
IMAGES: Final = "output_options.images_to_save"
AUTO_MODE: Final = "processing_options.auto_mode_configuration"
LANGUAGES: Final = "processing_options.ocr_parameters.languages"
PIPE_TABLES: Final = "output_options.markdown.tables.output_tables_as_markdown"
SPREADSHEET: Final = "output_options.tables_as_spreadsheet"
_TABLES: Final = "output_options.markdown.tables"
_SPATIAL: Final = "output_options.spatial_text"
_FAILURES: Final = "processing_control.job_failure_conditions"
_TIMEOUTS: Final = "processing_control.timeouts"

PARSE_MODES: Final[Mapping[str, str]] = {
    "parse_page_without_llm": "fast",
    "parse_page_with_llm": "cost_effective",
    "parse_page_with_lvm": "agentic",
    "parse_page_with_agent": "agentic",
    "parse_document_with_llm": "agentic",
    "parse_document_with_lvm": "agentic_plus",
    "parse_document_with_agent": "agentic_plus",
}
PRESETS: Final[Mapping[str, str]] = {"balanced": "cost_effective", "premium": "agentic_plus"} | {t: t for t in TIERS}

_MODEL: Final = Accepted("The tier selects the model.", str)
_HEURISTIC: Final = Accepted("On by default in v2.")
_ALWAYS: Final = Accepted("Always on in v2.")
_READER_ONLY: Final = Accepted("Only steers the reader.", str)
_OWN_MODEL: Final = Refused("v2 does not use your own model account. Choose a tier instead.")
_S3_INPUT: Final = Refused("v2 does not read from S3. Pass a presigned HTTPS URL instead.")
_S3_OUTPUT: Final = Refused("v2 does not write to S3. Download the result instead.")
_CHARTS: Final = Refused("Chart analysis has no published price, so no budget can be reserved for it.", values.flag)
_STRUCTURED: Final = "v2 has no structured output. It is now the provider's separate Extract product."


def _when_true(value: Any) -> Converter:
    return lambda text: value if values.flag(text) else None


def _result_type(text: str) -> str:
    """Any type but one that could be paid for and never fetched. The type that counts is in the result's URL."""
    if text.lower().rpartition(".")[2] == "structured":
        raise ValueError(_STRUCTURED)
    return text


OPTIONS: Final[Mapping[str, Option]] = {
    # The tier. The first of these options that is set decides.
    "tier": Combined(TIER, str),
    "preset": Combined(TIER, values.one_of(PRESETS)),
    "parse_mode": Combined(TIER, values.one_of(PARSE_MODES)),
    "fast_mode": Combined(TIER, _when_true("fast")),
    "premium_mode": Combined(TIER, _when_true("agentic_plus")),
    "gpt4o_mode": Combined(TIER, _when_true("agentic")),
    "use_vendor_multimodal_model": Combined(TIER, _when_true("agentic")),
    "version": Copied("version", str),
    "model": _MODEL,
    "vendor_multimodal_model_name": _MODEL,
    # Prompts, joined in this order.
    "system_prompt": Combined(PROMPT, str),
    "system_prompt_append": Combined(PROMPT, str),
    "user_prompt": Combined(PROMPT, str),
    "parsing_instruction": Combined(PROMPT, str),
    "content_guideline_instruction": Combined(PROMPT, str),
    "formatting_instruction": Combined(PROMPT, str),
    "complemental_formatting_instruction": Combined(PROMPT, str),
    "is_formatting_instruction": Accepted("A v2 prompt can always change the formatting."),
    # Auto mode
    "auto_mode": Combined(AUTO_MODE),
    "auto_mode_configuration_json": Combined(AUTO_MODE, values.rules),
    "auto_mode_trigger_on_image_in_page": Combined(AUTO_MODE),
    "auto_mode_trigger_on_table_in_page": Combined(AUTO_MODE),
    "auto_mode_trigger_on_text_in_page": Combined(AUTO_MODE, str),
    "auto_mode_trigger_on_regexp_in_page": Combined(AUTO_MODE, str),
    # Input
    "input_url": Copied("source_url", str),
    "target_pages": Copied("page_ranges.target_pages", values.zero_based_pages),
    "max_pages": Combined("page_ranges.max_pages", values.count),
    "invalidate_cache": Copied("disable_cache"),
    "do_not_cache": Copied("disable_cache"),
    "bounding_box": Copied("crop_box", values.margins),
    **{f"bbox_{side}": Copied(f"crop_box.{side}", values.ratio) for side in values.SIDES},
    "html_make_all_elements_visible": Copied("input_options.html.make_all_elements_visible"),
    "html_remove_fixed_elements": Copied("input_options.html.remove_fixed_elements"),
    "html_remove_navigation_elements": Copied("input_options.html.remove_navigation_elements"),
    "presentation_out_of_bounds_content": Copied("input_options.presentation.out_of_bounds_content"),
    "presentation_skip_embedded_data": Copied("input_options.presentation.skip_embedded_data"),
    "spreadsheet_extract_sub_tables": Copied("input_options.spreadsheet.detect_sub_tables_in_sheets"),
    "spreadsheet_force_formula_computation": Copied("input_options.spreadsheet.force_formula_computation_in_sheets"),
    # Processing
    "language": Combined(LANGUAGES, values.names),
    "aggressive_table_extraction": Copied("processing_options.aggressive_table_extraction"),
    "disable_ocr": Copied("processing_options.ignore.ignore_text_in_image"),
    "remove_hidden_text": Copied("processing_options.ignore.ignore_hidden_text"),
    "skip_diagonal_text": Copied("processing_options.ignore.ignore_diagonal_text"),
    "adaptive_long_table": _HEURISTIC,
    "outlined_table_extraction": _HEURISTIC,
    "high_res_ocr": _ALWAYS,
    "precise_bounding_box": _ALWAYS,
    # Output
    "save_images": Combined(IMAGES),
    "disable_image_extraction": Combined(IMAGES),
    "take_screenshot": Combined(IMAGES),
    "extract_charts": Combined(IMAGES),
    "inline_images_in_markdown": Copied("output_options.markdown.inline_images"),
    "annotate_links": Copied("output_options.markdown.annotate_links"),
    "output_tables_as_HTML": Combined(PIPE_TABLES),
    "compact_markdown_table": Copied(f"{_TABLES}.compact_markdown_tables"),
    "markdown_table_multiline_header_separator": Copied(f"{_TABLES}.markdown_table_multiline_separator", str),
    "merge_tables_across_pages_in_markdown": Copied(f"{_TABLES}.merge_continued_tables"),
    "keep_page_separator_when_merging_tables": Accepted("Page separators are always kept."),
    "guess_xlsx_sheet_name": Copied(f"{SPREADSHEET}.guess_sheet_name"),
    "guess_xlsx_sheet_names": Copied(f"{SPREADSHEET}.guess_sheet_name"),
    "output_pdf_of_document": Copied("output_options.save_output_pdf"),
    "extract_printed_page_number": Copied("output_options.extract_printed_page_number"),
    "line_level_bounding_box": Copied("output_options.granular_bboxes", _when_true(("line",))),
    "do_not_unroll_columns": Copied(f"{_SPATIAL}.do_not_unroll_columns"),
    "preserve_layout_alignment_across_pages": Copied(f"{_SPATIAL}.preserve_layout_alignment_across_pages"),
    "preserve_very_small_text": Copied(f"{_SPATIAL}.preserve_very_small_text"),
    # Job control
    "job_timeout_in_seconds": Copied(f"{_TIMEOUTS}.base_in_seconds", values.seconds),
    "job_timeout_extra_time_per_page_in_seconds": Copied(f"{_TIMEOUTS}.extra_time_per_page_in_seconds", values.seconds),
    "page_error_tolerance": Copied(f"{_FAILURES}.allowed_page_failure_ratio", values.ratio),
    "strict_mode_buggy_font": Copied(f"{_FAILURES}.fail_on_buggy_font"),
    "strict_mode_image_extraction": Copied(f"{_FAILURES}.fail_on_image_extraction_error"),
    "strict_mode_image_ocr": Copied(f"{_FAILURES}.fail_on_image_ocr_error"),
    "strict_mode_reconstruction": Copied(f"{_FAILURES}.fail_on_markdown_reconstruction_error"),
    "webhook_url": Combined("webhook_configurations", str),
    "from_python_package": Accepted("Only identifies the client."),
    # The reader keeps these to itself, but hand-written clients copy them into the form.
    "result_type": Accepted("Every type of result is stored.", _result_type),
    "api_key": _READER_ONLY,
    "base_url": _READER_ONLY,
    "organization_id": _READER_ONLY,
    "project_id": _READER_ONLY,
    "custom_client": _READER_ONLY,
    "check_for_updates": _READER_ONLY,
    "is_remote": _READER_ONLY,
    "backoff_pattern": _READER_ONLY,
    "check_interval": _READER_ONLY,
    "max_check_interval": _READER_ONLY,
    "max_timeout": _READER_ONLY,
    "num_workers": _READER_ONLY,
    "ignore_errors": _READER_ONLY,
    "partition_pages": _READER_ONLY,
    "split_by_page": _READER_ONLY,
    "show_progress": _READER_ONLY,
    "verbose": _READER_ONLY,
    # Removed in v2, and applied by Parsegate.
    "page_separator": Formatting(),
    "page_prefix": Formatting(),
    "page_suffix": Formatting(),
    "hide_headers": Formatting(values.flag),
    "hide_footers": Formatting(values.flag),
    "page_header_prefix": Formatting(),
    "page_header_suffix": Formatting(),
    "page_footer_prefix": Formatting(),
    "page_footer_suffix": Formatting(),
    "replace_failed_page_mode": Formatting(values.one_of({mode: mode for mode in FAILED_PAGE_MODES})),
    "replace_failed_page_with_error_message_prefix": Formatting(),
    "replace_failed_page_with_error_message_suffix": Formatting(),
    # Refused on v2 as well.
    "http_proxy": Refused("Parsegate fetches documents itself and does not use the caller's proxy."),
    "extract_layout": Refused("It has no published price in v2. Items carry bounding boxes without it.", values.flag),
    "specialized_chart_parsing_agentic": _CHARTS,
    "specialized_chart_parsing_efficient": _CHARTS,
    "specialized_chart_parsing_plus": _CHARTS,
    # Without a counterpart.
    "azure_openai_api_version": _OWN_MODEL,
    "azure_openai_deployment_name": _OWN_MODEL,
    "azure_openai_endpoint": _OWN_MODEL,
    "azure_openai_key": _OWN_MODEL,
    "gpt4o_api_key": _OWN_MODEL,
    "vendor_multimodal_api_key": _OWN_MODEL,
    "input_s3_path": _S3_INPUT,
    "input_s3_region": _S3_INPUT,
    "output_s3_path_prefix": _S3_OUTPUT,
    "output_s3_region": _S3_OUTPUT,
    "structured_output": Refused(_STRUCTURED, values.flag),
    "structured_output_json_schema": Refused(_STRUCTURED),
    "structured_output_json_schema_name": Refused(_STRUCTURED),
    "continuous_mode": Refused(
        "Removed in v2. For long tables, use merge_tables_across_pages_in_markdown.", values.flag
    ),
    "ignore_document_elements_for_layout_detection": Refused("Removed in v2. Leave it out.", values.flag),
    "specialized_image_parsing": Refused("Removed in v2. Use the agentic tier for images.", values.flag),
}

RULE_OPTIONS: Final[Mapping[str, str]] = {
    **{f"bbox_{side}": f"crop_box.{side}" for side in values.SIDES},
    "skip_diagonal_text": "ignore.ignore_diagonal_text",
    "remove_hidden_text": "ignore.ignore_hidden_text",
    "presentation_out_of_bounds_content": "presentation.out_of_bounds_content",
    "presentation_skip_embedded_data": "presentation.skip_embedded_data",
    "do_not_unroll_columns": "spatial_text.do_not_unroll_columns",
    "preserve_layout_alignment_across_pages": "spatial_text.preserve_layout_alignment_across_pages",
    "preserve_very_small_text": "spatial_text.preserve_very_small_text",
    "adaptive_long_table": "adaptive_long_table",
    "aggressive_table_extraction": "aggressive_table_extraction",
    "high_res_ocr": "high_res_ocr",
    "language": "language",
    "outlined_table_extraction": "outlined_table_extraction",
    "version": "version",
}
"""Where an option goes inside an auto-mode rule's `parsing_conf`, which also takes a tier and prompts."""
