"""Which options have outputs that span pages. A result that was made with one cannot be divided by page."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from domain.job.options import normalize_options

_SPANNING: Final = (
    "agentic_options.custom_prompt",  # It may refer to any part of the document.
    "output_options.markdown.tables.merge_continued_tables",
    "output_options.save_output_pdf",
    "output_options.spatial_text.preserve_layout_alignment_across_pages",
    "output_options.tables_as_spreadsheet.enable",
    "processing_options.confidence_score_effort",  # It adds a score for the whole document.
    "processing_options.auto_mode_configuration.parsing_conf.adaptive_long_table",
    "processing_options.auto_mode_configuration.parsing_conf.custom_prompt",
    "processing_options.auto_mode_configuration.parsing_conf.spatial_text.preserve_layout_alignment_across_pages",
)
_KNOWN_OUTPUTS: Final = frozenset(
    {
        "additional_outputs",
        "extract_printed_page_number",
        "granular_bboxes",
        "images_to_save",
        "markdown",
        "save_output_pdf",
        "spatial_text",
        "tables_as_spreadsheet",
        "watermark_handling",
    }
)
"""An output that the provider adds later may span pages, so any other counts as one that does."""
_ONE_TEXT: Final = "concatenated_stripped_txt"
"""Its page separator can also occur within a page."""


def spanning_option(options: Mapping[str, Any]) -> str | None:
    """The first option whose output depends on several pages, as a dotted name; None if each page stands alone."""
    options = normalize_options(options) or options  # For the provider, "false" is false.
    for path in _SPANNING:
        if any(_values(options, path.split("."))):
            return path
    outputs = options.get("output_options") or {}
    if _ONE_TEXT in (outputs.get("additional_outputs") or ()):
        return "output_options.additional_outputs"
    for name, value in outputs.items():
        if value and name not in _KNOWN_OUTPUTS:
            return f"output_options.{name}"
    return None


def _values(value: Any, path: list[str]) -> Iterator[Any]:
    """The values at a path. A list on the way has one for each of its entries."""
    if not path:
        yield value
    elif isinstance(value, list):
        for entry in value:
            yield from _values(entry, path)
    elif isinstance(value, Mapping):
        yield from _values(value.get(path[0]), path[1:])
