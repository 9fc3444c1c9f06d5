"""Validation of the provider's parse options, before anything is stored or paid.

Types and ranges follow the official SDK (``llama_cloud/types/parsing_create_params.py``). Values are converted as
the provider converts them, so ``"true"`` and ``1`` are valid flags, and ``"300"`` is a valid number. Unknown fields
inside a section pass through. Options that are known to cost an unknown amount are refused: a reservation below the
bill would break the budget.
"""

from collections.abc import Collection, Mapping
from functools import cache
from typing import Annotated, Any, Final, Literal, get_args

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationError, WithJsonSchema
from pydantic_core import ErrorDetails

from domain.errors import RequestRejected
from domain.job.page_ranges import MAX_TARGET_CHARS, TARGET_PATTERN, billable_pages
from domain.money.prices import TIER_NAMES

MAX_RULES: Final = 50
"""Rules of `auto_mode_configuration`: they are checked for every document of a batch."""
OPTIMIZED_TIERS: Final = ("agentic", "agentic_plus")
"""The tiers on which the provider offers `cost_optimizer`."""

UNPRICED: Final = {
    "extract_layout": "the provider publishes conflicting prices for layout extraction",
    "specialized_chart_parsing": "chart analysis has no published price per page",
}
UNPRICED_IN_RULES: Final = {**UNPRICED, "forms": "it has a price only in processing_options, not in an auto-mode rule"}
_OFF: Final = (None, False, "default")
"""The values with which an option without a known price is accepted."""

_LANGUAGE_CODES: Final = (
    "abq ady af ang ar as ava az be bg bgc bh bho bn bs ch_sim ch_tra che cs cy da dar de en es et fa fr ga gom hi hr "
    "hu id inh is it ja kbd kn ko ku la lbe lez lt lv mah mai mi mn mni mr ms mt ne new nl no oc pi pl pt ro "
    "rs_cyrillic rs_latin ru sa sck sk sl sq sv sw ta tab te th tjk tl tr ug uk ur uz vi"
)
LANGUAGES: Final = tuple(_LANGUAGE_CODES.split())


def _empty_to_none(value: object) -> object:
    return value or None


def _false_to_default(value: object) -> object:
    return "default" if value is False else value


_Flag = bool | None
_Ratio = Annotated[float, Field(ge=0, le=1)] | None
_Language = Literal[LANGUAGES]  # type: ignore[valid-type]
_Tier = Literal[TIER_NAMES]  # type: ignore[valid-type]
_Unpriced = Annotated[Any, WithJsonSchema({"enum": list(_OFF)})]
_Forms = Annotated[
    Literal["default", "enrich"] | None,
    BeforeValidator(_false_to_default),
    WithJsonSchema({"enum": [*_OFF, "enrich"]}),
]
_FAIL_FAST: Final = Field(fail_fast=True)


class _Section(BaseModel):
    model_config = ConfigDict(extra="allow", defer_build=True)  # Only `_Options` needs a validator.


class _PricedSection(_Section):
    """A section in which the provider has paid features. `_check_priced` checks those in `UNPRICED`."""

    extract_layout: _Unpriced = None
    specialized_chart_parsing: _Unpriced = None


class _Agentic(_Section):
    custom_prompt: str | None = None


class _CropBox(_Section):
    top: _Ratio = None
    bottom: _Ratio = None
    left: _Ratio = None
    right: _Ratio = None


class _Fast(_Section):
    preserve_typographic_punctuation: _Flag = None


class _Html(_Section):
    make_all_elements_visible: _Flag = None
    remove_fixed_elements: _Flag = None
    remove_navigation_elements: _Flag = None


class _Image(_Section):
    camera_photo_correction: _Flag = None


class _Presentation(_Section):
    include_hidden_slides: _Flag = None
    out_of_bounds_content: _Flag = None
    skip_embedded_data: _Flag = None


class _Spreadsheet(_Section):
    detect_sub_tables_in_sheets: _Flag = None
    force_formula_computation_in_sheets: _Flag = None
    include_hidden_sheets: _Flag = None


class _Input(_Section):
    html: _Html | None = None
    image: _Image | None = None
    pdf: _Section | None = None
    presentation: _Presentation | None = None
    spreadsheet: _Spreadsheet | None = None


class _Tables(_Section):
    compact_markdown_tables: _Flag = None
    markdown_table_multiline_separator: str | None = None
    merge_continued_tables: _Flag = None
    output_tables_as_markdown: _Flag = None


class _Markdown(_Section):
    annotate_line_numbers: _Flag = None
    annotate_links: _Flag = None
    annotate_revisions: _Flag = None
    inline_images: _Flag = None
    tables: _Tables | None = None


class _SpatialText(_Section):
    do_not_unroll_columns: _Flag = None
    preserve_layout_alignment_across_pages: _Flag = None
    preserve_very_small_text: _Flag = None


class _Switch(_Section):
    enable: _Flag = None


class _TablesAsSpreadsheet(_Switch):
    guess_sheet_name: _Flag = None


class _Output(_Section):
    additional_outputs: (
        Annotated[list[Literal["stripped_md", "concatenated_stripped_txt", "word_bbox"]], _FAIL_FAST] | None
    ) = None
    extract_printed_page_number: _Flag = None
    granular_bboxes: Annotated[list[Literal["cell", "char", "line", "word"]], _FAIL_FAST] | None = None
    images_to_save: Annotated[list[Literal["embedded", "layout", "screenshot"]], _FAIL_FAST] | None = None
    markdown: _Markdown | None = None
    max_rows_per_table: int | None = None
    save_output_pdf: _Flag = None
    spatial_text: _SpatialText | None = None
    tables_as_spreadsheet: _TablesAsSpreadsheet | None = None
    watermark_handling: Literal["move_to_end", "move_to_start", "remove"] | None = None


class _PageRanges(_Section):
    """The option `page_ranges`. Its fields are checked by `billable_pages`."""

    model_config = ConfigDict(json_schema_extra={"additionalProperties": False})

    max_pages: Annotated[Any, WithJsonSchema({"type": ["integer", "null"], "minimum": 1})] = None
    target_pages: Annotated[
        Any, WithJsonSchema({"type": ["string", "null"], "maxLength": MAX_TARGET_CHARS, "pattern": TARGET_PATTERN})
    ] = None


class _FailureConditions(_Section):
    allowed_page_failure_ratio: _Ratio = None
    fail_on_buggy_font: _Flag = None
    fail_on_image_extraction_error: _Flag = None
    fail_on_image_ocr_error: _Flag = None
    fail_on_markdown_reconstruction_error: _Flag = None


class _Timeouts(_Section):
    base_in_seconds: Annotated[int, Field(ge=1, le=7200)] | None = None
    extra_time_per_page_in_seconds: Annotated[int, Field(ge=0, le=300)] | None = None


class _Control(_Section):
    job_failure_conditions: _FailureConditions | None = None
    timeouts: _Timeouts | None = None


class _Ignore(_Section):
    ignore_diagonal_text: _Flag = None
    ignore_hidden_text: _Flag = None
    ignore_text_in_image: _Flag = None


class _RuleSettings(_PricedSection):
    adaptive_long_table: _Flag = None
    aggressive_table_extraction: _Flag = None
    crop_box: _CropBox | None = None
    custom_prompt: str | None = None
    forms: _Unpriced = None
    high_res_ocr: _Flag = None
    ignore: _Ignore | None = None
    language: str | None = None
    outlined_table_extraction: _Flag = None
    presentation: _Presentation | None = None
    spatial_text: _SpatialText | None = None
    tier: _Tier | None = None
    version: str | None = None


class _Rule(_Section):
    parsing_conf: _RuleSettings
    full_page_image_in_page_threshold: float | str | None = None
    trigger_mode: str | None = None


class _Ocr(_Section):
    languages: Annotated[list[_Language], _FAIL_FAST] | None = None


class _Processing(_PricedSection):
    aggressive_table_extraction: _Flag = None
    auto_mode_configuration: Annotated[list[_Rule], Field(max_length=MAX_RULES, fail_fast=True)] | None = None
    confidence_score_effort: Literal["high"] | None = None
    cost_optimizer: _Switch | None = None
    disable_heuristics: _Flag = None
    forms: _Forms = None
    ignore: _Ignore | None = None
    ocr_parameters: _Ocr | None = None


class _Options(_Section):
    """The parse options that a submission may set.

    The provider's other top-level fields are set by Parsegate, or have no price.
    """

    model_config = ConfigDict(json_schema_extra={"additionalProperties": False})

    agentic_options: _Agentic | None = None
    crop_box: _CropBox | None = None
    disable_cache: _Flag = None
    fast_options: _Fast | None = None
    input_options: _Input | None = None
    output_options: _Output | None = None
    page_ranges: _PageRanges | None = None
    processing_control: _Control | None = None
    processing_options: _Processing | None = None
    version: Annotated[str | None, BeforeValidator(_empty_to_none)] = None


def _inlined(schema: Any, definitions: Mapping[str, Any]) -> Any:
    """A schema without references and annotations, so that it can be embedded in another one."""
    if isinstance(schema, list):
        return [_inlined(item, definitions) for item in schema]
    if not isinstance(schema, dict):
        return schema
    if "$ref" in schema:
        return _inlined(definitions[schema["$ref"].rpartition("/")[2]], definitions)
    dropped = {"$defs", "title", "description", "default"}
    return {name: _inlined(value, definitions) for name, value in schema.items() if name not in dropped}


@cache
def options_schema() -> dict[str, Any]:
    """Return what `check_options` accepts, as far as JSON Schema can express it."""
    schema = _Options.model_json_schema()
    inlined: dict[str, Any] = _inlined(schema, schema["$defs"])
    return inlined


ALLOWED_OPTIONS: Final = frozenset(_Options.model_fields)


def check_options(tier: str, options: Mapping[str, Any], tiers: Collection[str] = TIER_NAMES) -> None:
    """Reject options that are out of range, unavailable on the tier, or impossible to price.

    Raises:
        RequestRejected: the message names the option.
    """
    check_tier(tier, tiers)
    unknown = sorted(set(options) - ALLOWED_OPTIONS)
    if unknown:
        raise RequestRejected(
            f"Option {unknown[0][:80]!r} is not supported. Supported options: {', '.join(sorted(ALLOWED_OPTIONS))}."
        )
    try:
        processing = _Options.model_validate(dict(options)).processing_options
    except ValidationError as error:
        raise RequestRejected(_describe(error.errors()[0])) from None
    billable_pages(1, options.get("page_ranges") or {})
    if processing is None:
        return
    _check_priced(processing, UNPRICED)
    for rule in processing.auto_mode_configuration or ():
        _check_priced(rule.parsing_conf, UNPRICED_IN_RULES)
    if processing.forms == "enrich" and tier == "fast":
        raise RequestRejected(
            "Option 'forms' is not available on the 'fast' tier. Use another tier or remove the option."
        )
    if processing.cost_optimizer and processing.cost_optimizer.enable and tier not in OPTIMIZED_TIERS:
        raise RequestRejected(
            f"Option 'cost_optimizer' is not available on the {tier!r} tier. Use {' or '.join(OPTIMIZED_TIERS)}."
        )


def normalize_options(options: Mapping[str, Any]) -> dict[str, Any] | None:
    """A copy of the options with each value in its proper type, and without nulls. None if they are invalid."""
    try:
        return _Options.model_validate(dict(options)).model_dump(exclude_none=True)
    except ValidationError:
        return None


def restore_empty_sections(options: Any, section: type[_Section] = _Options) -> Any:
    """A copy of unchecked options with `{}` for each section that is `[]`, as PHP writes an empty object."""
    if not isinstance(options, dict):
        return {} if options == [] else options
    restored = dict(options)
    for name in options.keys() & section.model_fields.keys():
        for kind in get_args(section.model_fields[name].annotation):
            if isinstance(kind, type) and issubclass(kind, _Section):
                restored[name] = restore_empty_sections(options[name], kind)
    return restored


def check_tier(tier: str, tiers: Collection[str]) -> None:
    """Raise `RequestRejected` for a tier that has no price."""
    if tier not in tiers:
        raise RequestRejected(f"Unknown tier {tier[:80]!r}. Use one of: {', '.join(tiers)}.")


def _check_priced(section: _PricedSection, unpriced: Mapping[str, str]) -> None:
    for name, why in unpriced.items():
        value = getattr(section, name)
        # By identity: 0 equals False in Python, but not for the provider.
        if value is not None and value is not False and value != "default":
            raise RequestRejected(f"Option {name!r} cannot be priced: {why}. Remove the option.")


def _describe(error: ErrorDetails) -> str:
    path = ".".join(str(part)[:80] for part in error["loc"])
    if error["type"] == "missing":
        return f"Option {path!r} is required."
    expected = "Input should be an object" if error["type"] == "model_type" else error["msg"][:1000]
    value = error["input"]
    shown = "" if isinstance(value, dict | list) else f" (got {value!r:.80})"
    return f"Option {path!r} is invalid{shown}. {expected.rstrip('.')}."
