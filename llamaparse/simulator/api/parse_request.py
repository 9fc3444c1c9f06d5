"""The body of ``POST /api/v2/parse``. As at the provider, unknown fields and invalid values get 422.

The shape is `llama_cloud.types.ParsingCreateParams` of SDK 2.21.0. The provider uses FastAPI, so validating with
pydantic here produces the same errors (`loc`, `msg`, `type`).
"""

import hashlib
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import chain, pairwise
from typing import Annotated, Final, Literal

from pydantic import BaseModel, ConfigDict, Field, ValidationInfo, field_validator, model_validator
from pydantic_core import PydanticCustomError

from llamaparse.simulator.provider.prices import (
    CREDITS_PER_PAGE,
    FAST_MARKDOWN_SINCE,
    HIGH_CONFIDENCE_CREDITS_PER_PAGE,
    Tier,
    resolve_version,
)

Event = Literal[
    "parse.pending", "parse.running", "parse.success", "parse.error", "parse.partial_success", "parse.cancelled"
]
ImageCategory = Literal["embedded", "layout", "screenshot"]

DEFAULT_PAGE_FAILURE_RATIO: Final = 0.05
"""SDK, `ProcessingControlJobFailureConditions.allowed_page_failure_ratio`."""

NOT_IN_CACHE_KEY: Final = {
    "client_name",
    "configuration_id",
    "disable_cache",
    "file_id",
    "http_proxy",
    "source_url",
    "user_metadata",
    "webhook_configuration_ids",
    "webhook_configurations",
}
"""Fields that do not affect the result."""


class StrictModel(BaseModel):
    """A model that rejects unknown fields, as the provider does (``Extra inputs are not permitted``)."""

    model_config = ConfigDict(extra="forbid")


@dataclass(frozen=True)
class PageSelection:
    """The requested pages of a document."""

    ranges: tuple[tuple[int, int], ...] | None = None
    max_pages: int | None = None

    @classmethod
    def parse(cls, text: str) -> PageSelection:
        """Parse ``1,3,5-8``: 1-based pages in any order.

        Raises:
            ValueError: the text is malformed or repeats a page.
        """
        ranges = sorted(_ranges(text))
        for (_, last), (first, _) in pairwise(ranges):
            if first <= last:
                raise ValueError(f"page {first} is a duplicate")
        return cls(ranges=tuple(ranges))

    def page_numbers(self, total: int) -> Iterator[int]:
        """Yield the selected page numbers in order, up to `total`."""
        if self.ranges is None:
            return iter(range(1, min(total, self.max_pages or total) + 1))
        return chain.from_iterable(range(first, min(last, total) + 1) for first, last in self.ranges)

    def count(self, total: int) -> int:
        return sum(1 for _ in self.page_numbers(total))


def _ranges(text: str) -> Iterator[tuple[int, int]]:
    for part in text.split(","):
        match = re.fullmatch(r"\s*([0-9]{1,9})\s*(?:-\s*([0-9]{1,9})\s*)?", part)
        if match is None:
            raise ValueError(f"{part.strip()!r} is not a page or a range of pages")
        first, last = int(match[1]), int(match[2] or match[1])
        if first < 1 or last < first:
            raise ValueError(f"{part.strip()!r} is not a range of pages counted from 1")
        yield first, last


class PageRanges(StrictModel):
    max_pages: Annotated[int, Field(ge=1)] | None = None
    target_pages: Annotated[str, Field(max_length=10_000)] | None = None

    @field_validator("target_pages")
    @classmethod
    def _validate_target_pages(cls, value: str | None) -> str | None:
        if value is not None:
            PageSelection.parse(value)
        return value

    def selection(self) -> PageSelection:
        """The pages to parse. `target_pages` takes precedence where both are given."""
        if self.target_pages is not None:
            return PageSelection.parse(self.target_pages)
        return PageSelection(max_pages=self.max_pages)


class JobFailureConditions(StrictModel):
    allowed_page_failure_ratio: Annotated[float, Field(gt=0, le=1)] | None = None
    fail_on_buggy_font: bool | None = None
    fail_on_image_extraction_error: bool | None = None
    fail_on_image_ocr_error: bool | None = None
    fail_on_markdown_reconstruction_error: bool | None = None


class Timeouts(StrictModel):
    base_in_seconds: Annotated[int, Field(gt=0, le=7200)] | None = None
    extra_time_per_page_in_seconds: Annotated[int, Field(gt=0, le=300)] | None = None


class ProcessingControl(StrictModel):
    job_failure_conditions: JobFailureConditions = JobFailureConditions()
    timeouts: Timeouts = Timeouts()


class AutoModeParsing(BaseModel):
    """The fields of a rule's `parsing_conf` that affect the price. Others are accepted and ignored."""

    model_config = ConfigDict(extra="allow")

    tier: Tier | None = None
    version: str | None = None

    @field_validator("version")
    @classmethod
    def _validate_version(cls, value: str | None, info: ValidationInfo) -> str | None:
        return _check_version(value, info.data.get("tier"))


class AutoModeRule(BaseModel):
    """If its triggers match a page, `parsing_conf` replaces the job's tier for it. Unknown triggers never match."""

    model_config = ConfigDict(extra="allow")

    parsing_conf: AutoModeParsing
    trigger_mode: str | None = None


class CostOptimizer(StrictModel):
    enable: bool | None = None


class Ocr(StrictModel):
    languages: list[str] | None = None


class ProcessingOptions(StrictModel):
    aggressive_table_extraction: bool | None = None
    auto_mode_configuration: list[AutoModeRule] | None = None
    confidence_score_effort: Literal["high"] | None = None
    cost_optimizer: CostOptimizer | None = None
    disable_heuristics: bool | None = None
    forms: Literal["default", "enrich"] | None = None
    ignore: dict[str, bool | None] | None = None
    ocr_parameters: Ocr | None = None
    specialized_chart_parsing: Literal["agentic", "agentic_plus", "efficient"] | None = None


class SpreadsheetInput(StrictModel):
    detect_sub_tables_in_sheets: bool | None = None
    force_formula_computation_in_sheets: bool | None = None
    include_hidden_sheets: bool | None = None


class PresentationInput(StrictModel):
    include_hidden_slides: bool | None = None
    out_of_bounds_content: bool | None = None
    skip_embedded_data: bool | None = None


class InputOptions(StrictModel):
    html: dict[str, bool | None] | None = None
    image: dict[str, bool | None] | None = None
    pdf: dict[str, object] | None = None
    presentation: PresentationInput = PresentationInput()
    spreadsheet: SpreadsheetInput = SpreadsheetInput()


class TableOutput(StrictModel):
    compact_markdown_tables: bool | None = None
    markdown_table_multiline_separator: str | None = None
    merge_continued_tables: bool | None = None
    output_tables_as_markdown: bool | None = None


class MarkdownOutput(StrictModel):
    annotate_line_numbers: bool | None = None
    annotate_links: bool | None = None
    annotate_revisions: bool | None = None
    inline_images: bool | None = None
    tables: TableOutput = TableOutput()


class SpreadsheetOutput(StrictModel):
    enable: bool | None = None
    guess_sheet_name: bool | None = None


class OutputOptions(StrictModel):
    additional_outputs: list[Literal["stripped_md", "concatenated_stripped_txt", "word_bbox"]] = []
    extract_printed_page_number: bool | None = None
    granular_bboxes: list[Literal["cell", "char", "line", "word"]] = []
    images_to_save: list[ImageCategory] | None = None
    markdown: MarkdownOutput = MarkdownOutput()
    max_rows_per_table: int | None = None
    save_output_pdf: bool | None = None
    spatial_text: dict[str, bool | None] | None = None
    tables_as_spreadsheet: SpreadsheetOutput = SpreadsheetOutput()
    watermark_handling: Literal["move_to_end", "move_to_start", "remove"] | None = None


class WebhookConfiguration(StrictModel):
    webhook_url: Annotated[str, Field(max_length=2000)] | None = None
    webhook_events: list[Event] | None = None
    webhook_headers: dict[str, str | int | float | bool] | None = None
    webhook_output_format: Literal["json", "string"] | None = None
    webhook_signing_secret: str | None = None

    @field_validator("webhook_url")
    @classmethod
    def _validate_url(cls, value: str | None) -> str | None:
        if value is not None and not value.startswith(("https://", "http://")):
            raise PydanticCustomError("url_scheme", "URL scheme should be 'http' or 'https'")
        return value

    @field_validator("webhook_headers")
    @classmethod
    def _validate_headers(
        cls, value: dict[str, str | int | float | bool] | None
    ) -> dict[str, str | int | float | bool] | None:
        for name, text in (value or {}).items():
            if not name or not f"{name}{text}".isascii() or not f"{name}{text}".isprintable():
                raise PydanticCustomError("header", "a header's name and value must be printable ASCII")
        return value

    def subscribes_to(self, event: Event) -> bool:
        """Whether this webhook receives an event. Without a list of events, it receives all of them."""
        return self.webhook_url is not None and (self.webhook_events is None or event in self.webhook_events)


class FastOptions(StrictModel):
    preserve_typographic_punctuation: bool | None = None


class ParseParams(StrictModel):
    tier: Tier
    version: str
    agentic_options: dict[str, str | None] | None = None
    client_name: str | None = None
    configuration_id: str | None = None
    crop_box: dict[Literal["top", "bottom", "left", "right"], Annotated[float, Field(ge=0, le=1)] | None] | None = None
    disable_cache: bool | None = None
    fast_options: FastOptions | None = None
    file_id: str | None = None
    http_proxy: str | None = None
    input_options: InputOptions = InputOptions()
    output_options: OutputOptions = OutputOptions()
    page_ranges: PageRanges = PageRanges()
    processing_control: ProcessingControl = ProcessingControl()
    processing_options: ProcessingOptions = ProcessingOptions()
    source_url: Annotated[str, Field(max_length=8000)] | None = None
    user_metadata: dict[str, str] | None = None
    webhook_configuration_ids: list[str] | None = None
    webhook_configurations: list[WebhookConfiguration] = []

    @field_validator("version")
    @classmethod
    def _validate_version(cls, value: str, info: ValidationInfo) -> str:
        return _check_version(value, info.data.get("tier")) or value

    @field_validator("user_metadata")
    @classmethod
    def _validate_metadata(cls, value: dict[str, str] | None, info: ValidationInfo) -> dict[str, str] | None:
        limits: Mapping[str, int] | None = info.context
        if value and limits:
            _check_metadata(value, limits)
        return value

    @property
    def allowed_page_failure_ratio(self) -> float:
        ratio = self.processing_control.job_failure_conditions.allowed_page_failure_ratio
        return DEFAULT_PAGE_FAILURE_RATIO if ratio is None else ratio

    @model_validator(mode="after")
    def _validate_tier_options(self) -> ParseParams:
        if self.optimizes_cost and not self.is_agentic:
            raise PydanticCustomError("tier", "cost_optimizer is only available on the agentic and agentic_plus tiers")
        if self.tier == "fast" and not self.omits("forms"):
            raise PydanticCustomError("tier", "forms is not available on the fast tier")
        return self

    @property
    def is_agentic(self) -> bool:
        return self.tier in ("agentic", "agentic_plus")

    @property
    def optimizes_cost(self) -> bool:
        optimizer = self.processing_options.cost_optimizer
        return optimizer is not None and bool(optimizer.enable)

    @property
    def has_markdown(self) -> bool:
        return self.tier != "fast" or (resolve_version(self.tier, self.version) or "") >= FAST_MARKDOWN_SINCE

    def omits(self, output: str) -> bool:
        """Whether `output`, a key of `result_content_metadata` or ``images``, needs an option that was not set."""
        options = self.output_options
        requested = {
            "forms": self.processing_options.forms == "enrich",
            "images": options.images_to_save,
            "xlsx": options.tables_as_spreadsheet.enable,
            "outputPDF": options.save_output_pdf,
            "raw_words": "word_bbox" in options.additional_outputs,
            "stripped_markdown": "stripped_md" in options.additional_outputs,
            "concatenated_stripped_markdown": "concatenated_stripped_txt" in options.additional_outputs,
            "grounded_items": options.granular_bboxes,
        }
        return not requested.get(output, True)

    def credits_per_page(self, tier: Tier | None = None) -> int:
        """Return the price of one page on `tier`, which defaults to the request's tier."""
        extra = HIGH_CONFIDENCE_CREDITS_PER_PAGE if self.processing_options.confidence_score_effort == "high" else 0
        return CREDITS_PER_PAGE[tier or self.tier] + extra

    def fingerprint(self) -> str:
        """Hash the options that affect the result. The cache key is this plus the file's hash."""
        options = self.model_dump(mode="json", exclude=NOT_IN_CACHE_KEY, exclude_none=True)
        options["version"] = resolve_version(self.tier, self.version)
        return hashlib.sha256(json.dumps(options, sort_keys=True).encode()).hexdigest()


def _check_version(version: str | None, tier: Tier | None) -> str | None:
    if version is not None and tier is not None and resolve_version(tier, version) is None:
        raise PydanticCustomError(
            "parse_version",
            "Version '{version}' is not available for tier '{tier}'",
            {"version": version, "tier": tier},
        )
    return version


def _check_metadata(metadata: Mapping[str, str], limits: Mapping[str, int]) -> None:
    def too_long(texts: Iterable[str], limit: int) -> bool:
        return any(len(text) > limit for text in texts)

    if len(metadata) > limits["entries"]:
        raise PydanticCustomError("metadata", "at most {entries} entries are allowed", dict(limits))
    if too_long(metadata, limits["key"]):
        raise PydanticCustomError("metadata", "a key may have at most {key} characters", dict(limits))
    if too_long(metadata.values(), limits["value"]):
        raise PydanticCustomError("metadata", "a value may have at most {value} characters", dict(limits))
