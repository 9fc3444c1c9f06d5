"""The rules of `routing=auto`: which requests it may apply to, and how a job explains that it did not."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from enum import StrEnum
from typing import Any, Final

from domain.job.documents import PageCount

_COMPATIBLE_OPTIONS: Final = frozenset(
    {
        # These do not change a page's content.
        "disable_cache",
        "page_ranges",
        "processing_control",
        "processing_options.cost_optimizer",
        "version",
        # These are for other file types.
        "input_options.html",
        "input_options.image",
        "input_options.presentation",
        "input_options.spreadsheet",
        # These are for scans, pictures and tables, whose pages go to the provider.
        "output_options.markdown.tables.compact_markdown_tables",
        "output_options.markdown.tables.markdown_table_multiline_separator",
        "output_options.markdown.tables.output_tables_as_markdown",
        "output_options.tables_as_spreadsheet",
        "processing_options.ignore.ignore_text_in_image",
        "processing_options.ocr_parameters",
    }
)
"""An allow-list, so that an option which the provider adds later is never ignored for some pages."""
_COMPATIBLE_VALUES: Final[Mapping[str, Any]] = {
    "output_options.images_to_save": ["embedded"],  # LlamaIndex's reader asks for them by default
    "processing_options.forms": "default",
    "processing_options.extract_layout": "default",
    "processing_options.specialized_chart_parsing": "default",
}
_READER_PREFIXES: Final = ("hide_", "page_header_", "page_footer_")
"""The reader's options that need the headers and footers which the provider detects."""


class Unrouted(StrEnum):
    """Why a document with `routing=auto` was not divided by page. It is also the reason on each of its pages."""

    PROVIDER_OPTION = "provider_option"
    NOT_PDF = "not_pdf"
    UNREADABLE = "unreadable"
    DUPLICATE = "duplicate"


_NOTES: Final[Mapping[Unrouted, str]] = {
    Unrouted.PROVIDER_OPTION: "only the provider can honour the option {option!r}",
    Unrouted.NOT_PDF: "the document is not a PDF",
    Unrouted.UNREADABLE: "the local parser cannot read the PDF",
    Unrouted.DUPLICATE: "the provider has already parsed the whole document, and a copy is free",
}


def provider_option(options: Mapping[str, Any], reader_format: Mapping[str, Any] | None = None) -> str | None:
    """The first option that the local parser could not honour on an easy page, or None."""
    of_reader = (name for name in reader_format or () if name.startswith(_READER_PREFIXES))
    return next(_incompatible(options), None) or next(of_reader, None)


def _incompatible(section: Mapping[str, Any], prefix: str = "") -> Iterator[str]:
    for name, value in section.items():
        path = prefix + name
        if not value or path in _COMPATIBLE_OPTIONS or value == _COMPATIBLE_VALUES.get(path):
            continue
        if isinstance(value, Mapping):
            yield from _incompatible(value, f"{path}.")
        else:
            yield path


def why_unrouted(
    count: PageCount, options: Mapping[str, Any], reader_format: Mapping[str, Any] | None = None
) -> Unrouted | None:
    """Why a document must go to the provider whole; None if its pages can be classified."""
    if count.kind != "pdf":
        return Unrouted.NOT_PDF
    if provider_option(options, reader_format) is not None:
        return Unrouted.PROVIDER_OPTION
    return Unrouted.UNREADABLE if count.guessed else None


def routing_note(reason: Unrouted, options: Mapping[str, Any], reader_format: Mapping[str, Any] | None = None) -> str:
    """The sentence that says why a document was not divided."""
    option = (provider_option(options, reader_format) or "")[:200]
    return f"Routing is off because {_NOTES[reason].format(option=option)}."
